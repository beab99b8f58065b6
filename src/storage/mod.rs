//! The on-disk format. One redb file holds the tables for the raft log, the replicated state and the values, so that a
//! single transaction can cover new entries, the hard state, the effects of committed entries and the applied index. A
//! write-ahead log (the journal) holds what must be durable immediately, and a third file (the blob file) holds large
//! values.
//!
//! This module knows nothing of raft's rules, time or the network, and never waits for the disk. After committing a
//! transaction that must be durable, the caller must await the disk sync (`barrier`) before it acknowledges anything.

mod blobs;
mod changed_rows;
mod check;
mod commit_counter;
mod defragment;
mod error;
mod journal;
mod load;
mod log_size;
mod panic_guard;
mod reader;
mod recovery;
mod revision_gaps;
mod rows;
mod snapshot;
mod space_usage;
mod store_file;
mod tables;
mod tracked_backend;
mod transaction;
mod truncate;

#[cfg(test)]
mod tests;

pub use check::{DataDirCheckError, DataDirSummary, ReadOnlyStore, check_data_dir};
pub use error::StorageError;
pub use reader::KvValueReader;
pub use snapshot::backup::{BackupError, BackupFile, BackupStatus, BackupStream};
#[cfg(any(test, not(simulated)))]
pub use snapshot::backup::{
    EtcdDataDirOrigin, EtcdDirError, EtcdMemberData, EtcdMemberPaths, EtcdMembership,
    WalReplayOptions,
};
pub use snapshot::restore::RestoreError;

pub(crate) use commit_counter::DatabaseCommitCounter;
pub(crate) use defragment::{BlobMover, DefragmentedStore, ReplacedStoreFile, StoreCopy};
pub(crate) use load::{LoadedStore, StoreOpenOrCreateOptions};
pub(crate) use log_size::RaftLogSizeTracker;
pub(crate) use record::conf_state;
pub(crate) use snapshot::{SnapshotCursor, StoreSnapshot, part};
pub(crate) use space_usage::StoreSpaceEstimateInputs;
pub(crate) use transaction::{CommitDurability, StoreTransaction, TransactionTables};

use crate::state::PersistedStateRecords;
use crate::tuning;
use blobs::{BlobFile, BlobFileSyncGuard};
use changed_rows::RowChangeTracker;
use commit_counter::RecoveredStore;
use journal::Journal;
use panic_guard::StoreHealth;
use protobuf::Message as _;
use raft::eraftpb::Entry;
use redb::{ReadableDatabase as _, ReadableTable as _};
use row_checksum::verify_checksum;
use rows::{bulk_insert, entry, record, row_checksum, version};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use store_file::StoreFile;
use transaction::SharedTransactionState;

/// Handle to a member's open store. Clones refer to the same store.
#[derive(Clone)]
pub(crate) struct Storage {
    /// Guard that syncs the blob file (the file of large values) on drop. It must be dropped before the database, so it
    /// is the first field.
    _close_guard: Arc<BlobFileSyncGuard>,
    /// The open database file. Defragmentation replaces it.
    store_file: Arc<Mutex<Arc<StoreFile>>>,
    /// Size of redb's cache in bytes.
    cache_bytes: usize,
    shared: SharedTransactionState,
    health: StoreHealth,
}

impl Storage {
    /// Opens the store, replays its write-ahead log (`journal`) and loads the replicated state. The values of the keys
    /// are not loaded. If the store is new, it is initialised from `identity`. The writes that this function makes
    /// become durable only with the next disk sync.
    ///
    /// Every page and row is verified, so this takes as long as reading the whole file.
    ///
    /// # Errors
    /// - [`StorageError::OlderFormat`] or [`StorageError::NewerFormat`] if the format is not supported.
    /// - [`StorageError::ForeignCluster`] or [`StorageError::ForeignMember`] if the store belongs to another cluster or
    ///   member.
    /// - [`StorageError::Unclaimed`] if the store is new but cannot be initialised. This happens if `identity` has no
    ///   cluster id, or if `identity` does not allow creating a store yet.
    /// - [`StorageError::OtherJournal`] or [`StorageError::OtherBlobs`] if the journal or the file of large values is
    ///   from a different point in time than the store.
    /// - [`StorageError::LostCommits`], [`StorageError::LostStore`], [`StorageError::Uncounted`] or
    ///   [`StorageError::ForeignCounter`] if the store does not match its commit counter.
    /// - [`StorageError::Corrupt`] if the store is inconsistent.
    /// - [`StorageError::Failed`] on a disk error.
    pub(crate) fn open(
        backend: impl redb::StorageBackend,
        journal: impl redb::StorageBackend,
        blobs: impl redb::StorageBackend,
        identity: &StoreOpenOrCreateOptions<'_>,
        cache_bytes: usize,
    ) -> Result<(Storage, LoadedStore), StorageError> {
        let health = StoreHealth::default();
        let journal = Box::new(journal);
        let blobs = BlobFile::open(Box::new(blobs)).map_err(redb::Error::Io)?;
        health.guard(|| {
            Storage::open_checked(backend, journal, blobs, identity, cache_bytes, &health)
        })
    }

    fn open_checked(
        backend: impl redb::StorageBackend,
        journal: Box<dyn redb::StorageBackend>,
        blobs: BlobFile,
        identity: &StoreOpenOrCreateOptions<'_>,
        cache_bytes: usize,
        health: &StoreHealth,
    ) -> Result<(Storage, LoadedStore), StorageError> {
        let store_file = Arc::new(StoreFile::new(backend, cache_bytes, health)?);
        let position = load::read_position(&store_file.database, identity)?;
        let created = position.commit == 0;
        if created && (identity.cluster_id == 0 || !identity.may_create) {
            return Err(StorageError::Unclaimed);
        }
        let (journal, records) = Journal::open(journal, position)?;
        blobs.verify_witness(position.last_synced_blob)?;
        let recovered = RecoveredStore {
            store_id: position.store_id,
            commit: records.last().map_or(position.commit, |last| last.commit),
            created,
            has_orphaned_journal: created && !journal.is_blank(),
        };
        // Nothing has been written yet, so the start can be repeated with the right files.
        identity.counter.map_or(Ok(()), |it| it.check(recovered))?;
        // The replay would make a large entry the witness, even in the wrong file.
        let mut entries = records.iter().flat_map(|record| &record.entries);
        if position.lacks_witness() && entries.any(|entry| entry.len() >= tuning::blob_bytes()) {
            blobs.verify_last(&load::load(&store_file.database, false)?.1)?;
        }
        let storage = Storage {
            _close_guard: Arc::new(BlobFileSyncGuard {
                blobs: blobs.clone(),
                health: health.clone(),
            }),
            store_file: Arc::new(Mutex::new(Arc::clone(&store_file))),
            cache_bytes,
            shared: SharedTransactionState {
                last_commit: Arc::new(AtomicU64::new(position.commit)),
                kv_bytes: Arc::default(),
                journal: Arc::new(Mutex::new(journal)),
                write_buffer: Arc::default(),
                row_changes: RowChangeTracker::default(),
                blobs,
            },
            health: health.clone(),
        };
        if created {
            let transaction = storage.begin(CommitDurability::Synced)?;
            transaction.tables().create(identity)?;
            transaction.commit()?;
        } else {
            storage.replay(&records, position.last_synced_blob.is_some())?;
        }
        let (loaded, used) = load::load(&store_file.database, created)?;
        storage.shared.blobs.init_allocator(&used)?;
        storage
            .shared
            .kv_bytes
            .store(loaded.kv_bytes, Ordering::Relaxed);
        storage.clear_staging()?;
        Ok((storage, loaded))
    }

    /// Returns the sequence number of the latest store transaction or journal record.
    fn last_commit(&self) -> u64 {
        self.shared.last_commit.load(Ordering::Relaxed)
    }

    fn store_file(&self) -> Arc<StoreFile> {
        let store_file = self
            .store_file
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        Arc::clone(&store_file)
    }

    /// Begins a write transaction. Only one may be open at a time.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn begin(
        &self,
        durability: CommitDurability,
    ) -> Result<StoreTransaction, StorageError> {
        self.health.guard(|| {
            let (shared, health) = (self.shared.clone(), self.health.clone());
            StoreTransaction::begin(&self.store_file().database, durability, shared, health)
        })
    }

    /// Reads the raft log entries with indices in `[low, high)`, in order. Returns as many entries as fit in
    /// `max_bytes`, but always at least one.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if an entry is missing or unreadable, and [`StorageError::Failed`] on a disk
    /// error.
    pub(crate) fn entries(
        &self,
        low: u64,
        high: u64,
        max_bytes: u64,
    ) -> Result<Vec<Entry>, StorageError> {
        let entries = self
            .health
            .guard(|| self.read_entries(low, high, max_bytes))?;
        let sizes = entries.iter().map(|entry| u64::from(entry.compute_size()));
        assert!(
            !cfg!(simulated)
                || entries.is_empty() == (low == high)
                    && (entries.len() == 1 || sizes.sum::<u64>() <= max_bytes),
            "a read of the log must return one entry, or several that fit"
        );
        Ok(entries)
    }

    fn read_entries(
        &self,
        low: u64,
        high: u64,
        max_bytes: u64,
    ) -> Result<Vec<Entry>, StorageError> {
        let (store_file, blobs) = (self.store_file(), self.shared.blobs.reader());
        let table = store_file.database.begin_read()?.open_table(tables::LOG)?;
        let mut entries = Vec::new();
        let mut bytes = 0;
        for row in table.range(low..high)? {
            let (index, value) = row?;
            let index = index.value();
            let row = verify_checksum(tables::LOG, &index, value.value())?;
            let entry = entry::read_entry(index, row, &blobs)?;
            if entry.index != low + entries.len() as u64 {
                return Err(StorageError::corrupt(format!(
                    "the log has a gap before entry {}",
                    entry.index
                )));
            }
            bytes += u64::from(entry.compute_size());
            if !entries.is_empty() && bytes > max_bytes {
                return Ok(entries);
            }
            entries.push(entry);
        }
        if entries.len() as u64 != high - low {
            return Err(StorageError::corrupt(format!(
                "the log ends before entry {}",
                high - 1
            )));
        }
        Ok(entries)
    }

    /// Waits until a [`KvValueReader`] reports that it failed to read the store. [`Storage::take_failure`] then returns that
    /// error.
    pub(crate) async fn failed(&self) {
        self.health.failed().await;
    }

    /// Returns and clears the read error that a [`KvValueReader`] has reported since the last call, if any. After such an
    /// error the member must stop, because the error would recur.
    pub(crate) fn take_failure(&self) -> Option<StorageError> {
        self.health.take_failure()
    }

    /// Reads the replicated state from the database file. Changes that are still in the in-memory write buffer are not
    /// included.
    pub(crate) fn image(&self) -> Result<PersistedStateRecords, StorageError> {
        let read = || {
            let store = self.store_file().database.begin_read()?;
            Ok(load::stored_image(&store, &mut Vec::new())?.0)
        };
        self.health.guard(read)
    }

    /// Returns whether a sync of the store is due. If so, the next [`CommitDurability::Journaled`] transaction syncs
    /// the whole store, instead of only the write-ahead log (journal).
    pub(crate) fn is_sync_due(&self) -> bool {
        self.shared.is_sync_due()
    }

    /// Returns the total size in bytes of all stored versions of all keys. It may be a slight underestimate.
    pub(crate) fn kv_bytes(&self) -> u64 {
        self.shared.kv_bytes.load(Ordering::Relaxed)
    }

    /// Returns the combined size in bytes of the database file and the file of large values (the blob file).
    pub(crate) fn size_bytes(&self) -> u64 {
        self.store_file().size_bytes() + self.shared.blobs.size_bytes()
    }
}
