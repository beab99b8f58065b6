//! The write transaction, which makes related changes durable atomically.

mod journaled;
mod replay;

use super::blobs::{BlobChange, Blobs, go_by_reference, join, split};
use super::entry::entry_row;
use super::guarded::{Guarded, Health};
use super::in_order::put_in_order;
use super::journal::{Ahead, Journal};
use super::sealed::{RowKey, SealedTable, seal, unseal};
use super::tables::{
    BLOBS_KEY, CLUSTER_KEY, COMMIT_KEY, FIRST_INDEX_KEY, FORMAT, FORMAT_KEY, GENERATION_KEY,
    HARD_STATE_KEY, JOURNALED_KEY, KV, LEASES, LOG, MEMBER_KEY, MEMBERS, META, ROLES, STATE_KEY,
    STORE_ID_KEY, TOKENS, USERS, V2, VERSION_KEY,
};
use super::version::{encode_version, size_of_version};
use super::{Identity, StorageError, record};
use crate::pb::gatehousepb as pb;
use crate::planted::{Bug, planted};
use crate::state::{Meta, Version, Write};
use crate::wire::row_to_bytes;
use raft::eraftpb::{Entry, HardState};
use redb::{Database, Table, WriteTransaction};
use std::cell::{Cell, RefCell};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The durability of a store transaction's commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Durability {
    /// The store is synced. The commit is durable after the disk's next barrier.
    Synced,
    /// New entries and the hard state are synced to the write-ahead log (journal) and are durable after the disk's next
    /// barrier. All other changes are deferred. If the journal is full, the store is synced instead.
    Journaled,
    /// The commit is visible immediately and becomes durable with the next synced commit. Use it for data that can be
    /// rebuilt from the log.
    Deferred,
}

/// An open write transaction of the store. Dropping it rolls it back.
pub(crate) struct Transaction {
    inner: Guarded<WriteTransaction>,
    durability: Durability,
    /// The journal record being built, used only with `Durability::Journaled`.
    record: RefCell<pb::JournalRecord>,
    /// Total size in bytes of all key versions, including the changes of this transaction.
    kept: Cell<u64>,
    /// The changes that this transaction makes to the blob file.
    blobs: RefCell<BlobChange>,
    /// The applied index that this transaction stores, if any.
    applied: Cell<Option<u64>>,
    shared: Shared,
    health: Health,
}

/// State shared by all write transactions of a store.
#[derive(Clone)]
pub(super) struct Shared {
    /// Number of the latest transaction.
    pub(super) newest: Arc<AtomicU64>,
    /// Total size in bytes of all key versions.
    pub(super) kept: Arc<AtomicU64>,
    /// The journal, locked only by the single writer.
    pub(super) journal: Arc<Mutex<Journal>>,
    /// Entries and writes that wait for the next transaction.
    pub(super) ahead: Arc<Mutex<Ahead>>,
    /// The blob file, which holds large values.
    pub(super) blobs: Blobs,
}

impl Shared {
    /// Returns whether the store should be synced to bound the replay work at the next start.
    pub(super) fn is_sync_due(&self) -> bool {
        self.journal().is_full() || self.blobs.are_many()
    }

    pub(super) fn journal(&self) -> MutexGuard<'_, Journal> {
        // After a panic the store is poisoned and nothing more is written, so a poisoned lock is harmless.
        self.journal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn ahead(&self) -> MutexGuard<'_, Ahead> {
        self.ahead.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Transaction {
    pub(super) fn begin(
        database: &Database,
        durability: Durability,
        shared: Shared,
        health: Health,
    ) -> Result<Transaction, StorageError> {
        let mut inner = Guarded::new(database.begin_write()?);
        let is_full = shared.is_sync_due();
        let durability = match durability {
            Durability::Journaled if is_full => Durability::Synced,
            other => other,
        };
        inner.set_durability(match durability {
            Durability::Synced => redb::Durability::Immediate,
            Durability::Journaled | Durability::Deferred => redb::Durability::None,
        })?;
        // Subtract the buffered versions, because they are counted again when they are stored.
        let waits = shared.ahead().counted;
        let kept = Cell::new(shared.kept.load(Ordering::Relaxed) - waits);
        let transaction = Transaction {
            inner,
            durability,
            record: RefCell::default(),
            kept,
            blobs: RefCell::new(shared.blobs.change()),
            applied: Cell::default(),
            shared,
            health,
        };
        transaction.catch_up()?;
        Ok(transaction)
    }

    /// Stores the contents of the write buffer in this transaction.
    fn catch_up(&self) -> Result<(), StorageError> {
        // Skip the journal, because it already holds the buffered entries.
        let mut tables = Tables {
            record: None,
            ..self.tables()
        };
        tables.put_ahead(&self.shared.ahead())
    }

    /// Returns access to the tables. Drop it before calling [`Transaction::commit`].
    pub(crate) fn tables(&self) -> Tables<'_> {
        Tables {
            transaction: &self.inner,
            record: (self.durability == Durability::Journaled).then_some(&self.record),
            kept: &self.kept,
            blobs: &self.blobs,
            applied: &self.applied,
            health: &self.health,
            meta: None,
            log: None,
            kv: None,
        }
    }

    /// Commits with the requested durability and returns the transaction number. Blocks on disk I/O.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error. Whether the transaction took effect is then unknown until the
    /// store is reopened.
    pub(crate) fn commit(self) -> Result<u64, StorageError> {
        let number = self.shared.newest.load(Ordering::Relaxed) + 1;
        let mut tables = self.tables();
        tables.put_number(COMMIT_KEY, number)?;
        if self.durability == Durability::Synced {
            tables.put_number(GENERATION_KEY, number)?;
            let witness = self.blobs.borrow_mut().new_witness();
            if let Some(witness) = witness {
                tables.put_meta_row(BLOBS_KEY, &join(witness, &[]))?;
            }
        }
        let journaled = match self.durability {
            Durability::Synced | Durability::Journaled => number,
            Durability::Deferred => self.shared.journal().newest(),
        };
        tables.put_number(JOURNALED_KEY, journaled)?;
        drop(tables);
        let Transaction {
            inner,
            durability,
            record,
            kept,
            blobs,
            applied,
            shared,
            health,
        } = self;
        let mut blobs = blobs.into_inner();
        let is_synced = durability == Durability::Synced;
        // Write the blobs first, so that neither the store nor the journal ever refers to missing data.
        let written = blobs.write_out(durability != Durability::Deferred);
        written.map_err(redb::Error::Io)?;
        if durability == Durability::Journaled {
            let mut record = record.into_inner();
            record.commit = number;
            let appended = shared.journal().append(&record);
            appended.map_err(redb::Error::Io)?;
        }
        if is_synced {
            let marked = shared.journal().mark(number);
            marked.map_err(redb::Error::Io)?;
        }
        health.guard(|| Ok(inner.into_inner().commit()?))?;
        blobs.committed(is_synced, applied.get());
        if is_synced {
            shared.journal().begin(number);
        }
        *shared.ahead() = Ahead::default();
        shared.newest.store(number, Ordering::Relaxed);
        shared.kept.store(kept.get(), Ordering::Relaxed);
        Ok(number)
    }
}

pub(super) type Bytewise<'t, K> = Guarded<Table<'t, K, &'static [u8]>>;

/// The tables of an open write transaction. The frequently used ones stay open, because opening a table costs a lookup.
pub(crate) struct Tables<'t> {
    pub(super) transaction: &'t WriteTransaction,
    record: Option<&'t RefCell<pb::JournalRecord>>,
    /// Total size in bytes of all key versions.
    pub(super) kept: &'t Cell<u64>,
    pub(super) blobs: &'t RefCell<BlobChange>,
    applied: &'t Cell<Option<u64>>,
    pub(super) health: &'t Health,
    pub(super) meta: Option<Bytewise<'t, &'static str>>,
    pub(super) log: Option<Bytewise<'t, u64>>,
    pub(super) kv: Option<Bytewise<'t, (i64, i64)>>,
}

impl<'t> Tables<'t> {
    /// Initialises a new store with its owner, its founding members and empty tables.
    pub(super) fn create(&mut self, identity: &Identity<'_>) -> Result<(), StorageError> {
        self.put_format()?;
        self.put_number(CLUSTER_KEY, identity.cluster_id)?;
        self.put_number(MEMBER_KEY, identity.member_id)?;
        self.put_number(STORE_ID_KEY, identity.new_store_id)?;
        self.put_number(FIRST_INDEX_KEY, 1)?;
        self.put_hard_state(&HardState::default())?;
        self.put_state(&Meta {
            version: identity.version,
            ..Meta::default()
        })?;
        // Opening a table for writing creates it, and readers rely on these tables existing.
        self.health.guard(|| {
            opened(&mut self.log, LOG, self.transaction)?;
            opened(&mut self.kv, KV, self.transaction)?;
            drop(Guarded::new(self.transaction.open_table(USERS)?));
            drop(Guarded::new(self.transaction.open_table(ROLES)?));
            drop(Guarded::new(self.transaction.open_table(TOKENS)?));
            drop(Guarded::new(self.transaction.open_table(LEASES)?));
            drop(Guarded::new(self.transaction.open_table(MEMBERS)?));
            Ok(())
        })?;
        for (id, member) in identity.members {
            self.put_row(MEMBERS, id, Some(record::encode_member(member)))?;
        }
        Ok(())
    }

    /// Stores the format version and the version of this server.
    pub(super) fn put_format(&mut self) -> Result<(), StorageError> {
        self.put_meta_row(FORMAT_KEY, &FORMAT.to_be_bytes())?;
        let version = Version::CURRENT.number();
        self.put_meta_row(VERSION_KEY, &version.to_be_bytes())
    }

    /// Stores term, vote and commit index.
    pub(crate) fn put_hard_state(&mut self, hard_state: &HardState) -> Result<(), StorageError> {
        let encoded = encode_raft(hard_state);
        self.put_meta_row(HARD_STATE_KEY, &encoded)?;
        if let Some(record) = self.record {
            record.borrow_mut().hard_state = encoded.into();
        }
        Ok(())
    }

    /// Stores the state machine's metadata, including the applied index.
    pub(crate) fn put_state(&mut self, meta: &Meta) -> Result<(), StorageError> {
        self.applied.set(Some(meta.applied_index));
        self.put_meta_row(STATE_KEY, &record::encode_meta(meta))
    }

    /// Appends `entries` to a log that ends at `last_index`. If they overlap the log, they replace the conflicting
    /// entries from their first index on.
    ///
    /// If stale entries after the new ones were removed, returns the first such index. The last one is `last_index`.
    pub(crate) fn append(
        &mut self,
        entries: &[Entry],
        last_index: u64,
    ) -> Result<Option<u64>, StorageError> {
        let Some(first) = entries.first() else {
            return Ok(None);
        };
        assert!(first.index <= last_index + 1, "the log has no gap");
        self.health.guard(|| {
            let log = opened(&mut self.log, LOG, self.transaction)?;
            let by_reference = go_by_reference(entries);
            let rows = entries.iter().map(|entry| {
                let row = entry_row(entry, &mut self.blobs.borrow_mut())?;
                if let Some(record) = self.record {
                    let journaled = match by_reference {
                        true => row.clone(),
                        false => record::encode_entry(entry),
                    };
                    record.borrow_mut().entries.push(journaled.into());
                }
                Ok((entry.index, seal(LOG, &entry.index, row)))
            });
            let rows: Vec<_> = rows.collect::<Result<_, StorageError>>()?;
            let let_go = |index: &u64, row: &[u8]| let_go_of_entry(self.blobs, *index, row);
            put_in_order(log, rows, let_go)?;
            let left_over = first.index + entries.len() as u64..=last_index;
            if planted(Bug::ConflictingTailKept) {
                return Ok(None);
            }
            let first_left_over = left_over.clone().next();
            for stale in left_over {
                if let Some(row) = log.remove(stale)? {
                    let_go(&stale, row.value());
                }
            }
            Ok(first_left_over)
        })
    }

    /// Stores the contents of the write buffer.
    fn put_ahead(&mut self, ahead: &Ahead) -> Result<(), StorageError> {
        // Release the journal's blob references, because the log rows take their own.
        let held = ahead.held.iter();
        held.for_each(|blob| self.blobs.borrow_mut().free(*blob));
        if let Some(first) = ahead.entries.first() {
            self.append(&ahead.entries, first.index - 1)?;
        }
        if let Some(hard_state) = &ahead.hard_state {
            self.put_hard_state(hard_state)?;
        }
        self.put_writes(&ahead.writes)?;
        ahead.state.iter().try_for_each(|meta| self.put_state(meta))
    }

    /// Stores the writes of applied entries, in order.
    pub(crate) fn put_writes(&mut self, writes: &[Write]) -> Result<(), StorageError> {
        self.put_versions(writes)?;
        for write in writes {
            match write {
                Write::Kv(..) => {} // Already stored by `put_versions`.
                Write::KvGone(at) => {
                    self.health.guard(|| {
                        let table = opened(&mut self.kv, KV, self.transaction)?;
                        let key = (at.main, at.sub);
                        if let Some(row) = table.remove(key)? {
                            let_go_of_version(self.blobs, self.kept, key, row.value());
                        }
                        Ok(())
                    })?;
                }
                Write::User(name, user) => {
                    let row = user.as_ref().map(record::encode_user);
                    self.put_row(USERS, &name.as_str(), row)?;
                }
                Write::Role(name, permissions) => {
                    let row = permissions.as_deref().map(record::encode_role);
                    self.put_row(ROLES, &name.as_str(), row)?;
                }
                Write::Lease(id, lease) => {
                    let row = lease.as_ref().map(record::encode_lease);
                    self.put_row(LEASES, id, row)?;
                }
                Write::Member(id, member) => {
                    self.put_row(MEMBERS, id, Some(record::encode_member(member)))?;
                }
                Write::V2(row) => {
                    let (key, row) = row_to_bytes(row);
                    self.put_row(V2, &&key[..], row)?;
                }
                Write::Token(key, token) => {
                    let row = token.as_ref().map(record::encode_token);
                    self.put_row(TOKENS, &&record::encode_token_key(key)[..], row)?;
                }
            }
        }
        Ok(())
    }

    /// Stores the key versions in `writes`.
    fn put_versions(&mut self, writes: &[Write]) -> Result<(), StorageError> {
        let is_version = |write: &Write| matches!(write, Write::Kv(..));
        if !writes.iter().any(is_version) {
            return Ok(());
        }
        let versions = writes.iter().filter_map(|write| match write {
            Write::Kv(at, version) => Some(((at.main, at.sub), version)),
            _ => None,
        });
        let rows = versions.map(|(key, version)| {
            let row = encode_version(version, &mut self.blobs.borrow_mut())?;
            let (blob, _) = split(&row)?;
            self.kept.set(self.kept.get() + size_of_version(&row, blob));
            Ok((key, seal(KV, &key, row)))
        });
        let rows: Vec<_> = rows.collect::<Result<_, StorageError>>()?;
        self.health.guard(|| {
            let table = opened(&mut self.kv, KV, self.transaction)?;
            put_in_order(table, rows, |key, row| {
                let_go_of_version(self.blobs, self.kept, *key, row);
            })
        })
    }

    fn put_row<K: RowKey>(
        &self,
        table: SealedTable<K>,
        key: &K::SelfType<'_>,
        row: Option<Vec<u8>>,
    ) -> Result<(), StorageError> {
        let row = row.map(|row| seal(table, key, row));
        self.health.guard(|| {
            let mut table = Guarded::new(self.transaction.open_table(table)?);
            match &row {
                Some(row) => table.insert(key, row.as_slice())?,
                None => table.remove(key)?,
            };
            Ok(())
        })
    }

    fn put_number(&mut self, key: &str, number: u64) -> Result<(), StorageError> {
        self.put_meta_row(key, &number.to_be_bytes())
    }

    pub(super) fn put_meta_row(&mut self, key: &str, row: &[u8]) -> Result<(), StorageError> {
        let row = seal(META, &key, row.to_vec());
        self.health.guard(|| {
            opened(&mut self.meta, META, self.transaction)?.insert(key, row.as_slice())?;
            Ok(())
        })
    }
}

/// Releases the blob of a removed log row. If the row is damaged, its blob stays allocated until the next start.
pub(super) fn let_go_of_entry(blobs: &RefCell<BlobChange>, index: u64, row: &[u8]) {
    let row = unseal(LOG, &index, row).and_then(split);
    if let Ok((Some(blob), _)) = row {
        blobs.borrow_mut().free(blob);
    }
}

/// Releases the blob of a removed key version, and subtracts the version's size from `kept`.
pub(super) fn let_go_of_version(
    blobs: &RefCell<BlobChange>,
    kept: &Cell<u64>,
    key: (i64, i64),
    row: &[u8],
) {
    let Ok(row) = unseal(KV, &key, row) else {
        return;
    };
    let blob = split(row).map_or(None, |(blob, _)| blob);
    let gone = size_of_version(row, blob);
    kept.set(kept.get().saturating_sub(gone));
    if let Some(blob) = blob {
        blobs.borrow_mut().free(blob);
    }
}

/// Returns the table cached in `table`, opening it first if necessary.
pub(super) fn opened<'a, 't, K: RowKey>(
    table: &'a mut Option<Bytewise<'t, K>>,
    definition: SealedTable<K>,
    transaction: &'t WriteTransaction,
) -> Result<&'a mut Bytewise<'t, K>, StorageError> {
    match table {
        Some(table) => Ok(table),
        none => Ok(none.insert(Guarded::new(transaction.open_table(definition)?))),
    }
}

pub(super) fn encode_raft(message: &impl protobuf::Message) -> Vec<u8> {
    message
        .write_to_bytes()
        .expect("a small message without required fields always encodes")
}
