//! Reads histories of other systems in Jepsen's formats: EDN with one map per event, and Jepsen's log lines. The
//! examples of many other checkers use one of these formats.
//!
//! ```
//! use gatehouse_judge::jepsen::Recording;
//! use std::path::Path;
//!
//! let text = "{:process 0, :type :invoke, :f :read, :value nil}
//!             {:process 0, :type :ok, :f :read, :value 3}";
//! let recording = Recording::read(Path::new("history.edn"), text.as_bytes(), None)?;
//! assert_eq!(recording.object.name(), "register");
//! let verdict = recording.judge();
//! assert!(verdict.sentence.contains("read 3"), "nobody wrote it: {}", verdict.sentence);
//! # Ok::<(), gatehouse_judge::history_file::HistoryError>(())
//! ```

mod calls;
mod edn;
mod event;
mod format;
mod key_value;
mod keys;
mod log;
mod object;
mod parse_error;
mod recording;
mod register;
mod versions;

#[cfg(test)]
mod tests;

pub use format::Format;
pub use object::Object;
pub use recording::Recording;
