//! The disturbances of a run, and their effect on the quorum.

use super::periods::Periods;
use std::collections::{BTreeMap, BTreeSet};

/// The actions that a disturbance can delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// Those that need other members.
    Replication,
    /// Also those that a member takes alone.
    Everything,
    /// All those of a member that the cluster runs without: it has left, has lost its data or cannot join.
    Absence,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Disturbance {
    /// Its start and end, in microseconds.
    pub(crate) period: (u64, u64),
    /// The affected member, or `None` for all.
    pub(crate) member: Option<u64>,
    pub(crate) reach: Reach,
    /// Whether it is a fault, unlike an election or a snapshot.
    pub(crate) is_injected: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Disturbances {
    /// Those that can affect every client.
    pub(crate) all: Vec<Disturbance>,
    /// Those that affect only the calls of one client to one member.
    pub(crate) by_client: BTreeMap<(String, u64), Vec<Disturbance>>,
    /// The periods in which a member applied a large deletion.
    pub(crate) deletions: Vec<(u64, u64)>,
    /// The members that a quorum is counted among, and those that consider themselves leader, from each change on.
    pub(super) roles: BTreeMap<u64, Roles>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Roles {
    pub(super) voters: BTreeSet<u64>,
    /// Members that a call with an unknown outcome, or one that is still running, may have added or removed.
    pub(super) uncertain: BTreeSet<u64>,
    pub(super) leaders: BTreeSet<u64>,
}

impl Disturbances {
    /// Returns the periods in which the leader or a quorum may be missing, given those in which each member is `impaired`.
    pub(crate) fn without_quorum(&self, impaired: impl Fn(u64) -> Periods) -> Periods {
        let members = BTreeSet::from_iter(self.all.iter().filter_map(|it| it.member));
        let impaired = BTreeMap::from_iter(members.into_iter().map(|it| (it, impaired(it))));
        let edges = impaired
            .values()
            .flat_map(Periods::iter)
            .flat_map(|(from, to)| [from, to.saturating_add(1)]);
        let changes =
            BTreeSet::from_iter(edges.chain(self.roles.keys().copied()).chain([u64::MAX]));
        let is_blocked = |at_us: u64, roles: &Roles| {
            let is_impaired = |member: &&u64| {
                impaired
                    .get(member)
                    .is_some_and(|it| it.overlaps(at_us, at_us))
            };
            let missing = roles.voters.union(&roles.uncertain).filter(is_impaired);
            let present = roles
                .voters
                .difference(&roles.uncertain)
                .filter(|it| !is_impaired(it));
            roles.leaders.iter().any(|it| is_impaired(&it))
                || missing.count() >= present.count().max(1)
        };
        let spans = changes
            .iter()
            .zip(changes.iter().skip(1))
            .map(|(from, to)| (*from, to - 1));
        let blocked = spans.filter(|(from, _)| {
            self.roles
                .range(..=from)
                .next_back()
                .is_some_and(|(_, it)| is_blocked(*from, it))
        });
        blocked.collect()
    }
}
