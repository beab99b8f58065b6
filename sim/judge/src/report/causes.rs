//! The causes by which violations are grouped. A cause is one check that a server may have skipped, or one guarantee
//! that it may have broken. Calls that a server checks in the same piece of code share a cause, so that one bug is
//! reported only once.

use crate::property::Property;
use crate::verdict::ViolationImpact;

/// Beginning of the signatures of findings that contradict the plan, and not the rules of etcd.
pub const PLAN: &str = "plan";

/// Signature of a cluster that has stopped serving.
pub const STUCK: &str = "cluster/stuck";

/// Meaning of [`STUCK`].
pub(crate) const STUCK_HEADLINE: &str = "the cluster stopped serving";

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
    /// Appends `detail`, which must be declared in [`signatures`](super::signatures).
    pub(crate) fn with(mut self, detail: &'static str) -> DetailedCause {
        self.signature.extend(["/", detail]);
        self
    }

    pub(crate) fn with_if(self, applies: bool, detail: &'static str) -> DetailedCause {
        if applies { self.with(detail) } else { self }
    }
}

/// Returns whether `prefix` is `signature`, or its beginning up to a slash.
pub fn covers(prefix: &str, signature: &str) -> bool {
    let rest = signature.strip_prefix(prefix);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// [`LEASE_ANONYMOUS`] for a call that only reads.
pub(crate) const LEASE_ANONYMOUS_READ: ViolationCause = ViolationCause {
    property: Property::P12,
    impact: ViolationImpact::DataDisclosed,
    ..LEASE_ANONYMOUS
};

/// Defines a constant for each row `NAME = signature, property, impact, headline;`, and the list of all.
/// `gatehouse-sim signatures` prints the headline as the meaning of the signature.
macro_rules! causes {
    ($($name:ident = $signature:literal, $property:ident, $impact:ident, $headline:literal;)*) => {
        $(pub(crate) const $name: ViolationCause = ViolationCause {
            signature: $signature,
            property: Property::$property,
            impact: ViolationImpact::$impact,
            headline: $headline,
        };)*

        pub(crate) const ALL: &[ViolationCause] = &[$($name),*];
    };
}

causes! {
    KEY_PERMISSION = "kv/permission", P2, UnauthorisedWrite,
        "a key-value call succeeded without the permission for its keys";
    PREV_KV = "kv/prev-kv", P12, DataDisclosed,
        "a put or delete with prev_kv succeeded without read permission";
    PUT_LEASE = "put/lease", P1, UnauthorisedWrite,
        "a put used a lease whose keys the caller may not write";
    TXN_NESTED = "txn/nested", P1, UnauthorisedWrite,
        "a nested transaction succeeded without the permission for its keys";
    TXN_PREV_KV = "txn/prev-kv", P12, DataDisclosed,
        "a transaction with prev_kv succeeded without read permission";
    TXN_LEASE = "txn/lease", P1, UnauthorisedWrite,
        "a put in a transaction used a lease whose keys the caller may not write";
    WATCH_PERMISSION = "watch/permission", P13, DataDisclosed,
        "a watch was created without read permission";
    WATCH_OPEN_ENDED = "watch/open-ended", P14, DataDisclosed,
        "an open-ended watch was created with read permission for only a part of its range";
    WATCH_OUTLIVES_PERMISSION = "watch/outlives-permission", P13, DataDisclosed,
        "a watch delivered an event after its user had lost the permission";
    WATCH_EVENT_OUTSIDE = "watch/event-outside-range", P12, DataDisclosed,
        "a watch delivered an event from outside its range";
    WATCH_EVENTS = "watch/wrong-events", P11, StaleRead,
        "a watch skipped, repeated, reordered or invented an event";
    LEASE_ANONYMOUS = "lease/anonymous", P1, UnauthorisedWrite,
        "a lease call succeeded without a valid token";
    LEASE_REVOKE = "lease-revoke/keys", P1, UnauthorisedWrite,
        "LeaseRevoke succeeded without write permission for the lease's keys";
    LEASE_KEEP_ALIVE = "lease-keep-alive/keys", P1, UnauthorisedWrite,
        "LeaseKeepAlive succeeded without write permission for the lease's keys";
    LEASE_TIME_TO_LIVE = "lease-time-to-live/keys", P12, DataDisclosed,
        "LeaseTimeToLive with keys succeeded without read permission for the lease's keys";
    LEASE_UNREADABLE_KEY = "lease/unreadable-key", P12, DataDisclosed,
        "a lease listed a key that the caller may not read";
    LEASE_LIST = "leases/keys", P12, DataDisclosed,
        "LeaseLeases succeeded without read permission for the keys of all leases";
    LEASE_WRONG_KEYS = "lease/wrong-keys", Lin, StaleRead,
        "a lease listed the wrong keys, or a key outlived its lease";
    QUEUE_PERMISSION = "lock/permission", P19, UnauthorisedWrite,
        "a lock or election call succeeded without the permission for its keys";
    QUEUE_WRONG_HOLDER = "lock/wrong-holder", P19, StaleRead,
        "a lock or election had two holders, or a leader that never campaigned";
    CLUSTER_INFO_ANONYMOUS = "cluster-info/anonymous", P16, DataDisclosed,
        "Status, MemberList or the list of alarms succeeded without a valid token";
    COMPACT = "compact/permission", P16, UnauthorisedWrite,
        "Compact was allowed to a caller who is not an administrator";
    ALARM = "alarm/permission", P16, UnauthorisedWrite,
        "a change of alarms was allowed to a caller who is not an administrator";
    MEMBERSHIP = "membership/permission", P16, UnauthorisedWrite,
        "a membership change was allowed to a caller who is not an administrator";
    SNAPSHOT = "snapshot/permission", P16, DataDisclosed,
        "Snapshot was allowed to a caller who is not an administrator";
    MAINTENANCE = "maintenance/permission", P16, UnauthorisedWrite,
        "Defragment, Hash or MoveLeader was allowed to a caller who is not an administrator";
    AUTH_PERMISSION = "auth/permission", P16, UnauthorisedWrite,
        "a call on users or roles was allowed to a caller who is not an administrator";
    INVALID_TOKEN_ACCEPTED = "token/invalid-accepted", P6, UnauthorisedWrite,
        "an invalid token was accepted";
    VALID_TOKEN_REJECTED = "token/valid-rejected", P7, WrongRefusal,
        "a valid token was rejected";
    OLD_AUTH_REVISION = "token/old-auth-revision", P18, WrongRefusal,
        "a call with a simple token was rejected with `revision of auth store is old`";
    WRONG_DENIAL = "permission/wrongly-denied", P3, WrongRefusal,
        "a call was denied although the caller had the permission";
    WRONG_LOGIN = "login/wrong-result", P5, UnauthorisedWrite,
        "a login was wrongly accepted or rejected";
    MEMBERS_DISAGREE = "members/disagree", P9, MembersDisagree,
        "members hold different states";
    NO_ORDER = "order/none", Lin, StaleRead,
        "no order of the calls explains the responses";
    STALE_READ = "order/none/stale-read", Lin, StaleRead,
        "a read returned an older state than its member may serve";
    LOST_WRITE = "order/none/lost-write", P11, StaleRead,
        "a member has lost a committed write";
    UNCOMMITTED_WRITE = "order/none/uncommitted-write", P11, StaleRead,
        "a write was acknowledged before it was committed";
    UNREQUESTED_WRITE = "order/none/unrequested-write", P11, StaleRead,
        "the log has a write that no call requested";
    REJECTED_WRITE_APPLIED = "order/none/rejected-write-applied", P1, StaleRead,
        "a member has applied a write that must be rejected";
    WRONG_RESPONSE = "order/none/wrong-response", Lin, StaleRead,
        "a response contradicts the committed log";
    MISSING_LEASE = "kv/missing-lease", Lin, StaleRead,
        "a read with keys_only lacked the leases of its keys";
    READ_WITHOUT_ACCESS = "kv/read-without-access", P12, DataDisclosed,
        "a read returned data from a time at which its caller had no access";
    WRONG_HEADER = "call/wrong-header", P4, StaleRead,
        "a response has a revision or an index that its member did not have";
    WRONG_CLUSTER_RESPONSE = "members/wrong-response", P4, WrongStatus,
        "a response about the members, their alarms or their status was wrong";
    WRONG_ERROR = "call/wrong-error", P1, WrongRefusal,
        "a call was refused with the wrong error";
    UNANSWERED = "call/unanswered", P22, WrongRefusal,
        "a member did not answer a call";
    LOGIN_ACCEPTED = "login/wrong-result/accepted", P5, UnauthorisedWrite,
        "a login was wrongly accepted";
    LOGIN_REJECTED = "login/wrong-result/rejected", P5, WrongRefusal,
        "a login was wrongly rejected";
    WATCH_END = "watch/wrong-end", P13, StaleRead,
        "a watch ended without a compaction, or outlasted one";
    WATCH_PROGRESS = "watch/wrong-progress", P11, StaleRead,
        "a progress notification was wrong or missing";
    WATCH_RESPONSE = "watch/wrong-response", P11, StaleRead,
        "a response on a watch stream had a wrong ID or revision, or was missing";
    LEASE_REPORTED_GONE = "lease/reported-gone", P21, StaleRead,
        "a live lease was reported as gone";
    LEASE_REPORTED_LIVE = "lease/reported-live", Lin, StaleRead,
        "a lease that did not exist was reported as live";
    LEASE_WRONG_LIST = "lease/wrong-list", Lin, StaleRead,
        "LeaseLeases did not list the live leases";
    LEASE_WRONG_TTL = "lease/wrong-ttl", P17, StaleRead,
        "the granted or remaining TTL of a lease was wrong";
    LEASE_EXPIRED_EARLY = "lease/expired-early", P21, StaleRead,
        "a lease expired within its TTL";
    LEASE_OVERDUE = "lease/overdue", P17, StaleRead,
        "a lease outlived its TTL";
    UNMET_EXPECTATION = "plan/unmet-expectation", Scenario, UnmetExpectation,
        "a call had another outcome than the plan expects";
}
