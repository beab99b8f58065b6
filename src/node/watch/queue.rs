//! The undelivered events of one watch. They are queued in memory up to a limit. Beyond that limit, the queue only
//! records the revision from which the watch must read the missed changes from the store.

use crate::node::ReadView;
use crate::state::{ApplyError, KvRecord, KvRevision};
use crate::tuning;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// Size of the changes in one update, unless they belong to one revision. The limits on queues do not count an update.
const UPDATE_BYTES_MAX: usize = 1 << 20;

/// Memory of a queued change apart from its key and value.
const CHANGE_BYTES: usize = size_of::<QueuedChange>();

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

struct QueuedChange {
    at: KvRevision,
    record: KvRecord,
    /// Size of the key and value, if they are large. Other watches of the stream hold the same `Arc`.
    shared: Option<Arc<usize>>,
}

#[derive(Default)]
pub(super) struct WatchQueue {
    changes: VecDeque<QueuedChange>,
    /// Size of `changes`, including their shared keys and values.
    bytes: usize,
    /// Bytes that removed changes have freed since the last [`WatchQueue::release`].
    freed: usize,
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
            self.changes.back().is_none_or(|last| last.at <= at),
            "changes must be queued in order"
        );
        let full = self.changes.len() >= tuning::watch_queue_changes();
        if !has_room || full {
            self.fall_behind(at.main);
        } else {
            self.bytes += queued_size(record);
            self.changes.push_back(QueuedChange {
                at,
                record: record.clone(),
                shared: None,
            });
        }
        true
    }

    /// Marks the watch as lagging, so that it reads its changes from the store. Reading starts at `revision`, or at the
    /// watch's start revision if that is later.
    pub(super) fn fall_behind(&mut self, revision: i64) {
        let revision = revision.max(self.from);
        if self.behind.is_none() && !self.is_reading_store {
            // The changes of one revision must be delivered together.
            self.drop_from(revision);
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

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Records that the key and value of the newest change, of `size` bytes, are shared with other watches.
    pub(super) fn share_newest(&mut self, size: Arc<usize>) {
        if let Some(newest) = self.changes.back_mut() {
            newest.shared = Some(size);
        }
    }

    /// Drops the changes of `revision` and of all later ones.
    pub(super) fn drop_from(&mut self, revision: i64) {
        while let Some(change) = self.changes.pop_back_if(|it| it.at.main >= revision) {
            self.account_for_removal(change);
        }
    }

    fn account_for_removal(&mut self, change: QueuedChange) -> (KvRevision, KvRecord) {
        let kept_by_others = change.shared.and_then(|size| Arc::try_unwrap(size).err());
        let bytes = queued_size(&change.record);
        self.bytes -= bytes;
        self.freed += bytes - kept_by_others.map_or(0, |size| *size);
        (change.at, change.record)
    }

    /// Returns the bytes that have been freed since the last call.
    pub(super) fn release(&mut self) -> usize {
        std::mem::take(&mut self.freed)
    }

    /// Returns the size of `queues`, in which a shared key and value count once.
    pub(super) fn total_bytes<'q>(queues: impl Iterator<Item = &'q WatchQueue>) -> usize {
        let (mut seen, mut total) = (BTreeSet::new(), 0);
        for queue in queues {
            let repeated = queue
                .changes
                .iter()
                .filter_map(|change| change.shared.as_ref())
                .filter(|size| !seen.insert(Arc::as_ptr(size)));
            total += queue.bytes + queue.freed - repeated.map(|size| **size).sum::<usize>();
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

    /// Takes the oldest changes. Only the update that empties the queue says that the watch is behind or cancelled.
    pub(super) fn take(&mut self, view: Arc<ReadView>) -> WatchUpdate {
        assert!(
            !cfg!(simulated)
                || self.len() <= tuning::watch_queue_changes()
                    && self.bytes
                        == self
                            .changes
                            .iter()
                            .map(|it| queued_size(&it.record))
                            .sum::<usize>(),
            "a queue must stay within its limit, and have the size of its changes"
        );
        if let Some(QueuedChange { at: last, .. }) = self.changes.back() {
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
                self.behind.is_none_or(|first| last.main < first),
                "queued changes must precede missed ones"
            );
        }
        let (mut changes, mut bytes) = (Vec::<(KvRevision, KvRecord)>::new(), 0);
        while let Some(change) = self.changes.pop_front_if(|next| {
            bytes += queued_size(&next.record);
            bytes <= UPDATE_BYTES_MAX
                || changes.last().is_none_or(|(at, _)| at.main == next.at.main)
        }) {
            changes.push(self.account_for_removal(change));
        }
        let is_last = self.changes.is_empty();
        self.changes.shrink_to(2 * self.changes.len());
        let behind = self.behind.take_if(|_| is_last);
        self.is_reading_store |= behind.is_some();
        WatchUpdate {
            changes,
            behind,
            ended: self.ended.clone().filter(|_| is_last),
            view,
        }
    }

    pub(super) fn read_from_store(&mut self) {
        self.drop_from(0);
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
