//! Errors that stop `gatehouse-live` before it can check a history.

use gatehouse_judge::history_file::HistoryError;
use gatehouse_plans::plan::scenarios::ScenarioError;
use std::io;
use std::path::PathBuf;
use tonic::Status;

/// An error that ends the program before the checker has reached a verdict.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LiveError {
    /// The command-line arguments are invalid or cannot be used with this cluster.
    #[error("{0}")]
    Usage(String),
    /// An admin request to the cluster failed before or after a test plan.
    #[error("cluster error: {0}")]
    Cluster(String),
    /// The program that `--server` names cannot be started.
    #[error("--server: {0}")]
    Server(String),
    /// A file in the report directory cannot be written.
    #[error("cannot write {}: {cause}", file.display())]
    Report { file: PathBuf, cause: io::Error },
    #[error(transparent)]
    Scenario(#[from] ScenarioError),
    #[error(transparent)]
    History(#[from] HistoryError),
    /// An I/O operation failed, such as printing the results.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl LiveError {
    /// Returns the error for a failed admin request. `what` describes the request.
    pub(crate) fn request_failed(what: &str, status: &Status) -> LiveError {
        let (code, message) = (status.code(), status.message().escape_debug());
        LiveError::Cluster(format!("{what}: {code:?}: {message}"))
    }
}
