//! Properties of operations that several checks need: their kind, the parts of a transaction, and the keys that they
//! access.

use crate::record::{GrantKind, Op, Reply, V2Ask, WatchRequest};
use std::iter;

/// A key range that a key-value call or a watch names.
pub(crate) struct KeyAccess<'o> {
    pub(crate) key: &'o str,
    pub(crate) range_end: &'o str,
    /// The permission that the access needs. A write with `prev_kv` needs `Readwrite`.
    pub(crate) kind: GrantKind,
    /// The lease to which a put attaches the key, or 0.
    pub(crate) lease: i64,
    /// Number of transactions that enclose the operation or comparison.
    pub(crate) depth: usize,
}

/// Returns the key accesses of `op`. Those of a transaction are its comparisons, followed by both of its branches.
pub(crate) fn key_accesses(op: &Op) -> Vec<KeyAccess<'_>> {
    let mut accesses = Vec::new();
    collect_accesses(op, 0, &mut accesses);
    accesses
}

fn collect_accesses<'o>(op: &'o Op, depth: usize, accesses: &mut Vec<KeyAccess<'o>>) {
    let mut add = |key: &'o str, range_end: &'o str, kind, lease, depth| {
        accesses.push(KeyAccess {
            key,
            range_end,
            kind,
            lease,
            depth,
        });
    };
    let write = |prev_kv| match prev_kv {
        true => GrantKind::Readwrite,
        false => GrantKind::Write,
    };
    match op {
        Op::Get { key, range_end, .. } | Op::Watch(WatchRequest { key, range_end, .. }) => {
            add(key, range_end, GrantKind::Read, 0, depth)
        }
        Op::Put {
            key,
            prev_kv,
            lease,
            ..
        } => add(key, "", write(*prev_kv), *lease, depth),
        Op::Delete {
            key,
            range_end,
            prev_kv,
        } => add(key, range_end, write(*prev_kv), 0, depth),
        Op::Txn {
            compare,
            success,
            failure,
        } => {
            for it in compare {
                add(&it.key, &it.range_end, GrantKind::Read, 0, depth + 1);
            }
            for op in success.iter().chain(failure) {
                collect_accesses(op, depth + 1, accesses);
            }
        }
        _ => {}
    }
}

/// Returns the operations in both branches of a transaction, with nested transactions replaced by their operations in
/// turn. If `op` is not a transaction, returns `op` itself.
pub fn leaf_ops(op: &Op) -> impl Iterator<Item = &Op> {
    let (mut first, mut stack) = (Some(op), Vec::new());
    iter::from_fn(move || {
        loop {
            match first.take().or_else(|| stack.pop())? {
                Op::Txn {
                    success, failure, ..
                } => stack.extend(success.iter().chain(failure).rev()),
                op => return Some(op),
            }
        }
    })
}

/// Returns the operations of the branch that a transaction took according to `reply`, each with its response. Returns
/// nothing if `op` is not a transaction.
pub(crate) fn executed_branch<'o, 'r>(
    op: &'o Op,
    reply: &'r Reply,
) -> impl Iterator<Item = (&'o Op, &'r Reply)> {
    let branch: &[Op] = match op {
        Op::Txn { success, .. } if reply.succeeded == Some(true) => success,
        Op::Txn { failure, .. } => failure,
        _ => &[],
    };
    branch.iter().zip(&reply.responses)
}

/// Whether `op` is a key-value call, a watch, or a call on leases, locks or elections.
pub(crate) fn touches_keys(op: &Op) -> bool {
    op.is_data() || op.is_about_leases() || op.is_watch()
}

/// Whether `op` modifies users or roles, or turns auth on or off.
pub fn is_auth_change(op: &Op) -> bool {
    matches!(
        op,
        Op::AuthEnable {}
            | Op::AuthDisable {}
            | Op::UserAdd { .. }
            | Op::UserDelete { .. }
            | Op::ChangePassword { .. }
            | Op::GrantRole { .. }
            | Op::RevokeRole { .. }
            | Op::RoleAdd { .. }
            | Op::RoleDelete { .. }
            | Op::GrantPermission { .. }
            | Op::RevokePermission { .. }
    )
}

/// What a request does to the access of callers, if it succeeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessEffect {
    None,
    Grants,
    /// It grants, and takes away what it replaces, if there is anything: a wider permission, or a v2 user's password.
    Replaces,
    Removes,
}

/// Returns the effect of `op`, in the v3 API or the v2 API.
pub fn access_effect(op: &Op) -> AccessEffect {
    match op {
        Op::V2 { ask, .. } => v2_access_effect(ask),
        _ if !is_auth_change(op) => AccessEffect::None,
        Op::AuthDisable {} | Op::UserAdd { .. } | Op::GrantRole { .. } | Op::RoleAdd { .. } => {
            AccessEffect::Grants
        }
        Op::GrantPermission { .. } => AccessEffect::Replaces,
        _ => AccessEffect::Removes,
    }
}

fn v2_access_effect(ask: &V2Ask) -> AccessEffect {
    match ask {
        _ if ask.is_read() => AccessEffect::None,
        V2Ask::Put { .. } | V2Ask::Delete { .. } => AccessEffect::None,
        V2Ask::Disable {} | V2Ask::Grant { .. } | V2Ask::Role { .. } | V2Ask::Allow { .. } => {
            AccessEffect::Grants
        }
        V2Ask::UserUpdate { revoke, .. } if revoke.is_empty() => AccessEffect::Grants,
        V2Ask::RoleUpdate {
            revoke_read,
            revoke_write,
            ..
        } if revoke_read.is_empty() && revoke_write.is_empty() => AccessEffect::Grants,
        V2Ask::User { .. } => AccessEffect::Replaces,
        _ => AccessEffect::Removes,
    }
}

/// Whether `op` adds, promotes, updates or removes a member.
pub(crate) fn is_membership_change(op: &Op) -> bool {
    matches!(
        op,
        Op::MemberAdd { .. }
            | Op::MemberPromote { .. }
            | Op::MemberUpdate { .. }
            | Op::MemberRemove { .. }
    )
}

/// Whether `op` changes the members or the leader.
pub(crate) fn is_about_members(op: &Op) -> bool {
    is_membership_change(op) || matches!(op, Op::MoveLeader { .. })
}

/// Whether `op` can change the replicated state of etcd, which holds neither tokens nor the renewals of leases.
pub fn may_write(op: &Op) -> bool {
    match op {
        _ if op.is_data() => !leaf_ops(op).all(Op::is_get),
        Op::Login { .. } | Op::LeaseKeepAlive { .. } | Op::V2 { .. } => false,
        _ => !is_read(op),
    }
}

/// Whether a member can serve `op` without writing a log entry. A nested transaction always needs one.
pub fn is_read(op: &Op) -> bool {
    match op {
        Op::AuthStatus {}
        | Op::UserGet { .. }
        | Op::UserList {}
        | Op::RoleGet { .. }
        | Op::RoleList {}
        | Op::LeaseTimeToLive { .. }
        | Op::Leases {}
        | Op::Leader { .. }
        | Op::Observe { .. } => true,
        Op::Txn {
            success, failure, ..
        } => success.iter().chain(failure).all(Op::is_get),
        op => op.is_get() || op.is_watch() || op.is_maintenance(),
    }
}
