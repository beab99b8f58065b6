//! Opens and checks the data directory of a stopped member. The store is opened and recovered as at a start, but in memory.

use crate::platform::{DataFile, Disk, OverlayFile};
use crate::state::Version;
use crate::storage::commit_counter::DatabaseCommitCounterReadResult;
use crate::storage::{
    DatabaseCommitCounter, LoadedStore, Storage, StorageError, StoreOpenOrCreateOptions,
};
use std::io;
use std::path::Path;

/// Size of redb's cache, in bytes.
const CACHE_BYTES: usize = 32 << 20;

/// Identity and position of a store in which [`check_data_dir`] found no damage.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct DataDirSummary {
    /// Id of the cluster that owns the store.
    pub cluster_id: u64,
    /// Id of the member that owns the store.
    pub member_id: u64,
    /// Index of the last entry of the raft log, including the journal's entries.
    pub last_index: u64,
    /// Stored applied index. After a crash, it may be lower than the one that the member had reached.
    pub applied_index: u64,
    /// Key-value revision at the applied index.
    pub revision: i64,
}

/// An error from [`check_data_dir`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DataDirCheckError {
    /// The files are damaged, incomplete, or do not belong together.
    #[error(transparent)]
    Damaged(StorageError),
    /// A member is running in the directory.
    #[error("another process is using it; stop the member first")]
    InUse,
    /// The directory has none of a member's files.
    #[error("it contains no member's store")]
    NoStore,
    /// The directory or a file cannot be opened.
    #[error(transparent)]
    Open(io::Error),
    /// The store has a format that this version does not read.
    #[error(transparent)]
    Unsupported(StorageError),
}

impl From<StorageError> for DataDirCheckError {
    fn from(error: StorageError) -> DataDirCheckError {
        match error {
            StorageError::OlderFormat { .. }
            | StorageError::NewerFormat { .. }
            | StorageError::NewerVersion { .. } => DataDirCheckError::Unsupported(error),
            StorageError::Unclaimed => DataDirCheckError::Damaged(StorageError::corrupt(
                "member.redb is missing, is empty, or has no intact commit",
            )),
            _ => DataDirCheckError::Damaged(error),
        }
    }
}

/// Makes all checks of a member's start on the files in `data_dir`, and also reads every large value. Changes no file.
/// No member can start in the directory meanwhile.
///
/// # Errors
/// Returns [`DataDirCheckError::Damaged`] with the first damage. Any other error means that nothing was checked.
pub fn check_data_dir(data_dir: &Path) -> Result<DataDirSummary, DataDirCheckError> {
    let ReadOnlyStore { storage, loaded } = ReadOnlyStore::open(data_dir)?;
    storage.verify_large_values()?;
    Ok(DataDirSummary {
        cluster_id: loaded.cluster_id,
        member_id: loaded.member_id,
        last_index: loaded.last_index,
        applied_index: loaded.image.meta.applied_index,
        revision: loaded.image.meta.kv_revision,
    })
}

/// The store of a stopped member. Writes to it stay in memory, and no member can start while it is open.
pub struct ReadOnlyStore {
    pub(crate) storage: Storage,
    pub(crate) loaded: LoadedStore,
}

impl ReadOnlyStore {
    /// Opens the store in `data_dir`.
    ///
    /// # Errors
    /// Returns an error if a member could not start with these files.
    pub fn open(data_dir: &Path) -> Result<ReadOnlyStore, DataDirCheckError> {
        data_dir.metadata().map_err(DataDirCheckError::Open)?;
        let path = |file: DataFile| data_dir.join(file.name());
        let open = |file| {
            OverlayFile::open(&path(file)).map_err(|error| match error.kind() {
                io::ErrorKind::WouldBlock => DataDirCheckError::InUse,
                _ => DataDirCheckError::Open(error),
            })
        };
        let store = open(DataFile::Store)?;
        let (journal, blobs) = (open(DataFile::Journal)?, open(DataFile::Blobs)?);
        let counter = Disk::file(path(DataFile::Store)).register();
        let counter = DatabaseCommitCounter::read(&counter).map_err(DataDirCheckError::Open)?;
        // A member that has not created its store yet has a journal, but no commit counter.
        if counter == DatabaseCommitCounterReadResult::Missing && !path(DataFile::Store).exists() {
            return Err(DataDirCheckError::NoStore);
        }
        let any_member = StoreOpenOrCreateOptions {
            cluster_id: 0,
            member_id: 0,
            members: &[],
            version: Version::OLDEST,
            may_create: false,
            new_store_id: 0,
            counter: Some(counter),
        };
        let (storage, loaded) = Storage::open(store, journal, blobs, &any_member, CACHE_BYTES)?;
        Ok(ReadOnlyStore { storage, loaded })
    }
}
