//! Key-value revisions as a plan knows them: those of an empty store in which nobody else writes.

use gatehouse_judge::record::{Event, Op, Operand, Outcome, Reply, What};

/// What a store is at before anything is written.
const FIRST: i64 = 1;

/// A revision that no key ever has.
const NEVER: i64 = -1;

/// Which revisions of the cluster belong to a plan.
#[derive(Clone, Debug)]
pub(crate) struct Revisions {
    /// The cluster's revision when the plan began.
    pub(crate) base: i64,
    /// Those since then that somebody else made, in order.
    pub(crate) foreign: Vec<i64>,
}

/// What an operation does with a revision that it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Use {
    /// Reads what was there then.
    Read,
    /// Compares a key's with it.
    Compare,
}

/// Changes every revision that an operation names.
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

/// Puts what an operation names into the cluster's revisions, as long as nobody else writes.
pub(crate) fn outward(base: i64, op: &mut Op) {
    change_each(op, &mut |_, revision| {
        *revision = Revisions::outward(base, *revision);
    });
}

impl Revisions {
    /// The cluster's revision for one of the plan's, as long as nobody else writes.
    fn outward(base: i64, revision: i64) -> i64 {
        match revision {
            0 => 0,
            revision => revision.saturating_add(base).saturating_sub(FIRST),
        }
    }

    /// The plan's revision for one of the cluster's.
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

    /// Puts what the cluster said, and what it was asked for, into the plan's revisions.
    pub(crate) fn settle(&self, events: &mut [Event]) {
        let mut unclear = Vec::new();
        for event in events {
            match &mut event.what {
                // When it was asked, somebody else's write may have been still to come.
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

    /// Puts what an operation names into the plan's revisions; gives whether it reads at one.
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
