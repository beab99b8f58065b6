//! The causes by which violations are grouped. A cause is one check that a server may have skipped, or one guarantee
//! that it may have broken. Calls that a server checks in the same piece of code share a cause, so that one bug is
//! reported only once.

use crate::property::Property;
use crate::verdict::ViolationImpact;

/// Beginning of the signatures of findings that contradict the plan, and not the rules of etcd.
pub const PLAN: &str = "plan";

/// Signature of a cluster that has stopped serving.
pub const STUCK: &str = "cluster/stuck";

/// The cause of a violation, such as a missing permission check in nested transactions. It holds the fields of a
/// reported [finding](crate::verdict::Verdict) that do not depend on the particular history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ViolationCause {
    pub(crate) signature: &'static str,
    pub(crate) property: Property,
    pub(crate) impact: ViolationImpact,
    pub(crate) headline: &'static str,
}

impl ViolationCause {
    /// Returns a copy of this cause whose `impact` matches the kind of access that was wrongly allowed:
    /// `UnauthorisedWrite` if `is_write` is true, and `DataDisclosed` otherwise.
    pub(crate) fn for_access(self, is_write: bool) -> ViolationCause {
        let impact = if is_write {
            ViolationImpact::UnauthorisedWrite
        } else {
            ViolationImpact::DataDisclosed
        };
        ViolationCause { impact, ..self }
    }

    pub(crate) fn with(self, detail: &'static str) -> DetailedCause {
        DetailedCause::from(self).with(detail)
    }
}

/// A cause whose signature is followed by details, so that a new bug does not hide behind a known one of the same kind.
#[derive(Clone, Debug)]
pub(crate) struct DetailedCause {
    pub(crate) cause: ViolationCause,
    pub(crate) signature: String,
    /// The rule that was broken, if that of the property would mislead.
    pub(crate) expected: Option<&'static str>,
}

impl From<ViolationCause> for DetailedCause {
    fn from(cause: ViolationCause) -> DetailedCause {
        let signature = cause.signature.to_owned();
        DetailedCause {
            cause,
            signature,
            expected: None,
        }
    }
}

impl DetailedCause {
    /// Appends `detail`, which must be listed in [`DETAILS`].
    pub(crate) fn with(mut self, detail: &'static str) -> DetailedCause {
        self.signature.extend(["/", detail]);
        self
    }

    pub(crate) fn with_if(self, applies: bool, detail: &'static str) -> DetailedCause {
        if applies { self.with(detail) } else { self }
    }
}

const CALLS: &str = "kv watch lease lock cluster-info membership maintenance auth";

/// The details that can follow a signature. Each element lists the alternatives for one place, which can be missing if it
/// begins with `?`. `docs/testing-etcd.md` explains them.
#[rustfmt::skip]
pub(crate) const DETAILS: &[(&str, &[&str])] = &[
    ("token/invalid-accepted", &[CALLS, "simple jwt", "? password-changed user-deleted auth-disabled expired forged"]),
    ("token/valid-rejected", &["? jwt login-not-applied far-behind login-in-snapshot login-applied"]),
    ("call", &[CALLS]),
    ("kv/read-without-access", &["revoked auth-enabled before-grant"]),
    ("order/none/wrong-response", &[CALLS, "? low-revision"]),
    ("order/none/rejected-write-applied", &["unreadable-revision"]),
    ("watch/wrong-events", &["missing-put missing-deletion before-start out-of-order unexpected previous-value", "? compacted", "? overdue"]),
    ("watch/wrong-progress", &["before-events out-of-order unexpected overdue"]),
    ("watch/wrong-response", &["duplicate-id not-open not-cancelled compact-revision header metadata"]),
    ("watch/wrong-end", &["? overdue"]),
    ("members/wrong-response", &["accepted rejected list alarms id leader term index learner size quota hash"]),
    ("lease/wrong-keys", &["? missing-key"]),
    ("lease/wrong-ttl", &["? checkpoint-lost"]),
    ("lease/overdue", &["? checkpoint-lost checkpoint-missing"]),
];

/// The details that can end any signature.
const CONTEXTS: &str = "after-snapshot after-fault";

/// Returns whether `prefix` is `signature`, or its beginning up to a slash.
pub fn covers(prefix: &str, signature: &str) -> bool {
    let rest = signature.strip_prefix(prefix);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Returns whether `name` is spelt like a signature of [`live`](crate::live), or like a prefix that [`covers`] one.
pub fn is_known_signature(name: &str) -> bool {
    ALL.iter().any(|cause| {
        let details = name.strip_prefix(cause.signature);
        let details = details.and_then(|details| details.strip_prefix('/'));
        covers(name, cause.signature) || details.is_some_and(|it| can_follow(cause, it))
    })
}

fn can_follow(cause: &ViolationCause, details: &str) -> bool {
    let listed = DETAILS.iter().find(|(it, _)| covers(it, cause.signature));
    let places = listed.map_or(&[][..], |(_, places)| places);
    let mut details = details.split('/').peekable();
    for place in places.iter().chain([&CONTEXTS]) {
        let is_listed = |detail: &&str| *detail != "?" && place.split(' ').any(|it| it == *detail);
        if details.next_if(is_listed).is_none() && !place.starts_with('?') {
            break;
        }
    }
    details.next().is_none()
}

pub(crate) const KEY_PERMISSION: ViolationCause = ViolationCause {
    signature: "kv/permission",
    property: Property::P2,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a key-value call succeeded without the permission for its keys",
};

pub(crate) const PREV_KV: ViolationCause = ViolationCause {
    signature: "kv/prev-kv",
    property: Property::P12,
    impact: ViolationImpact::DataDisclosed,
    headline: "a put or delete with prev_kv succeeded without read permission",
};

pub(crate) const PUT_LEASE: ViolationCause = ViolationCause {
    signature: "put/lease",
    property: Property::P1,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a put used a lease whose keys the caller may not write",
};

pub(crate) const TXN_NESTED: ViolationCause = ViolationCause {
    signature: "txn/nested",
    property: Property::P1,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a nested transaction succeeded without the permission for its keys",
};

pub(crate) const TXN_PREV_KV: ViolationCause = ViolationCause {
    signature: "txn/prev-kv",
    property: Property::P12,
    impact: ViolationImpact::DataDisclosed,
    headline: "a transaction with prev_kv succeeded without read permission",
};

pub(crate) const TXN_LEASE: ViolationCause = ViolationCause {
    signature: "txn/lease",
    property: Property::P1,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a put in a transaction used a lease whose keys the caller may not write",
};

pub(crate) const WATCH_PERMISSION: ViolationCause = ViolationCause {
    signature: "watch/permission",
    property: Property::P13,
    impact: ViolationImpact::DataDisclosed,
    headline: "a watch was created without read permission",
};

pub(crate) const WATCH_OPEN_ENDED: ViolationCause = ViolationCause {
    signature: "watch/open-ended",
    property: Property::P14,
    impact: ViolationImpact::DataDisclosed,
    headline: "an open-ended watch was created with read permission for only a part of its range",
};

pub(crate) const WATCH_OUTLIVES_PERMISSION: ViolationCause = ViolationCause {
    signature: "watch/outlives-permission",
    property: Property::P13,
    impact: ViolationImpact::DataDisclosed,
    headline: "a watch delivered an event after its user had lost the permission",
};

pub(crate) const WATCH_EVENT_OUTSIDE: ViolationCause = ViolationCause {
    signature: "watch/event-outside-range",
    property: Property::P12,
    impact: ViolationImpact::DataDisclosed,
    headline: "a watch delivered an event from outside its range",
};

pub(crate) const WATCH_EVENTS: ViolationCause = ViolationCause {
    signature: "watch/wrong-events",
    property: Property::P11,
    impact: ViolationImpact::StaleRead,
    headline: "a watch skipped, repeated, reordered or invented an event",
};

pub(crate) const LEASE_ANONYMOUS: ViolationCause = ViolationCause {
    signature: "lease/anonymous",
    property: Property::P1,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a lease call succeeded without a valid token",
};

/// [`LEASE_ANONYMOUS`] for a call that only reads.
pub(crate) const LEASE_ANONYMOUS_READ: ViolationCause = ViolationCause {
    property: Property::P12,
    impact: ViolationImpact::DataDisclosed,
    ..LEASE_ANONYMOUS
};

pub(crate) const LEASE_REVOKE: ViolationCause = ViolationCause {
    signature: "lease-revoke/keys",
    property: Property::P1,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "LeaseRevoke succeeded without write permission for the lease's keys",
};

pub(crate) const LEASE_KEEP_ALIVE: ViolationCause = ViolationCause {
    signature: "lease-keep-alive/keys",
    property: Property::P1,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "LeaseKeepAlive succeeded without write permission for the lease's keys",
};

pub(crate) const LEASE_TIME_TO_LIVE: ViolationCause = ViolationCause {
    signature: "lease-time-to-live/keys",
    property: Property::P12,
    impact: ViolationImpact::DataDisclosed,
    headline: "LeaseTimeToLive with keys succeeded without read permission for the lease's keys",
};

pub(crate) const LEASE_UNREADABLE_KEY: ViolationCause = ViolationCause {
    signature: "lease/unreadable-key",
    property: Property::P12,
    impact: ViolationImpact::DataDisclosed,
    headline: "a lease listed a key that the caller may not read",
};

pub(crate) const LEASE_LIST: ViolationCause = ViolationCause {
    signature: "leases/keys",
    property: Property::P12,
    impact: ViolationImpact::DataDisclosed,
    headline: "LeaseLeases succeeded without read permission for the keys of all leases",
};

pub(crate) const LEASE_WRONG_KEYS: ViolationCause = ViolationCause {
    signature: "lease/wrong-keys",
    property: Property::Lin,
    impact: ViolationImpact::StaleRead,
    headline: "a lease listed the wrong keys, or a key outlived its lease",
};

pub(crate) const QUEUE_PERMISSION: ViolationCause = ViolationCause {
    signature: "lock/permission",
    property: Property::P19,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a lock or election call succeeded without the permission for its keys",
};

pub(crate) const QUEUE_WRONG_HOLDER: ViolationCause = ViolationCause {
    signature: "lock/wrong-holder",
    property: Property::P19,
    impact: ViolationImpact::StaleRead,
    headline: "a lock or election had two holders, or a leader that never campaigned",
};

pub(crate) const CLUSTER_INFO_ANONYMOUS: ViolationCause = ViolationCause {
    signature: "cluster-info/anonymous",
    property: Property::P16,
    impact: ViolationImpact::DataDisclosed,
    headline: "Status, MemberList or the list of alarms succeeded without a valid token",
};

pub(crate) const COMPACT: ViolationCause = ViolationCause {
    signature: "compact/permission",
    property: Property::P16,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "Compact was allowed to a caller who is not an administrator",
};

pub(crate) const ALARM: ViolationCause = ViolationCause {
    signature: "alarm/permission",
    property: Property::P16,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a change of alarms was allowed to a caller who is not an administrator",
};

pub(crate) const MEMBERSHIP: ViolationCause = ViolationCause {
    signature: "membership/permission",
    property: Property::P16,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a membership change was allowed to a caller who is not an administrator",
};

pub(crate) const SNAPSHOT: ViolationCause = ViolationCause {
    signature: "snapshot/permission",
    property: Property::P16,
    impact: ViolationImpact::DataDisclosed,
    headline: "Snapshot was allowed to a caller who is not an administrator",
};

pub(crate) const MAINTENANCE: ViolationCause = ViolationCause {
    signature: "maintenance/permission",
    property: Property::P16,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "Defragment, Hash or MoveLeader was allowed to a caller who is not an administrator",
};

pub(crate) const AUTH_PERMISSION: ViolationCause = ViolationCause {
    signature: "auth/permission",
    property: Property::P16,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a call on users or roles was allowed to a caller who is not an administrator",
};

pub(crate) const INVALID_TOKEN_ACCEPTED: ViolationCause = ViolationCause {
    signature: "token/invalid-accepted",
    property: Property::P6,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "an invalid token was accepted",
};

pub(crate) const VALID_TOKEN_REJECTED: ViolationCause = ViolationCause {
    signature: "token/valid-rejected",
    property: Property::P7,
    impact: ViolationImpact::WrongRefusal,
    headline: "a valid token was rejected",
};

pub(crate) const OLD_AUTH_REVISION: ViolationCause = ViolationCause {
    signature: "token/old-auth-revision",
    property: Property::P18,
    impact: ViolationImpact::WrongRefusal,
    headline: "a call with a simple token was rejected with `revision of auth store is old`",
};

pub(crate) const WRONG_DENIAL: ViolationCause = ViolationCause {
    signature: "permission/wrongly-denied",
    property: Property::P3,
    impact: ViolationImpact::WrongRefusal,
    headline: "a call was denied although the caller had the permission",
};

pub(crate) const WRONG_LOGIN: ViolationCause = ViolationCause {
    signature: "login/wrong-result",
    property: Property::P5,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a login was wrongly accepted or rejected",
};

pub(super) const MEMBERS_DISAGREE: ViolationCause = ViolationCause {
    signature: "members/disagree",
    property: Property::P9,
    impact: ViolationImpact::MembersDisagree,
    headline: "members hold different states",
};

pub(crate) const NO_ORDER: ViolationCause = ViolationCause {
    signature: "order/none",
    property: Property::Lin,
    impact: ViolationImpact::StaleRead,
    headline: "no order of the calls explains the responses",
};

pub(crate) const STALE_READ: ViolationCause = ViolationCause {
    signature: "order/none/stale-read",
    property: Property::Lin,
    impact: ViolationImpact::StaleRead,
    headline: "a read returned an older state than its member may serve",
};

pub(crate) const LOST_WRITE: ViolationCause = ViolationCause {
    signature: "order/none/lost-write",
    property: Property::P11,
    impact: ViolationImpact::StaleRead,
    headline: "a member has lost a committed write",
};

pub(crate) const UNCOMMITTED_WRITE: ViolationCause = ViolationCause {
    signature: "order/none/uncommitted-write",
    property: Property::P11,
    impact: ViolationImpact::StaleRead,
    headline: "a write was acknowledged before it was committed",
};

pub(crate) const UNREQUESTED_WRITE: ViolationCause = ViolationCause {
    signature: "order/none/unrequested-write",
    property: Property::P11,
    impact: ViolationImpact::StaleRead,
    headline: "the log has a write that no call requested",
};

pub(crate) const REJECTED_WRITE_APPLIED: ViolationCause = ViolationCause {
    signature: "order/none/rejected-write-applied",
    property: Property::P1,
    impact: ViolationImpact::StaleRead,
    headline: "a member has applied a write that must be rejected",
};

pub(crate) const WRONG_RESPONSE: ViolationCause = ViolationCause {
    signature: "order/none/wrong-response",
    property: Property::Lin,
    impact: ViolationImpact::StaleRead,
    headline: "a response contradicts the committed log",
};

pub(crate) const MISSING_LEASE: ViolationCause = ViolationCause {
    signature: "kv/missing-lease",
    property: Property::Lin,
    impact: ViolationImpact::StaleRead,
    headline: "a read with keys_only lacked the leases of its keys",
};

pub(crate) const READ_WITHOUT_ACCESS: ViolationCause = ViolationCause {
    signature: "kv/read-without-access",
    property: Property::P12,
    impact: ViolationImpact::DataDisclosed,
    headline: "a read returned data from a time at which its caller had no access",
};

pub(crate) const WRONG_HEADER: ViolationCause = ViolationCause {
    signature: "call/wrong-header",
    property: Property::P4,
    impact: ViolationImpact::StaleRead,
    headline: "a response has a revision or an index that its member did not have",
};

pub(crate) const WRONG_CLUSTER_RESPONSE: ViolationCause = ViolationCause {
    signature: "members/wrong-response",
    property: Property::P4,
    impact: ViolationImpact::WrongStatus,
    headline: "a response about the members, their alarms or their status was wrong",
};

pub(crate) const WRONG_ERROR: ViolationCause = ViolationCause {
    signature: "call/wrong-error",
    property: Property::P1,
    impact: ViolationImpact::WrongRefusal,
    headline: "a call was refused with the wrong error",
};

pub(crate) const UNANSWERED: ViolationCause = ViolationCause {
    signature: "call/unanswered",
    property: Property::P22,
    impact: ViolationImpact::WrongRefusal,
    headline: "a member did not answer a call",
};

pub(crate) const LOGIN_ACCEPTED: ViolationCause = ViolationCause {
    signature: "login/wrong-result/accepted",
    property: Property::P5,
    impact: ViolationImpact::UnauthorisedWrite,
    headline: "a login was wrongly accepted",
};

pub(crate) const LOGIN_REJECTED: ViolationCause = ViolationCause {
    signature: "login/wrong-result/rejected",
    property: Property::P5,
    impact: ViolationImpact::WrongRefusal,
    headline: "a login was wrongly rejected",
};

pub(crate) const WATCH_END: ViolationCause = ViolationCause {
    signature: "watch/wrong-end",
    property: Property::P13,
    impact: ViolationImpact::StaleRead,
    headline: "a watch ended without a compaction, or outlasted one",
};

pub(crate) const WATCH_PROGRESS: ViolationCause = ViolationCause {
    signature: "watch/wrong-progress",
    property: Property::P11,
    impact: ViolationImpact::StaleRead,
    headline: "a progress notification was wrong or missing",
};

pub(crate) const WATCH_RESPONSE: ViolationCause = ViolationCause {
    signature: "watch/wrong-response",
    property: Property::P11,
    impact: ViolationImpact::StaleRead,
    headline: "a response on a watch stream had a wrong ID or revision, or was missing",
};

pub(crate) const LEASE_REPORTED_GONE: ViolationCause = ViolationCause {
    signature: "lease/reported-gone",
    property: Property::P21,
    impact: ViolationImpact::StaleRead,
    headline: "a live lease was reported as gone",
};

pub(crate) const LEASE_REPORTED_LIVE: ViolationCause = ViolationCause {
    signature: "lease/reported-live",
    property: Property::Lin,
    impact: ViolationImpact::StaleRead,
    headline: "a lease that did not exist was reported as live",
};

pub(crate) const LEASE_WRONG_LIST: ViolationCause = ViolationCause {
    signature: "lease/wrong-list",
    property: Property::Lin,
    impact: ViolationImpact::StaleRead,
    headline: "LeaseLeases did not list the live leases",
};

pub(crate) const LEASE_WRONG_TTL: ViolationCause = ViolationCause {
    signature: "lease/wrong-ttl",
    property: Property::P17,
    impact: ViolationImpact::StaleRead,
    headline: "the granted or remaining TTL of a lease was wrong",
};

pub(crate) const LEASE_EXPIRED_EARLY: ViolationCause = ViolationCause {
    signature: "lease/expired-early",
    property: Property::P21,
    impact: ViolationImpact::StaleRead,
    headline: "a lease expired within its TTL",
};

pub(crate) const LEASE_OVERDUE: ViolationCause = ViolationCause {
    signature: "lease/overdue",
    property: Property::P17,
    impact: ViolationImpact::StaleRead,
    headline: "a lease outlived its TTL",
};

pub(super) const UNMET_EXPECTATION: ViolationCause = ViolationCause {
    signature: "plan/unmet-expectation",
    property: Property::Scenario,
    impact: ViolationImpact::UnmetExpectation,
    headline: "a call had another outcome than the plan expects",
};

/// Every cause.
pub(crate) const ALL: &[ViolationCause] = &[
    KEY_PERMISSION,
    PREV_KV,
    PUT_LEASE,
    TXN_NESTED,
    TXN_PREV_KV,
    TXN_LEASE,
    WATCH_PERMISSION,
    WATCH_OPEN_ENDED,
    WATCH_OUTLIVES_PERMISSION,
    WATCH_EVENT_OUTSIDE,
    WATCH_EVENTS,
    LEASE_ANONYMOUS,
    LEASE_REVOKE,
    LEASE_KEEP_ALIVE,
    LEASE_TIME_TO_LIVE,
    LEASE_UNREADABLE_KEY,
    LEASE_LIST,
    LEASE_WRONG_KEYS,
    QUEUE_PERMISSION,
    QUEUE_WRONG_HOLDER,
    CLUSTER_INFO_ANONYMOUS,
    COMPACT,
    ALARM,
    MEMBERSHIP,
    SNAPSHOT,
    MAINTENANCE,
    AUTH_PERMISSION,
    INVALID_TOKEN_ACCEPTED,
    VALID_TOKEN_REJECTED,
    OLD_AUTH_REVISION,
    WRONG_DENIAL,
    WRONG_LOGIN,
    MEMBERS_DISAGREE,
    NO_ORDER,
    STALE_READ,
    LOST_WRITE,
    UNCOMMITTED_WRITE,
    UNREQUESTED_WRITE,
    REJECTED_WRITE_APPLIED,
    WRONG_RESPONSE,
    MISSING_LEASE,
    READ_WITHOUT_ACCESS,
    WRONG_HEADER,
    WRONG_CLUSTER_RESPONSE,
    WRONG_ERROR,
    UNANSWERED,
    LOGIN_ACCEPTED,
    LOGIN_REJECTED,
    WATCH_END,
    WATCH_PROGRESS,
    WATCH_RESPONSE,
    LEASE_REPORTED_GONE,
    LEASE_REPORTED_LIVE,
    LEASE_WRONG_LIST,
    LEASE_WRONG_TTL,
    LEASE_EXPIRED_EARLY,
    LEASE_OVERDUE,
    UNMET_EXPECTATION,
];
