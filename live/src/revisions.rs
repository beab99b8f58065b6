//! Translates between the cluster's revisions and a plan's. A plan's revisions are those of an initially empty store
//! with no other writers.

use gatehouse_judge::record::{Event, Op, Operand, Outcome, Reply, What};

/// Revision of an empty store.
const FIRST: i64 = 1;

/// A revision that no key ever has.
const NEVER: i64 = -1;

/// Mapping from the cluster's revisions to a plan's revisions.
#[derive(Clone, Debug)]
pub(crate) struct Revisions {
    /// The cluster's revision when the plan began.
    pub(crate) base: i64,
    /// Revisions after `base` that other clients created, in ascending order.
    pub(crate) foreign: Vec<i64>,
}

/// Purpose of a revision in an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Use {
    /// The operation reads at the revision.
    Read,
    /// The operation compares a key's create or mod revision with the revision.
    Compare,
}

/// Calls `change` on every revision in an operation, including nested operations.
fn change_each(op: &mut Op, change: &mut impl FnMut(Use, &mut i64)) {
    match op {
        Op::Get { revision, .. } if *revision != 0 => change(Use::Read, revision),
        Op::Txn {
            compare,
            success,
            failure,
        } => {
            for compare in compare {
                if let Operand::ModRevision(revision) | Operand::CreateRevision(revision) =
                    &mut compare.equals
                {
                    change(Use::Compare, revision);
                }
            }
            for op in success.iter_mut().chain(failure) {
                change_each(op, change);
            }
        }
        _ => {}
    }
}

/// Converts the revisions in `op` from the plan's to the cluster's, assuming that no other client writes.
pub(crate) fn outward(base: i64, op: &mut Op) {
    change_each(op, &mut |_, revision| {
        *revision = Revisions::outward(base, *revision);
    });
}

impl Revisions {
    /// Converts a plan revision to a cluster revision, assuming that no other client writes.
    fn outward(base: i64, revision: i64) -> i64 {
        match revision {
            0 => 0,
            revision => revision.saturating_add(base).saturating_sub(FIRST),
        }
    }

    /// Converts a cluster revision to a plan revision.
    fn inward(&self, revision: i64) -> i64 {
        if revision == 0 {
            return 0;
        }
        let foreign = self.foreign.partition_point(|other| *other <= revision);
        let foreign = i64::try_from(foreign).unwrap_or(i64::MAX);
        revision
            .saturating_sub(self.base)
            .saturating_add(FIRST)
            .saturating_sub(foreign)
    }

    /// Rewrites the revisions in all recorded requests and responses as plan revisions.
    pub(crate) fn settle(&self, events: &mut [Event]) {
        let mut unclear = Vec::new();
        for event in events {
            match &mut event.what {
                // A read at a revision is ambiguous if other clients wrote: their write may have come after the
                // request.
                What::Invoke { call, op, .. } => {
                    let reads = self.asked(op);
                    if reads && !self.foreign.is_empty() {
                        unclear.push(*call);
                    }
                }
                What::Return { call, outcome } => {
                    if unclear.contains(call) {
                        let (code, message) = ("Unknown".into(), "others write as well".into());
                        *outcome = Outcome::Unknown { code, message };
                    } else if let Outcome::Ok(reply) = outcome {
                        self.told(reply);
                    }
                }
                _ => {}
            }
        }
    }

    /// Rewrites the revisions in a request as plan revisions. Returns whether the request reads at a revision.
    fn asked(&self, op: &mut Op) -> bool {
        let mut reads = false;
        change_each(op, &mut |used, revision| {
            let asked = Revisions::outward(self.base, *revision);
            let is_foreign = used == Use::Compare && self.foreign.binary_search(&asked).is_ok();
            *revision = if is_foreign {
                NEVER
            } else {
                self.inward(asked)
            };
            reads |= used == Use::Read;
        });
        reads
    }

    fn told(&self, reply: &mut Reply) {
        reply.revision = self.inward(reply.revision);
        for pair in &mut reply.kvs {
            pair.create_revision = self.inward(pair.create_revision);
            pair.mod_revision = self.inward(pair.mod_revision);
        }
        for reply in &mut reply.responses {
            self.told(reply);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_others_write_is_left_out() {
        let revisions = Revisions {
            base: 100,
            foreign: vec![102, 103, 106],
        };
        let plans = [100, 101, 102, 103, 104, 105, 106, 107].map(|it| revisions.inward(it));
        assert_eq!(plans, [1, 2, 2, 2, 3, 4, 4, 5]);
        assert_eq!((revisions.inward(0), Revisions::outward(100, 0)), (0, 0));
        let alone = Revisions {
            base: 100,
            foreign: Vec::new(),
        };
        for revision in 1..30 {
            assert_eq!(alone.inward(Revisions::outward(100, revision)), revision);
        }
    }
}
