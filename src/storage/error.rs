//! Error type of the storage layer.

use crate::platform::{REPLACE, STORE_FILE};
use crate::state::Version;
use std::fmt::Display;
use std::io;

/// An error from opening, reading or writing the store.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The store's format version is too old: it predates the first release.
    #[error(
        "the store has format version {found}, which predates the first release; this server reads format version \
         {known}: {REPLACE}"
    )]
    OlderFormat {
        /// Format version of the store.
        found: u32,
        /// The format version that this server reads.
        known: u32,
    },
    /// The store has a newer format than this version supports.
    #[error(
        "the store has format version {found}, but this server only reads formats up to {known}"
    )]
    NewerFormat {
        /// Format version of the store.
        found: u32,
        /// The newest format version that this server reads.
        known: u32,
    },
    /// The store has a newer format than this server supports. The store also records the version of the server that
    /// wrote it, so the error can name that version.
    #[error(
        "the store has format {found} and was written by server version {writer}; this is version {}, which reads \
         formats up to {known}: install the version that wrote the store, or a later one",
        Version::release()
    )]
    NewerVersion {
        /// Format version of the store.
        found: u32,
        /// The newest format version that this server reads.
        known: u32,
        /// The server version that wrote the store.
        writer: Version,
    },
    /// The store is new and cannot be initialised yet. Either the cluster id is unknown, or the peers have not yet
    /// confirmed that this member has never run before.
    #[error("the database file has not been initialised with a member id yet")]
    Unclaimed,
    /// The store belongs to another cluster.
    #[error(
        "the store belongs to cluster {found:016x}, not to cluster {expected:016x}. The stored member's name does \
         not match --name, and its peer URLs do not match --initial-advertise-peer-urls"
    )]
    ForeignCluster {
        /// Cluster id recorded in the store.
        found: u64,
        /// Cluster id from the configuration.
        expected: u64,
    },
    /// The store belongs to another member.
    #[error(
        "the store belongs to member {found:016x}, not to member {expected:016x}. The stored member's name does \
         not match --name, and its peer URLs do not match --initial-advertise-peer-urls"
    )]
    ForeignMember {
        /// Member id recorded in the store.
        found: u64,
        /// Member id from the configuration.
        expected: u64,
    },
    /// The store has rolled back: it lacks transactions that the separate commit counter file records as durable.
    #[error(
        "the store has lost {missing} commits: its latest commit is number {found}, but commit number {noted} had \
         already been made durable. The store or its journal is damaged, missing, or an older copy. This member has \
         lost acknowledged writes and must not serve: restore the newest files, or {REPLACE}"
    )]
    LostCommits {
        /// Sequence number of the latest database transaction that the store contains.
        found: u64,
        /// Sequence number of the latest durable database transaction, according to the separate commit counter file.
        noted: u64,
        /// Number of durable database transactions that are missing from the store.
        missing: u64,
    },
    /// The store is missing, although it once existed: the separate file that counts its database commits is still
    /// there.
    #[error(
        "the store is missing, although {commits} commits were durable. This member has lost acknowledged writes: \
         restore the store, or {REPLACE}"
    )]
    LostStore {
        /// Sequence number of the latest durable database transaction, according to the separate commit counter file.
        commits: u64,
    },
    /// The store cannot be checked for lost transactions, because the commit counter file is missing or damaged. That
    /// file records the number of the store's latest durable transaction.
    #[error(
        "the commit counter file, member.commits, is {what}, so the store cannot be checked for lost commits: \
         restore it, or {REPLACE}"
    )]
    Uncounted {
        /// The problem with the commit counter file: either "missing" or "damaged".
        what: &'static str,
    },
    /// The write-ahead log (journal) does not match the store: it is missing, older, newer or from another store.
    #[error(
        "the journal, member.journal, {how} the store, member.redb: the latest acknowledged writes may be in \
         neither file. Restore both files from the same point in time, or {REPLACE}"
    )]
    OtherJournal {
        /// Words that the error message inserts between "the journal" and "the store", such as "is older than".
        how: &'static str,
    },
    /// The blob file, which holds large values, is missing, damaged or older than the store.
    #[error(
        "the file of large values, member.blobs, is missing, damaged or older than the store, member.redb: it lacks \
         the last large value that was written. Restore both files from the same point in time, or \
         {REPLACE}"
    )]
    OtherBlobs,
    /// The commit counter file, which counts a store's database commits, belongs to another store.
    #[error(
        "the commit counter file, member.commits, belongs to store {found:016x}, but this is store \
         {expected:016x}: restore both from the same point in time, or {REPLACE}"
    )]
    ForeignCounter {
        /// Store id recorded in the counter file.
        found: u64,
        /// Id of this store.
        expected: u64,
    },
    /// The store is inconsistent, or contains data that no version of the server writes.
    #[error("the store is corrupt: {what}; restore it, or {REPLACE}")]
    Corrupt {
        /// Description of the corruption.
        what: String,
    },
    /// A row of a received snapshot has an invalid key, checksum or encoding.
    #[error("the snapshot contains an invalid row")]
    NotARow,
    /// The disk or redb reported an error.
    #[error("the store failed: {0}")]
    Failed(#[source] Box<redb::Error>),
}

impl StorageError {
    pub(super) fn corrupt(what: impl Into<String>) -> StorageError {
        StorageError::Corrupt { what: what.into() }
    }

    /// Returns the error for damage that redb has found. Its `cause` means nothing to an operator, so it is only logged.
    pub(super) fn damaged_database(problem: &str, cause: &dyn Display) -> StorageError {
        tracing::debug!(%cause, "redb has found damage");
        StorageError::corrupt(format!("{STORE_FILE} {problem}"))
    }
}

impl From<redb::Error> for StorageError {
    fn from(error: redb::Error) -> Self {
        match damage_of(&error) {
            Some(problem) => StorageError::damaged_database(problem, &error),
            None => StorageError::Failed(Box::new(error)),
        }
    }
}

/// Says what is wrong with the database file, if `error` means that it is damaged.
fn damage_of(error: &redb::Error) -> Option<&'static str> {
    match error {
        redb::Error::Corrupted(_) => Some("is damaged or incomplete"),
        redb::Error::UpgradeRequired(_) => Some("has a damaged header"),
        // The read itself succeeded, but the data is not a valid database.
        redb::Error::Io(error) => match error.kind() {
            io::ErrorKind::InvalidData => Some("has a damaged header, or is not a store"),
            io::ErrorKind::UnexpectedEof => Some("is cut off"),
            _ => None,
        },
        _ => None,
    }
}

/// Converts each of redb's per-operation error types into a `StorageError`.
macro_rules! from_redb {
    ($($error:ident),*) => {
        $(impl From<redb::$error> for StorageError {
            fn from(error: redb::$error) -> Self {
                redb::Error::from(error).into()
            }
        })*
    };
}

from_redb!(
    StorageError,
    TableError,
    TransactionError,
    CommitError,
    CompactionError,
    DatabaseError,
    SetDurabilityError
);
