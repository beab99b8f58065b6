//! Checks the `call` records of a member's audit log against the calls that clients sent to that member (property P24).
//!
//! Each auth or key-value call that the audit level covers must have a record with its caller, its targets, its decision
//! and its log index. A record has no call number, so a call is satisfied by any record with the right contents.

use super::evidence::{ClientCall, IndexedHistory, describe};
use crate::inconclusive_errors::is_inconclusive;
use crate::model::Refusal;
use crate::record::{GrantKind, Op, Outcome};
use serde_json::{Value, json};

/// The values of `--audit-level`, from the fewest records to the most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AuditLevel {
    Auth,
    Writes,
    Reads,
}

/// The fields that the audit record of one call must have. A field with the value `null` must be absent.
type ExpectedFields = Vec<(&'static str, Value)>;

/// Finds the first of `calls` that has no correct record among the `lines` of their member's audit log. Returns a
/// description of the problem, and the call's number.
pub(super) fn missing_call_record<'c>(
    evidence: &IndexedHistory<'_>,
    lines: &[&str],
    mut calls: impl Iterator<Item = &'c ClientCall<'c>>,
) -> Option<(String, u64)> {
    let records = lines.iter().map(|line| serde_json::from_str::<Value>(line));
    let records: Vec<Value> = records.flatten().collect();
    let start = records.iter().rposition(|it| it["event"] == "start")?;
    let records = &records[start..];
    if records.iter().any(|record| record["event"] == "dropped") {
        return None;
    }
    let level = match records[0]["level"].as_str()? {
        "reads" => AuditLevel::Reads,
        "writes" => AuditLevel::Writes,
        _ => AuditLevel::Auth,
    };
    calls.find_map(|call| {
        let fields = expected_fields(evidence, call, level)?;
        // A call that succeeded was decided at some index, even if the history does not say at which.
        let is_match = |record: &Value| {
            fields.iter().all(|(name, value)| record[name] == *value)
                && (!call.is_ok() || record["index"].is_u64())
        };
        if records.iter().any(is_match) {
            return None;
        }
        let present = fields.iter().filter(|(_, value)| !value.is_null());
        let present = present.map(|(name, value)| format!("{name} {value}"));
        let problem = format!(
            "has no record of {} with {} and a log index",
            describe::call(call),
            present.collect::<Vec<_>>().join(", ")
        );
        Some((problem, call.number))
    })
}

/// Returns the fields of the record of `call`. Returns `None` if an audit log at `level` needs no record of the call, or
/// if the client's response does not show how the member decided it.
fn expected_fields(
    evidence: &IndexedHistory<'_>,
    call: &ClientCall<'_>,
    level: AuditLevel,
) -> Option<ExpectedFields> {
    let (name, lowest_level) = rpc_name_and_level(call)?;
    let refusal = match call.known_outcome()?.1 {
        Outcome::Refused { code, message } if is_inconclusive(call.op, code, message) => {
            return None;
        }
        Outcome::Refused { message, .. } => Some(Refusal::from_message(message)?),
        _ => None,
    };
    let decision = decision(evidence, call, refusal)?;
    if call.is_lock_step() || decision != "denied" && level < lowest_level {
        return None;
    }
    let mut fields = vec![
        ("call", json!(name)),
        ("event", json!("call")),
        ("decision", json!(decision)),
    ];
    fields.extend(caller_fields(evidence, call, refusal));
    fields.extend(target_fields(call.op));
    let index = match evidence.log.deciding_entry(call.number) {
        Some(entry) => Some(entry.applied.index),
        None if matches!(call.op, Op::Login { .. }) => call.served.map(|served| served.index),
        None => evidence.view_index(call),
    };
    if let Some(entry) = index.and_then(|index| evidence.log.entry(index)) {
        fields.push(("index", json!(entry.applied.index)));
        fields.push(("auth_revision", json!(entry.applied.auth_revision)));
    }
    Some(fields)
}

/// Returns the name of the call's RPC, and the lowest audit level that records the call if it is not denied. Returns
/// `None` for a call that is neither an auth call nor a key-value call.
fn rpc_name_and_level(call: &ClientCall<'_>) -> Option<(&'static str, AuditLevel)> {
    use AuditLevel::{Auth, Reads, Writes};
    Some(match call.op {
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
        Op::Put { .. } | Op::PutWith { .. } => ("Put", Writes),
        Op::Delete { .. } => ("DeleteRange", Writes),
        Op::Txn { .. } if call.proposed => ("Txn", Writes),
        Op::Txn { .. } => ("Txn", Reads),
        Op::Get { in_parts: true, .. } => ("RangeStream", Reads),
        Op::Get { .. } | Op::GetWith { .. } => ("Range", Reads),
        Op::AuthStatus {} => ("AuthStatus", Reads),
        Op::UserGet { .. } => ("UserGet", Reads),
        Op::UserList {} => ("UserList", Reads),
        Op::RoleGet { .. } => ("RoleGet", Reads),
        Op::RoleList {} => ("RoleList", Reads),
        _ => return None,
    })
}

/// Returns the `decision` of a call that ended with `refusal`, or `None` if the error has causes of both kinds.
fn decision(
    evidence: &IndexedHistory<'_>,
    call: &ClientCall<'_>,
    refusal: Option<Refusal>,
) -> Option<&'static str> {
    let has_certificate = call.token.is_none() && !evidence.run.user_of(call).is_empty();
    Some(match refusal {
        None => "allowed",
        // The unknown user is either the call's target or the name in the certificate.
        Some(Refusal::UserNotFound) if has_certificate => return None,
        Some(Refusal::NoPasswordUser) if matches!(call.op, Op::Login { .. }) => "denied",
        Some(
            Refusal::UserEmpty
            | Refusal::InvalidToken
            | Refusal::OldRevision
            | Refusal::PermissionDenied
            | Refusal::AuthFailed,
        ) => "denied",
        Some(_) => "failed",
    })
}

/// Returns the fields `user` and `credential`. Returns no fields if the member may not have identified the caller.
fn caller_fields(
    evidence: &IndexedHistory<'_>,
    call: &ClientCall<'_>,
    refusal: Option<Refusal>,
) -> ExpectedFields {
    let is_auth_on = |index| {
        let entry = evidence.log.entry(index);
        entry.is_some_and(|entry| entry.applied.auth_enabled)
    };
    let user = match (call.op, evidence.log.deciding_entry(call.number)) {
        (Op::Login { user, .. }, _) => {
            return vec![("user", escaped(user)), ("credential", json!("password"))];
        }
        (Op::AuthStatus {}, _) => return Vec::new(),
        (_, Some(entry)) => entry.applied.user.as_str(),
        _ if refusal != Some(Refusal::UserEmpty)
            && evidence.view_index(call).is_some_and(is_auth_on) =>
        {
            evidence.run.user_of(call)
        }
        _ => return Vec::new(),
    };
    let credential = match call.token {
        _ if user.is_empty() => return vec![("user", Value::Null), ("credential", json!("none"))],
        None => "certificate",
        Some(_) if call.has_jwt => "jwt",
        Some(_) => "simple-token",
    };
    vec![("user", escaped(user)), ("credential", json!(credential))]
}

/// Returns the fields `target_user`, `target_role` and `keys`.
fn target_fields(op: &Op) -> ExpectedFields {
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
    let keys = Some(keys_of(op)).filter(|keys| !keys.is_empty());
    vec![
        ("target_user", json!(user.map(|user| escaped(user)))),
        ("target_role", json!(role.map(|role| escaped(role)))),
        ("keys", json!(keys)),
    ]
}

/// Returns the items of the field `keys`: the keys that `op` needs, or the permission that it grants or revokes.
fn keys_of(op: &Op) -> Vec<Value> {
    let write = |prev_kv: &bool| Some(if *prev_kv { "readwrite" } else { "write" });
    vec![match op {
        Op::Put { key, prev_kv, .. } | Op::PutWith { key, prev_kv, .. } => {
            key_item(write(prev_kv), key, "")
        }
        Op::Get { key, range_end, .. } | Op::GetWith { key, range_end, .. } => {
            key_item(Some("read"), key, range_end)
        }
        Op::Delete {
            key,
            range_end,
            prev_kv,
        } => key_item(write(prev_kv), key, range_end),
        Op::GrantPermission { grant, .. } => {
            let access = match grant.kind {
                GrantKind::Read => "read",
                GrantKind::Write => "write",
                GrantKind::Readwrite => "readwrite",
            };
            key_item(Some(access), &grant.key, &grant.range_end)
        }
        Op::RevokePermission { key, range_end, .. } => key_item(None, key, range_end),
        Op::Txn {
            compare,
            success,
            failure,
        } => {
            let compared = compare.iter();
            let compared = compared.map(|it| key_item(Some("read"), &it.key, it.range_end()));
            let branches = success.iter().chain(failure).flat_map(keys_of);
            return compared.chain(branches).take(LIST_ITEMS_MAX).collect();
        }
        _ => return Vec::new(),
    }]
}

fn key_item(access: Option<&str>, key: &str, range_end: &str) -> Value {
    let mut item = json!({ "key": escaped(key) });
    if let Some(access) = access {
        item["access"] = json!(access);
    }
    if !range_end.is_empty() {
        item["range_end"] = escaped(range_end);
    }
    item
}

/// Maximum number of items of a list in an audit record.
const LIST_ITEMS_MAX: usize = 512;

/// Maximum length of a name or key in an audit record, in bytes. A longer one is cut.
const TEXT_BYTES_MAX: usize = 1_024;

/// Returns a name or key as an audit record shows it.
fn escaped(text: &str) -> Value {
    let hex = |bytes: &[u8]| -> String {
        let digits = bytes.iter().map(|byte| format!("\\x{byte:02x}"));
        digits.collect::<Vec<_>>().concat()
    };
    let mut shown = String::new();
    for chunk in text.as_bytes()[..text.len().min(TEXT_BYTES_MAX)].utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '\\' => shown += "\\\\",
                _ if character.is_control() => shown += &hex(character.to_string().as_bytes()),
                _ => shown.push(character),
            }
        }
        shown += &hex(chunk.invalid());
    }
    if text.len() > TEXT_BYTES_MAX {
        return json!(format!("{shown}\\...({} bytes)", text.len()));
    }
    json!(shown)
}
