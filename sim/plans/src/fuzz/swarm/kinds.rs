//! The kinds of calls, episodes and races, and the parts of the state that each call concerns.

use CallKind as Kind;
use Topic::{Keys, Leases, Locks, Members, Store, Users, Watches};

/// A part of the cluster's state. Two calls can affect each other if they share a topic.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Topic {
    Keys,
    Watches,
    Leases,
    Locks,
    Users,
    Store,
    Members,
}

impl Topic {
    pub(super) const ALL: [Topic; 7] = [Keys, Watches, Leases, Locks, Users, Store, Members];
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CallKind {
    Put,
    Delete,
    Txn,
    /// A transaction that writes many keys.
    WideTxn,
    Get,
    /// Any key-value call that a single permission decides.
    SingleAccess,
    Watch,
    LeaseGrant,
    LeaseRevoke,
    KeepAlive,
    TimeToLive,
    Leases,
    Lock,
    Unlock,
    Campaign,
    Proclaim,
    Resign,
    Leader,
    Observe,
    Login,
    AuthQuery,
    AuthChange,
    AuthEnable,
    Compact,
    Defragment,
    Hash,
    Snapshot,
    AlarmRaise,
    AlarmDisarm,
    ClusterInfo,
    Health,
    MoveLeader,
    /// A membership change that leaves the voters as they are.
    LearnerChange,
    MemberUpdate,
    /// A call that is meant to fail.
    Nonsense,
}

const READS: bool = false;
const CHANGES: bool = true;

/// Each kind with its weight, its effect and its topics. A plan has the kind only if it has the first of these topics.
const KINDS: [(CallKind, u64, bool, &[Topic]); 35] = [
    (Kind::Put, 8, CHANGES, &[Keys, Watches, Leases, Store]),
    (Kind::Delete, 4, CHANGES, &[Keys, Watches, Leases, Store]),
    (Kind::Txn, 4, CHANGES, &[Keys, Watches]),
    (Kind::WideTxn, 2, CHANGES, &[Keys, Watches, Leases, Store]),
    (Kind::Get, 6, READS, &[Keys, Store]),
    (Kind::SingleAccess, 4, READS, &[Keys, Users]),
    (Kind::Watch, 10, READS, &[Watches, Keys, Store]),
    (Kind::LeaseGrant, 3, CHANGES, &[Leases]),
    (Kind::LeaseRevoke, 3, CHANGES, &[Leases, Locks]),
    (Kind::KeepAlive, 4, CHANGES, &[Leases]),
    (Kind::TimeToLive, 5, READS, &[Leases]),
    (Kind::Leases, 1, READS, &[Leases]),
    (Kind::Lock, 3, CHANGES, &[Locks]),
    (Kind::Unlock, 2, CHANGES, &[Locks]),
    (Kind::Campaign, 2, CHANGES, &[Locks]),
    (Kind::Proclaim, 2, CHANGES, &[Locks]),
    (Kind::Resign, 2, CHANGES, &[Locks]),
    (Kind::Leader, 1, READS, &[Locks]),
    (Kind::Observe, 1, READS, &[Locks]),
    (Kind::Login, 5, READS, &[Users]),
    (Kind::AuthQuery, 3, READS, &[Users]),
    (Kind::AuthChange, 5, CHANGES, &[Users]),
    (Kind::AuthEnable, 1, CHANGES, &[Users, Keys]),
    (Kind::Compact, 6, CHANGES, &[Store, Watches]),
    (Kind::Defragment, 3, CHANGES, &[Store]),
    (Kind::Hash, 3, READS, &[Store]),
    (Kind::Snapshot, 1, READS, &[Store]),
    (Kind::AlarmRaise, 1, CHANGES, &[Members, Store]),
    (Kind::AlarmDisarm, 1, CHANGES, &[Members]),
    (Kind::ClusterInfo, 4, READS, &[Members]),
    (Kind::Health, 1, READS, &[Members]),
    (Kind::MoveLeader, 1, CHANGES, &[Members]),
    (Kind::LearnerChange, 5, CHANGES, &[Members]),
    (Kind::MemberUpdate, 1, CHANGES, &[Members]),
    (Kind::Nonsense, 3, READS, &Topic::ALL),
];

impl CallKind {
    /// Returns every kind with its weight.
    pub(super) fn all() -> impl Iterator<Item = (u64, CallKind)> {
        KINDS.into_iter().map(|(kind, weight, ..)| (weight, kind))
    }

    fn row(self) -> (CallKind, u64, bool, &'static [Topic]) {
        let row = KINDS.into_iter().find(|(kind, ..)| *kind == self);
        row.expect("every kind has a row")
    }

    pub(super) fn is_change(self) -> bool {
        self.row().2
    }

    pub(super) fn topics(self) -> &'static [Topic] {
        self.row().3
    }

    pub(super) fn concerns(self, topics: &[Topic]) -> bool {
        self.topics().iter().any(|topic| topics.contains(topic))
    }

    pub(super) fn listens(self) -> bool {
        matches!(self, Kind::Watch | Kind::Observe)
    }

    /// Whether the call can be made again and again, at any time, without harm to the other calls.
    pub(super) fn is_repeatable(self) -> bool {
        self != Kind::Nonsense
            && (!self.is_change() || matches!(self, Kind::Put | Kind::KeepAlive | Kind::Defragment))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Episode {
    /// A few calls in a row, mostly on one object.
    Sequence,
    Race,
    /// A watch or a repeated call that goes on during later episodes.
    Background,
    /// A fault that concerns no call in particular.
    Fault,
    /// Further episodes, which one member misses.
    Outage,
    Membership,
    /// A restart of every member in turn, which is an upgrade with `--upgrade-from`.
    RollingRestart,
    ForcedNewCluster,
    /// Further episodes with a store that has reached its quota.
    FullStore,
}

/// The event at which a race aims its calls.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rival {
    /// A call that changes the racers' objects.
    Call,
    /// A change that has returned, but that the racers' member has not yet applied.
    Lag,
    /// A change that takes the racers' access away.
    Revocation,
    LeaderChange,
    /// The beginning or the end of a fault.
    Fault,
    /// The end of a lease, a token or a pause.
    Expiry,
    /// The racers' clients give up.
    Cancellation,
}
