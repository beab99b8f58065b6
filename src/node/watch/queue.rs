//! The undelivered events of one watch. They are queued in memory up to a limit. Beyond that limit, the queue only
//! records the revision from which the watch must read the missed changes from the store.

use crate::node::ReadView;
use crate::planted::{Bug, planted};
use crate::state::{ApplyError, KvRecord, KvRevision};
use std::sync::Arc;

/// Maximum number of changes queued for one watch. It is small in simulations, so that their few writes reach the limit
/// too.
const CHANGES_MAX: usize = if cfg!(simulated) { 4 } else { 1024 };

/// Maximum total size of the keys and values queued for one watch, in bytes.
const BYTES_MAX: usize = 1 << 20;

/// Pending update of one watch: its queued changes, and whether it has fallen behind or been cancelled.
pub struct WatchUpdate {
    /// Queued changes, in revision order.
    pub changes: Vec<(KvRevision, KvRecord)>,
    /// Revision from which the watch must read its missed changes from the store, or `None` if it has not fallen
    /// behind. No further changes are queued for the watch until [`super::WatchStream::caught_up`] is called.
    pub behind: Option<i64>,
    /// Last revision that may be delivered and the reason for the cancellation, if the watch has been cancelled.
    pub ended: Option<(i64, ApplyError)>,
    /// Newest read view (state snapshot) at the time of this update. All key changes up to it have been queued for the
    /// watches.
    pub view: Arc<ReadView>,
}

#[derive(Default)]
pub(super) struct WatchQueue {
    changes: Vec<(KvRevision, KvRecord)>,
    bytes: usize,
    /// Start revision of the watch. Earlier changes are skipped.
    from: i64,
    /// Revision from which the watch must read its missed changes from the store, if it has fallen behind. It is
    /// cleared when the watch stream fetches it.
    behind: Option<i64>,
    /// Whether the watch stream has fetched the revision in `behind` and is now reading the missed changes from the
    /// store.
    is_reading_store: bool,
    ended: Option<(i64, ApplyError)>,
}

impl WatchQueue {
    /// Skips all changes before `revision`.
    pub(super) fn set_start_revision(&mut self, revision: i64) {
        self.from = revision;
    }

    /// Queues a key change. If the queue is full, marks the watch as lagging instead, so that it reads the change from
    /// the store. Returns true if the watch stream has an update to fetch as a result.
    pub(super) fn push(&mut self, at: KvRevision, record: &KvRecord) -> bool {
        if self.ended.is_some()
            || self.behind.is_some()
            || self.is_reading_store
            || at.main < self.from
        {
            return false;
        }
        let bytes = record.key.len() + record.value.len();
        let full = self.changes.len() >= CHANGES_MAX || self.bytes + bytes > BYTES_MAX;
        if full && planted(Bug::WatchEventStarved) {
            return false;
        }
        if full && !self.changes.is_empty() {
            self.fall_behind(at.main);
        } else {
            self.bytes += bytes;
            self.changes.push((at, record.clone()));
        }
        true
    }

    /// Marks the watch as lagging, so that it reads its changes from the store. Reading starts at `revision`, or at the
    /// watch's start revision if that is later.
    pub(super) fn fall_behind(&mut self, revision: i64) {
        let revision = match planted(Bug::WatchGoesBack) && self.changes.is_empty() {
            true => revision,
            false => revision.max(self.from),
        };
        if self.behind.is_none() && !self.is_reading_store {
            // The changes of one revision must be delivered together.
            self.changes.retain(|(at, _)| at.main < revision);
            self.behind = Some(revision);
        }
    }

    /// Cancels the watch, so that nothing after `revision` is delivered. Returns false if it was already cancelled.
    pub(super) fn cancel(&mut self, revision: i64, reason: ApplyError) -> bool {
        let first = self.ended.is_none();
        if first {
            self.ended = Some((revision, reason));
        }
        first
    }

    pub(super) fn has_ended(&self) -> bool {
        self.ended.is_some()
    }

    /// Returns the number of queued changes.
    pub(super) fn len(&self) -> usize {
        self.changes.len()
    }

    /// Whether the watch has fallen behind, so that it must read missed changes from the store or is already doing so.
    pub(super) fn is_behind(&self) -> bool {
        self.behind.is_some() || self.is_reading_store
    }

    pub(super) fn take(&mut self, view: Arc<ReadView>) -> WatchUpdate {
        self.bytes = 0;
        let behind = self.behind.take();
        self.is_reading_store |= behind.is_some();
        WatchUpdate {
            changes: std::mem::take(&mut self.changes),
            behind,
            ended: self.ended.clone(),
            view,
        }
    }

    /// Resumes queueing after the watch has read all missed changes from the store.
    pub(super) fn resume(&mut self) {
        self.is_reading_store = false;
    }
}

#[cfg(test)]
mod tests {
    use super::WatchQueue;

    #[test]
    fn lagging_watch_never_reads_from_before_its_start_revision() {
        let mut queue = WatchQueue::default();
        queue.set_start_revision(33);
        queue.fall_behind(8);
        assert_eq!(queue.behind, Some(33));
    }
}
