//! The commands of `gatehouse-check`, which `gatehouse-sim` has too. This library has no stable API.
//!
//! It must depend on neither the server nor the simulator, so that it builds quickly and without compiler flags.

#![doc(hidden)]

pub mod args;
mod auth;
pub mod check;
pub mod closed_stdout;
mod delay_plot;
mod delay_text;
pub mod delays;
pub mod duration;
mod error;
mod exit_status;
pub mod file_error;
pub mod jepsen;
mod jepsen_result;
pub mod options;
pub mod output;
pub mod report;
pub mod static_page;
mod time_axis;
mod timeline;

pub use error::CheckError;
pub use exit_status::ExitStatus;
