//! The on-disk format: redb tables for the raft log, the replicated state and the values, in one file, so that one
//! transaction can hold everything that belongs together: new entries, hard state, what the committed entries wrote and
//! the applied index. A journal beside it holds what must be durable at once, and a third file large values.
//!
//! Nothing here knows raft's rules, time or the network, and nothing waits: whoever commits durably awaits the disk's
//! barrier before anyone is told.

mod blobs;
mod commits;
mod error;
mod guarded;
mod journal;
mod load;
mod log_size;
mod measured;
mod opened;
mod reader;
mod rebuilt;
mod rows;
mod snapshot;
mod tables;
mod transaction;
mod truncate;

#[cfg(test)]
mod tests;

pub use error::StorageError;
pub use reader::Reader;
pub use snapshot::backup::{Backup, BackupError, BackupFile, BackupStatus};
pub use snapshot::restore::RestoreError;

pub(crate) use commits::Commits;
pub(crate) use load::{Identity, Loaded};
pub(crate) use log_size::LogSize;
pub(crate) use rebuilt::Rebuilt;
pub(crate) use record::conf_state;
pub(crate) use snapshot::{Place, Snapshot, part};
pub(crate) use transaction::{Durability, Tables, Transaction};

use crate::state::Image;
use blobs::{Blobs, Closing};
use guarded::Health;
use journal::Journal;
use opened::Opened;
use protobuf::Message as _;
use raft::eraftpb::Entry;
use redb::ReadableDatabase as _;
use rows::{entry, in_order, record, sealed, version};
use sealed::unseal;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use transaction::Shared;

/// The open store; clones share it.
#[derive(Clone)]
pub(crate) struct Storage {
    /// The first field, so that it is dropped first.
    _closing: Arc<Closing>,
    /// Changes when the store is built anew.
    opened: Arc<Mutex<Arc<Opened>>>,
    /// For redb's cache.
    cache_bytes: usize,
    shared: Shared,
    health: Health,
}

impl Storage {
    /// Opens the store, puts back what only its journal has, and reads everything in it, keeping what is small. A new store
    /// is marked with `identity`. What opening wrote is durable once the disk's next barrier has been awaited.
    ///
    /// Every page and every row is checked, so this takes as long as it takes to read the file.
    ///
    /// # Errors
    /// [`StorageError::OlderFormat`], [`StorageError::NewerFormat`], [`StorageError::ForeignCluster`] and
    /// [`StorageError::ForeignMember`] for a store that is somebody else's, [`StorageError::Unclaimed`] for a new one that is to
    /// say itself whose it is or may not be created yet, [`StorageError::OtherJournal`] and [`StorageError::OtherBlobs`] for one
    /// whose files are not of the same moment, [`StorageError::Corrupt`] for one that contradicts itself, [`StorageError::Failed`] when the disk fails.
    pub(crate) fn open(
        backend: impl redb::StorageBackend,
        journal: impl redb::StorageBackend,
        blobs: impl redb::StorageBackend,
        identity: &Identity<'_>,
        cache_bytes: usize,
    ) -> Result<(Storage, Loaded), StorageError> {
        let health = Health::default();
        let journal = Box::new(journal);
        let blobs = Blobs::open(Box::new(blobs)).map_err(redb::Error::Io)?;
        health.guard(|| {
            Storage::open_checked(backend, journal, blobs, identity, cache_bytes, &health)
        })
    }

    fn open_checked(
        backend: impl redb::StorageBackend,
        journal: Box<dyn redb::StorageBackend>,
        blobs: Blobs,
        identity: &Identity<'_>,
        cache_bytes: usize,
        health: &Health,
    ) -> Result<(Storage, Loaded), StorageError> {
        let opened = Arc::new(Opened::new(backend, cache_bytes, health)?);
        let newest = load::newest(&opened.database, identity)?;
        let created = newest.commit == 0;
        if created && (identity.cluster_id == 0 || !identity.may_begin) {
            return Err(StorageError::Unclaimed);
        }
        let (journal, records) = Journal::open(journal, newest)?;
        blobs.recognise(newest.witness)?;
        let orphaned = created && !journal.is_blank();
        let storage = Storage {
            _closing: Arc::new(Closing {
                blobs: blobs.clone(),
                health: health.clone(),
            }),
            opened: Arc::new(Mutex::new(Arc::clone(&opened))),
            cache_bytes,
            shared: Shared {
                newest: Arc::new(AtomicU64::new(newest.commit)),
                kept: Arc::default(),
                journal: Arc::new(Mutex::new(journal)),
                ahead: Arc::default(),
                blobs,
            },
            health: health.clone(),
        };
        let found = records.last().map_or(newest.commit, |last| last.commit);
        if created {
            let transaction = storage.begin(Durability::Synced)?;
            transaction.tables().create(identity)?;
            transaction.commit()?;
        } else {
            storage.replay(&records, newest.witness.is_some())?;
        }
        let (loaded, used) = load::load(&opened.database, found, created)?;
        let loaded = Loaded { orphaned, ..loaded };
        storage.shared.blobs.begin(&used)?;
        storage.shared.kept.store(loaded.kept, Ordering::Relaxed);
        storage.clear_staging()?;
        Ok((storage, loaded))
    }

    /// The database as it is now.
    fn opened(&self) -> Arc<Opened> {
        let opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(&opened)
    }

    /// Begins the one write transaction that may be open at a time.
    ///
    /// # Errors
    /// [`StorageError::Failed`] when the disk fails.
    pub(crate) fn begin(&self, durability: Durability) -> Result<Transaction, StorageError> {
        self.health.guard(|| {
            let (shared, health) = (self.shared.clone(), self.health.clone());
            Transaction::begin(&self.opened().database, durability, shared, health)
        })
    }

    /// Entries of `[low, high)` in order: as many as fit into `max_bytes`, and at least one.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] when an entry is missing or unreadable, [`StorageError::Failed`] when the disk fails.
    pub(crate) fn entries(
        &self,
        low: u64,
        high: u64,
        max_bytes: u64,
    ) -> Result<Vec<Entry>, StorageError> {
        self.health
            .guard(|| self.read_entries(low, high, max_bytes))
    }

    fn read_entries(
        &self,
        low: u64,
        high: u64,
        max_bytes: u64,
    ) -> Result<Vec<Entry>, StorageError> {
        let (opened, blobs) = (self.opened(), self.shared.blobs.reader());
        let table = opened.database.begin_read()?.open_table(tables::LOG)?;
        let mut entries = Vec::new();
        let mut bytes = 0;
        for row in table.range(low..high)? {
            let (index, value) = row?;
            let index = index.value();
            let row = unseal(tables::LOG, &index, value.value())?;
            let entry = entry::read_entry(index, row, &blobs)?;
            if entry.index != low + entries.len() as u64 {
                return Err(StorageError::corrupt(format!(
                    "the log has no entry before {}",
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

    /// Resolves once a [`Reader`] has met a failure, which [`Storage::take_failure`] then gives.
    pub(crate) async fn failed(&self) {
        self.health.failed().await;
    }

    /// What a [`Reader`] has met since the last call: the member must stop, since it would meet it again.
    pub(crate) fn take_failure(&self) -> Option<StorageError> {
        self.health.take_failure()
    }

    /// The replicated state as it is stored now: without what waits for a transaction.
    ///
    /// # Errors
    /// [`StorageError`].
    pub(crate) fn image(&self) -> Result<Image, StorageError> {
        let read = || {
            let store = self.opened().database.begin_read()?;
            Ok(load::stored_image(&store, &mut Vec::new())?.0)
        };
        self.health.guard(read)
    }

    /// Bytes that all versions of keys take, or a little less.
    pub(crate) fn kept_bytes(&self) -> u64 {
        self.shared.kept.load(Ordering::Relaxed)
    }

    /// Size of the store with its large values, bytes.
    pub(crate) fn size_bytes(&self) -> u64 {
        self.opened().size_bytes() + self.shared.blobs.size_bytes()
    }
}
