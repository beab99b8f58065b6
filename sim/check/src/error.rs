//! The error type of the commands.

use gatehouse_judge::history_file::HistoryError;
use std::io;

/// Reason why a command has no result.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CheckError {
    /// The arguments do not suit the input.
    #[error("{0}")]
    Usage(String),
    /// A history cannot be read.
    #[error(transparent)]
    History(#[from] HistoryError),
    /// A directory cannot be read, or the output cannot be written.
    #[error(transparent)]
    Io(#[from] io::Error),
}
