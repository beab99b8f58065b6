//! Completes compactions in the background. It removes obsolete key versions from the in-memory key index and then from
//! the store, in one bounded step per iteration of the event loop.
//!
//! Progress is not stored. After a restart or a snapshot install, a new scan of the key index finds the remaining work.
//! Versions are removed from the store in revision order, which touches few pages and never removes a tombstone before
//! the versions that it hides.

use crate::state::{CompactionSweep, KvRevision, State, StoreWrite};
use crate::tuning;
use std::collections::BTreeSet;

/// Removes the key versions that a compaction has made obsolete. The work is split into small steps that run in the
/// background.
#[derive(Default)]
pub(in crate::node) struct CompactedVersionRemover {
    /// Revision of the latest compaction that is physically complete. A compaction is complete once all key versions
    /// that it made obsolete have been removed from the store.
    completed: i64,
    sweep: Option<CompactionSweep>,
    /// Key versions that have been removed from the in-memory key index, but not yet from the store.
    pending_removals: BTreeSet<KvRevision>,
    /// Number of key versions removed from the store since the last disk sync.
    unsynced: usize,
    /// Number of rows that applied log entries have written to the store, and that no step of the background
    /// compaction has made up for yet.
    written: usize,
}

/// Result of one step of the background compaction. It describes the changes that the event loop must write to the
/// store.
pub(in crate::node) struct CompactionStepResult {
    /// Number of key versions that this compaction step examined or removed.
    pub(in crate::node) rows: usize,
    /// Whether this compaction step removes anything from the in-memory key index or from the store. The memory and the
    /// disk space of the removed data are not freed at once. They are freed when all readers have dropped the older
    /// state snapshots that still contain the data.
    pub(in crate::node) removes_data: bool,
    /// Deletions of obsolete key versions, which the event loop must write to the store.
    pub(in crate::node) writes: Vec<StoreWrite>,
    /// Whether the store must be synced to disk after the deletions of this compaction step have been written.
    pub(in crate::node) sync: bool,
}

impl CompactedVersionRemover {
    /// Whether a compaction is unfinished. That is the case if `state` has been compacted, but some of the key versions
    /// that the compaction made obsolete have not been removed yet.
    pub(in crate::node) fn has_work(&self, state: &State) -> bool {
        state.meta().compact_revision > self.completed
    }

    pub(in crate::node) fn is_idle(&self) -> bool {
        self.sweep.is_none() && self.pending_removals.is_empty()
    }

    pub(in crate::node) fn is_running(&self) -> bool {
        self.sweep.is_some()
    }

    /// Asserts what holds between two iterations of the event loop.
    pub(in crate::node) fn assert_consistent(&self, state: &State) {
        assert!(
            self.has_work(state)
                || !self.is_running()
                    && (self.pending_removals.len(), self.unsynced, self.written) == (0, 0, 0),
            "a complete compaction must leave nothing to the next one"
        );
    }

    /// Whether all key versions that the compaction to `revision` made obsolete have been removed.
    pub(in crate::node) fn has_completed(&self, revision: i64) -> bool {
        self.completed >= revision
    }

    /// Records that applying log entries has written `rows` rows to the store. The more rows were written, the more old
    /// key versions the next compaction step removes. Compaction therefore keeps up with a heavy write load.
    pub(in crate::node) fn count_written(&mut self, state: &State, rows: usize) {
        if self.has_work(state) {
            self.written += rows;
        }
    }

    /// Restarts the background removal of compacted key versions from the beginning. Call it after installing a raft
    /// snapshot, because the snapshot replaces both the key index and the store.
    pub(in crate::node) fn reset(&mut self) {
        *self = CompactedVersionRemover::default();
    }

    /// Performs one step of the background compaction. The step removes a limited number of obsolete key versions from
    /// the in-memory key index of `state`. It returns the deletions that the caller must write to the store.
    pub(in crate::node) fn step(&mut self, state: &mut State) -> CompactionStepResult {
        // A version costs one unit in the index and one in the store.
        let owed = self.written;
        let written = owed.min(tuning::compaction_written_rows());
        self.written -= written;
        let limit = tuning::compaction_step_rows() + 2 * written;
        let mut budget = limit;
        let sweep = self.sweep.get_or_insert_with(|| state.begin_sweep());
        let removed = state.sweep(sweep, &mut budget);
        let has_removed = !removed.is_empty();
        self.pending_removals.extend(removed);
        // Budget is left over only once the pass over the index is done.
        let oldest = std::iter::from_fn(|| self.pending_removals.pop_first()).take(budget);
        let writes: Vec<StoreWrite> = oldest.map(StoreWrite::KvGone).collect();
        self.unsynced += writes.len();
        let is_done = sweep.is_done() && self.pending_removals.is_empty();
        if is_done {
            self.completed = sweep.revision();
            self.sweep = None;
            self.written = 0;
        }
        // The last rows wait for the store's next regular sync, so that a small compaction costs no sync of its own.
        let sync = self.unsynced >= tuning::compaction_sync_rows();
        if sync || is_done {
            self.unsynced = 0;
        }
        assert!(
            owed == 0 || self.written < owed,
            "each step must make up for some of the written rows"
        );
        assert!(
            sync || is_done
                || (writes.len()..tuning::compaction_sync_rows()).contains(&self.unsynced),
            "removed rows must count towards the next sync"
        );
        assert!(
            !sync || self.unsynced == 0,
            "a sync must cover all removed rows"
        );
        CompactionStepResult {
            rows: limit - budget + writes.len(),
            removes_data: has_removed || !writes.is_empty(),
            writes,
            sync,
        }
    }

    /// Returns the revision of the latest compaction that is physically complete.
    pub(in crate::node) fn completed(&self) -> i64 {
        self.completed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{KvRecord, PersistedStateRecords};

    #[test]
    fn large_deletion_does_not_cause_an_equally_large_compaction_step() {
        let rows_max = tuning::compaction_step_rows() + 2 * tuning::compaction_written_rows();
        let versions = i64::try_from(3 * rows_max).unwrap();
        let mut image = PersistedStateRecords::default();
        (image.meta.kv_revision, image.meta.compact_revision) = (versions, versions);
        let version = |main| (KvRevision { main, sub: 0 }, KvRecord::default());
        image.history = (2..=versions).map(version).collect();
        let mut state = State::restore(image);
        let mut sweeper = CompactedVersionRemover::default();
        sweeper.count_written(&state, 1_000_000);
        assert_eq!(sweeper.step(&mut state).rows, rows_max);
        assert_eq!(sweeper.step(&mut state).rows, rows_max);
    }
}
