//! Log truncation. Old entries are removed once every member either has them or can get a snapshot instead.

use super::tables::{FIRST_INDEX_KEY, LOG, PREVIOUS_TERM_KEY};
use super::transaction::{get_or_open, release_entry_blob};
use super::{StorageError, TransactionTables};
use std::ops::Range;

impl TransactionTables<'_> {
    /// Removes the entries in `indices` from the start of the raft log. `term` is the term of the last removed entry.
    /// The store keeps that term, because raft still needs it to check that this member's log matches the leader's log.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn truncate(&mut self, indices: Range<u64>, term: u64) -> Result<(), StorageError> {
        let first_index = indices.end;
        self.health.guard(|| {
            let log = get_or_open(&mut self.log, LOG, self.transaction)?;
            for index in indices {
                self.row_changes.record(LOG, &index);
                let removed = log.remove(index)?;
                let removed =
                    removed.expect("the raft log has no missing entries in the truncated range");
                release_entry_blob(self.blobs, index, removed.value());
            }
            Ok(())
        })?;
        self.put_log_start(first_index, term)
    }

    /// Records where the raft log starts. `first_index` is the index of the log's first entry, and `term` is the term
    /// of the entry just before that one.
    pub(super) fn put_log_start(
        &mut self,
        first_index: u64,
        term: u64,
    ) -> Result<(), StorageError> {
        self.put_meta_row(FIRST_INDEX_KEY, &first_index.to_be_bytes())?;
        self.put_meta_row(PREVIOUS_TERM_KEY, &term.to_be_bytes())
    }
}
