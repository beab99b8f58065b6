//! The causes by which violations are grouped. A cause is one check that a server may have skipped, or one guarantee
//! that it may have broken. Calls that a server checks in the same piece of code share a cause, so that one bug is
//! reported only once.

use super::report::Impact;

/// The cause of a violation, such as a missing permission check in nested transactions. It holds the fields of a
/// reported [`Finding`](super::Finding) that do not depend on the particular history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cause {
    pub(super) signature: &'static str,
    /// Identifier of the violated property, such as `P12`.
    pub(super) property: &'static str,
    pub(super) impact: Impact,
    pub(super) headline: &'static str,
}

impl Cause {
    /// Returns a copy of this cause with a new `impact`: `UnauthorisedWrite` if `is_write` is true, and `DataDisclosed`
    /// otherwise.
    pub(super) fn for_access(self, is_write: bool) -> Cause {
        let impact = if is_write {
            Impact::UnauthorisedWrite
        } else {
            Impact::DataDisclosed
        };
        Cause { impact, ..self }
    }
}

pub(super) const KEY_PERMISSION: Cause = Cause {
    signature: "kv/permission",
    property: "P2",
    impact: Impact::UnauthorisedWrite,
    headline: "a key-value call succeeded without the permission for its keys",
};

pub(super) const PREV_KV: Cause = Cause {
    signature: "kv/prev-kv",
    property: "P12",
    impact: Impact::DataDisclosed,
    headline: "a put or delete with prev_kv succeeded without read permission",
};

pub(super) const PUT_LEASE: Cause = Cause {
    signature: "put/lease",
    property: "P1",
    impact: Impact::UnauthorisedWrite,
    headline: "a put used a lease whose keys the caller may not write",
};

pub(super) const TXN_NESTED: Cause = Cause {
    signature: "txn/nested",
    property: "P1",
    impact: Impact::UnauthorisedWrite,
    headline: "a nested transaction succeeded without the permission for its keys",
};

pub(super) const TXN_PREV_KV: Cause = Cause {
    signature: "txn/prev-kv",
    property: "P12",
    impact: Impact::DataDisclosed,
    headline: "a transaction with prev_kv succeeded without read permission",
};

pub(super) const TXN_LEASE: Cause = Cause {
    signature: "txn/lease",
    property: "P1",
    impact: Impact::UnauthorisedWrite,
    headline: "a put in a transaction used a lease whose keys the caller may not write",
};

pub(super) const WATCH_PERMISSION: Cause = Cause {
    signature: "watch/permission",
    property: "P13",
    impact: Impact::DataDisclosed,
    headline: "a watch was created without read permission",
};

pub(super) const WATCH_OPEN_ENDED: Cause = Cause {
    signature: "watch/open-ended",
    property: "P14",
    impact: Impact::DataDisclosed,
    headline: "an open-ended watch was created with read permission for only a part of its range",
};

pub(super) const WATCH_OUTLIVES_PERMISSION: Cause = Cause {
    signature: "watch/outlives-permission",
    property: "P13",
    impact: Impact::DataDisclosed,
    headline: "a watch delivered an event after its user had lost the permission",
};

pub(super) const WATCH_EVENT_OUTSIDE: Cause = Cause {
    signature: "watch/event-outside-range",
    property: "P12",
    impact: Impact::DataDisclosed,
    headline: "a watch delivered an event from outside its range",
};

pub(super) const WATCH_EVENTS: Cause = Cause {
    signature: "watch/wrong-events",
    property: "P11",
    impact: Impact::StaleRead,
    headline: "a watch skipped, repeated, reordered or invented an event",
};

pub(super) const LEASE_ANONYMOUS: Cause = Cause {
    signature: "lease/anonymous",
    property: "P2",
    impact: Impact::UnauthorisedWrite,
    headline: "a lease call succeeded without a valid token",
};

pub(super) const LEASE_REVOKE: Cause = Cause {
    signature: "lease-revoke/keys",
    property: "P1",
    impact: Impact::UnauthorisedWrite,
    headline: "LeaseRevoke succeeded without write permission for the lease's keys",
};

pub(super) const LEASE_KEEP_ALIVE: Cause = Cause {
    signature: "lease-keep-alive/keys",
    property: "P1",
    impact: Impact::UnauthorisedWrite,
    headline: "LeaseKeepAlive succeeded without write permission for the lease's keys",
};

pub(super) const LEASE_TIME_TO_LIVE: Cause = Cause {
    signature: "lease-time-to-live/keys",
    property: "P12",
    impact: Impact::DataDisclosed,
    headline: "LeaseTimeToLive with keys succeeded without read permission for the lease's keys",
};

pub(super) const LEASE_UNREADABLE_KEY: Cause = Cause {
    signature: "lease/unreadable-key",
    property: "P12",
    impact: Impact::DataDisclosed,
    headline: "a lease listed a key that the caller may not read",
};

pub(super) const LEASE_LIST: Cause = Cause {
    signature: "leases/keys",
    property: "P12",
    impact: Impact::DataDisclosed,
    headline: "LeaseLeases succeeded without read permission for the keys of all leases",
};

pub(super) const LEASE_WRONG_KEYS: Cause = Cause {
    signature: "lease/wrong-keys",
    property: "LIN",
    impact: Impact::StaleRead,
    headline: "a lease listed a key that it never had, or a key outlived its lease",
};

pub(super) const QUEUE_PERMISSION: Cause = Cause {
    signature: "lock/permission",
    property: "P19",
    impact: Impact::UnauthorisedWrite,
    headline: "a lock or election call succeeded without the permission for its keys",
};

pub(super) const QUEUE_WRONG_HOLDER: Cause = Cause {
    signature: "lock/wrong-holder",
    property: "P19",
    impact: Impact::StaleRead,
    headline: "a lock or election had two holders, or a leader that never campaigned",
};

pub(super) const CLUSTER_INFO_ANONYMOUS: Cause = Cause {
    signature: "cluster-info/anonymous",
    property: "P16",
    impact: Impact::DataDisclosed,
    headline: "Status, MemberList or the list of alarms succeeded without a valid token",
};

pub(super) const COMPACT: Cause = Cause {
    signature: "compact/permission",
    property: "P16",
    impact: Impact::UnauthorisedWrite,
    headline: "Compact was allowed to a caller who is not an administrator",
};

pub(super) const ALARM: Cause = Cause {
    signature: "alarm/permission",
    property: "P16",
    impact: Impact::UnauthorisedWrite,
    headline: "a change of alarms was allowed to a caller who is not an administrator",
};

pub(super) const MEMBERSHIP: Cause = Cause {
    signature: "membership/permission",
    property: "P16",
    impact: Impact::UnauthorisedWrite,
    headline: "a membership change was allowed to a caller who is not an administrator",
};

pub(super) const SNAPSHOT: Cause = Cause {
    signature: "snapshot/permission",
    property: "P16",
    impact: Impact::DataDisclosed,
    headline: "Snapshot was allowed to a caller who is not an administrator",
};

pub(super) const MAINTENANCE: Cause = Cause {
    signature: "maintenance/permission",
    property: "P16",
    impact: Impact::UnauthorisedWrite,
    headline: "Defragment, Hash or MoveLeader was allowed to a caller who is not an administrator",
};

pub(super) const AUTH_PERMISSION: Cause = Cause {
    signature: "auth/permission",
    property: "P16",
    impact: Impact::UnauthorisedWrite,
    headline: "a call on users or roles was allowed to a caller who is not an administrator",
};

pub(super) const INVALID_TOKEN_ACCEPTED: Cause = Cause {
    signature: "token/invalid-accepted",
    property: "P6",
    impact: Impact::UnauthorisedWrite,
    headline: "an invalid token was accepted",
};

pub(super) const VALID_TOKEN_REJECTED: Cause = Cause {
    signature: "token/valid-rejected",
    property: "P7",
    impact: Impact::WrongRefusal,
    headline: "a valid token was rejected",
};

pub(super) const OLD_AUTH_REVISION: Cause = Cause {
    signature: "token/old-auth-revision",
    property: "P18",
    impact: Impact::WrongRefusal,
    headline: "a call with a simple token was rejected with `revision of auth store is old`",
};

pub(super) const WRONG_DENIAL: Cause = Cause {
    signature: "permission/wrongly-denied",
    property: "P3",
    impact: Impact::WrongRefusal,
    headline: "a call was denied although the caller had the permission",
};

pub(super) const WRONG_LOGIN: Cause = Cause {
    signature: "login/wrong-result",
    property: "P5",
    impact: Impact::UnauthorisedWrite,
    headline: "a login was wrongly accepted or rejected",
};

pub(super) const MEMBERS_DISAGREE: Cause = Cause {
    signature: "members/disagree",
    property: "P9",
    impact: Impact::MembersDisagree,
    headline: "members hold different states",
};

pub(super) const NO_ORDER: Cause = Cause {
    signature: "order/none",
    property: "LIN",
    impact: Impact::StaleRead,
    headline: "no order of the calls explains the responses",
};
