//! Which machines belong to the cluster, as its log says it.

use gatehouse::state::{MemberOp, Op};
use gatehouse_clients::plan::MEMBERS_MAX;
use gatehouse_madsim::PEER_PORT;
use std::collections::{BTreeMap, BTreeSet};

/// Where other members reach a machine.
pub(crate) fn peer_url(machine: u64) -> String {
    format!("http://10.0.0.{machine}:{PEER_PORT}")
}

/// Machines and their raft ids: those of the beginning have their number, one that was added a drawn one.
#[derive(Default)]
pub(super) struct Members {
    machines: BTreeMap<u64, u64>,
    /// Ids of those that only learn.
    learners: BTreeSet<u64>,
    /// Ids of those that have been removed.
    removed: BTreeSet<u64>,
}

impl Members {
    /// The machine with this id.
    pub(super) fn machine(&self, id: u64) -> Option<u64> {
        self.machines.get(&id).copied()
    }

    /// The id of a machine, if it has ever belonged to the cluster.
    pub(super) fn id_of(&self, machine: u64) -> Option<u64> {
        let mut machines = self.machines.iter();
        let known = machines.find(|(_, known)| **known == machine);
        known.map(|(id, _)| *id)
    }

    /// Whether a machine is a member with a vote.
    pub(super) fn votes(&self, machine: u64) -> bool {
        let is_voteless = |id| self.learners.contains(&id) || self.removed.contains(&id);
        self.id_of(machine).is_some_and(|id| !is_voteless(id))
    }

    /// Whether a machine is a member without a vote.
    pub(super) fn is_learner(&self, machine: u64) -> bool {
        let id = self.id_of(machine);
        id.is_some_and(|id| self.learners.contains(&id) && !self.removed.contains(&id))
    }

    /// A machine runs as the member with this id.
    pub(super) fn started(&mut self, id: u64, machine: u64) {
        self.machines.insert(id, machine);
    }

    /// Takes note of a change that was made. Every member tells of it, some of them late.
    pub(super) fn applied(&mut self, op: &Op) {
        let Op::Member(op) = op else { return };
        match op {
            MemberOp::Add(add) if !self.machines.contains_key(&add.id) => {
                let mut machines = 1..=MEMBERS_MAX;
                let machine = machines.find(|machine| add.peer_urls.contains(&peer_url(*machine)));
                self.machines
                    .extend(machine.map(|machine| (add.id, machine)));
                self.learners.extend(add.learner.then_some(add.id));
            }
            MemberOp::Promote(id) => {
                self.learners.remove(id);
            }
            MemberOp::Remove(id) => {
                self.removed.insert(*id);
            }
            MemberOp::Add(_) | MemberOp::Publish(_) | MemberOp::Update(..) | MemberOp::Alarm(_) => {
            }
        }
    }
}
