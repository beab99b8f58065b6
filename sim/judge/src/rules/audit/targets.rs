//! The name, level and targets that the audit record of a v3 call must have, according to `docs/audit.md`.

use crate::record::operations::{KeyAccess, is_read, key_accesses, leaf_ops};
use crate::record::{GrantKind, Op};
use crate::rules::audit::records::{AuditLevel, ExpectedRecord, escaped};
use serde_json::{Value, json};

/// Returns the name of the RPC, and the lowest audit level that records the call if it is not denied. Returns `None`
/// for a health check, which is not recorded, and for a v2 call.
pub(super) fn rpc_name_and_level(op: &Op) -> Option<(&'static str, AuditLevel)> {
    use AuditLevel::{Auth, Reads, Writes};
    Some(match op {
        Op::Login { .. } => ("Authenticate", Auth),
        Op::AuthEnable {} => ("AuthEnable", Auth),
        Op::AuthDisable {} => ("AuthDisable", Auth),
        Op::UserAdd { .. } => ("UserAdd", Auth),
        Op::UserDelete { .. } => ("UserDelete", Auth),
        Op::ChangePassword { .. } => ("UserChangePassword", Auth),
        Op::GrantRole { .. } => ("UserGrantRole", Auth),
        Op::RevokeRole { .. } => ("UserRevokeRole", Auth),
        Op::RoleAdd { .. } => ("RoleAdd", Auth),
        Op::RoleDelete { .. } => ("RoleDelete", Auth),
        Op::GrantPermission { .. } => ("RoleGrantPermission", Auth),
        Op::RevokePermission { .. } => ("RoleRevokePermission", Auth),
        Op::Put { .. } => ("Put", Writes),
        Op::Delete { .. } => ("DeleteRange", Writes),
        Op::Txn { .. } if is_read(op) => ("Txn", Reads),
        Op::Txn { .. } => ("Txn", Writes),
        Op::Get { in_parts: true, .. } => ("RangeStream", Reads),
        Op::Get { .. } => ("Range", Reads),
        Op::AuthStatus {} => ("AuthStatus", Reads),
        Op::UserGet { .. } => ("UserGet", Reads),
        Op::UserList {} => ("UserList", Reads),
        Op::RoleGet { .. } => ("RoleGet", Reads),
        Op::RoleList {} => ("RoleList", Reads),
        Op::LeaseGrant { .. } => ("LeaseGrant", Writes),
        Op::LeaseRevoke { .. } => ("LeaseRevoke", Writes),
        Op::LeaseKeepAlive { .. } => ("LeaseKeepAlive", Writes),
        Op::Lock { .. } => ("Lock", Writes),
        Op::Unlock { .. } => ("Unlock", Writes),
        Op::Campaign { .. } => ("Campaign", Writes),
        Op::Proclaim { .. } => ("Proclaim", Writes),
        Op::Resign { .. } => ("Resign", Writes),
        Op::MemberAdd { .. } => ("MemberAdd", Writes),
        Op::MemberPromote { .. } => ("MemberPromote", Writes),
        Op::MemberRemove { .. } => ("MemberRemove", Writes),
        Op::MemberUpdate { .. } => ("MemberUpdate", Writes),
        Op::Compact { .. } => ("Compact", Writes),
        Op::MoveLeader { .. } => ("MoveLeader", Writes),
        Op::Defragment {} => ("Defragment", Writes),
        Op::Downgrade {} => ("Downgrade", Reads),
        Op::AlarmRaise { .. } | Op::AlarmDisarm { .. } => ("Alarm", Writes),
        Op::Alarms {} => ("Alarm", Reads),
        Op::Leases {} => ("LeaseLeases", Reads),
        Op::Watch { .. } => ("Watch", Reads),
        Op::LeaseTimeToLive { .. } => ("LeaseTimeToLive", Reads),
        Op::MemberList { .. } => ("MemberList", Reads),
        Op::Leader { .. } => ("Leader", Reads),
        Op::Observe { .. } => ("Observe", Reads),
        Op::Status {} => ("Status", Reads),
        Op::Snapshot {} => ("Snapshot", Reads),
        Op::Hash {} => ("Hash", Reads),
        Op::HashKv {} | Op::HashKvAt { .. } => ("HashKV", Reads),
        Op::Health { .. } | Op::V2 { .. } => return None,
    })
}

/// Returns the fields that name the user and the role on which `op` acts. The value `null` stands for an absent field.
pub(super) fn user_and_role(op: &Op) -> [(&'static str, Value); 2] {
    let (user, role) = match op {
        Op::UserAdd { user, .. }
        | Op::UserDelete { user }
        | Op::UserGet { user }
        | Op::ChangePassword { user, .. } => (Some(user), None),
        Op::GrantRole { user, role } | Op::RevokeRole { user, role } => (Some(user), Some(role)),
        Op::RoleAdd { role }
        | Op::RoleDelete { role }
        | Op::RoleGet { role }
        | Op::GrantPermission { role, .. }
        | Op::RevokePermission { role, .. } => (None, Some(role)),
        _ => (None, None),
    };
    [
        ("target_user", json!(user.map(|user| escaped(user)))),
        ("target_role", json!(role.map(|role| escaped(role)))),
    ]
}

/// Requires the fields of `record` that say what `op` asked for. `is_ok` says whether the call succeeded.
pub(super) fn require_targets(record: &mut ExpectedRecord, op: &Op, is_ok: bool) {
    record.require(user_and_role(op));
    let list = |items: Vec<Value>| json!(Some(items).filter(|items| !items.is_empty()));
    let place = op.place();
    let executed = place.as_ref().unwrap_or(op);
    match op {
        // The call may have ended before the member wrote its key.
        Op::Lock { name, .. } | Op::Campaign { name, .. } if !is_ok => {
            let keys = vec![list(keys_of(executed)), json!([queue_item(name)])];
            record.require_one_of("keys", keys);
        }
        _ => record.require([
            ("keys", list(keys_of(executed))),
            ("leases", list(leases_of(executed))),
        ]),
    }
    require_options(record, op);
}

fn require_options(record: &mut ExpectedRecord, op: &Op) {
    let alarm = |action: &str| [("action", json!(action)), ("alarm", json!("nospace"))];
    match op {
        Op::Login { user, .. } => {
            record.require([("user", escaped(user)), ("credential", json!("password"))])
        }
        Op::Compact { revision } => record.require([("revision", json!(revision))]),
        Op::LeaseGrant { .. } => record.require_present("ttl"),
        Op::Alarms {} => record.require([("action", json!("get"))]),
        Op::Downgrade {} => record.require([("action", json!("cancel"))]),
        Op::AlarmRaise { .. } => record.require(alarm("activate")),
        Op::AlarmDisarm { .. } => record.require(alarm("deactivate")),
        Op::MemberUpdate { .. } => record.require_present("peer_urls"),
        Op::MemberAdd { learner, .. } => {
            record.require([("learner", json!(learner.then_some(true)))]);
            record.require_present("peer_urls");
        }
        _ => {}
    }
    // A history names members by number, and does not have their ids.
    if matches!(
        op,
        Op::AlarmRaise { .. }
            | Op::AlarmDisarm { .. }
            | Op::MemberAdd { .. }
            | Op::MemberPromote { .. }
            | Op::MemberUpdate { .. }
            | Op::MemberRemove { .. }
            | Op::MoveLeader { .. }
    ) {
        record.require_present("target_member");
    }
}

fn leases_of(op: &Op) -> Vec<Value> {
    let leases = leaf_ops(op).filter_map(|op| match op {
        Op::LeaseGrant { lease, .. }
        | Op::LeaseRevoke { lease }
        | Op::LeaseKeepAlive { lease }
        | Op::LeaseTimeToLive { lease, .. } => Some(*lease),
        Op::Put { lease, .. } if *lease != 0 => Some(*lease),
        _ => None,
    });
    leases
        .map(|lease| json!({ "id": format!("{lease:x}") }))
        .collect()
}

/// Returns the items of the field `keys`: the keys that `op` needs, or the permission that it grants or revokes.
fn keys_of(op: &Op) -> Vec<Value> {
    vec![match op {
        // A watch of the empty key begins at the lowest key.
        _ if let Some(watch) = op.as_watch()
            && watch.key.is_empty() =>
        {
            key_item(Some(GrantKind::Read), "\0", &watch.range_end)
        }
        Op::Leader { name } | Op::Observe { name, .. } => queue_item(name),
        Op::GrantPermission { grant, .. } => {
            key_item(Some(grant.kind), &grant.key, &grant.range_end)
        }
        Op::RevokePermission { key, range_end, .. } => key_item(None, key, range_end),
        _ => {
            let item = |it: &KeyAccess<'_>| key_item(Some(it.kind), it.key, it.range_end);
            return key_accesses(op).iter().map(item).collect();
        }
    }]
}

pub(super) fn key_item(access: Option<GrantKind>, key: &str, range_end: &str) -> Value {
    let mut item = json!({ "key": escaped(key) });
    if let Some(access) = access {
        item["access"] = json!(match access {
            GrantKind::Read => "read",
            GrantKind::Write => "write",
            GrantKind::Readwrite => "readwrite",
        });
    }
    if !range_end.is_empty() {
        item["range_end"] = escaped(range_end);
    }
    item
}

/// Returns the item for a read of all keys of the lock or election `name`.
fn queue_item(name: &str) -> Value {
    key_item(
        Some(GrantKind::Read),
        &format!("{name}/"),
        &format!("{name}0"),
    )
}
