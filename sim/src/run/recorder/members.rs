//! Tracks which machines are members of the cluster, by following the membership changes in the raft log.

use crate::etcd::process::RaftStatus;
use gatehouse::state::{MemberOp, Op, State};
use gatehouse_madsim::PEER_PORT;
use gatehouse_plans::plan::MEMBERS_MAX;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) fn peer_url(machine: u64) -> String {
    format!("http://10.0.0.{machine}:{PEER_PORT}")
}

/// Tracks the cluster membership of each simulated machine: its raft id, and whether it is a voter, a learner or
/// removed. For an initial member, the raft id equals the machine's number. A member that is added later gets a random
/// raft id.
#[derive(Default)]
pub(super) struct MembershipTracker {
    /// Machine numbers, keyed by raft id.
    machines: BTreeMap<u64, u64>,
    /// Raft ids of the learners.
    learners: BTreeSet<u64>,
    /// Raft ids of the removed members.
    removed: BTreeSet<u64>,
    /// The machine that runs with `--force-new-cluster`, if any.
    pub(super) survivor: Option<u64>,
    /// The machines that lost their membership because another member restarted with `--force-new-cluster`.
    pub(super) former: BTreeSet<u64>,
    /// The newest membership that an etcd member has reported: its applied index, and the raft ids.
    configuration: (u64, BTreeSet<u64>),
    /// The machine of the latest MemberAdd call.
    pub(super) last_added: Option<u64>,
    /// The raft ids of the members in the state that each machine has published last.
    known_ids: BTreeMap<u64, Vec<u64>>,
}

impl MembershipTracker {
    /// Returns the number of the machine with this raft id.
    pub(super) fn machine(&self, id: u64) -> Option<u64> {
        self.machines.get(&id).copied()
    }

    /// Returns the raft id of a machine, if the machine has ever belonged to the cluster.
    pub(super) fn id_of(&self, machine: u64) -> Option<u64> {
        let ids = self.machines.iter().filter(|(_, known)| **known == machine);
        // A machine that was removed and added again has two ids.
        ids.map(|(id, _)| *id)
            .min_by_key(|id| self.removed.contains(id))
    }

    pub(super) fn is_voter(&self, machine: u64) -> bool {
        let is_non_voter = |id| self.learners.contains(&id) || self.removed.contains(&id);
        self.id_of(machine).is_some_and(|id| !is_non_voter(id))
    }

    /// Whether a machine is a learner that has not been removed.
    pub(super) fn is_learner(&self, machine: u64) -> bool {
        let id = self.id_of(machine);
        id.is_some_and(|id| self.learners.contains(&id) && !self.removed.contains(&id))
    }

    /// Whether a machine lost its membership because another member restarted with `--force-new-cluster`.
    pub(super) fn is_former(&self, machine: u64) -> bool {
        self.former.contains(&machine)
    }

    /// Records that the machine `survivor` has become the only member, and a voter.
    pub(super) fn keep_only(&mut self, survivor: u64) {
        let machines = self.machines.iter();
        let others = machines.filter(|(_, machine)| **machine != survivor);
        self.removed = others.map(|(id, _)| *id).collect();
        self.learners.clear();
    }

    /// Accepts the memberships that etcd reports after the log index `shared`, from which a forced new cluster continues.
    pub(super) fn rewind(&mut self, shared: u64) {
        let survivor = self.survivor.and_then(|machine| self.id_of(machine));
        self.configuration = (shared, survivor.into_iter().collect());
    }

    pub(super) fn started(&mut self, id: u64, machine: u64) {
        self.machines.insert(id, machine);
    }

    pub(super) fn published(&mut self, machine: u64, state: &State) {
        let ids = self.known_ids.entry(machine).or_default();
        ids.clear();
        ids.extend(state.members().map(|(id, _)| id));
    }

    /// Whether `machine` has `peer` among its members, or `None` if it has published no state.
    pub(super) fn knows(&self, machine: u64, peer: u64) -> Option<bool> {
        let ids = self.known_ids.get(&machine)?;
        Some(ids.iter().any(|id| self.machine(*id) == Some(peer)))
    }

    /// Adopts the membership that an etcd member reports, unless another has reported a newer one.
    pub(super) fn configured(&mut self, status: &RaftStatus) {
        let (applied, ids) = &self.configuration;
        if status.applied > *applied {
            let current: BTreeSet<u64> = status
                .voters
                .iter()
                .chain(&status.learners)
                .copied()
                .collect();
            self.removed.extend(ids.difference(&current));
            // The response with a new member's id may be lost. That response or the member itself corrects this guess.
            for (id, machine) in current.difference(ids).zip(self.last_added) {
                self.machines.entry(*id).or_insert(machine);
            }
            self.learners = status.learners.iter().copied().collect();
            self.configuration = (status.applied, current);
        }
    }

    /// Updates the tracked membership after `member` has successfully applied `op`. Does nothing if `op` is not a
    /// membership change.
    ///
    /// Every member reports each change, so the same change arrives several times. A lagging member may report it much
    /// later than the others.
    pub(super) fn applied(&mut self, member: u64, op: &Op) {
        let Op::Member(op) = op else { return };
        match op.change() {
            _ if self.is_former(member) => {}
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
            MemberOp::Add(_)
            | MemberOp::Publish(_)
            | MemberOp::Update(..)
            | MemberOp::Alarm(_)
            | MemberOp::Unchecked(_) => {}
        }
    }
}
