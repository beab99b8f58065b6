//! The causes by which violations are grouped. A cause is one check that a server may have skipped, or one guarantee
//! that it may have broken. Calls that a server checks in the same piece of code share a cause, so that one bug is
//! reported only once.

use super::report::ViolationImpact;

/// The cause of a violation, such as a missing permission check in nested transactions. It holds the fields of a
/// reported [`Finding`](super::Finding) that do not depend on the particular history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ViolationCause {
    pub(super) signature: &'static str,
    /// Identifier of the violated property, such as `P12`.
    pub(super) property: &'static str,
    pub(super) impact: ViolationImpact,
    pub(super) headline: &'static str,
}

impl ViolationCause {
    /// Returns a copy of this cause whose `impact` matches the kind of access that was wrongly allowed:
    /// `UnauthorisedWrite` if `is_write` is true, and `DataDisclosed` otherwise.
    pub(super) fn for_access(self, is_write: bool) -> ViolationCause {
        let impact = if is_write {
            ViolationImpact::UnauthorisedWrite
        } else {
            ViolationImpact::DataDisclosed
        };
        ViolationCause { impact, ..self }
    }
}

pub(super) const KEY_PERMISSION: ViolationCause = ViolationCause {
    signature: "kv/permission",
    property: "P2",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a key-value call succeeded without the permission for its keys",
};

pub(super) const PREV_KV: ViolationCause = ViolationCause {
    signature: "kv/prev-kv",
    property: "P12",
    impact: ViolationImpact::DataDisclosed,
    headline: "a put or delete with prev_kv succeeded without read permission",
};

pub(super) const PUT_LEASE: ViolationCause = ViolationCause {
    signature: "put/lease",
    property: "P1",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a put used a lease whose keys the caller may not write",
};

pub(super) const TXN_NESTED: ViolationCause = ViolationCause {
    signature: "txn/nested",
    property: "P1",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a nested transaction succeeded without the permission for its keys",
};

pub(super) const TXN_PREV_KV: ViolationCause = ViolationCause {
    signature: "txn/prev-kv",
    property: "P12",
    impact: ViolationImpact::DataDisclosed,
    headline: "a transaction with prev_kv succeeded without read permission",
};

pub(super) const TXN_LEASE: ViolationCause = ViolationCause {
    signature: "txn/lease",
    property: "P1",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a put in a transaction used a lease whose keys the caller may not write",
};

pub(super) const WATCH_PERMISSION: ViolationCause = ViolationCause {
    signature: "watch/permission",
    property: "P13",
    impact: ViolationImpact::DataDisclosed,
    headline: "a watch was created without read permission",
};

pub(super) const WATCH_OPEN_ENDED: ViolationCause = ViolationCause {
    signature: "watch/open-ended",
    property: "P14",
    impact: ViolationImpact::DataDisclosed,
    headline: "an open-ended watch was created with read permission for only a part of its range",
};

pub(super) const WATCH_OUTLIVES_PERMISSION: ViolationCause = ViolationCause {
    signature: "watch/outlives-permission",
    property: "P13",
    impact: ViolationImpact::DataDisclosed,
    headline: "a watch delivered an event after its user had lost the permission",
};

pub(super) const WATCH_EVENT_OUTSIDE: ViolationCause = ViolationCause {
    signature: "watch/event-outside-range",
    property: "P12",
    impact: ViolationImpact::DataDisclosed,
    headline: "a watch delivered an event from outside its range",
};

pub(super) const WATCH_EVENTS: ViolationCause = ViolationCause {
    signature: "watch/wrong-events",
    property: "P11",
    impact: ViolationImpact::StaleRead,
    headline: "a watch skipped, repeated, reordered or invented an event",
};

pub(super) const LEASE_ANONYMOUS: ViolationCause = ViolationCause {
    signature: "lease/anonymous",
    property: "P1",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a lease call succeeded without a valid token",
};

/// [`LEASE_ANONYMOUS`] for a call that only reads.
pub(super) const LEASE_ANONYMOUS_READ: ViolationCause = ViolationCause {
    property: "P12",
    impact: ViolationImpact::DataDisclosed,
    ..LEASE_ANONYMOUS
};

pub(super) const LEASE_REVOKE: ViolationCause = ViolationCause {
    signature: "lease-revoke/keys",
    property: "P1",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "LeaseRevoke succeeded without write permission for the lease's keys",
};

pub(super) const LEASE_KEEP_ALIVE: ViolationCause = ViolationCause {
    signature: "lease-keep-alive/keys",
    property: "P1",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "LeaseKeepAlive succeeded without write permission for the lease's keys",
};

pub(super) const LEASE_TIME_TO_LIVE: ViolationCause = ViolationCause {
    signature: "lease-time-to-live/keys",
    property: "P12",
    impact: ViolationImpact::DataDisclosed,
    headline: "LeaseTimeToLive with keys succeeded without read permission for the lease's keys",
};

pub(super) const LEASE_UNREADABLE_KEY: ViolationCause = ViolationCause {
    signature: "lease/unreadable-key",
    property: "P12",
    impact: ViolationImpact::DataDisclosed,
    headline: "a lease listed a key that the caller may not read",
};

pub(super) const LEASE_LIST: ViolationCause = ViolationCause {
    signature: "leases/keys",
    property: "P12",
    impact: ViolationImpact::DataDisclosed,
    headline: "LeaseLeases succeeded without read permission for the keys of all leases",
};

pub(super) const LEASE_WRONG_KEYS: ViolationCause = ViolationCause {
    signature: "lease/wrong-keys",
    property: "LIN",
    impact: ViolationImpact::StaleRead,
    headline: "a lease listed a key that it never had, or a key outlived its lease",
};

pub(super) const QUEUE_PERMISSION: ViolationCause = ViolationCause {
    signature: "lock/permission",
    property: "P19",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a lock or election call succeeded without the permission for its keys",
};

pub(super) const QUEUE_WRONG_HOLDER: ViolationCause = ViolationCause {
    signature: "lock/wrong-holder",
    property: "P19",
    impact: ViolationImpact::StaleRead,
    headline: "a lock or election had two holders, or a leader that never campaigned",
};

pub(super) const CLUSTER_INFO_ANONYMOUS: ViolationCause = ViolationCause {
    signature: "cluster-info/anonymous",
    property: "P16",
    impact: ViolationImpact::DataDisclosed,
    headline: "Status, MemberList or the list of alarms succeeded without a valid token",
};

pub(super) const COMPACT: ViolationCause = ViolationCause {
    signature: "compact/permission",
    property: "P16",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "Compact was allowed to a caller who is not an administrator",
};

pub(super) const ALARM: ViolationCause = ViolationCause {
    signature: "alarm/permission",
    property: "P16",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a change of alarms was allowed to a caller who is not an administrator",
};

pub(super) const MEMBERSHIP: ViolationCause = ViolationCause {
    signature: "membership/permission",
    property: "P16",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a membership change was allowed to a caller who is not an administrator",
};

pub(super) const SNAPSHOT: ViolationCause = ViolationCause {
    signature: "snapshot/permission",
    property: "P16",
    impact: ViolationImpact::DataDisclosed,
    headline: "Snapshot was allowed to a caller who is not an administrator",
};

pub(super) const MAINTENANCE: ViolationCause = ViolationCause {
    signature: "maintenance/permission",
    property: "P16",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "Defragment, Hash or MoveLeader was allowed to a caller who is not an administrator",
};

pub(super) const AUTH_PERMISSION: ViolationCause = ViolationCause {
    signature: "auth/permission",
    property: "P16",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a call on users or roles was allowed to a caller who is not an administrator",
};

pub(super) const INVALID_TOKEN_ACCEPTED: ViolationCause = ViolationCause {
    signature: "token/invalid-accepted",
    property: "P6",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "an invalid token was accepted",
};

pub(super) const VALID_TOKEN_REJECTED: ViolationCause = ViolationCause {
    signature: "token/valid-rejected",
    property: "P7",
    impact: ViolationImpact::WrongRefusal,
    headline: "a valid token was rejected",
};

pub(super) const OLD_AUTH_REVISION: ViolationCause = ViolationCause {
    signature: "token/old-auth-revision",
    property: "P18",
    impact: ViolationImpact::WrongRefusal,
    headline: "a call with a simple token was rejected with `revision of auth store is old`",
};

pub(super) const WRONG_DENIAL: ViolationCause = ViolationCause {
    signature: "permission/wrongly-denied",
    property: "P3",
    impact: ViolationImpact::WrongRefusal,
    headline: "a call was denied although the caller had the permission",
};

pub(super) const WRONG_LOGIN: ViolationCause = ViolationCause {
    signature: "login/wrong-result",
    property: "P5",
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a login was wrongly accepted or rejected",
};

pub(super) const MEMBERS_DISAGREE: ViolationCause = ViolationCause {
    signature: "members/disagree",
    property: "P9",
    impact: ViolationImpact::MembersDisagree,
    headline: "members hold different states",
};

pub(super) const NO_ORDER: ViolationCause = ViolationCause {
    signature: "order/none",
    property: "LIN",
    impact: ViolationImpact::StaleRead,
    headline: "no order of the calls explains the responses",
};
