//! The members that a fault hits, and references to them: `member = { fault = 1 }`.

use super::{FaultKind, MemberSelector, Plan};
use std::collections::BTreeSet;
use std::ops::Range;

impl Plan {
    /// Returns the field `member` of the fault with this number, counted from 1.
    pub fn fault_target(&self, fault: usize) -> Option<MemberSelector> {
        self.faults.get(fault.checked_sub(1)?)?.kind.member()
    }

    /// Whether a client, step or fault selects the member that a fault hits.
    pub fn refers_to_fault_target(&self) -> bool {
        let mut plan = self.clone();
        plan.selectors_mut()
            .any(|it| matches!(it, MemberSelector::HitBy { .. }))
    }

    /// Returns the names of the clients that a `partition` or a `slow-link` names.
    pub fn clients_in_faults(&self) -> BTreeSet<&str> {
        let groups = self.faults.iter().flat_map(|fault| match &fault.kind {
            FaultKind::Partition { a, b, .. } | FaultKind::SlowLink { a, b, .. } => vec![a, b],
            _ => Vec::new(),
        });
        groups
            .flatten()
            .filter_map(MemberSelector::client)
            .collect()
    }

    /// Prepares the removal of the faults at the indexes `removed`. A reference to one of them becomes that fault's own
    /// selector, and later references are renumbered.
    pub(crate) fn detach_faults(&mut self, removed: &Range<usize>) {
        let targets = Vec::from_iter(removed.clone().map(|at| self.fault_target(at + 1)));
        for selector in self.selectors_mut() {
            if let MemberSelector::HitBy { fault } = selector
                && let Some(offset) = fault.checked_sub(removed.start + 1)
            {
                match targets.get(offset) {
                    Some(target) => *selector = target.clone().unwrap_or_default(),
                    None => *fault -= removed.len(),
                }
            }
        }
    }

    fn selectors_mut(&mut self) -> impl Iterator<Item = &mut MemberSelector> {
        let clients = self.clients.iter_mut().flat_map(|client| {
            let steps = client.steps.iter_mut().flat_map(|it| &mut it.when.member);
            steps.chain([&mut client.member])
        });
        let setup = self.setup.iter_mut().flat_map(|it| &mut it.when.member);
        let faults = self.faults.iter_mut().map(|it| &mut it.kind);
        clients.chain(setup).chain(faults.flat_map(fault_selectors))
    }
}

impl MemberSelector {
    /// Returns a group of a `partition` or `slow-link` that consists of the members with these numbers.
    pub fn group(members: impl IntoIterator<Item = u64>) -> Vec<MemberSelector> {
        members.into_iter().map(MemberSelector::One).collect()
    }

    /// Returns the member's number, if it is known before the run.
    pub fn number(&self) -> Option<u64> {
        match self {
            MemberSelector::One(member) => Some(*member),
            _ => None,
        }
    }

    /// Returns the client's name, if this selects a client.
    pub fn client(&self) -> Option<&str> {
        match self {
            MemberSelector::Client(name) => Some(name),
            _ => None,
        }
    }

    /// Chooses the members of the two groups of a `partition` or `slow-link`. A member that is in both stays in the
    /// first. Returns `None` if that leaves the second group without members and clients.
    pub fn choose_groups(
        groups: [&[MemberSelector]; 2],
        mut choose: impl FnMut(&MemberSelector) -> u64,
    ) -> Option<[Vec<u64>; 2]> {
        let mut member = |it: &MemberSelector| it.number().unwrap_or_else(|| choose(it));
        let is_member = |it: &&MemberSelector| it.client().is_none();
        let [a, mut b] =
            groups.map(|group| Vec::from_iter(group.iter().filter(is_member).map(&mut member)));
        b.retain(|member| !a.contains(member));
        (!b.is_empty() || groups[1].iter().any(|it| it.client().is_some())).then_some([a, b])
    }
}

impl FaultKind {
    /// Returns the field `member`, if this kind has one.
    pub(crate) fn member(&self) -> Option<MemberSelector> {
        match self.clone() {
            FaultKind::Join { member } => Some(MemberSelector::One(member)),
            mut kind => target_mut(&mut kind).cloned(),
        }
    }
}

fn fault_selectors(kind: &mut FaultKind) -> Vec<&mut MemberSelector> {
    match kind {
        FaultKind::Partition { a, b, .. } | FaultKind::SlowLink { a, b, .. } => {
            a.iter_mut().chain(b).collect()
        }
        kind => Vec::from_iter(target_mut(kind)),
    }
}

fn target_mut(kind: &mut FaultKind) -> Option<&mut MemberSelector> {
    match kind {
        FaultKind::Kill { member, .. }
        | FaultKind::Crash { member, .. }
        | FaultKind::Restart { member, .. }
        | FaultKind::Pause { member, .. }
        | FaultKind::Resume { member, .. }
        | FaultKind::CutOff { member, .. }
        | FaultKind::CutPeers { member, .. }
        | FaultKind::Isolate { member, .. }
        | FaultKind::ClockDrift { member, .. }
        | FaultKind::ClockJump { member, .. }
        | FaultKind::PowerCut { member, .. }
        | FaultKind::DiskRot { member, .. }
        | FaultKind::DiskLoss { member, .. }
        | FaultKind::DiskError { member, .. }
        | FaultKind::DiskFull { member, .. }
        | FaultKind::DiskStall { member, .. }
        | FaultKind::DiskSlow { member, .. }
        | FaultKind::ForceNewCluster { member, .. } => Some(member),
        _ => None,
    }
}
