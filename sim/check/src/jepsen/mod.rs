//! Reads histories of other systems in Jepsen's formats: EDN, `history.txt`, the log, and JSON as elle-cli reads it. The
//! examples of many other checkers use one of these formats.
//!
//! ```
//! use gatehouse_check::jepsen::JepsenHistory;
//! use std::path::Path;
//!
//! let text = "{:process 0, :type :invoke, :f :read, :value nil}
//!             {:process 0, :type :ok, :f :read, :value 3}";
//! let recording = JepsenHistory::read(Path::new("history.edn"), text.as_bytes(), None)?;
//! assert_eq!(recording.model.name(), "register");
//! let verdict = recording.judge();
//! assert!(verdict.sentence.contains("read 3"), "no call wrote 3: {}", verdict.sentence);
//! # Ok::<(), gatehouse_judge::history_file::HistoryError>(())
//! ```

mod auth;
mod auth_arguments;
mod calls;
mod csv_rows;
mod data_model;
mod edn;
mod error_codes;
mod event;
mod format;
mod history;
mod key_value;
mod keys;
mod lines;
mod multi_register;
mod mutex;
mod options;
mod outcome_fields;
mod parse_error;
mod register;
mod rows;
mod source;
mod time_order;
mod versions;

#[cfg(test)]
mod tests;

pub use super::auth::{AuthReport, AuthViolation, CallCounts};
pub use auth::TimeUnit;
pub use data_model::DataModel;
pub use format::HistoryFormat;
pub use gatehouse_judge::linearizability::CallSpan;
pub use history::JepsenHistory;
pub use options::CheckOptions;
