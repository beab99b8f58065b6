//! Model of membership changes and NOSPACE alarms. It does not track which members have started.

use super::refusal::Refusal;
use crate::record::Op;
use crate::record::operations::leaf_ops;
use crate::record::words::listed_member;
use crate::text::Text;
use imbl::{OrdMap, OrdSet};

#[derive(Clone, Debug, Default)]
pub(super) struct Membership {
    /// The cluster's initial members. Empty if they are unknown.
    pub(super) initial: OrdSet<u64>,
    added: OrdSet<u64>,
    /// Added members that have not been promoted to voters.
    learners: OrdSet<u64>,
    removed: OrdSet<u64>,
    second_urls: SecondUrls,
    /// Nodes that have an active NOSPACE alarm. A node in this set need not be a member of the cluster, because an
    /// alarm can be raised for any node.
    no_space: OrdSet<u64>,
    /// Nodes for which a NOSPACE alarm was raised before they joined the cluster.
    ///
    /// Such an alarm can never be disarmed. It is stored under the node's old member id, but the node gets a new id
    /// when it joins. Later calls to disarm the alarm name the new id, and so do not match it.
    no_space_before_join: OrdSet<u64>,
}

impl Membership {
    /// Returns the names of the current members, sorted by member number. Returns an empty list if the cluster's
    /// initial members are unknown.
    pub(super) fn names(&self) -> Vec<Text> {
        if self.initial.is_empty() {
            return Vec::new();
        }
        let initial = self
            .initial
            .clone()
            .relative_complement(self.removed.clone());
        let members = initial.union(self.added.clone());
        members
            .iter()
            .map(|member| self.second_urls.name_of(*member))
            .collect()
    }

    /// Checks the preconditions of a membership change, for example that the member to promote is a learner. The
    /// caller's permission must already have been checked.
    pub(super) fn check(&self, op: &Op) -> Result<(), Refusal> {
        match op {
            Op::MemberAdd { new, .. } if self.added.contains(new) => Err(Refusal::MemberKnown),
            Op::MemberAdd { learner: true, .. } if !self.learners.is_empty() => {
                Err(Refusal::TooManyLearners)
            }
            Op::MemberRemove { old: member }
            | Op::MemberPromote { new: member }
            | Op::MemberUpdate { of: member, .. }
                if self.removed.contains(member) =>
            {
                Err(Refusal::MemberNotFound)
            }
            Op::MemberPromote { new } if !self.learners.contains(new) => Err(Refusal::NotALearner),
            _ => self.second_urls.check(op),
        }
    }

    pub(super) fn has_alarm(&self, member: u64) -> bool {
        self.no_space.contains(&member)
    }

    /// Returns an error if a NOSPACE alarm is active and the call may write new data.
    pub(super) fn check_space(&self, op: &Op) -> Result<(), Refusal> {
        let has_space = self.no_space.is_empty() && self.no_space_before_join.is_empty();
        if has_space || !adds_data(op) {
            return Ok(());
        }
        Err(Refusal::NoSpace)
    }

    /// Makes `survivor` the only member of the cluster, as `--force-new-cluster` does. It becomes a voter even if it
    /// was a learner or had been removed from the cluster.
    pub(super) fn keep_only(&mut self, survivor: u64) {
        let members = self.initial.clone().union(self.added.clone());
        for old in members.without(&survivor) {
            self.perform(&Op::MemberRemove { old });
        }
        self.learners.remove(&survivor);
        if self.removed.remove(&survivor).is_some() {
            self.added.insert(survivor);
        }
    }

    /// Applies an accepted membership or alarm change.
    pub(super) fn perform(&mut self, op: &Op) {
        self.second_urls.perform(op);
        match op {
            Op::MemberAdd { new, learner } => {
                // A machine that was removed returns with a new ID.
                self.removed.remove(new);
                self.added.insert(*new);
                if self.no_space.remove(new).is_some() {
                    self.no_space_before_join.insert(*new);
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
                self.no_space.remove(old);
                self.removed.insert(*old);
            }
            Op::AlarmRaise { of } => {
                self.no_space.insert(*of);
            }
            Op::AlarmDisarm { of } => {
                self.no_space.remove(of);
            }
            _ => {}
        }
    }
}

/// The second peer URL of each member that has one.
#[derive(Clone, Debug, Default)]
pub(crate) struct SecondUrls(pub(crate) OrdMap<u64, u8>);

impl SecondUrls {
    pub(crate) fn name_of(&self, member: u64) -> Text {
        listed_member(member, self.0.get(&member).copied()).into()
    }

    pub(crate) fn check(&self, op: &Op) -> Result<(), Refusal> {
        match op {
            Op::MemberUpdate { of, second_url }
                if self
                    .0
                    .iter()
                    .any(|(other, url)| other != of && url == second_url) =>
            {
                Err(Refusal::MemberKnown)
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn perform(&mut self, op: &Op) {
        match *op {
            Op::MemberUpdate {
                of: member,
                second_url: 0,
            }
            | Op::MemberRemove { old: member } => drop(self.0.remove(&member)),
            Op::MemberUpdate { of, second_url } => drop(self.0.insert(of, second_url)),
            _ => {}
        }
    }
}

/// Whether the call may write new data. Such a call is rejected while a NOSPACE alarm is active. A transaction may
/// write new data if either of its branches may.
pub(crate) fn adds_data(op: &Op) -> bool {
    leaf_ops(op).any(|op| matches!(op, Op::Put { .. }) || matches!(op, Op::LeaseGrant { .. }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs the membership changes `ops` in order, starting from an empty `Membership`. A change is applied only if it
    /// is accepted. Returns the result of each change.
    fn changes<const N: usize>(ops: [Op; N]) -> [Result<(), Refusal>; N] {
        let mut members = Membership::default();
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
    fn adding_or_removing_the_same_member_twice_is_rejected() {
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
    fn writes_are_rejected_while_a_nospace_alarm_is_active() {
        let raise = |of| Op::AlarmRaise { of };
        let grant = Op::LeaseGrant { lease: 1, ttl: 1 };
        let txn = |op| Op::Txn {
            compare: Vec::new(),
            success: Vec::new(),
            failure: vec![op],
        };
        let mut members = Membership::default();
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
        // An alarm can be raised for any node, even a removed one.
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
    fn cluster_allows_one_learner_and_promotes_only_learners() {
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
