//! Staging of an incoming snapshot. Its rows are written to temporary tables, the *staging tables*, over any number of
//! transactions. They have no effect until a single transaction installs them in place of the live tables. Startup
//! removes any staged rows, because an interrupted transfer cannot be resumed.

use super::{EncodedSnapshotRow, SnapshotRowKey, SnapshotRowTable};
use crate::state::{PersistedStateRecords, StateMeta};
use crate::storage::blobs::split;
use crate::storage::bulk_insert::put_in_order;
use crate::storage::load::{blobs_in, load_image};
use crate::storage::panic_guard::PanicGuard;
use crate::storage::record::conf_state;
use crate::storage::revision_gaps::check_history;
use crate::storage::row_checksum::{
    CHECKSUM_BYTES, ChecksummedTable, PrintableRedbKey, append_checksum, copy, verify_checksum,
};
use crate::storage::tables::{
    KV, KV_STAGED, LEASES, LOG, MEMBERS, META, ROLES, STATE_KEY, TOKENS, USERS, V2,
};
use crate::storage::version::encode_version;
use crate::storage::{CommitDurability, Storage, StorageError, TransactionTables, record};
use crate::tuning;
use raft::eraftpb::SnapshotMetadata;
use redb::{
    ReadTransaction, ReadableDatabase as _, TableDefinition, TableHandle, WriteTransaction,
};

// Staged rows are checksummed as rows of the tables that they will replace.
const STATE_STAGED: ChecksummedTable<&str> = TableDefinition::new("staged_state");
const USERS_STAGED: ChecksummedTable<&str> = TableDefinition::new("staged_users");
const ROLES_STAGED: ChecksummedTable<&str> = TableDefinition::new("staged_roles");
const TOKENS_STAGED: ChecksummedTable<&[u8]> = TableDefinition::new("staged_tokens");
const LEASES_STAGED: ChecksummedTable<i64> = TableDefinition::new("staged_leases");
const MEMBERS_STAGED: ChecksummedTable<u64> = TableDefinition::new("staged_members");
const V2_STAGED: ChecksummedTable<&[u8]> = TableDefinition::new("staged_v2");

impl Storage {
    /// Removes the temporary rows of a snapshot that the member received but did not install before it last stopped.
    pub(in crate::storage) fn clear_staging(&self) -> Result<(), StorageError> {
        if self.has_staged_tables()? {
            let transaction = self.begin(CommitDurability::Synced)?;
            transaction.tables().clear_staging()?;
            transaction.commit()?;
        }
        Ok(())
    }

    pub(crate) fn has_staged_tables(&self) -> Result<bool, StorageError> {
        let check = || has_staged_tables(&self.store_file().database.begin_read()?);
        self.health.guard(check)
    }
}

/// Whether the store contains the temporary tables of an incoming snapshot.
pub(in crate::storage) fn has_staged_tables(store: &ReadTransaction) -> Result<bool, StorageError> {
    Ok(count_staged(store.list_tables()?) > 0)
}

/// Returns how many of `tables` are temporary tables of an incoming snapshot.
pub(in crate::storage) fn count_staged(tables: impl Iterator<Item = impl TableHandle>) -> usize {
    tables
        .filter(|table| table.name().starts_with("staged_"))
        .count()
}

/// Copies the temporary tables of an incoming snapshot into the new store file during defragmentation.
pub(in crate::storage) fn copy_staged(
    from: &ReadTransaction,
    to: &WriteTransaction,
) -> Result<(), StorageError> {
    copy(from, to, STATE_STAGED, META)?;
    copy(from, to, USERS_STAGED, USERS)?;
    copy(from, to, ROLES_STAGED, ROLES)?;
    copy(from, to, TOKENS_STAGED, TOKENS)?;
    copy(from, to, LEASES_STAGED, LEASES)?;
    copy(from, to, MEMBERS_STAGED, MEMBERS)?;
    copy(from, to, V2_STAGED, V2)?;
    copy(from, to, KV_STAGED, KV)
}

impl TransactionTables<'_> {
    /// Prepares the temporary tables for an incoming snapshot, and discards any earlier snapshot that was not
    /// installed.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn begin_staging(&mut self) -> Result<(), StorageError> {
        self.clear_staging()?;
        // Opening a table for writing creates it, and the install needs all of them to exist.
        self.health.guard(|| {
            drop(PanicGuard::new(self.transaction.open_table(STATE_STAGED)?));
            drop(PanicGuard::new(self.transaction.open_table(USERS_STAGED)?));
            drop(PanicGuard::new(self.transaction.open_table(ROLES_STAGED)?));
            drop(PanicGuard::new(self.transaction.open_table(TOKENS_STAGED)?));
            drop(PanicGuard::new(self.transaction.open_table(KV_STAGED)?));
            drop(PanicGuard::new(self.transaction.open_table(LEASES_STAGED)?));
            drop(PanicGuard::new(
                self.transaction.open_table(MEMBERS_STAGED)?,
            ));
            drop(PanicGuard::new(self.transaction.open_table(V2_STAGED)?));
            Ok(())
        })
    }

    /// Removes the temporary tables of an incoming snapshot.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn clear_staging(&mut self) -> Result<(), StorageError> {
        self.release_table_blobs(KV_STAGED, KV)?;
        self.health.guard(|| {
            self.transaction.delete_table(STATE_STAGED)?;
            self.transaction.delete_table(USERS_STAGED)?;
            self.transaction.delete_table(ROLES_STAGED)?;
            self.transaction.delete_table(TOKENS_STAGED)?;
            self.transaction.delete_table(KV_STAGED)?;
            self.transaction.delete_table(LEASES_STAGED)?;
            self.transaction.delete_table(MEMBERS_STAGED)?;
            self.transaction.delete_table(V2_STAGED)?;
            assert!(
                !cfg!(simulated) || count_staged(self.transaction.list_tables()?) == 0,
                "no row of a discarded snapshot may remain"
            );
            Ok(())
        })
    }

    /// Writes `rows` of an incoming snapshot to the temporary tables, where they have no effect until the snapshot is
    /// installed.
    ///
    /// # Errors
    /// Returns [`StorageError::NotARow`] if a row has an invalid key or checksum, and [`StorageError::Failed`] on a
    /// disk error.
    pub(crate) fn stage(&mut self, rows: &[EncodedSnapshotRow]) -> Result<(), StorageError> {
        for group in rows.chunk_by(|one, other| one.table == other.table) {
            match group[0].table {
                SnapshotRowTable::State => self.stage_in(STATE_STAGED, META, group)?,
                SnapshotRowTable::Users => self.stage_in(USERS_STAGED, USERS, group)?,
                SnapshotRowTable::Roles => self.stage_in(ROLES_STAGED, ROLES, group)?,
                SnapshotRowTable::Tokens => self.stage_in(TOKENS_STAGED, TOKENS, group)?,
                SnapshotRowTable::Kv => self.stage_versions(group)?,
                SnapshotRowTable::Leases => self.stage_in(LEASES_STAGED, LEASES, group)?,
                SnapshotRowTable::Members => self.stage_in(MEMBERS_STAGED, MEMBERS, group)?,
                SnapshotRowTable::V2 => self.stage_in(V2_STAGED, V2, group)?,
            }
        }
        Ok(())
    }

    fn stage_in<K: SnapshotRowKey>(
        &self,
        staged: ChecksummedTable<K>,
        table: ChecksummedTable<K>,
        rows: &[EncodedSnapshotRow],
    ) -> Result<(), StorageError> {
        self.health.guard(|| {
            let mut staged = PanicGuard::new(self.transaction.open_table(staged)?);
            let checked = rows.iter().map(|row| {
                let key = K::unpack(&row.key).ok_or(StorageError::NotARow)?;
                verify_checksum(table, &key, &row.value).map_err(|_| StorageError::NotARow)?;
                Ok((key, &row.value))
            });
            let checked: Vec<_> = checked.collect::<Result<_, StorageError>>()?;
            put_in_order(&mut staged, checked, |_, _| {})
        })
    }

    /// Writes the key versions of an incoming snapshot to the temporary table that will replace the `kv` table. Large
    /// values are written to the blob file instead of into the rows.
    fn stage_versions(&self, rows: &[EncodedSnapshotRow]) -> Result<(), StorageError> {
        let is_small = |row: &EncodedSnapshotRow| {
            row.value.len() < tuning::blob_bytes() && matches!(split(&row.value), Ok((None, _)))
        };
        if rows.iter().all(is_small) {
            return self.stage_in(KV_STAGED, KV, rows);
        }
        let stored = |row: &EncodedSnapshotRow| {
            let key = <(i64, i64)>::unpack(&row.key).ok_or(StorageError::NotARow)?;
            let verified = verify_checksum(KV, &key, &row.value).and_then(split);
            let Ok((None, _)) = verified else {
                return Err(StorageError::NotARow);
            };
            let version = row.value.slice(..row.value.len() - CHECKSUM_BYTES);
            let version = record::decode_kv(version).map_err(|_| StorageError::NotARow)?;
            let stored = encode_version(&version, &mut self.blobs.borrow_mut())?;
            Ok(EncodedSnapshotRow {
                value: append_checksum(KV, &key, stored).into(),
                ..row.clone()
            })
        };
        let stored = rows.iter().map(stored);
        let stored: Vec<_> = stored.collect::<Result<_, StorageError>>()?;
        self.stage_in(KV_STAGED, KV, &stored)
    }

    /// Releases every blob that a row of `table` refers to. Call this before deleting the table.
    fn release_table_blobs<K: PrintableRedbKey>(
        &self,
        table: ChecksummedTable<K>,
        checksum_table: ChecksummedTable<K>,
    ) -> Result<(), StorageError> {
        let blobs = self.health.guard(|| {
            let table = PanicGuard::new(self.transaction.open_table(table)?);
            blobs_in(&*table, checksum_table)
        })?;
        let mut change = self.blobs.borrow_mut();
        blobs.into_iter().for_each(|blob| change.free(blob));
        Ok(())
    }

    /// Installs a received snapshot, whose rows have been collected in temporary tables. Those rows replace the store's
    /// replicated state, and the raft log is emptied. Returns the new state, as read back from the store.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if the received state cannot be read or does not match `snapshot`. The caller
    /// must then drop the transaction.
    pub(crate) fn install(
        &mut self,
        snapshot: &SnapshotMetadata,
    ) -> Result<PersistedStateRecords, StorageError> {
        let meta = self.swap_in_staged(snapshot)?;
        let read = || load_image(self.transaction, meta, &mut Vec::new());
        let read = self.health.guard(read);
        let (image, kv_bytes) = read?;
        if conf_state(&image.members) != *snapshot.get_conf_state() {
            return Err(StorageError::corrupt(
                "the members in a snapshot's raft metadata differ from the members in its data",
            ));
        }
        // The next start would reject such a store.
        check_history(&image)?;
        self.kv_bytes.set(kv_bytes);
        Ok(image)
    }

    /// Replaces the store's replicated state with a received snapshot, whose rows are in temporary tables. Returns only
    /// the state machine's new metadata, whereas [`TransactionTables::install`] reads the whole new state back.
    ///
    /// # Errors
    /// Fails in the same cases as [`TransactionTables::install`].
    pub(in crate::storage) fn swap_in_staged(
        &mut self,
        snapshot: &SnapshotMetadata,
    ) -> Result<StateMeta, StorageError> {
        // An open table can be neither renamed nor deleted.
        (self.meta, self.log, self.kv) = (None, None, None);
        let state = self.staged_state()?;
        let meta = record::decode_meta(&state)?;
        if (meta.applied_index, meta.applied_term) != (snapshot.index, snapshot.term) {
            return Err(StorageError::corrupt(format!(
                "a snapshot's raft metadata has index {}, but its data has applied index {}",
                snapshot.index, meta.applied_index
            )));
        }
        self.release_table_blobs(KV, KV)?;
        self.release_table_blobs(LOG, LOG)?;
        self.health.guard(|| {
            let transaction = self.transaction;
            transaction.delete_table(STATE_STAGED)?;
            self.replace(USERS, USERS_STAGED)?;
            self.replace(ROLES, ROLES_STAGED)?;
            self.replace(TOKENS, TOKENS_STAGED)?;
            self.replace(KV, KV_STAGED)?;
            self.replace(LEASES, LEASES_STAGED)?;
            self.replace(MEMBERS, MEMBERS_STAGED)?;
            self.replace(V2, V2_STAGED)?;
            transaction.delete_table(LOG)?;
            drop(PanicGuard::new(transaction.open_table(LOG)?));
            Ok(())
        })?;
        self.put_meta_row(STATE_KEY, &state)?;
        self.put_log_start(snapshot.index + 1, snapshot.term)?;
        // Close the tables again, so that the caller can open them to read the new state.
        (self.meta, self.log, self.kv) = (None, None, None);
        Ok(meta)
    }

    fn staged_state(&self) -> Result<Vec<u8>, StorageError> {
        self.health.guard(|| {
            let staged = PanicGuard::new(self.transaction.open_table(STATE_STAGED)?);
            let row = redb::ReadableTable::get(&*staged, STATE_KEY)?;
            let row = row.ok_or_else(|| {
                StorageError::corrupt("a snapshot lacks the row with the state machine's metadata")
            })?;
            Ok(verify_checksum(META, &STATE_KEY, row.value())?.to_vec())
        })
    }

    fn replace<K: PrintableRedbKey>(
        &self,
        table: ChecksummedTable<K>,
        staged: ChecksummedTable<K>,
    ) -> Result<(), StorageError> {
        self.transaction.delete_table(table)?;
        self.transaction.rename_table(staged, table)?;
        Ok(())
    }
}
