//! Completes compactions in the background: removes obsolete versions from the index and then from the store, one bounded step for
//! each turn of the event loop.
//!
//! Progress is not stored. After a restart or a snapshot install, a new pass finds the remaining work. Rows are removed
//! from the store in revision order, which touches few pages and never removes a tombstone before the versions that it
//! hides.

use crate::state::{CompactionSweep, KvRevision, State, Write};
use std::collections::BTreeSet;
use tokio::sync::oneshot;

/// Number of versions that one step examines or removes: about a millisecond of work. Simulations use a small value so
/// that their few versions still take several steps.
const STEP_ROWS: usize = if cfg!(simulated) { 8 } else { 500 };

/// Number of rows removed from the store between two syncs. The store reuses pages only after a sync, and a sync takes
/// longer the more has changed.
const ROWS_PER_SYNC: usize = if cfg!(simulated) { 24 } else { 10_000 };

/// Removes the versions that compactions have made obsolete, in bounded steps.
#[derive(Default)]
pub(in crate::node) struct Sweeper {
    /// Highest compacted revision whose obsolete versions are gone from the store.
    completed: i64,
    sweep: Option<CompactionSweep>,
    /// Versions that have been removed from the index but not yet from the store.
    stored: BTreeSet<KvRevision>,
    /// Rows removed from the store since the last sync.
    unsynced: usize,
    /// Rows that log entries have written since the last step.
    written: usize,
    /// Callers that wait for a physical compaction, each with its revision.
    waiters: Vec<(i64, oneshot::Sender<()>)>,
}

/// Result of one step, for the event loop to carry out.
pub(in crate::node) struct SweepStep {
    /// Number of versions examined or removed.
    pub(in crate::node) rows: usize,
    /// Whether the step removes anything from the index or the store. If so, older views pin memory or disk space.
    pub(in crate::node) frees: bool,
    /// Deletions to write to the store.
    pub(in crate::node) writes: Vec<Write>,
    /// Whether the store must be synced after the deletions.
    pub(in crate::node) sync: bool,
}

impl Sweeper {
    /// Whether a compaction of `state` is incomplete.
    pub(in crate::node) fn has_work(&self, state: &State) -> bool {
        state.meta().compact_revision > self.completed
    }

    /// Counts rows that log entries have written. The step size grows with this count, so that a sweep cannot fall
    /// behind indefinitely under load.
    pub(in crate::node) fn count_written(&mut self, state: &State, rows: usize) {
        if self.has_work(state) {
            self.written += rows;
        }
    }

    /// Restarts the sweep after a snapshot has replaced the index and the store.
    pub(in crate::node) fn reset(&mut self) {
        *self = Sweeper {
            waiters: std::mem::take(&mut self.waiters),
            ..Sweeper::default()
        };
    }

    /// Performs one sweep step on the index of `state`.
    pub(in crate::node) fn step(&mut self, state: &mut State) -> SweepStep {
        // A version costs one unit in the index and one in the store.
        let limit = STEP_ROWS + 2 * std::mem::take(&mut self.written);
        let mut budget = limit;
        let sweep = self.sweep.get_or_insert_with(|| state.begin_sweep());
        let removed = state.sweep(sweep, &mut budget);
        let has_removed = !removed.is_empty();
        self.stored.extend(removed);
        // Budget is left over only once the pass over the index is done.
        let oldest = std::iter::from_fn(|| self.stored.pop_first()).take(budget);
        let writes: Vec<Write> = oldest.map(Write::KvGone).collect();
        self.unsynced += writes.len();
        let is_done = sweep.is_done() && self.stored.is_empty();
        if is_done {
            self.completed = sweep.revision();
            self.sweep = None;
        }
        // The last rows wait for the store's next regular sync, so that a small compaction costs no sync of its own.
        let sync = self.unsynced >= ROWS_PER_SYNC;
        if sync || is_done {
            self.unsynced = 0;
        }
        SweepStep {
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

    /// Notifies the callers whose compaction is complete. The last step must have been written to the store.
    pub(in crate::node) fn notify_waiters(&mut self) {
        let completed = self.completed;
        let is_due = |(revision, _): &mut (i64, _)| *revision <= completed;
        for (_, caller) in self.waiters.extract_if(.., is_due) {
            // The caller may have been dropped.
            let _ = caller.send(());
        }
    }
}
