//! The operations that clients send. Plans and histories use the same type.

use super::compare::{Compare, CompareOperatorKind, CompareTargetValue};
use super::options::{GetOptions, PutOptions, WatchOptions, WatchRequest};
use super::response::{Grant, is_zero};
use super::v2::V2Ask;
use crate::text::Text;
use serde::{Deserialize, Serialize};

/// A request that a client sends to the cluster. The same type is used for a step of a test plan and for a call in a
/// history. It holds no real passwords: a short id stands in for each password.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Op {
    /// Authenticate: logs a user in and returns a token. A history does not store the token. It refers to the token by
    /// the call number of this login.
    Login {
        /// User who logs in.
        user: Text,
        /// Short id that stands in for the password. Histories do not contain real passwords.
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
        /// User to delete. The user's role grants and tokens are deleted too.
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
        /// Short id that stands in for the new password. Histories do not contain real passwords.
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
        /// First key of the key range of the permission to revoke.
        key: Text,
        /// End of the key range of the permission to revoke. It must be exactly the range end with which the permission
        /// was granted.
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        range_end: Text,
    },
    /// Put: writes a key.
    #[serde(alias = "put-with")]
    Put {
        /// Key to write.
        key: Text,
        /// Value to write, unless the options keep the current one.
        #[serde(default)]
        value: Text,
        /// Whether to return the previous key-value pair.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        prev_kv: bool,
        /// Lease to attach the key to, or 0 for none.
        #[serde(default, skip_serializing_if = "is_zero")]
        lease: i64,
        /// Options that keep the key's current value or lease.
        #[serde(default, skip_serializing_if = "is_zero")]
        options: PutOptions,
    },
    /// Range: reads a key or a range of keys.
    #[serde(alias = "get-with")]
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
        /// Whether the client uses the streaming RangeStream call, which returns the response in several parts.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        in_parts: bool,
        /// Filters and sort order. If they are given, even as an empty table, the [`leases`](super::Reply::leases) of the
        /// keys and [`more`](super::Reply::more) are recorded and checked too.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        options: Option<Box<GetOptions>>,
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
        /// Requested time to live, in seconds. The member may grant a longer time.
        ttl: i64,
    },
    /// LeaseRevoke: revokes a lease.
    LeaseRevoke {
        /// Lease to revoke. Its keys are deleted.
        lease: i64,
    },
    /// LeaseKeepAlive: renews a lease once. The client opens a new stream and sends a single request on it.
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
        /// Id of the lease to which the caller's lock key is attached. It must not be 0.
        lease: i64,
    },
    /// Unlock: releases a lock. If the caller is still waiting for the lock, this removes the caller from the queue of
    /// waiters.
    Unlock {
        /// Name of the lock.
        name: Text,
        /// Id of the lease with which the caller acquired the lock or is waiting for it.
        lease: i64,
    },
    /// Campaign, of etcd's Election service: joins the queue of candidates for an election, and waits until the caller
    /// is the election's leader. It works like Lock, except that the candidate's key also stores a value.
    Campaign {
        /// Name of the election.
        name: Text,
        /// Id of the lease to which the candidate's key is attached. It must not be 0.
        lease: i64,
        /// Value that the candidate publishes once it is the election's leader.
        value: Text,
    },
    /// Proclaim, of etcd's Election service: changes the value that the election's leader publishes.
    Proclaim {
        /// Name of the election in etcd's Election service.
        name: Text,
        /// Id of the lease with which the election's leader campaigned.
        lease: i64,
        /// New value to proclaim.
        value: Text,
        /// Create revision of the election leader's key, as the Campaign call returned it.
        ///
        /// A test plan cannot know this revision in advance, so it may give 0 as a placeholder. The client then sends
        /// the revision from its last Campaign response, or 1 if it has had no such response.
        #[serde(default, skip_serializing_if = "is_zero")]
        elected: i64,
    },
    /// Resign, of etcd's Election service: gives up the leadership of an election. The call also succeeds if the caller
    /// is no longer the leader.
    Resign {
        /// Name of the election in etcd's Election service.
        name: Text,
        /// Id of the lease with which the election's leader campaigned.
        lease: i64,
        /// Create revision of the election leader's key, as the Campaign call returned it.
        ///
        /// A test plan cannot know this revision in advance, so it may give 0 as a placeholder. The client then fills
        /// in the revision, as it does for Proclaim.
        #[serde(default, skip_serializing_if = "is_zero")]
        elected: i64,
    },
    /// MemberAdd: allows a new machine to join the cluster.
    MemberAdd {
        /// Number of the new member. In a plan, it is a spare machine, of which the first is `members` + 1.
        new: u64,
        /// Whether to add the member as a learner, which has no vote until it is promoted.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        learner: bool,
    },
    /// MemberPromote: promotes a learner to a voting member.
    MemberPromote {
        /// Member number of the learner to promote.
        new: u64,
    },
    /// MemberRemove: removes a member permanently.
    MemberRemove {
        /// Number of the member to remove.
        old: u64,
    },
    /// Compact: discards old versions of keys. A version is discarded if it was overwritten or deleted before
    /// `revision`.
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
    /// MemberList: lists the members. The history stores their names, such as `n1`, in the response's
    /// [`names`](super::Reply::names) field. That field is empty in histories that earlier releases wrote.
    MemberList {
        /// Whether to read the member's local state, without a ReadIndex.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        serializable: bool,
    },
    /// Alarm: lists the active alarms.
    Alarms {},
    /// MoveLeader: transfers raft leadership. Only the current leader accepts this call, so a plan's step needs
    /// `member = "leader"`.
    MoveLeader {
        /// Number of the member that is to become the leader.
        to: u64,
    },
    /// Defragment: defragments the store of the member that receives the call.
    Defragment {},
    /// Watch: opens a single watch on a new stream.
    #[serde(alias = "watch-with")]
    Watch(WatchRequest),
    /// A request to etcd's v2 API over HTTP. Each request carries its own credentials.
    #[serde(alias = "v2-extended")]
    V2 {
        /// User name, or empty for an anonymous caller.
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        user: Text,
        /// Short id that stands in for the password. Histories do not contain real passwords.
        #[serde(default, skip_serializing_if = "Text::is_empty")]
        password: Text,
        /// The v2 request.
        ask: V2Ask,
    },

    /// Leader, of etcd's Election service: returns the key of the election's current leader.
    Leader {
        /// Name of the election in etcd's Election service.
        name: Text,
    },
    /// Observe, of etcd's Election service: reports the leaders of an election as they change. The history stores the
    /// reports in the response's [`kvs`](super::Reply::kvs) field. That field lists the key of each successive leader,
    /// with every value that the leader published.
    Observe {
        /// Name of the election in etcd's Election service.
        name: Text,
        /// Time for which the client keeps the stream open and receives responses, in milliseconds.
        for_ms: u64,
    },
    /// Status: returns the status of the member that receives the call.
    Status {},
    /// Snapshot: downloads a complete backup. The response holds the backup's revision.
    Snapshot {},
    /// A health check.
    Health {
        /// Health endpoint to query.
        probe: HealthProbe,
    },
    /// Hash: returns a hash of a member's state. The history stores only the response's revision.
    Hash {},
    /// HashKV: returns a hash of a member's keys at the newest revision.
    HashKv {},
    /// HashKV: returns a hash of a member's keys at a given revision.
    HashKvAt {
        /// Key-value revision up to which the keys are hashed, or 0 for the newest.
        revision: i64,
    },
    /// MemberUpdate: sets the peer URLs of a member. They are its usual URL, and perhaps a second one that nobody serves.
    /// Two members cannot have the same URL.
    MemberUpdate {
        /// Number of the member to update.
        of: u64,
        /// Number that stands for the second URL (1 to 255), or 0 for none.
        #[serde(default, skip_serializing_if = "is_zero")]
        second_url: u8,
    },
    /// Downgrade: cancels a downgrade. None is ever in progress, so a caller with access gets
    /// `no inflight downgrade job`.
    Downgrade {},
}

/// An endpoint that reports a member's health.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum HealthProbe {
    /// The gRPC method `grpc.health.v1.Health/Check`.
    Grpc,
    /// The HTTP endpoint `/health?serializable=true`.
    Health,
    /// The HTTP endpoint `/readyz`.
    Readyz,
    /// The HTTP endpoint `/livez`.
    Livez,
}

impl Op {
    /// Returns a put without options.
    pub fn put(key: impl Into<Text>, value: impl Into<Text>) -> Op {
        Op::leased_put(key, value, 0)
    }

    /// Returns a put that attaches its key to `lease`.
    pub fn leased_put(key: impl Into<Text>, value: impl Into<Text>, lease: i64) -> Op {
        Op::Put {
            key: key.into(),
            value: value.into(),
            prev_kv: false,
            lease,
            options: PutOptions::default(),
        }
    }

    /// Returns a linearizable read of at most `limit` keys, without options.
    pub fn get(key: impl Into<Text>, range_end: impl Into<Text>, limit: i64) -> Op {
        Op::Get {
            key: key.into(),
            range_end: range_end.into(),
            serializable: false,
            limit,
            revision: 0,
            count_only: false,
            in_parts: false,
            options: None,
        }
    }

    /// Returns a deletion that does not return the deleted pairs.
    pub fn delete(key: impl Into<Text>, range_end: impl Into<Text>) -> Op {
        Op::Delete {
            key: key.into(),
            range_end: range_end.into(),
            prev_kv: false,
        }
    }

    /// Returns the arguments of a watch, or `None` for any other operation.
    pub fn as_watch(&self) -> Option<&WatchRequest> {
        match self {
            Op::Watch(watch) => Some(watch),
            _ => None,
        }
    }

    /// Whether this is a range read.
    pub fn is_get(&self) -> bool {
        matches!(self, Op::Get { .. })
    }

    /// Whether this is a watch.
    pub fn is_watch(&self) -> bool {
        matches!(self, Op::Watch(_))
    }

    /// Returns whether the operation involves a lease. Calls to etcd's Lock and Election services always do.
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
            Op::Put { lease, .. } => *lease != 0,
            Op::Txn {
                success, failure, ..
            } => success.iter().chain(failure).any(Op::is_about_leases),
            _ => false,
        }
    }

    /// Returns whether the operation uses one of the less common features of etcd's API. This is true for a put, read
    /// or watch with `options`. It is also true for a transaction with a comparison that tests a lease, tests a key
    /// range, or uses an operator other than equality.
    pub fn has_options(&self) -> bool {
        match self {
            Op::Put { options, .. } => *options != PutOptions::default(),
            Op::Get { options, .. } => options.is_some(),
            Op::Watch(watch) => watch.options != WatchOptions::default(),
            Op::Txn {
                compare,
                success,
                failure,
            } => {
                let is_plain = |it: &Compare| {
                    it.range_end.is_empty()
                        && it.operator == CompareOperatorKind::Equals
                        && !matches!(it.operand, CompareTargetValue::Lease(_))
                };
                !compare.iter().all(is_plain) || success.iter().chain(failure).any(Op::has_options)
            }
            _ => false,
        }
    }

    /// Returns the key-value operation with which a member begins to execute a lock call or an election call. Returns
    /// `None` for all other calls.
    ///
    /// The clients that use a lock or an election form a queue, and each client's place in that queue is a key. The
    /// returned operation creates, updates or deletes the caller's key.
    pub fn place(&self) -> Option<Op> {
        let (Op::Lock { name, lease }
        | Op::Unlock { name, lease }
        | Op::Campaign { name, lease, .. }
        | Op::Proclaim { name, lease, .. }
        | Op::Resign { name, lease, .. }) = self
        else {
            return None;
        };

        let key = place_key(name, *lease);
        let value = match self {
            Op::Campaign { value, .. } | Op::Proclaim { value, .. } => value.clone(),
            _ => Text::default(),
        };
        let put = Op::leased_put(key.as_str(), value, *lease);
        let delete = Op::delete(key.as_str(), "");
        let as_leader = |elected: i64, op: Op| Op::Txn {
            compare: vec![Compare::equals(
                key.as_str(),
                CompareTargetValue::CreateRevision(elected),
            )],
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
                    Op::get(key, "", 1),
                    put,
                    Op::get(format!("{name}/"), format!("{name}0"), 1),
                ],
                failure: Vec::new(),
            },
        })
    }

    /// Returns whether this is one of the calls to etcd's Cluster, Maintenance or health services that write no raft
    /// log entry. Examples are MemberList and Defragment.
    pub fn is_maintenance(&self) -> bool {
        matches!(
            self,
            Op::MemberList { .. }
                | Op::Alarms {}
                | Op::MoveLeader { .. }
                | Op::Defragment {}
                | Op::Downgrade {}
                | Op::Hash {}
                | Op::HashKv {}
                | Op::HashKvAt { .. }
                | Op::Status {}
                | Op::Snapshot {}
                | Op::Health { .. }
        )
    }

    /// Returns whether this operation is a put, a range read, a delete or a transaction. Only these key-value
    /// operations may appear inside a transaction.
    pub fn is_data(&self) -> bool {
        matches!(
            self,
            Op::Put { .. } | Op::Get { .. } | Op::Delete { .. } | Op::Txn { .. }
        )
    }

    /// Returns whether a member answers this call from its local state, which may be stale, without a ReadIndex
    /// request. Serializable reads are answered in this way. So are watches, and transactions that have comparisons but
    /// no operations.
    pub fn is_local(&self) -> bool {
        let is_local_get = |op: &Op| {
            matches!(
                op,
                Op::Get {
                    serializable: true,
                    ..
                }
            )
        };
        match self {
            Op::Txn {
                success, failure, ..
            } => success.iter().chain(failure).all(is_local_get),
            Op::Status {} | Op::Snapshot {} | Op::Health { .. } => true,
            Op::MemberList { serializable } => *serializable,
            op => op.is_watch() || is_local_get(op),
        }
    }
}

/// Returns the key that represents a client's place in the queue of a lock or an election. `name` is the name of the
/// lock or election, and `lease` is the client's lease id. The key has the form `<name>/<lease id in hex>`, with a
/// minus sign before a negative id.
pub fn place_key(name: &str, lease: i64) -> String {
    let sign = if lease < 0 { "-" } else { "" };
    format!("{name}/{sign}{:x}", lease.unsigned_abs())
}
