//! Error type for reading etcd's data directory.

use super::super::error::BackupError;
use std::io;
use std::path::{Path, PathBuf};

/// Advice for an operator whose write-ahead log cannot be used.
const ADVICE: &str = "Restore a snapshot or another member's data directory. As a last resort, copy member/snap/db to \
                      another place and restore the copy, which lacks the latest writes";

/// An error from reading the data directory of an etcd member.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EtcdDirError {
    /// A file cannot be read, or the database is invalid.
    #[error("{}: {error}", path.display())]
    File {
        /// Path of the file.
        path: PathBuf,
        /// The error that occurred while the file was opened or read.
        error: BackupError,
    },
    /// A record of etcd's write-ahead log is corrupt. A torn write at the very end of the log is normal after a crash,
    /// and does not cause this error.
    #[error("etcd's write-ahead log is damaged in {} at offset {offset}: {reason}. {ADVICE}", path.display())]
    Damaged {
        /// Path of the segment file.
        path: PathBuf,
        /// Position of the record in the file, in bytes.
        offset: u64,
        /// Description of the damage.
        reason: &'static str,
    },
    /// The files are intact, but a part of etcd's write-ahead log is missing. The string describes the missing part.
    #[error("etcd's write-ahead log is incomplete: {0}. {ADVICE}")]
    Incomplete(String),
    /// An intact log entry holds a request that cannot be decoded, for example because a user name in it is not UTF-8.
    /// The field is the index of the entry.
    #[error(
        "entry {0} of etcd's write-ahead log holds a request that this version cannot read. Start etcd, run `etcdctl \
         snapshot save`, and restore that snapshot"
    )]
    Request(u64),
    /// The write-ahead log was written in another cluster than the database. The field is the path of the database.
    #[error(
        "etcd's write-ahead log belongs to another cluster than the database {}. Give the --wal-dir with which this \
         member ran",
        .0.display()
    )]
    OtherCluster(PathBuf),
}

impl EtcdDirError {
    /// Returns a function for `map_err` that wraps an error in [`EtcdDirError::File`], together with `path`.
    pub(super) fn in_file<E: Into<BackupError>>(path: &Path) -> impl Fn(E) -> EtcdDirError {
        |error| EtcdDirError::File {
            path: path.to_owned(),
            error: error.into(),
        }
    }

    /// Whether the error says that a file does not exist.
    pub(super) fn is_not_found(&self) -> bool {
        matches!(self, EtcdDirError::File { error: BackupError::Failed(error), .. }
            if error.kind() == io::ErrorKind::NotFound)
    }
}
