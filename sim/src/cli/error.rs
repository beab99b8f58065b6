//! The error type of all commands.

use gatehouse_judge::history_file::HistoryError;
use gatehouse_sim::etcd::EtcdBuildError;
use gatehouse_sim::plan::scenarios::ScenarioError;
use std::io;

/// Error that prevents a command from producing a result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandError {
    /// The arguments are invalid.
    #[error("{0}")]
    Usage(String),
    /// A scenario cannot be found or loaded.
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    /// A history cannot be read or written.
    #[error(transparent)]
    History(#[from] HistoryError),
    /// etcd cannot be built.
    #[error(transparent)]
    Etcd(#[from] EtcdBuildError),
    /// An I/O operation failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}
