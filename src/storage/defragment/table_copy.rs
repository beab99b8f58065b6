//! Copies rows of one table from the store to the new file of a defragmentation, and verifies their checksums.

use crate::storage::StorageError;
use crate::storage::bulk_insert::put_in_order;
use crate::storage::panic_guard::PanicGuard;
use crate::storage::row_checksum::{
    CHECKSUM_BYTES, ChecksummedTable, PrintableRedbKey, verify_checksum,
};
use crate::storage::tables::{KV, LEASES, LOG, MEMBERS, META, ROLES, TOKENS, USERS, V2};
use crate::tuning;
use redb::{
    ReadOnlyTable, ReadTransaction, ReadableTable as _, ReadableTableMetadata as _, TableError,
    WriteTransaction,
};
use std::ops::Bound;

/// All tables of the store, except the temporary tables of an incoming snapshot.
pub(super) const TABLES: [&dyn CopyableTable; 9] = [
    &META, &USERS, &ROLES, &TOKENS, &LEASES, &MEMBERS, &V2, &LOG, &KV,
];

/// The state of one step in which a defragmentation copies rows to a new database file. It holds a read transaction on
/// the store, a write transaction on the new file, and the amount of data copied so far.
pub(super) struct StoreCopyBatch {
    pub(super) from: ReadTransaction,
    pub(super) to: PanicGuard<WriteTransaction>,
    pub(super) rows: usize,
    pub(super) bytes: usize,
}

impl StoreCopyBatch {
    /// Whether the step has reached its limit of rows or bytes.
    pub(super) fn is_full(&self) -> bool {
        self.rows >= tuning::defragment_copy_rows() || self.bytes >= tuning::defragment_copy_bytes()
    }

    /// Checks that the step has counted the rows that it has just taken, and had room for each of them. `before` holds
    /// its rows and bytes before that, and `sizes` the stored sizes of the rows.
    fn has_counted(&self, before: (usize, usize), sizes: impl Iterator<Item = usize>) -> bool {
        let limits = (
            tuning::defragment_copy_rows(),
            tuning::defragment_copy_bytes(),
        );
        let mut sizes = sizes.map(|size| size.saturating_sub(CHECKSUM_BYTES));
        let counted = sizes.try_fold(before, |(rows, bytes), size| {
            (rows < limits.0 && bytes < limits.1).then_some((rows + 1, bytes + size))
        });
        counted == Some((self.rows, self.bytes))
    }

    /// Opens `table` in the store, or returns `None` if the store has no such table yet.
    fn source<K: PrintableRedbKey>(
        &self,
        table: ChecksummedTable<K>,
    ) -> Result<Option<ReadOnlyTable<K, &'static [u8]>>, StorageError> {
        match self.from.open_table(table) {
            Err(TableError::TableDoesNotExist(_)) => Ok(None),
            opened => Ok(Some(opened?)),
        }
    }
}

/// A table of the store that a defragmentation can copy without knowing its key type. Keys are passed in redb's
/// encoding.
///
/// The methods return [`StorageError::Corrupt`] if a row does not match its checksum, and [`StorageError::Failed`] on a
/// disk error.
pub(super) trait CopyableTable {
    fn table_name(&self) -> &str;

    /// Copies the rows after the key `cursor` to the new database file, until `step` reaches its limit of rows or
    /// bytes, and advances `cursor`. A `cursor` of `None` means the start of the table. Returns whether the end of the
    /// table was reached.
    fn copy_next(
        &self,
        step: &mut StoreCopyBatch,
        cursor: &mut Option<Vec<u8>>,
    ) -> Result<bool, StorageError>;

    /// Sorts `keys` so that the lowest key is last.
    fn sort_descending(&self, keys: &mut [Vec<u8>]);

    /// Updates changed rows in the new database file. Pops their keys from `keys` until `step` reaches its limit of
    /// rows or bytes. If a row no longer exists in the store, it is removed from the new file.
    fn copy_changed(
        &self,
        step: &mut StoreCopyBatch,
        keys: &mut Vec<Vec<u8>>,
    ) -> Result<(), StorageError>;

    /// Checks that the table has the same number of rows in the store and in its defragmented copy. Without this check,
    /// a damaged page could make the copy lose rows unnoticed. A simulation also compares the rows.
    fn check_row_count(&self, step: &StoreCopyBatch) -> Result<(), StorageError>;
}

impl<K: PrintableRedbKey> CopyableTable for ChecksummedTable<K> {
    fn table_name(&self) -> &str {
        redb::TableHandle::name(self)
    }

    fn copy_next(
        &self,
        step: &mut StoreCopyBatch,
        cursor: &mut Option<Vec<u8>>,
    ) -> Result<bool, StorageError> {
        let Some(old) = step.source(*self)? else {
            return Ok(true);
        };
        let after = cursor.take();
        let start = match &after {
            Some(key) => Bound::Excluded(K::from_bytes(key)),
            None => Bound::Unbounded,
        };
        let (mut rows, before) = (Vec::new(), (step.rows, step.bytes));
        for row in old.range((start, Bound::Unbounded))? {
            let (key, row) = row?;
            step.bytes += verify_checksum(*self, &key.value(), row.value())?.len();
            step.rows += 1;
            if step.is_full() {
                *cursor = Some(K::as_bytes(&key.value()).as_ref().to_vec());
            }
            rows.push((key, row));
            if cursor.is_some() {
                break;
            }
        }
        assert!(
            !cfg!(simulated)
                || step.has_counted(before, rows.iter().map(|(_, row)| row.value().len())),
            "a step of the scan must end with the row that fills it"
        );
        let mut new = PanicGuard::new(step.to.open_table(*self)?);
        let rows = rows.iter().map(|(key, row)| (key.value(), row.value()));
        put_in_order(&mut new, rows, |_, _| {})?;
        Ok(cursor.is_none())
    }

    fn sort_descending(&self, keys: &mut [Vec<u8>]) {
        keys.sort_unstable_by(|one, other| K::compare(other, one));
    }

    fn copy_changed(
        &self,
        step: &mut StoreCopyBatch,
        keys: &mut Vec<Vec<u8>>,
    ) -> Result<(), StorageError> {
        let Some(old) = step.source(*self)? else {
            keys.clear();
            return Ok(());
        };
        assert!(
            !cfg!(simulated) || keys.is_sorted_by(|one, other| K::compare(one, other).is_gt()),
            "changed rows must be copied in ascending order, which fills the pages"
        );
        let (mut present, mut removed) = (Vec::new(), Vec::new());
        let before = (step.rows, step.bytes);
        while !step.is_full()
            && let Some(key) = keys.pop()
        {
            step.rows += 1;
            let row = old.get(K::from_bytes(&key))?;
            match row {
                Some(row) => {
                    step.bytes += verify_checksum(*self, &K::from_bytes(&key), row.value())?.len();
                    present.push((key, row));
                }
                None => removed.push(key),
            }
        }
        let sizes = present.iter().map(|(_, row)| row.value().len());
        assert!(
            !cfg!(simulated) || step.has_counted(before, removed.iter().map(|_| 0).chain(sizes)),
            "a step of a round must end with the row that fills it"
        );
        let mut new = PanicGuard::new(step.to.open_table(*self)?);
        for key in &removed {
            new.remove(K::from_bytes(key))?;
        }
        let rows = present.iter();
        let rows = rows.map(|(key, row)| (K::from_bytes(key), row.value()));
        put_in_order(&mut new, rows, |_, _| {})
    }

    fn check_row_count(&self, step: &StoreCopyBatch) -> Result<(), StorageError> {
        let Some(old) = step.source(*self)? else {
            return Ok(());
        };
        let new = PanicGuard::new(step.to.open_table(*self)?);
        let (expected, found) = (old.len()?, new.len()?);
        if found != expected {
            return Err(StorageError::corrupt(format!(
                "table `{}` should have {expected} rows, but a scan found {found}",
                self.table_name()
            )));
        }
        if cfg!(simulated) {
            for (original, copy) in old.iter()?.zip(new.iter()?) {
                let rows = [original?, copy?];
                let [original, copy] = rows.each_ref().map(|(key, row)| {
                    verify_checksum(*self, &key.value(), row.value()).map(|_| row.value())
                });
                // A damaged row is the disk's fault. The checksum makes rows with different keys differ.
                assert!(
                    original
                        .ok()
                        .zip(copy.ok())
                        .is_none_or(|(original, copy)| original == copy),
                    "every changed row must be copied again"
                );
            }
        }
        Ok(())
    }
}
