//! The program's top-level error type.

use gatehouse::internal::storage::{BackupError, EtcdDirError};
use gatehouse::server;
use std::io;
use std::path::Path;

/// A fatal error of the server or of a subcommand.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProgramError {
    #[error("cannot use the data directory {path}: {error}")]
    DataDir { path: String, error: io::Error },
    #[error("cannot start: {0}")]
    Runtime(io::Error),
    #[error("{path}: {error}")]
    Backup { path: String, error: BackupError },
    #[error("{path}: {reason}")]
    Unverified { path: String, reason: String },
    #[error("cannot write the backup {path}, which needs {bytes} bytes: {error}")]
    Save {
        path: String,
        bytes: u64,
        error: io::Error,
    },
    #[error(transparent)]
    EtcdDir(#[from] EtcdDirError),
    #[error("cannot write to standard output: {0}")]
    Output(io::Error),
    #[error("{0}")]
    Mirror(String),
    #[error("cannot use the password on standard input: {0}")]
    Password(String),
    #[error(transparent)]
    Server(#[from] server::ServerError),
}

impl ProgramError {
    /// Builds the error for a data directory that cannot be used.
    pub(super) fn data_dir(path: &Path, error: io::Error) -> ProgramError {
        ProgramError::DataDir {
            path: path.display().to_string(),
            error,
        }
    }

    /// Builds the error for a backup file that cannot be read or written.
    pub(super) fn backup(path: &Path, error: BackupError) -> ProgramError {
        ProgramError::Backup {
            path: path.display().to_string(),
            error,
        }
    }
}
