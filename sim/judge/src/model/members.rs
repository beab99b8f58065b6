//! Who has come to the cluster since the beginning, and who has left it. Which members have started the judge does not know.

use super::refusal::Refusal;
use crate::record::Op;
use crate::text::Text;
use imbl::OrdSet;

#[derive(Clone, Debug, Default)]
pub(super) struct Members {
    /// The members that the cluster was created with; empty if they are unknown.
    pub(super) founders: OrdSet<u64>,
    added: OrdSet<u64>,
    /// Those that were added and have no vote yet.
    learners: OrdSet<u64>,
    removed: OrdSet<u64>,
    /// Those whose stores have no space left, members or not.
    full: OrdSet<u64>,
    /// Those of whom that was said before they came to the cluster. They have another id since, so nobody takes it back.
    full_as_strangers: OrdSet<u64>,
}

impl Members {
    /// Names of the current members, in order; none if the founders are unknown.
    pub(super) fn names(&self) -> Vec<Text> {
        if self.founders.is_empty() {
            return Vec::new();
        }
        let founders = self
            .founders
            .clone()
            .relative_complement(self.removed.clone());
        let members = founders.union(self.added.clone());
        members
            .iter()
            .map(|member| format!("n{member}").into())
            .collect()
    }

    /// Whether a change can be made, if its caller may ask for it.
    pub(super) fn check(&self, op: &Op) -> Result<(), Refusal> {
        match op {
            Op::MemberAdd { new, .. } if self.added.contains(new) => Err(Refusal::MemberKnown),
            Op::MemberAdd { learner: true, .. } if !self.learners.is_empty() => {
                Err(Refusal::TooManyLearners)
            }
            Op::MemberRemove { old: member } | Op::MemberPromote { new: member }
                if self.removed.contains(member) =>
            {
                Err(Refusal::MemberNotFound)
            }
            Op::MemberPromote { new } if !self.learners.contains(new) => Err(Refusal::NotALearner),
            _ => Ok(()),
        }
    }

    /// Whether there is space for what the call would write.
    pub(super) fn check_space(&self, op: &Op) -> Result<(), Refusal> {
        let has_space = self.full.is_empty() && self.full_as_strangers.is_empty();
        if has_space || !writes(op) {
            return Ok(());
        }
        Err(Refusal::NoSpace)
    }

    /// Makes a change that has been let pass.
    pub(super) fn perform(&mut self, op: &Op) {
        match op {
            Op::MemberAdd { new, learner } => {
                self.added.insert(*new);
                if self.full.remove(new).is_some() {
                    self.full_as_strangers.insert(*new);
                }
                if *learner {
                    self.learners.insert(*new);
                }
            }
            Op::MemberPromote { new } => {
                self.learners.remove(new);
            }
            Op::MemberRemove { old } => {
                self.added.remove(old);
                self.learners.remove(old);
                self.full.remove(old);
                self.removed.insert(*old);
            }
            Op::AlarmRaise { of } => {
                self.full.insert(*of);
            }
            Op::AlarmDisarm { of } => {
                self.full.remove(of);
            }
            _ => {}
        }
    }
}

/// Whether the call may write something new; of a transaction both branches count.
fn writes(op: &Op) -> bool {
    match op {
        Op::Put { .. } | Op::PutWith { .. } | Op::LeaseGrant { .. } => true,
        Op::Txn {
            success, failure, ..
        } => success.iter().chain(failure).any(writes),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asks for these one after the other, and makes those changes that can be made.
    fn changes<const N: usize>(ops: [Op; N]) -> [Result<(), Refusal>; N] {
        let mut members = Members::default();
        ops.map(|op| {
            let checked = members.check(&op);
            if checked.is_ok() {
                members.perform(&op);
            }
            checked
        })
    }

    fn add(new: u64, learner: bool) -> Op {
        Op::MemberAdd { new, learner }
    }

    #[test]
    fn who_has_come_cannot_come_again_and_who_has_left_cannot_leave() {
        let remove = |old| Op::MemberRemove { old };
        let answers = changes([add(4, false), add(4, true), remove(2), remove(2), remove(3)]);
        assert_eq!(
            answers,
            [
                Ok(()),
                Err(Refusal::MemberKnown),
                Ok(()),
                Err(Refusal::MemberNotFound),
                Ok(())
            ]
        );
    }

    #[test]
    fn nothing_is_written_while_a_member_has_no_space() {
        let raise = |of| Op::AlarmRaise { of };
        let grant = Op::LeaseGrant { lease: 1, ttl: 1 };
        let txn = |op| Op::Txn {
            compare: Vec::new(),
            success: Vec::new(),
            failure: vec![op],
        };
        let mut members = Members::default();
        for (change, is_full) in [
            (raise(1), true),
            (raise(2), true),
            (Op::AlarmDisarm { of: 1 }, true),
            (Op::MemberRemove { old: 2 }, false),
        ] {
            members.perform(&change);
            let refused = if is_full {
                Err(Refusal::NoSpace)
            } else {
                Ok(())
            };
            assert_eq!(members.check_space(&grant), refused, "{change:?}");
            assert_eq!(members.check_space(&txn(grant.clone())), refused);
            assert_eq!(members.check_space(&Op::LeaseRevoke { lease: 1 }), Ok(()));
        }
        // It may be said of anybody.
        assert_eq!(members.check(&raise(2)), Ok(()));
        let add = add(4, true);
        for (change, refused) in [
            (raise(2), Err(Refusal::NoSpace)),
            (Op::AlarmDisarm { of: 2 }, Ok(())),
            (raise(4), Err(Refusal::NoSpace)),
            (add, Err(Refusal::NoSpace)),
            (Op::AlarmDisarm { of: 4 }, Err(Refusal::NoSpace)),
        ] {
            members.perform(&change);
            assert_eq!(members.check_space(&grant), refused, "{change:?}");
        }
    }

    #[test]
    fn one_learns_at_a_time_and_gets_one_vote() {
        let promote = |new| Op::MemberPromote { new };
        let answers = changes([
            add(4, true),
            add(5, true),
            promote(1),
            promote(4),
            promote(4),
            add(5, true),
            Op::MemberRemove { old: 5 },
            promote(5),
            add(6, true),
        ]);
        assert_eq!(
            answers,
            [
                Ok(()),
                Err(Refusal::TooManyLearners),
                Err(Refusal::NotALearner),
                Ok(()),
                Err(Refusal::NotALearner),
                Ok(()),
                Ok(()),
                Err(Refusal::MemberNotFound),
                Ok(())
            ]
        );
    }
}
