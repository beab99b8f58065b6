//! Completes compactions in the background. It removes obsolete key versions from the in-memory key index and then from
//! the store, in one bounded step per iteration of the event loop.
//!
//! Progress is not stored. After a restart or a snapshot install, a new scan of the key index finds the remaining work.
//! Versions are removed from the store in revision order, which touches few pages and never removes a tombstone before
//! the versions that it hides.

use crate::state::{CompactionSweep, KvRevision, State, StoreWrite};
use std::collections::BTreeSet;
use tokio::sync::oneshot;

/// Number of key versions that one step of background compaction examines or removes, which is about a millisecond of
/// work. Simulations use a small value, so that even their small stores need several steps.
const STEP_ROWS: usize = if cfg!(simulated) { 8 } else { 500 };

/// Number of compacted key versions that are removed from the store between two disk syncs. The store reuses pages only
/// after a sync, but a sync takes longer the more has changed.
const ROWS_PER_SYNC: usize = if cfg!(simulated) { 24 } else { 10_000 };

/// Removes the key versions that compactions have made obsolete, in bounded steps.
#[derive(Default)]
pub(in crate::node) struct CompactionSweeper {
    /// Highest compacted revision whose obsolete key versions have all been removed from the store.
    completed: i64,
    sweep: Option<CompactionSweep>,
    /// Key versions that have been removed from the in-memory key index, but not yet from the store.
    pending_removals: BTreeSet<KvRevision>,
    /// Number of key versions removed from the store since the last disk sync.
    unsynced: usize,
    /// Number of store rows that applied log entries have written since the last compaction step.
    written: usize,
    /// Callers that wait until a compaction has physically removed its data, each with the compacted revision.
    waiters: Vec<(i64, oneshot::Sender<()>)>,
}

/// Result of one step of background compaction: the store changes that the event loop must carry out.
pub(in crate::node) struct CompactionSweepStep {
    /// Number of key versions examined or removed.
    pub(in crate::node) rows: usize,
    /// Whether this step removes anything from the key index or the store. If so, the memory or disk space is freed
    /// only once readers drop their older state snapshots.
    pub(in crate::node) frees: bool,
    /// Deletions to write to the store.
    pub(in crate::node) writes: Vec<StoreWrite>,
    /// Whether the store must be synced after the deletions.
    pub(in crate::node) sync: bool,
}

impl CompactionSweeper {
    /// Whether `state` has been compacted to a revision whose obsolete key versions are not all removed yet.
    pub(in crate::node) fn has_work(&self, state: &State) -> bool {
        state.meta().compact_revision > self.completed
    }

    /// Records that applied log entries have written `rows` rows to the store. The next compaction step grows with this
    /// number, so that the removal of old versions keeps up with a heavy write load.
    pub(in crate::node) fn count_written(&mut self, state: &State, rows: usize) {
        if self.has_work(state) {
            self.written += rows;
        }
    }

    /// Restarts the removal of compacted key versions after a raft snapshot has replaced the key index and the store.
    pub(in crate::node) fn reset(&mut self) {
        *self = CompactionSweeper {
            waiters: std::mem::take(&mut self.waiters),
            ..CompactionSweeper::default()
        };
    }

    /// Removes a bounded number of compacted key versions from the key index of `state`, and returns the deletions to
    /// write to the store.
    pub(in crate::node) fn step(&mut self, state: &mut State) -> CompactionSweepStep {
        // A version costs one unit in the index and one in the store.
        let limit = STEP_ROWS + 2 * std::mem::take(&mut self.written);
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
        }
        // The last rows wait for the store's next regular sync, so that a small compaction costs no sync of its own.
        let sync = self.unsynced >= ROWS_PER_SYNC;
        if sync || is_done {
            self.unsynced = 0;
        }
        CompactionSweepStep {
            rows: limit - budget + writes.len(),
            frees: has_removed || !writes.is_empty(),
            writes,
            sync,
        }
    }

    /// Registers a caller that waits until the compaction to `revision` is complete.
    pub(in crate::node) fn add_waiter(&mut self, revision: i64, caller: oneshot::Sender<()>) {
        self.waiters.push((revision, caller));
    }

    /// Notifies the callers whose compaction is complete. Call it only after the deletions of the latest step have been
    /// written to the store.
    pub(in crate::node) fn notify_waiters(&mut self) {
        let completed = self.completed;
        let is_due = |(revision, _): &mut (i64, _)| *revision <= completed;
        for (_, caller) in self.waiters.extract_if(.., is_due) {
            // The caller may have been dropped.
            let _ = caller.send(());
        }
    }
}
