//! What one watch has not been told yet: some changes, then perhaps a point from which on it has to read the store.

use crate::node::View;
use crate::planted::{Bug, planted};
use crate::state::{ApplyError, KvRecord, KvRevision};
use std::sync::Arc;

/// Changes kept for a watch that does not fetch them. Simulated runs write little, and must reach the limit too.
const CHANGES_MAX: usize = if cfg!(simulated) { 4 } else { 1024 };

/// Their keys and values, bytes.
const BYTES_MAX: usize = 1 << 20;

/// What a watch is told.
pub struct News {
    /// Changes in their order.
    pub changes: Vec<(KvRevision, KvRecord)>,
    /// From this revision on the store has to be read, until [`super::WatchStream::caught_up`].
    pub behind: Option<i64>,
    /// Nothing after this revision may be delivered, and why.
    pub ended: Option<(i64, ApplyError)>,
    /// The newest view of which everything has been announced.
    pub view: Arc<View>,
}

#[derive(Default)]
pub(super) struct Queue {
    changes: Vec<(KvRevision, KvRecord)>,
    bytes: usize,
    /// Changes before this revision are not wanted.
    from: i64,
    /// From this revision on, the store has to be read.
    behind: Option<i64>,
    /// Whether whoever fetches has been told so.
    reads: bool,
    ended: Option<(i64, ApplyError)>,
}

impl Queue {
    /// Leaves out what comes before `revision`.
    pub(super) fn not_before(&mut self, revision: i64) {
        self.from = revision;
    }

    /// Takes a change; true if that is news.
    pub(super) fn push(&mut self, at: KvRevision, record: &KvRecord) -> bool {
        if self.ended.is_some() || self.behind.is_some() || self.reads || at.main < self.from {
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

    /// From `revision` on the store has to be read, but for what is not wanted.
    pub(super) fn fall_behind(&mut self, revision: i64) {
        let revision = match planted(Bug::WatchGoesBack) && self.changes.is_empty() {
            true => revision,
            false => revision.max(self.from),
        };
        if self.behind.is_none() && !self.reads {
            // A revision is told as a whole.
            self.changes.retain(|(at, _)| at.main < revision);
            self.behind = Some(revision);
        }
    }

    /// The watch ends: nothing after `revision` is delivered. True if it has not ended before.
    pub(super) fn end(&mut self, revision: i64, reason: ApplyError) -> bool {
        let first = self.ended.is_none();
        if first {
            self.ended = Some((revision, reason));
        }
        first
    }

    pub(super) fn has_ended(&self) -> bool {
        self.ended.is_some()
    }

    /// Changes that are kept.
    pub(super) fn len(&self) -> usize {
        self.changes.len()
    }

    /// Whether the store has to be read, or is being read.
    pub(super) fn is_behind(&self) -> bool {
        self.behind.is_some() || self.reads
    }

    pub(super) fn take(&mut self, view: Arc<View>) -> News {
        self.bytes = 0;
        let behind = self.behind.take();
        self.reads |= behind.is_some();
        News {
            changes: std::mem::take(&mut self.changes),
            behind,
            ended: self.ended.clone(),
            view,
        }
    }

    /// Everything has been read from the store.
    pub(super) fn go_on(&mut self) {
        self.reads = false;
    }
}

#[cfg(test)]
mod tests {
    use super::Queue;

    #[test]
    fn a_jump_of_the_state_leaves_out_what_comes_before_the_start() {
        let mut queue = Queue::default();
        queue.not_before(33);
        queue.fall_behind(8);
        assert_eq!(queue.behind, Some(33));
    }
}
