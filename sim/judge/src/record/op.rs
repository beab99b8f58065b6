//! What a call asks: the language of plans and histories.

use super::compare::{Compare, Operand};
use super::options::{GetOptions, PutOptions, WatchOptions};
use super::v2::V2Ask;
use super::{Grant, is_zero};
use crate::text::Text;
use serde::{Deserialize, Serialize};

/// What a call asks. The same language stands in plans (as steps) and in histories. Passwords are ids.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Op {
    /// Authenticate: the answer's token is called by this call's number.
    Login {
        /// User whose token is asked for.
        user: Text,
        /// Password id.
        password: Text,
    },
    /// AuthEnable.
    AuthEnable {},
    /// AuthDisable.
    AuthDisable {},
    /// AuthStatus.
    AuthStatus {},
    /// UserAdd.
    UserAdd {
        /// Name of the new user.
        user: Text,
        /// Password id.
        password: Text,
    },
    /// UserDelete.
    UserDelete {
        /// User that goes, with its roles and its tokens.
        user: Text,
    },
    /// UserGet.
    UserGet {
        /// User whose roles are asked for.
        user: Text,
    },
    /// UserList.
    UserList {},
    /// UserChangePassword.
    ChangePassword {
        /// User whose tokens from before end with it.
        user: Text,
        /// Id of the new password.
        password: Text,
    },
    /// UserGrantRole.
    GrantRole {
        /// User who gets the role.
        user: Text,
        /// Role whose rights the user gets.
        role: Text,
    },
    /// UserRevokeRole.
    RevokeRole {
        /// User who loses the role.
        user: Text,
        /// Role that the user must hold.
        role: Text,
    },
    /// RoleAdd.
    RoleAdd {
        /// Name of the new role, which has no rights yet.
        role: Text,
    },
    /// RoleDelete.
    RoleDelete {
        /// Role that goes, and that every holder loses.
        role: Text,
    },
    /// RoleGet.
    RoleGet {
        /// Role whose permissions are asked for.
        role: Text,
    },
    /// RoleList.
    RoleList {},
    /// RoleGrantPermission.
    GrantPermission {
        /// Role that gets the permission.
        role: Text,
        /// The permission; it takes the place of one for the same range.
        grant: Grant,
    },
    /// RoleRevokePermission.
    RevokePermission {
        /// Role that loses the permission.
        role: Text,
        /// First key of the permission.
        key: Text,
        /// Its range end, just as it was granted.
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        range_end: Text,
    },
    /// Put.
    Put {
        /// Key to write.
        key: Text,
        /// Its new value.
        value: Text,
        /// Answer with the previous pair.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        prev_kv: bool,
        /// The lease that the key goes with, 0 for none.
        #[serde(default, skip_serializing_if = "is_zero")]
        lease: i64,
    },
    /// Range.
    Get {
        /// First key.
        key: Text,
        /// As [`Grant::range_end`].
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        range_end: Text,
        /// Read this member's own state, without a barrier.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        serializable: bool,
        /// Most pairs, 0 for all.
        #[serde(default, skip_serializing_if = "is_zero")]
        limit: i64,
        /// Key-value revision of the state to read, 0 for the newest.
        #[serde(default, skip_serializing_if = "is_zero")]
        revision: i64,
        /// Count only.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        count_only: bool,
        /// Take the answer in parts (RangeStream).
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        in_parts: bool,
    },
    /// DeleteRange.
    Delete {
        /// First key.
        key: Text,
        /// As [`Grant::range_end`].
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        range_end: Text,
        /// Answer with what was deleted.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        prev_kv: bool,
    },
    /// Txn.
    Txn {
        /// All must hold for `success` to run.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        compare: Vec<Compare>,
        /// `put`, `get`, `delete` and `txn` only.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        success: Vec<Op>,
        /// The same, for when a comparison fails.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        failure: Vec<Op>,
    },
    /// LeaseGrant.
    LeaseGrant {
        /// Its id, not 0.
        lease: i64,
        /// How long it lives without a renewal, seconds. A member may grant more.
        ttl: i64,
    },
    /// LeaseRevoke.
    LeaseRevoke {
        /// Lease that ends, and takes its keys with it.
        lease: i64,
    },
    /// LeaseKeepAlive: one message on a stream of its own.
    LeaseKeepAlive {
        /// Lease whose time begins anew.
        lease: i64,
    },
    /// LeaseTimeToLive.
    LeaseTimeToLive {
        /// Lease whose time is asked for.
        lease: i64,
        /// Answer with the keys attached to it.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        keys: bool,
    },
    /// LeaseLeases.
    Leases {},
    /// Lock: waits until nobody is left in the queue under this name who came before.
    Lock {
        /// The lock.
        name: Text,
        /// The lease that is to hold it, not 0.
        lease: i64,
    },
    /// Unlock.
    Unlock {
        /// The lock.
        name: Text,
        /// The lease that holds it, or waits for it.
        lease: i64,
    },
    /// Campaign: the same queue for an election, in which a key holds a value. Whoever is first leads.
    Campaign {
        /// The election.
        name: Text,
        /// The lease that is to lead, not 0.
        lease: i64,
        /// What it proclaims.
        value: Text,
    },
    /// Proclaim: whoever leads says something else.
    Proclaim {
        /// The election.
        name: Text,
        /// The lease that leads.
        lease: i64,
        /// What it proclaims.
        value: Text,
        /// Revision at which its key was created, as Campaign was answered. In a plan 0, for what the client was told
        /// last, or 1 if it never was.
        #[serde(default, skip_serializing_if = "is_zero")]
        elected: i64,
    },
    /// Resign. Whoever does not lead any more has nothing to give up, and is told the same.
    Resign {
        /// The election.
        name: Text,
        /// The lease that leads.
        lease: i64,
        /// As for Proclaim.
        #[serde(default, skip_serializing_if = "is_zero")]
        elected: i64,
    },
    /// MemberAdd: a machine that does not belong to the cluster yet may join it.
    MemberAdd {
        /// Its number.
        new: u64,
        /// Without a vote until it is promoted.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        learner: bool,
    },
    /// MemberPromote: a learner gets its vote.
    MemberPromote {
        /// Its number.
        new: u64,
    },
    /// MemberRemove.
    MemberRemove {
        /// Number of the member that leaves for good.
        old: u64,
    },
    /// Compact: what was overwritten or deleted below a revision is forgotten.
    Compact {
        /// Oldest key-value revision that can be read from then on.
        revision: i64,
    },
    /// Alarm, to say that a member's store has no space left: nothing is written until that is over.
    AlarmRaise {
        /// Number of the member.
        of: u64,
    },
    /// Alarm, to say that there is space again.
    AlarmDisarm {
        /// Number of the member.
        of: u64,
    },
    /// MemberList. The [answer](super::Reply::names) names the members, as in `n1`; histories of earlier releases leave them out.
    MemberList {
        /// Ask for this member's own state, without a barrier.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        serializable: bool,
    },
    /// Alarm, to look at them.
    Alarms {},
    /// MoveLeader: only the member that leads can do it.
    MoveLeader {
        /// Number of the member that is to lead.
        to: u64,
    },
    /// Defragment: the member that is asked builds its own store anew.
    Defragment {},
    /// Watch: one watch on a stream of its own.
    Watch {
        /// First key.
        key: Text,
        /// As [`Grant::range_end`].
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        range_end: Text,
        /// First revision to hear of, 0 for what comes next.
        #[serde(default, skip_serializing_if = "is_zero")]
        start_revision: i64,
        /// For how long the client listens, milliseconds.
        for_ms: u64,
    },
    /// A request of etcd's v2 API, over HTTP. It brings its own password.
    V2 {
        /// Who asks; nobody if empty.
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        user: Text,
        /// Password id.
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        password: Text,
        /// What.
        ask: V2Ask,
    },
    /// Put, with options.
    PutWith {
        /// Key to write.
        key: Text,
        /// Its new value.
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        value: Text,
        /// Answer with the previous pair.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        prev_kv: bool,
        /// The lease that the key goes with, 0 for none.
        #[serde(default, skip_serializing_if = "is_zero")]
        lease: i64,
        /// What stays as it is.
        #[serde(default)]
        options: PutOptions,
    },
    /// Range, with options.
    GetWith {
        /// First key.
        key: Text,
        /// As [`Grant::range_end`].
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        range_end: Text,
        /// Read this member's own state, without a barrier.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        serializable: bool,
        /// Most pairs, 0 for all.
        #[serde(default, skip_serializing_if = "is_zero")]
        limit: i64,
        /// Key-value revision of the state to read, 0 for the newest.
        #[serde(default, skip_serializing_if = "is_zero")]
        revision: i64,
        /// Filters and order.
        #[serde(default)]
        options: Box<GetOptions>,
    },
    /// Watch, with options.
    WatchWith {
        /// First key.
        key: Text,
        /// As [`Grant::range_end`].
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        range_end: Text,
        /// First revision to hear of, 0 for what comes next.
        #[serde(default, skip_serializing_if = "is_zero")]
        start_revision: i64,
        /// For how long the client listens, milliseconds.
        for_ms: u64,
        /// Filters, and what it asks for besides the changes.
        #[serde(default)]
        options: WatchOptions,
    },
    /// Leader: the key that leads an election.
    Leader {
        /// The election.
        name: Text,
    },
    /// Observe: the [answer](super::Reply::kvs) lists every leader of an election, and every value that it proclaims.
    Observe {
        /// The election.
        name: Text,
        /// Time for which the client listens, milliseconds.
        for_ms: u64,
    },
    /// Status. The [answer](super::Reply::count) holds the applied index that the member reports.
    Status {},
    /// Snapshot, read to its end. The answer holds the revision of the backup.
    Snapshot {},
    /// A health check. The [answer](super::Reply::names) is [`HealthProbe::HEALTHY`] or empty.
    Health {
        /// The endpoint that is asked.
        probe: HealthProbe,
    },
}

/// An endpoint that reports a member's health.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum HealthProbe {
    /// `grpc.health.v1.Health/Check`.
    Grpc,
    /// `/health?serializable=true`.
    Health,
    /// `/readyz`.
    Readyz,
    /// `/livez`.
    Livez,
}

impl HealthProbe {
    /// The only name in the answer of a member that reports itself healthy.
    pub const HEALTHY: &str = "healthy";
}

impl Op {
    /// Whether a lease plays any part in it.
    pub fn is_about_leases(&self) -> bool {
        match self {
            Op::LeaseGrant { .. }
            | Op::LeaseRevoke { .. }
            | Op::LeaseKeepAlive { .. }
            | Op::LeaseTimeToLive { .. }
            | Op::Leases {}
            | Op::Lock { .. }
            | Op::Unlock { .. }
            | Op::Campaign { .. }
            | Op::Proclaim { .. }
            | Op::Leader { .. }
            | Op::Observe { .. }
            | Op::Resign { .. } => true,
            Op::Put { lease, .. } | Op::PutWith { lease, .. } => *lease != 0,
            Op::Txn {
                success, failure, ..
            } => success.iter().chain(failure).any(Op::is_about_leases),
            _ => false,
        }
    }

    /// Whether it has any of the less common options, or compares more than one key's equality.
    pub fn has_options(&self) -> bool {
        match self {
            Op::PutWith { .. } | Op::GetWith { .. } | Op::WatchWith { .. } => true,
            Op::Txn {
                compare,
                success,
                failure,
            } => {
                let mut operands = compare.iter().map(|compare| &compare.equals);
                operands.any(|operand| matches!(operand, Operand::Lease(_) | Operand::Condition(_)))
                    || success.iter().chain(failure).any(Op::has_options)
            }
            _ => false,
        }
    }

    /// The call by which a member begins a call for a lock or an election: it takes the place in the queue, changes it, or gives
    /// it up. `None` for any other call.
    pub fn place(&self) -> Option<Op> {
        let (Op::Lock { name, lease }
        | Op::Unlock { name, lease }
        | Op::Campaign { name, lease, .. }
        | Op::Proclaim { name, lease, .. }
        | Op::Resign { name, lease, .. }) = self
        else {
            return None;
        };
        let get = |key: String, range_end: String| Op::Get {
            key: key.as_str().into(),
            range_end: range_end.as_str().into(),
            serializable: false,
            limit: 1,
            revision: 0,
            count_only: false,
            in_parts: false,
        };
        let key = place_key(name, *lease);
        let value = match self {
            Op::Campaign { value, .. } | Op::Proclaim { value, .. } => value.clone(),
            _ => Text::default(),
        };
        let put = Op::Put {
            key: key.as_str().into(),
            value,
            prev_kv: false,
            lease: *lease,
        };
        let delete = Op::Delete {
            key: key.as_str().into(),
            range_end: Text::default(),
            prev_kv: false,
        };
        let as_leader = |elected: i64, op: Op| Op::Txn {
            compare: vec![Compare {
                key: key.as_str().into(),
                equals: Operand::CreateRevision(elected),
            }],
            success: vec![op],
            failure: Vec::new(),
        };
        Some(match self {
            Op::Unlock { .. } => delete,
            Op::Proclaim { elected, .. } => as_leader(*elected, put),
            Op::Resign { elected, .. } => as_leader(*elected, delete),
            _ => Op::Txn {
                compare: Vec::new(),
                success: vec![
                    get(key, String::new()),
                    put,
                    get(format!("{name}/"), format!("{name}0")),
                ],
                failure: Vec::new(),
            },
        })
    }

    /// Whether it asks for something of the cluster or of a member, and leaves no entry of its own in the log.
    pub fn is_maintenance(&self) -> bool {
        matches!(
            self,
            Op::MemberList { .. }
                | Op::Alarms {}
                | Op::MoveLeader { .. }
                | Op::Defragment {}
                | Op::Status {}
                | Op::Snapshot {}
                | Op::Health { .. }
        )
    }

    /// Whether it asks for keys, so that it may stand in a transaction.
    pub fn is_data(&self) -> bool {
        matches!(
            self,
            Op::Put { .. }
                | Op::PutWith { .. }
                | Op::Get { .. }
                | Op::GetWith { .. }
                | Op::Delete { .. }
                | Op::Txn { .. }
        )
    }

    /// Whether it asks for a member's own state, which may be old. A transaction that only compares needs no barrier either,
    /// nor does a watch.
    pub fn is_local(&self) -> bool {
        let is_local_get = |op: &Op| {
            matches!(
                op,
                Op::Get {
                    serializable: true,
                    ..
                } | Op::GetWith {
                    serializable: true,
                    ..
                }
            )
        };
        match self {
            Op::Txn {
                success, failure, ..
            } => success.iter().chain(failure).all(is_local_get),
            Op::Watch { .. }
            | Op::WatchWith { .. }
            | Op::Status {}
            | Op::Snapshot {}
            | Op::Health { .. } => true,
            Op::MemberList { serializable } => *serializable,
            op => is_local_get(op),
        }
    }
}

/// The key that a lease has in the queue of a lock or an election.
pub fn place_key(name: &str, lease: i64) -> String {
    format!("{name}/{lease:x}")
}
