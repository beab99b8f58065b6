//! The operations that clients send. Plans and histories use the same type.

use super::compare::{Compare, Operand};
use super::options::{GetOptions, PutOptions, WatchOptions};
use super::v2::V2Ask;
use super::{Grant, is_zero};
use crate::text::Text;
use serde::{Deserialize, Serialize};

/// A client's request, as a step of a test plan or a call in a history. Passwords are represented by ids.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Op {
    /// Authenticate: logs in. The history identifies the issued token by this call's number.
    Login {
        /// User who logs in.
        user: Text,
        /// Id that stands for the password.
        password: Text,
    },
    /// AuthEnable: enables authentication.
    AuthEnable {},
    /// AuthDisable: disables authentication.
    AuthDisable {},
    /// AuthStatus: returns whether auth is enabled, and the auth revision.
    AuthStatus {},
    /// UserAdd: creates a user.
    UserAdd {
        /// Name of the new user.
        user: Text,
        /// Id that stands for the password.
        password: Text,
    },
    /// UserDelete: deletes a user.
    UserDelete {
        /// User to delete, together with its role grants and tokens.
        user: Text,
    },
    /// UserGet: returns a user's roles.
    UserGet {
        /// User whose roles are requested.
        user: Text,
    },
    /// UserList: lists all users.
    UserList {},
    /// UserChangePassword: changes a user's password.
    ChangePassword {
        /// User whose password changes. The user's existing tokens become invalid.
        user: Text,
        /// Id of the new password.
        password: Text,
    },
    /// UserGrantRole: grants a role to a user.
    GrantRole {
        /// User who gets the role.
        user: Text,
        /// Role to grant.
        role: Text,
    },
    /// UserRevokeRole: revokes a role from a user.
    RevokeRole {
        /// User who loses the role.
        user: Text,
        /// Role to revoke. The user must have it.
        role: Text,
    },
    /// RoleAdd: creates a role.
    RoleAdd {
        /// Name of the new role, which starts without permissions.
        role: Text,
    },
    /// RoleDelete: deletes a role.
    RoleDelete {
        /// Role to delete. It is also revoked from all users.
        role: Text,
    },
    /// RoleGet: returns a role's permissions.
    RoleGet {
        /// Role whose permissions are requested.
        role: Text,
    },
    /// RoleList: lists all roles.
    RoleList {},
    /// RoleGrantPermission: grants a permission to a role.
    GrantPermission {
        /// Role that gets the permission.
        role: Text,
        /// Permission to grant. It replaces any existing permission for the same range.
        grant: Grant,
    },
    /// RoleRevokePermission: revokes a permission from a role.
    RevokePermission {
        /// Role that loses the permission.
        role: Text,
        /// First key of the permission.
        key: Text,
        /// Range end of the permission, exactly as it was granted.
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        range_end: Text,
    },
    /// Put: writes a key.
    Put {
        /// Key to write.
        key: Text,
        /// Value to write.
        value: Text,
        /// Whether to return the previous key-value pair.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        prev_kv: bool,
        /// Lease to attach the key to, or 0 for none.
        #[serde(default, skip_serializing_if = "is_zero")]
        lease: i64,
    },
    /// Range: reads a key or a range of keys.
    Get {
        /// First key of the range.
        key: Text,
        /// End of the range, in the format of [`Grant::range_end`].
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        range_end: Text,
        /// Whether to read the member's local state, without a ReadIndex.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        serializable: bool,
        /// Maximum number of pairs to return, or 0 for no limit.
        #[serde(default, skip_serializing_if = "is_zero")]
        limit: i64,
        /// Key-value revision to read at, or 0 for the latest.
        #[serde(default, skip_serializing_if = "is_zero")]
        revision: i64,
        /// Whether to return only the number of keys.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        count_only: bool,
        /// Whether to receive the response in chunks, using RangeStream.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        in_parts: bool,
    },
    /// DeleteRange: deletes a key or a range of keys.
    Delete {
        /// First key of the range.
        key: Text,
        /// End of the range, in the format of [`Grant::range_end`].
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        range_end: Text,
        /// Whether to return the deleted key-value pairs.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        prev_kv: bool,
    },
    /// Txn: runs one of two lists of operations atomically, depending on comparisons.
    Txn {
        /// Comparisons that must all hold for `success` to run.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        compare: Vec<Compare>,
        /// Operations to run if all comparisons hold. Only `put`, `get`, `delete` and `txn` are allowed.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        success: Vec<Op>,
        /// Operations to run if a comparison fails. Only `put`, `get`, `delete` and `txn` are allowed.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        failure: Vec<Op>,
    },
    /// LeaseGrant: creates a lease.
    LeaseGrant {
        /// Id of the new lease. It must not be 0.
        lease: i64,
        /// Requested time to live, in seconds. A member may grant more.
        ttl: i64,
    },
    /// LeaseRevoke: revokes a lease.
    LeaseRevoke {
        /// Lease to revoke. Its keys are deleted.
        lease: i64,
    },
    /// LeaseKeepAlive: renews a lease with a single message on a new stream.
    LeaseKeepAlive {
        /// Lease to renew.
        lease: i64,
    },
    /// LeaseTimeToLive: returns a lease's time to live.
    LeaseTimeToLive {
        /// Lease to look up.
        lease: i64,
        /// Whether to return the keys attached to the lease.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        keys: bool,
    },
    /// LeaseLeases: lists all leases.
    Leases {},
    /// Lock: joins the queue of a lock, and waits until all earlier holders and waiters have left the queue.
    Lock {
        /// Name of the lock.
        name: Text,
        /// Lease that will hold the lock. It must not be 0.
        lease: i64,
    },
    /// Unlock: releases a lock, or leaves its queue.
    Unlock {
        /// Name of the lock.
        name: Text,
        /// Lease that holds the lock or waits for it.
        lease: i64,
    },
    /// Campaign: joins the queue of an election, and waits to become its leader. It works like Lock, except that the
    /// candidate's key also stores a value.
    Campaign {
        /// Name of the election.
        name: Text,
        /// Lease of the candidate. It must not be 0.
        lease: i64,
        /// Value that the candidate proclaims.
        value: Text,
    },
    /// Proclaim: changes the value that an election's leader publishes.
    Proclaim {
        /// Name of the election.
        name: Text,
        /// Lease of the leader.
        lease: i64,
        /// New value to proclaim.
        value: Text,
        /// Create revision of the leader's key, from the Campaign response. In a test plan, 0 is a placeholder: the
        /// client fills in the revision that it last received, or 1 if it has received none.
        #[serde(default, skip_serializing_if = "is_zero")]
        elected: i64,
    },
    /// Resign: gives up the leadership of an election. It also succeeds if the caller is no longer the leader.
    Resign {
        /// Name of the election.
        name: Text,
        /// Lease of the leader.
        lease: i64,
        /// Create revision of the leader's key, from the Campaign response. In a test plan, 0 is a placeholder, as it
        /// is for Proclaim.
        #[serde(default, skip_serializing_if = "is_zero")]
        elected: i64,
    },
    /// MemberAdd: allows a new machine to join the cluster.
    MemberAdd {
        /// Number of the new member.
        new: u64,
        /// Whether to add the member as a learner, which has no vote until it is promoted.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        learner: bool,
    },
    /// MemberPromote: promotes a learner to a voting member.
    MemberPromote {
        /// Number of the learner.
        new: u64,
    },
    /// MemberRemove: removes a member permanently.
    MemberRemove {
        /// Number of the member to remove.
        old: u64,
    },
    /// Compact: discards the versions that were overwritten or deleted before a revision.
    Compact {
        /// Oldest key-value revision that remains readable.
        revision: i64,
    },
    /// Alarm: raises the NOSPACE alarm for a member. Writes are rejected until the alarm is disarmed.
    AlarmRaise {
        /// Number of the member whose alarm is raised.
        of: u64,
    },
    /// Alarm: disarms the NOSPACE alarm of a member.
    AlarmDisarm {
        /// Number of the member whose alarm is disarmed.
        of: u64,
    },
    /// MemberList: lists the members. The [response](super::Reply::names) has their names, such as `n1`. Histories that
    /// earlier releases wrote do not have the names.
    MemberList {
        /// Whether to read the member's local state, without a ReadIndex.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        serializable: bool,
    },
    /// Alarm: lists the active alarms.
    Alarms {},
    /// MoveLeader: transfers raft leadership. Only the current leader accepts this call.
    MoveLeader {
        /// Number of the new leader.
        to: u64,
    },
    /// Defragment: defragments the store of the member that receives the call.
    Defragment {},
    /// Watch: opens a single watch on a new stream.
    Watch {
        /// First key of the range.
        key: Text,
        /// End of the range, in the format of [`Grant::range_end`].
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        range_end: Text,
        /// First revision to watch, or 0 to start with the next change.
        #[serde(default, skip_serializing_if = "is_zero")]
        start_revision: i64,
        /// Time for which the client listens, in milliseconds.
        for_ms: u64,
    },
    /// A request to etcd's v2 API over HTTP. Each request carries its own credentials.
    V2 {
        /// User name, or empty for an anonymous caller.
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        user: Text,
        /// Id that stands for the password.
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        password: Text,
        /// The v2 request.
        ask: V2Ask,
    },
    /// Put with the options `ignore_value` and `ignore_lease`.
    PutWith {
        /// Key to write.
        key: Text,
        /// Value to write.
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        value: Text,
        /// Whether to return the previous key-value pair.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        prev_kv: bool,
        /// Lease to attach the key to, or 0 for none.
        #[serde(default, skip_serializing_if = "is_zero")]
        lease: i64,
        /// Options that keep the key's current value or lease.
        #[serde(default)]
        options: PutOptions,
    },
    /// Range with revision filters, sorting or `keys_only`.
    GetWith {
        /// First key of the range.
        key: Text,
        /// End of the range, in the format of [`Grant::range_end`].
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        range_end: Text,
        /// Whether to read the member's local state, without a ReadIndex.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        serializable: bool,
        /// Maximum number of pairs to return, or 0 for no limit.
        #[serde(default, skip_serializing_if = "is_zero")]
        limit: i64,
        /// Key-value revision to read at, or 0 for the latest.
        #[serde(default, skip_serializing_if = "is_zero")]
        revision: i64,
        /// Filters and sort order.
        #[serde(default)]
        options: Box<GetOptions>,
    },
    /// Watch with event filters, previous values, progress notifications or a second watch on the same stream.
    WatchWith {
        /// First key of the range.
        key: Text,
        /// End of the range, in the format of [`Grant::range_end`].
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        range_end: Text,
        /// First revision to watch, or 0 to start with the next change.
        #[serde(default, skip_serializing_if = "is_zero")]
        start_revision: i64,
        /// Time for which the client listens, in milliseconds.
        for_ms: u64,
        /// Event filters and requests for additional information.
        #[serde(default)]
        options: WatchOptions,
    },
    /// Leader: returns the key of an election's current leader.
    Leader {
        /// Name of the election.
        name: Text,
    },
    /// Observe: follows an election. The [response](super::Reply::kvs) lists each successive leader's key, with every
    /// value that the leader proclaimed.
    Observe {
        /// Name of the election.
        name: Text,
        /// Time for which the client listens, in milliseconds.
        for_ms: u64,
    },
    /// Status: returns a member's status. The [response](super::Reply::count) holds the applied index that the member
    /// reports.
    Status {},
    /// Snapshot: downloads a complete backup. The response holds the backup's revision.
    Snapshot {},
    /// A health check. The response's [`names`](super::Reply::names) holds [`HealthProbe::HEALTHY`] if the member is
    /// healthy, and is empty otherwise.
    Health {
        /// Health endpoint to query.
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
    /// The string that a health check's response holds in `names` if the member reports itself healthy.
    pub const HEALTHY: &str = "healthy";
}

impl Op {
    /// Returns whether the operation involves a lease, including lock and election calls.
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

    /// Returns whether the operation uses a less common feature: the options of `PutWith`, `GetWith` or `WatchWith`, or
    /// a transaction comparison that tests a lease, covers a key range or is not an equality.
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

    /// Returns the key-value operation that a member executes first for a lock or election call. That operation
    /// creates, updates or deletes the key that marks the caller's place in the queue. Returns `None` for all other
    /// calls.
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

    /// Returns whether this is a cluster or maintenance call that writes no raft log entry, such as MemberList or
    /// Defragment.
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

    /// Returns whether this is a key-value operation, which is allowed inside a transaction.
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

    /// Returns whether a member serves the call from its local, possibly stale state, without a ReadIndex. Besides
    /// serializable reads, this includes watches and transactions that have comparisons but no operations.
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

/// Returns the key that marks the place of `lease` in the queue of the lock or election `name`: the name, a slash and
/// the lease id in hex.
pub fn place_key(name: &str, lease: i64) -> String {
    format!("{name}/{lease:x}")
}
