//! Error type for reading backups.

use crate::bolt::BoltError;
use crate::storage::tables::BACKUP_FORMAT;
use std::io;

pub(super) const MISSING_REVISION: BackupError = BackupError::Damaged("a revision is missing");

pub(super) const REVISION_OUT_OF_RANGE: BackupError =
    BackupError::Damaged("the compacted revision is out of range");

/// An error from reading a backup file.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// Reading the file failed with an I/O error.
    #[error("cannot read the file: {0}")]
    Failed(#[from] io::Error),
    /// The file is in a foreign format. It is neither a Gatehouse backup nor an etcd snapshot.
    #[error("the file is neither a gatehouse backup nor an etcd snapshot")]
    Foreign,
    /// The backup has a format version that this Gatehouse version cannot read.
    #[error("the backup has format {found}, but this version reads format {BACKUP_FORMAT}")]
    Format {
        /// Format version that the backup file declares.
        found: u32,
    },
    /// The snapshot was written by an unsupported version of etcd.
    #[error(
        "the snapshot was written by etcd {found}, but this version reads snapshots of etcd 3.4 to 3.7"
    )]
    Etcd {
        /// The etcd version recorded in the snapshot.
        found: String,
    },
    /// The option `--bump-revision` cannot be used with this backup. The string gives the reason.
    #[error("--bump-revision cannot be used with this backup: {0}")]
    RevisionBump(&'static str),
    /// The file is corrupt. The text describes the damage.
    #[error("the file is damaged: {0}")]
    Damaged(&'static str),
    /// The file is a bbolt database, but it is truncated or has a damaged page.
    #[error(transparent)]
    Database(BoltError),
}

impl From<BoltError> for BackupError {
    fn from(error: BoltError) -> Self {
        match error {
            BoltError::Foreign => BackupError::Foreign,
            BoltError::Failed(error) => BackupError::Failed(error),
            damaged => BackupError::Database(damaged),
        }
    }
}
