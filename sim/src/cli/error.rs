//! The error type of all commands.

use gatehouse_check::CheckError;
use gatehouse_judge::history_file::HistoryError;
use gatehouse_sim::etcd::EtcdBuildError;
use gatehouse_sim::plan::scenarios::ScenarioError;
use std::io;

#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandError {
    #[error("{0}")]
    Usage(String),
    /// A scenario cannot be found or loaded.
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    /// A history cannot be read or written.
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error(transparent)]
    Etcd(#[from] EtcdBuildError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<CheckError> for CommandError {
    fn from(error: CheckError) -> Self {
        match error {
            CheckError::History(error) => CommandError::History(error),
            CheckError::Io(error) => CommandError::Io(error),
            other => CommandError::Usage(other.to_string()),
        }
    }
}
