//! The write transaction, which makes related changes durable atomically.

mod buffered_writes;
mod replay;

use super::blobs::{BlobChangeSet, BlobFile, join, should_journal_by_reference, split};
use super::bulk_insert::put_in_order;
use super::changed_rows::{ChangedRowKeyCollector, RowChangeTracker};
use super::entry::entry_row;
use super::journal::{Journal, WriteBuffer};
use super::panic_guard::{PanicGuard, StoreHealth};
use super::row_checksum::{ChecksummedTable, PrintableRedbKey, append_checksum, verify_checksum};
use super::tables::{
    BLOBS_KEY, CLUSTER_KEY, COMMIT_KEY, FIRST_INDEX_KEY, FORMAT, FORMAT_KEY, GENERATION_KEY,
    HARD_STATE_KEY, JOURNALED_KEY, KV, LEASES, LOG, MEMBER_KEY, MEMBERS, META, ROLES, STATE_KEY,
    STORE_ID_KEY, TOKENS, USERS, V2, VERSION_KEY,
};
use super::version::{encode_version, size_of_version, size_once_stored};
use super::{StorageError, StoreOpenOrCreateOptions, record};
use crate::pb::gatehousepb as pb;
use crate::state::{ClusterHistory, HistoryId, StateMeta, StoreWrite, Version};
use crate::tuning;
use crate::wire::row_to_bytes;
use raft::eraftpb::{Entry, HardState};
use redb::{Database, Table, WriteTransaction};
use std::cell::{Cell, RefCell};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Selects which files a store transaction syncs when it commits, and therefore when its changes become durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitDurability {
    /// The commit syncs the store's file, which makes all its changes durable.
    ///
    /// On a real disk, the sync is complete when the commit returns. On the simulated disk, the sync completes only
    /// during `Disk::barrier`. The caller must therefore always await `Disk::barrier` before it relies on the commit.
    Synced,
    /// The commit writes its new log entries and its hard state to the write-ahead log (journal), and syncs only the
    /// journal. All its other changes become durable with the next sync of the store. If the journal is full, the
    /// commit syncs the store instead.
    ///
    /// The caller must await `Disk::barrier` before it treats the synced data as durable. On the simulated disk, a sync
    /// completes only during that call.
    Journaled,
    /// The commit does not sync any file. Its changes are visible immediately, but they become durable only when a
    /// later transaction syncs the store. Use this for data that can be rebuilt from the raft log.
    Deferred,
}

/// An open write transaction of the store. Dropping it rolls it back.
pub(crate) struct StoreTransaction {
    inner: PanicGuard<WriteTransaction>,
    durability: CommitDurability,
    /// The record that this transaction will append to the write-ahead log (journal) when it commits. It is used only
    /// with `CommitDurability::Journaled`.
    record: RefCell<pb::JournalRecord>,
    /// Total size in bytes of all key versions, including the changes of this transaction.
    kv_bytes: Cell<u64>,
    blobs: RefCell<BlobChangeSet>,
    /// The applied index that this transaction stores, if any.
    applied: Cell<Option<u64>>,
    row_changes: ChangedRowKeyCollector,
    shared: SharedTransactionState,
    health: StoreHealth,
}

#[derive(Clone)]
pub(super) struct SharedTransactionState {
    /// Sequence number of the latest store transaction. It is not raft's commit index.
    pub(super) last_commit: Arc<AtomicU64>,
    /// Total size in bytes of all key versions.
    pub(super) kv_bytes: Arc<AtomicU64>,
    /// The write-ahead log, called the journal. The store has only one writer, and no other code takes this lock.
    pub(super) journal: Arc<Mutex<Journal>>,
    /// In-memory buffer of changes that are waiting for the next transaction. It holds new raft log entries, and the
    /// state machine's writes from applied entries.
    pub(super) write_buffer: Arc<Mutex<WriteBuffer>>,
    /// The blob file, which holds large values.
    pub(super) blobs: BlobFile,
    /// Tells a running defragmentation which rows have changed.
    pub(super) row_changes: RowChangeTracker,
}

impl SharedTransactionState {
    /// Returns whether the store should be synced now. That is the case when the journal or the blob file has received
    /// much data since the last sync. Syncing then limits the work that the next startup has to redo.
    pub(super) fn is_sync_due(&self) -> bool {
        self.journal().is_full() || self.blobs.is_sync_due()
    }

    pub(super) fn journal(&self) -> MutexGuard<'_, Journal> {
        // After a panic the store is poisoned and nothing more is written, so a poisoned lock is harmless.
        self.journal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn write_buffer(&self) -> MutexGuard<'_, WriteBuffer> {
        self.write_buffer
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl StoreTransaction {
    pub(super) fn begin(
        database: &Database,
        durability: CommitDurability,
        shared: SharedTransactionState,
        health: StoreHealth,
    ) -> Result<StoreTransaction, StorageError> {
        let mut inner = PanicGuard::new(database.begin_write()?);
        let is_full = shared.is_sync_due();
        let durability = match durability {
            CommitDurability::Journaled if is_full => CommitDurability::Synced,
            other => other,
        };
        inner.set_durability(match durability {
            CommitDurability::Synced => redb::Durability::Immediate,
            CommitDurability::Journaled | CommitDurability::Deferred => redb::Durability::None,
        })?;
        // Subtract the buffered versions, because they are counted again when they are stored.
        let buffered_bytes = shared.write_buffer().kv_bytes;
        let kv_bytes = Cell::new(shared.kv_bytes.load(Ordering::Relaxed) - buffered_bytes);
        let transaction = StoreTransaction {
            inner,
            durability,
            record: RefCell::default(),
            kv_bytes,
            blobs: RefCell::new(shared.blobs.begin_change()),
            applied: Cell::default(),
            row_changes: shared.row_changes.begin_transaction(),
            shared,
            health,
        };
        transaction.store_write_buffer()?;
        Ok(transaction)
    }

    /// Writes the log entries and state changes that are waiting in the in-memory write buffer to this transaction.
    fn store_write_buffer(&self) -> Result<(), StorageError> {
        // Skip the journal, because it already holds the buffered entries.
        let mut tables = TransactionTables {
            record: None,
            ..self.tables()
        };
        tables.put_write_buffer(&self.shared.write_buffer())
    }

    /// Returns a handle for writing to the tables. Drop the handle before calling [`StoreTransaction::commit`].
    pub(crate) fn tables(&self) -> TransactionTables<'_> {
        TransactionTables {
            transaction: &self.inner,
            record: (self.durability == CommitDurability::Journaled).then_some(&self.record),
            kv_bytes: &self.kv_bytes,
            blobs: &self.blobs,
            applied: &self.applied,
            row_changes: &self.row_changes,
            health: &self.health,
            meta: None,
            log: None,
            kv: None,
        }
    }

    /// Commits the transaction with the durability that was chosen when it began. Returns the transaction's sequence
    /// number. Blocks on disk I/O.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error. Whether the transaction took effect is then unknown until the
    /// store is reopened.
    pub(crate) fn commit(self) -> Result<u64, StorageError> {
        let number = self.shared.last_commit.load(Ordering::Relaxed) + 1;
        let mut tables = self.tables();
        tables.put_number(COMMIT_KEY, number)?;
        if self.durability == CommitDurability::Synced {
            tables.put_number(GENERATION_KEY, number)?;
            let witness = self.blobs.borrow_mut().new_witness();
            if let Some(witness) = witness {
                tables.put_meta_row(BLOBS_KEY, &join(witness, &[]))?;
            }
        }
        let journaled = match self.durability {
            CommitDurability::Synced | CommitDurability::Journaled => number,
            CommitDurability::Deferred => self.shared.journal().newest(),
        };
        tables.put_number(JOURNALED_KEY, journaled)?;
        drop(tables);
        let StoreTransaction {
            inner,
            durability,
            record,
            kv_bytes,
            blobs,
            applied,
            row_changes,
            shared,
            health,
        } = self;
        let mut blobs = blobs.into_inner();
        let is_synced = durability == CommitDurability::Synced;
        // Write the blobs first, so that neither the store nor the journal ever refers to missing data.
        let written = blobs.write_out(durability != CommitDurability::Deferred);
        written.map_err(redb::Error::Io)?;
        if durability == CommitDurability::Journaled {
            let mut record = record.into_inner();
            record.commit = number;
            let appended = shared.journal().append(&record);
            appended.map_err(redb::Error::Io)?;
        }
        if is_synced {
            let marked = shared.journal().write_sync_marker(number);
            marked.map_err(redb::Error::Io)?;
        }
        health.guard(|| Ok(inner.into_inner().commit()?))?;
        row_changes.committed();
        blobs.committed(is_synced, applied.get());
        if is_synced {
            shared.journal().restart_after_store_sync(number);
        }
        assert!(
            !cfg!(simulated) || !is_synced || !shared.is_sync_due(),
            "a sync of the store must not leave another one due"
        );
        *shared.write_buffer() = WriteBuffer::default();
        shared.last_commit.store(number, Ordering::Relaxed);
        shared.kv_bytes.store(kv_bytes.get(), Ordering::Relaxed);
        Ok(number)
    }
}

pub(super) type PanicGuardedTable<'t, K> = PanicGuard<Table<'t, K, &'static [u8]>>;

/// Handle through which an open write transaction modifies the store's tables. The handle keeps frequently used tables
/// open, because opening a redb table costs a lookup each time.
pub(crate) struct TransactionTables<'t> {
    pub(super) transaction: &'t WriteTransaction,
    record: Option<&'t RefCell<pb::JournalRecord>>,
    /// Total size in bytes of all key versions.
    pub(super) kv_bytes: &'t Cell<u64>,
    pub(super) blobs: &'t RefCell<BlobChangeSet>,
    applied: &'t Cell<Option<u64>>,
    /// Recorder for the keys of changed rows. Every change must be recorded, because a running defragmentation would
    /// otherwise leave the change out of its copy of the database.
    pub(super) row_changes: &'t ChangedRowKeyCollector,
    pub(super) health: &'t StoreHealth,
    pub(super) meta: Option<PanicGuardedTable<'t, &'static str>>,
    pub(super) log: Option<PanicGuardedTable<'t, u64>>,
    pub(super) kv: Option<PanicGuardedTable<'t, (i64, i64)>>,
}

impl<'t> TransactionTables<'t> {
    /// Initialises a new store with its cluster id and member id, the cluster's initial members, and empty tables.
    pub(super) fn create(
        &mut self,
        identity: &StoreOpenOrCreateOptions<'_>,
    ) -> Result<(), StorageError> {
        self.put_format()?;
        self.put_number(CLUSTER_KEY, identity.cluster_id)?;
        self.put_number(MEMBER_KEY, identity.member_id)?;
        self.put_number(STORE_ID_KEY, identity.new_store_id)?;
        self.put_number(FIRST_INDEX_KEY, 1)?;
        self.put_hard_state(&HardState::default())?;
        let id = match identity.members {
            [] => HistoryId::Joining,
            _ => HistoryId::Pending,
        };
        self.put_state(&StateMeta {
            version: identity.version,
            history: ClusterHistory { origin: 0, id },
            ..StateMeta::default()
        })?;
        // Opening a table for writing creates it, and readers rely on these tables existing.
        self.health.guard(|| {
            get_or_open(&mut self.log, LOG, self.transaction)?;
            get_or_open(&mut self.kv, KV, self.transaction)?;
            drop(PanicGuard::new(self.transaction.open_table(USERS)?));
            drop(PanicGuard::new(self.transaction.open_table(ROLES)?));
            drop(PanicGuard::new(self.transaction.open_table(TOKENS)?));
            drop(PanicGuard::new(self.transaction.open_table(LEASES)?));
            drop(PanicGuard::new(self.transaction.open_table(MEMBERS)?));
            Ok(())
        })?;
        for (id, member) in identity.members {
            self.put_row(MEMBERS, id, Some(record::encode_member(member)))?;
        }
        Ok(())
    }

    /// Writes the current store format version and the release of this Gatehouse build to the `meta` table.
    pub(super) fn put_format(&mut self) -> Result<(), StorageError> {
        self.put_meta_row(FORMAT_KEY, &FORMAT.to_be_bytes())?;
        let version = Version::release().number();
        self.put_meta_row(VERSION_KEY, &version.to_be_bytes())
    }

    /// Stores raft's hard state, which consists of the term, the vote and the commit index.
    pub(crate) fn put_hard_state(&mut self, hard_state: &HardState) -> Result<(), StorageError> {
        let encoded = encode_raft(hard_state);
        self.put_meta_row(HARD_STATE_KEY, &encoded)?;
        if let Some(record) = self.record {
            record.borrow_mut().hard_state = encoded.into();
        }
        Ok(())
    }

    /// Stores the state machine's metadata, including the applied index.
    pub(crate) fn put_state(&mut self, meta: &StateMeta) -> Result<(), StorageError> {
        self.applied.set(Some(meta.applied_index));
        self.put_meta_row(STATE_KEY, &record::encode_meta(meta))
    }

    /// Appends `entries` to the raft log, which currently ends at `last_index`. If the log already has entries at or
    /// after the index of the first new entry, all of those are discarded.
    ///
    /// If the log is now shorter than before, returns the first index that it no longer contains. Otherwise returns
    /// `None`.
    pub(crate) fn append(
        &mut self,
        entries: &[Entry],
        last_index: u64,
    ) -> Result<Option<u64>, StorageError> {
        let Some(first) = entries.first() else {
            return Ok(None);
        };
        assert!(
            first.index <= last_index + 1,
            "appended entries must not leave a gap in the raft log"
        );
        self.health.guard(|| {
            let log = get_or_open(&mut self.log, LOG, self.transaction)?;
            let by_reference = should_journal_by_reference(entries);
            let rows = entries.iter().map(|entry| {
                let row = entry_row(entry, &mut self.blobs.borrow_mut())?;
                if let Some(record) = self.record {
                    let journaled = match by_reference {
                        true => row.clone(),
                        false => record::encode_entry(entry),
                    };
                    record.borrow_mut().entries.push(journaled.into());
                }
                self.row_changes.record(LOG, &entry.index);
                Ok((entry.index, append_checksum(LOG, &entry.index, row)))
            });
            let rows: Vec<_> = rows.collect::<Result<_, StorageError>>()?;
            let release = |index: &u64, row: &[u8]| release_entry_blob(self.blobs, *index, row);
            put_in_order(log, rows, release)?;
            let left_over = first.index + entries.len() as u64..=last_index;
            let first_left_over = left_over.clone().next();
            for stale in left_over {
                self.row_changes.record(LOG, &stale);
                if let Some(row) = log.remove(stale)? {
                    release(&stale, row.value());
                }
            }
            Ok(first_left_over)
        })
    }

    /// Writes everything in `buffer` to the tables of this transaction.
    fn put_write_buffer(&mut self, buffer: &WriteBuffer) -> Result<(), StorageError> {
        assert!(
            !cfg!(simulated) || buffer.matches_recount(),
            "the write buffer's size and index must match its contents"
        );
        // Release the journal's blob references, because the log rows take their own.
        let held = buffer.held_blobs.iter();
        held.for_each(|blob| self.blobs.borrow_mut().free(*blob));
        if let Some(first) = buffer.entries.first() {
            self.append(&buffer.entries, first.index - 1)?;
        }
        if let Some(hard_state) = &buffer.hard_state {
            self.put_hard_state(hard_state)?;
        }
        self.put_writes(&buffer.writes)?;
        buffer
            .state
            .iter()
            .try_for_each(|meta| self.put_state(meta))
    }

    /// Stores `writes` in the tables, in the given order. They are the state machine's changes from applied log
    /// entries.
    pub(crate) fn put_writes(&mut self, writes: &[StoreWrite]) -> Result<(), StorageError> {
        for chunk in writes.chunks(tuning::encoded_rows()) {
            self.put_versions(chunk)?;
        }
        // A row lists all roles of its user, so only the last version is encoded.
        let mut users = std::collections::BTreeMap::new();
        for write in writes {
            match write {
                StoreWrite::Kv(..) => {} // Already stored by `put_versions`.
                StoreWrite::KvGone(at) => {
                    self.health.guard(|| {
                        let table = get_or_open(&mut self.kv, KV, self.transaction)?;
                        let key = (at.main, at.sub);
                        self.row_changes.record(KV, &key);
                        if let Some(row) = table.remove(key)? {
                            release_version(self.blobs, self.kv_bytes, key, row.value());
                        }
                        Ok(())
                    })?;
                }
                StoreWrite::User(name, user) => drop(users.insert(name, user)),
                StoreWrite::Role(name, permissions) => {
                    let row = permissions.as_deref().map(record::encode_role);
                    self.put_row(ROLES, &name.as_str(), row)?;
                }
                StoreWrite::Lease(id, lease) => {
                    let row = lease.as_ref().map(record::encode_lease);
                    self.put_row(LEASES, id, row)?;
                }
                StoreWrite::Member(id, member) => {
                    self.put_row(MEMBERS, id, Some(record::encode_member(member)))?;
                }
                StoreWrite::V2(row) => {
                    let (key, row) = row_to_bytes(row);
                    self.put_row(V2, &&key[..], row)?;
                }
                StoreWrite::Token(key, token) => {
                    let row = token.as_ref().map(record::encode_token);
                    self.put_row(TOKENS, &&record::encode_token_key(key)[..], row)?;
                }
            }
        }
        for (name, user) in users {
            self.put_row(
                USERS,
                &name.as_str(),
                user.as_ref().map(record::encode_user),
            )?;
        }
        Ok(())
    }

    /// Writes the new key versions among `writes` to the `kv` table. Other kinds of writes are skipped.
    fn put_versions(&mut self, writes: &[StoreWrite]) -> Result<(), StorageError> {
        let is_version = |write: &StoreWrite| matches!(write, StoreWrite::Kv(..));
        if !writes.iter().any(is_version) {
            return Ok(());
        }
        let versions = writes.iter().filter_map(|write| match write {
            StoreWrite::Kv(at, version) => Some(((at.main, at.sub), version)),
            _ => None,
        });
        let rows = versions.map(|(key, version)| {
            let row = encode_version(version, &mut self.blobs.borrow_mut())?;
            let (blob, _) = split(&row)?;
            let size = size_of_version(&row, blob);
            if cfg!(simulated) {
                assert_eq!(
                    size,
                    size_once_stored(version),
                    "storing a buffered version must not change the quota in use"
                );
            }
            self.kv_bytes.set(self.kv_bytes.get() + size);
            self.row_changes.record(KV, &key);
            Ok((key, append_checksum(KV, &key, row)))
        });
        let rows: Vec<_> = rows.collect::<Result<_, StorageError>>()?;
        self.health.guard(|| {
            let table = get_or_open(&mut self.kv, KV, self.transaction)?;
            put_in_order(table, rows, |key, row| {
                release_version(self.blobs, self.kv_bytes, *key, row);
            })
        })
    }

    fn put_row<K: PrintableRedbKey>(
        &self,
        table: ChecksummedTable<K>,
        key: &K::SelfType<'_>,
        row: Option<Vec<u8>>,
    ) -> Result<(), StorageError> {
        self.row_changes.record(table, key);
        let row = row.map(|row| append_checksum(table, key, row));
        self.health.guard(|| {
            let mut table = PanicGuard::new(self.transaction.open_table(table)?);
            match &row {
                Some(row) => table.insert(key, row.as_slice())?,
                None => table.remove(key)?,
            };
            Ok(())
        })
    }

    pub(super) fn put_number(&mut self, key: &str, number: u64) -> Result<(), StorageError> {
        self.put_meta_row(key, &number.to_be_bytes())
    }

    pub(super) fn put_meta_row(&mut self, key: &str, row: &[u8]) -> Result<(), StorageError> {
        self.row_changes.record(META, &key);
        let row = append_checksum(META, &key, row.to_vec());
        self.health.guard(|| {
            get_or_open(&mut self.meta, META, self.transaction)?.insert(key, row.as_slice())?;
            Ok(())
        })
    }
}

/// Releases the blob of a log entry that has been removed from the `log` table. `row` is the removed row. If the row is
/// damaged, its blob reference cannot be read, so the blob stays allocated until the member restarts.
pub(super) fn release_entry_blob(blobs: &RefCell<BlobChangeSet>, index: u64, row: &[u8]) {
    let row = verify_checksum(LOG, &index, row).and_then(split);
    if let Ok((Some(blob), _)) = row {
        blobs.borrow_mut().free(blob);
    }
}

/// Updates the space accounting after a key version has been removed from the `kv` table. Subtracts the version's size
/// from `kv_bytes`. If the version's value is in the blob file, also releases that blob.
pub(super) fn release_version(
    blobs: &RefCell<BlobChangeSet>,
    kv_bytes: &Cell<u64>,
    key: (i64, i64),
    row: &[u8],
) {
    let Ok(row) = verify_checksum(KV, &key, row) else {
        return;
    };
    let blob = split(row).map_or(None, |(blob, _)| blob);
    let removed_bytes = size_of_version(row, blob);
    kv_bytes.set(kv_bytes.get().saturating_sub(removed_bytes));
    if let Some(blob) = blob {
        blobs.borrow_mut().free(blob);
    }
}

/// Returns the open table that is cached in `table`. If `table` is `None`, first opens the table `definition` in
/// `transaction` and caches it.
pub(super) fn get_or_open<'a, 't, K: PrintableRedbKey>(
    table: &'a mut Option<PanicGuardedTable<'t, K>>,
    definition: ChecksummedTable<K>,
    transaction: &'t WriteTransaction,
) -> Result<&'a mut PanicGuardedTable<'t, K>, StorageError> {
    match table {
        Some(table) => Ok(table),
        none => Ok(none.insert(PanicGuard::new(transaction.open_table(definition)?))),
    }
}

pub(super) fn encode_raft(message: &impl protobuf::Message) -> Vec<u8> {
    message.write_to_bytes().expect(
        "encoding cannot fail, because the protobuf message is small and has no required fields",
    )
}
