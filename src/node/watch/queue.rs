//! The undelivered events of one watch. They are queued in memory up to a limit. Beyond that limit, the queue only
//! records the revision from which the watch must read the missed changes from the store.

use crate::node::ReadView;
use crate::planted::{Bug, planted};
use crate::state::{ApplyError, KvRecord, KvRevision};
use crate::tuning;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Maximum total size of the changes queued for one watch, in bytes.
const BYTES_MAX: usize = 1 << 20;

/// Memory of a queued change apart from its key and value.
const CHANGE_BYTES: usize = size_of::<(KvRevision, KvRecord)>();

/// Size of its key and value from which a change counts only once for all watches of a stream, which share its memory.
/// For a smaller one, tracking that would cost more than it saves.
pub(super) const SHARED_BYTES_MIN: usize = 1 << 10;

fn queued_size(record: &KvRecord) -> usize {
    CHANGE_BYTES + record.key.len() + record.value.len()
}

/// Pending update of one watch: its queued changes, and whether it has fallen behind or been cancelled.
pub struct WatchUpdate {
    /// Queued changes, in revision order.
    pub changes: Vec<(KvRevision, KvRecord)>,
    /// Revision of the first change that the watch has missed because it fell behind, or `None` if the watch has not
    /// fallen behind. The watch must read this change and all later ones from the store. No further changes are queued
    /// for the watch until [`super::WatchStream::caught_up`] is called.
    pub behind: Option<i64>,
    /// Set if the watch has been cancelled. The pair holds the last revision that may still be delivered to the client,
    /// and the reason for the cancellation.
    pub ended: Option<(i64, ApplyError)>,
    /// The newest read view (an immutable snapshot of the member's state and data) at the time of this update. All key
    /// changes that the read view includes have already been queued for the watches.
    pub view: Arc<ReadView>,
}

#[derive(Default)]
pub(super) struct WatchQueue {
    changes: Vec<(KvRevision, KvRecord)>,
    bytes: usize,
    /// Sizes of the large keys and values within `bytes`. Other watches of the stream hold the same `Arc`s.
    shared: Vec<Arc<usize>>,
    /// Start revision of the watch. Earlier changes are skipped.
    from: i64,
    /// Revision of the first change that the watch has missed because it fell behind. The watch must read this change
    /// and all later ones from the store. The field is reset to `None` once the revision has been handed to the watch
    /// stream.
    behind: Option<i64>,
    /// Whether the watch has fallen behind and is currently reading its missed changes from the store. This becomes
    /// true when the watch stream is told the revision at which the missed changes begin.
    is_reading_store: bool,
    ended: Option<(i64, ApplyError)>,
}

impl WatchQueue {
    /// Sets the revision at which the watch starts. Key changes before `revision` are not delivered to the watch.
    pub(super) fn set_start_revision(&mut self, revision: i64) {
        self.from = revision;
    }

    /// Adds a key change to the queue of this watch. If the queue is full, or its stream has no room, the change is
    /// not queued. The watch is then marked as lagging, and will read the change from the store. Returns true if, as a
    /// result, the watch has an update for its stream to fetch.
    pub(super) fn push(&mut self, at: KvRevision, record: &KvRecord, has_room: bool) -> bool {
        if !self.accepts_changes() || at.main < self.from {
            return false;
        }
        assert!(
            self.changes.last().is_none_or(|(last, _)| *last <= at),
            "changes must be queued in order"
        );
        let bytes = queued_size(record);
        let full =
            self.changes.len() >= tuning::watch_queue_changes() || self.bytes + bytes > BYTES_MAX;
        if full && planted(Bug::WatchEventStarved) {
            return false;
        }
        if !has_room || full && !self.changes.is_empty() {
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

    /// Cancels the watch, so that no change after `revision` is delivered. Returns false if the watch had already been
    /// cancelled.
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

    pub(super) fn cancellation(&self) -> Option<(i64, ApplyError)> {
        self.ended.clone()
    }

    pub(super) fn accepts_changes(&self) -> bool {
        !self.has_ended() && !self.is_behind()
    }

    /// Returns the size of all changes that were queued since the last [`WatchQueue::take`].
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Records that the key and value of the newest change, of `size` bytes, are shared with other watches.
    pub(super) fn share_newest(&mut self, size: Arc<usize>) {
        self.shared.push(size);
    }

    /// Gives up the shared keys and values, and returns the bytes that emptying the queue frees.
    pub(super) fn release(&mut self) -> usize {
        let kept_by_others = |size| Arc::try_unwrap(size).map_or_else(|size| *size, |_| 0);
        let shared = std::mem::take(&mut self.shared);
        self.bytes - shared.into_iter().map(kept_by_others).sum::<usize>()
    }

    /// Returns the size of `queues`, in which a shared key and value count once.
    pub(super) fn total_bytes<'q>(queues: impl Iterator<Item = &'q WatchQueue>) -> usize {
        let (mut seen, mut total) = (BTreeSet::new(), 0);
        for queue in queues {
            let repeated = queue
                .shared
                .iter()
                .filter(|size| !seen.insert(Arc::as_ptr(size)));
            total += queue.bytes - repeated.map(|size| **size).sum::<usize>();
        }
        total
    }

    pub(super) fn len(&self) -> usize {
        self.changes.len()
    }

    /// Whether the watch has fallen behind. Such a watch either still has to read its missed changes from the store, or
    /// is reading them now.
    pub(super) fn is_behind(&self) -> bool {
        self.behind.is_some() || self.is_reading_store
    }

    pub(super) fn take(&mut self, view: Arc<ReadView>) -> WatchUpdate {
        assert!(
            !cfg!(simulated)
                || self.len() <= tuning::watch_queue_changes()
                    && (self.len() <= 1 || self.bytes <= BYTES_MAX),
            "a queue must stay within its limits"
        );
        // A watch that falls behind drops a part of a revision, whose size is released only now.
        assert!(
            !cfg!(simulated)
                || self.is_behind()
                || self.bytes
                    == self
                        .changes
                        .iter()
                        .map(|(_, it)| queued_size(it))
                        .sum::<usize>(),
            "a queue's size must be that of its changes"
        );
        self.bytes = 0;
        let behind = self.behind.take();
        if let Some((last, _)) = self.changes.last() {
            assert!(
                !self.is_reading_store,
                "a watch must not get changes from two sources"
            );
            // The revision can come from a snapshot, so a real member does not assert on it.
            if cfg!(simulated) {
                assert!(
                    last.main <= view.state.meta().kv_revision,
                    "a queued change must be published"
                );
            }
            assert!(
                behind.is_none_or(|first| last.main < first),
                "queued changes must precede missed ones"
            );
        }
        self.is_reading_store |= behind.is_some();
        WatchUpdate {
            changes: std::mem::take(&mut self.changes),
            behind,
            ended: self.ended.clone(),
            view,
        }
    }

    pub(super) fn read_from_store(&mut self) {
        self.changes.clear();
        (self.behind, self.is_reading_store) = (None, true);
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
    fn lagging_watch_never_reads_changes_older_than_its_start_revision() {
        let mut queue = WatchQueue::default();
        queue.set_start_revision(33);
        queue.fall_behind(8);
        assert_eq!(queue.behind, Some(33));
    }
}
