//! Records which rows the store's transactions change while a defragmentation copies the store. The copy then catches
//! up by copying these rows again.

use super::row_checksum::{ChecksummedTable, PrintableRedbKey};
use redb::TableHandle as _;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Keys of inserted, updated and removed rows, in redb's encoding, by table name.
pub(super) type RowKeysByTable = BTreeMap<String, BTreeSet<Vec<u8>>>;

/// Keys of the rows that committed transactions have changed, and that a defragmentation has yet to copy again.
#[derive(Default)]
pub(super) struct RowsChangedDuringCopy(Mutex<RowKeysByTable>);

impl RowsChangedDuringCopy {
    pub(super) fn count(&self) -> usize {
        self.keys().values().map(BTreeSet::len).sum()
    }

    /// Removes and returns the keys of all changed rows. The changes are already committed, so a read transaction that
    /// begins after this call sees all of them.
    pub(super) fn take(&self) -> RowKeysByTable {
        std::mem::take(&mut self.keys())
    }

    fn keys(&self) -> MutexGuard<'_, RowKeysByTable> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Tracks the rows that write transactions change while a defragmentation copies the store. The keys go into that
/// defragmentation's [`RowsChangedDuringCopy`]. Nothing is recorded while no copy is in progress.
#[derive(Clone, Default)]
pub(super) struct RowChangeTracker(Arc<Mutex<Weak<RowsChangedDuringCopy>>>);

impl RowChangeTracker {
    /// Starts recording the rows that later transactions change. Recording stops when the result is dropped. No write
    /// transaction may be open during this call.
    pub(super) fn start(&self) -> Arc<RowsChangedDuringCopy> {
        let rows = Arc::default();
        *self.target() = Arc::downgrade(&rows);
        rows
    }

    /// Returns a collector for the keys of the rows that one new write transaction changes.
    pub(super) fn begin_transaction(&self) -> ChangedRowKeyCollector {
        ChangedRowKeyCollector {
            target: self.target().upgrade(),
            keys: RefCell::default(),
        }
    }

    fn target(&self) -> MutexGuard<'_, Weak<RowsChangedDuringCopy>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Collects the keys of the rows that one write transaction changes, if a defragmentation is copying the store.
pub(super) struct ChangedRowKeyCollector {
    target: Option<Arc<RowsChangedDuringCopy>>,
    keys: RefCell<RowKeysByTable>,
}

impl ChangedRowKeyCollector {
    /// Records that the transaction inserts, updates or removes the row `key` of `table`.
    pub(super) fn record<K: PrintableRedbKey>(
        &self,
        table: ChecksummedTable<K>,
        key: &K::SelfType<'_>,
    ) {
        if self.target.is_some() {
            let mut keys = self.keys.borrow_mut();
            let keys = keys.entry(table.name().to_owned()).or_default();
            keys.insert(K::as_bytes(key).as_ref().to_vec());
        }
    }

    /// Passes the recorded keys to the defragmentation. Call this only after the transaction has committed. Otherwise
    /// the defragmentation could copy the old rows and consider them up to date.
    pub(super) fn committed(self) {
        if let Some(target) = self.target {
            let mut all = target.keys();
            for (table, keys) in self.keys.into_inner() {
                all.entry(table).or_default().extend(keys);
            }
        }
    }
}
