//! Fills in the revisions that a step leaves to its client.

use crate::plan::RelativeRevision;
use gatehouse_judge::record::{Op, Outcome, WatchRequest};

/// The revisions to which a [`RelativeRevision`] refers.
#[derive(Clone, Default)]
pub(super) struct SeenRevisions {
    latest: i64,
    compacted: i64,
}

impl SeenRevisions {
    pub(super) fn observe(&mut self, op: &Op, outcome: &Outcome) {
        if let Outcome::Ok(reply) = outcome {
            self.latest = self.latest.max(reply.revision);
        }
        if let (Op::Compact { revision }, Outcome::Ok(_) | Outcome::Unknown { .. }) = (op, outcome)
        {
            self.compacted = *revision;
        }
    }

    pub(super) fn merge(&mut self, other: &SeenRevisions) {
        self.latest = self.latest.max(other.latest);
        self.compacted = self.compacted.max(other.compacted);
    }

    pub(super) fn resolve(&self, relative: RelativeRevision) -> i64 {
        let revision = match relative {
            RelativeRevision::Latest(offset) => self.latest.saturating_add(offset),
            RelativeRevision::Compacted(offset) => self.compacted.saturating_add(offset),
        };
        revision.max(1)
    }
}

/// Returns `op` with `new` as the revision that it compacts, hashes, reads or watches from.
pub(super) fn with_revision(op: &Op, new: i64) -> Op {
    let mut op = op.clone();
    match &mut op {
        Op::Watch(WatchRequest { start_revision, .. }) => *start_revision = new,
        Op::Compact { revision } | Op::Get { revision, .. } => *revision = new,
        Op::HashKv {} | Op::HashKvAt { .. } => op = Op::HashKvAt { revision: new },
        Op::Txn {
            success, failure, ..
        } => {
            for part in success.iter_mut().chain(failure) {
                *part = with_revision(part, new);
            }
        }
        _ => {}
    }
    op
}
