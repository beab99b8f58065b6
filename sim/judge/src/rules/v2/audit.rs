//! Checks that each v2 call has its audit record, that the records name their callers, and that each `change` record
//! describes a call that can have caused it (property P24).

use super::call::{V2Response, answer, is_unsent};
use crate::facts::timeline::Timeline;
use crate::record::calls::{Call, notes::V2_NO_VALUE};
use crate::record::words::describe_op;
use crate::record::{History, HistoryEventKind, Op, Outcome, V2Ask};
use crate::rules::audit::records::{AuditLevel, CallRecords, ExpectedRecord, Reception, escaped};
use crate::subjects::Subjects;
use crate::verdict::Verdict;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the first violation in the audit records of the v2 calls.
pub(super) fn check(timeline: &Timeline<'_>) -> Option<Verdict> {
    check_callers(timeline.history)
        .or_else(|| check_calls(timeline))
        .or_else(|| check_changes(timeline))
        .or_else(|| check_changes_are_recorded(timeline))
}

fn check_calls(timeline: &Timeline<'_>) -> Option<Verdict> {
    CallRecords::by_member(timeline)
        .iter()
        .find_map(|(member, records)| {
            let calls = records.due_calls();
            let expected = calls.flat_map(|(call, reception, outcome)| {
                expected_records(call, timeline.calls[&call].op, reception, outcome)
            });
            let expected: Vec<ExpectedRecord> = expected.collect();
            let missing = records.first_missing(&expected)?;
            let sentence = format!(
                "the audit log of n{member} has no record of call {} ({}) with {}",
                missing.call,
                describe_op(timeline.calls[&missing.call].op),
                missing.describe()
            );
            Some(Verdict::violation("P24", sentence).about(vec![missing.call]))
        })
}

fn expected_records(
    call: u64,
    op: &Op,
    reception: Reception,
    outcome: &Outcome,
) -> Vec<ExpectedRecord> {
    let Some((user, (name, level, target))) = user_and_request(op).filter(|_| reception.count > 0)
    else {
        return Vec::new();
    };
    let decisions: &[&[&str]] = match outcome {
        Outcome::Ok(_) => &[&["allowed"]],
        Outcome::Refused { code, .. } if code == "PermissionDenied" => &[&["denied"]],
        Outcome::Refused { .. } => &[&["failed"]],
        // A running member ends a watch in this way when its caller has lost access.
        Outcome::Unknown { message, .. } if name == "V2Watch" && message == V2_NO_VALUE => {
            &[&["allowed"], &["denied"]]
        }
        Outcome::Unknown { .. } => &[&["allowed", "denied", "failed", "unknown"]],
    };
    let record = |decisions: &&[&str]| {
        let mut record = ExpectedRecord::new(call, name, level, decisions);
        record.require(target.clone());
        if !user.is_empty() {
            // While auth is off, the password is ignored and the record has no user.
            record.require_one_of("user", vec![escaped(user), Value::Null]);
        }
        record
    };
    decisions.iter().map(record).collect()
}

/// The name of a call in its record, the lowest level that records it, and the field with its target.
type AuditedRequest = (&'static str, AuditLevel, Option<(&'static str, Value)>);

/// Returns the user that a v2 call claims, and its request. Returns `None` for other calls.
fn user_and_request(op: &Op) -> Option<(&str, AuditedRequest)> {
    use AuditLevel::{Auth, Reads, Writes};
    let keys = |access: &str, key: &str| {
        // The record has the path that the key stands for.
        let path = key
            .strip_suffix('/')
            .filter(|path| !path.is_empty())
            .unwrap_or(key);
        Some(("keys", json!([{ "access": access, "key": escaped(path) }])))
    };
    let user = |name: &str| Some(("target_user", escaped(name)));
    let role = |name: &str| Some(("target_role", escaped(name)));
    let Op::V2 {
        user: caller, ask, ..
    } = op
    else {
        return None;
    };
    let record = match ask {
        V2Ask::Put { key, .. } => ("V2Put", Writes, keys("write", key)),
        V2Ask::Get { key, .. } => ("V2Get", Reads, keys("read", key)),
        V2Ask::Watch { key } => ("V2Watch", Reads, keys("read", key)),
        V2Ask::User { name, .. } | V2Ask::Grant { name, .. } | V2Ask::Revoke { name, .. } => {
            ("V2UserPut", Auth, user(name))
        }
        V2Ask::UserDelete { name } => ("V2UserDelete", Auth, user(name)),
        V2Ask::Role { role: name, .. }
        | V2Ask::Allow { role: name, .. }
        | V2Ask::Forbid { role: name, .. } => ("V2RolePut", Auth, role(name)),
        V2Ask::RoleDelete { role: name } => ("V2RoleDelete", Auth, role(name)),
        V2Ask::Enable {} => ("V2AuthEnable", Auth, None),
        V2Ask::Disable {} => ("V2AuthDisable", Auth, None),

        V2Ask::GetRecursive { key } => ("V2Get", Reads, keys("read", key)),
        V2Ask::WatchRecursive { key } | V2Ask::WatchHistory { key } => {
            ("V2Watch", Reads, keys("read", key))
        }
        V2Ask::Delete { key, .. } => ("V2Delete", Writes, keys("write", key)),
        V2Ask::UserGet { name } => ("V2AuthGet", Reads, user(name)),
        V2Ask::RoleGet { role: name } => ("V2AuthGet", Reads, role(name)),
        V2Ask::UserList {} | V2Ask::RoleList {} => ("V2AuthGet", Reads, None),
        V2Ask::UserUpdate { name, .. } => ("V2UserPut", Auth, user(name)),
        V2Ask::RoleUpdate { role: name, .. } => ("V2RolePut", Auth, role(name)),
    };
    Some((caller, record))
}

/// One line of an audit log, reduced to the fields that say who made a v2 call.
#[derive(Default, Deserialize)]
#[serde(default)]
struct V2AuditRecord {
    protocol: String,
    call: String,
    decision: String,
    credential: String,
    user: String,
}

/// Returns a violation if a member's audit log has an allowed or denied v2 call without a credential, or with a
/// credential that no client has presented. `docs/audit.md` lets the credential be absent only if the call ended before
/// it was examined.
fn check_callers(history: &History) -> Option<Verdict> {
    let mut presented = BTreeSet::from([("none", "")]);
    for event in &history.events {
        match &event.what {
            HistoryEventKind::Certified { user, .. } => {
                presented.insert(("certificate", user.as_str()));
            }
            HistoryEventKind::Invoke { op, .. } => {
                if let Op::V2 { user, .. } = &**op {
                    presented.insert(("password", user.as_str()));
                }
            }
            HistoryEventKind::AuditLog { member, lines } => {
                let is_wrong = |record: &V2AuditRecord| {
                    record.protocol == "v2"
                        && matches!(record.decision.as_str(), "allowed" | "denied")
                        && !presented.contains(&(record.credential.as_str(), record.user.as_str()))
                };
                let mut records = lines
                    .iter()
                    .filter_map(|line| serde_json::from_str(line).ok());
                if let Some(record) = records.find(is_wrong) {
                    let V2AuditRecord {
                        call,
                        decision,
                        credential,
                        user,
                        ..
                    } = record;
                    let sentence = format!(
                        "the audit log of n{member} has {call} as {decision} with the credential `{}` \
                         and the user `{}`, which no client presented",
                        credential.escape_debug(),
                        user.escape_debug()
                    );
                    return Some(Verdict::violation("P24", sentence).about_member(*member));
                }
            }
            _ => {}
        }
    }
    None
}

/// Returns a violation if a `change` record has a call, target or caller that no running v2 call had when its entry was
/// first applied. A history does not say which call proposed a v2 entry.
fn check_changes(timeline: &Timeline<'_>) -> Option<Verdict> {
    let may_take_effect = |call: &Call<'_>| {
        call.outcome
            .is_none_or(|it| !is_unsent(it) && answer(it).is_none_or(|it| it == V2Response::Done))
    };
    let sent = Vec::from_iter(timeline.calls_in_order().filter(may_take_effect));
    let (mut first_applied, mut certificates) = (BTreeMap::new(), BTreeMap::new());
    for (number, event) in timeline.history.events.iter().enumerate() {
        match &event.what {
            HistoryEventKind::Applied(applied) if applied.kind == "v2" => {
                first_applied.entry(applied.index).or_insert(number);
            }
            HistoryEventKind::Certified { client, user } => {
                certificates.insert(client.as_str(), user.as_str());
            }
            HistoryEventKind::AuditLog { member, lines } => {
                let records = lines
                    .iter()
                    .filter_map(|line| serde_json::from_str::<Value>(line).ok());
                for record in records.filter(|record| record["event"] == "change") {
                    let Some(&at) = record["index"]
                        .as_u64()
                        .and_then(|index| first_applied.get(&index))
                    else {
                        continue;
                    };
                    let running = sent
                        .iter()
                        .filter(|call| call.sent < at && !has_ended(call, at));
                    let is_cause = |call: &Call<'_>| {
                        let certificate = certificates.get(call.client).copied();
                        let is_auth_on = is_auth_on(&sent, call.sent, at);
                        (!timeline.history.header.logs_v2_callers
                            || record["credential"] != "unknown")
                            && describes(&record, call.op, certificate, is_auth_on)
                    };
                    if !running.clone().any(is_cause) {
                        let fields = ["call", "target_user", "target_role", "credential", "user"];
                        let fields = fields.iter().filter(|name| !record[name].is_null());
                        let fields =
                            Vec::from_iter(fields.map(|name| format!("{name} {}", record[name])));
                        let sentence = format!(
                            "the audit log of n{member} has a change at index {} with {}, but no such v2 call was running",
                            record["index"],
                            fields.join(", ")
                        );
                        let changes = running.filter(|call| {
                            matches!(
                                user_and_request(call.op),
                                Some((_, (_, AuditLevel::Auth, _)))
                            )
                        });
                        let subjects = Subjects::at(&[*member], None)
                            .with_calls(changes.map(|call| call.number));
                        return Some(Verdict::violation("P24", sentence).about(subjects));
                    }
                }
            }
            _ => {}
        }
    }
    None
}

/// Returns a violation if a member has acknowledged a change of users or roles, but has no `change` record of it. The rule for
/// the raft log then demands that record of the other members.
fn check_changes_are_recorded(timeline: &Timeline<'_>) -> Option<Verdict> {
    let (history, sent) = (timeline.history, &timeline.calls);
    let is_recorded = |records: &CallRecords<'_>, call: &Call<'_>| {
        let Some((_, (name, AuditLevel::Auth, _))) = user_and_request(call.op) else {
            return true;
        };
        let mut events = history.events.iter().take(call.ended).skip(call.sent);
        events.any(|event| match &event.what {
            HistoryEventKind::Applied(it) if it.member == call.member && it.kind == "v2" => {
                records.has_change(name, it.index)
            }
            _ => false,
        })
    };
    CallRecords::by_member(timeline)
        .iter()
        .find_map(|(member, records)| {
            let (call, ..) = records.due_calls().find(|(call, reception, outcome)| {
                let is_done = matches!(outcome, Outcome::Ok(_)) && reception.count > 0;
                is_done && !is_recorded(records, &sent[call])
            })?;
            let sentence = format!(
                "the audit log of n{member} lacks the change that call {call} ({}) has made",
                describe_op(sent[&call].op)
            );
            Some(Verdict::violation("P24", sentence).about(vec![call]))
        })
}

/// Whether `call` was answered before the event `at`. A call with an unknown outcome can take effect at any later time.
fn has_ended(call: &Call<'_>, at: usize) -> bool {
    call.ended < at && call.outcome.and_then(answer).is_some()
}

/// Whether v2 authentication was certainly on from the event `from` to the event `to`. `sent` has the calls that may have
/// taken effect.
fn is_auth_on(sent: &[Call<'_>], from: usize, to: usize) -> bool {
    let asking = |wanted: V2Ask| {
        sent.iter()
            .filter(move |call| matches!(call.op, Op::V2 { ask, .. } if *ask == wanted))
    };
    let last_enabling = asking(V2Ask::Enable {}).rfind(|call| has_ended(call, from));
    last_enabling.is_some_and(|enabling| {
        asking(V2Ask::Disable {}).all(|call| call.sent > to || has_ended(call, enabling.sent))
    })
}

/// Whether the `change` record has the call, the target and the caller of `op`. `certificate` is the user in the client's
/// certificate, if it has one.
fn describes(record: &Value, op: &Op, certificate: Option<&str>, is_auth_on: bool) -> bool {
    let Some((user, (name, AuditLevel::Auth, target))) = user_and_request(op) else {
        return false;
    };
    // Enabling authentication may create the role `guest`.
    let guest = Some(("target_role", json!("guest")));
    let target =
        target.or(guest.filter(|(field, role)| name == "V2AuthEnable" && record[field] == *role));
    let has_target = ["target_user", "target_role"].iter().all(|field| {
        let expected = target.as_ref().filter(|(name, _)| name == field);
        record[field] == *expected.map_or(&Value::Null, |(_, value)| value)
    });
    let certificate = certificate.filter(|_| user.is_empty());
    let has_caller = match record["credential"].as_str() {
        Some("password") => !user.is_empty() && record["user"] == escaped(user),
        Some("certificate") => certificate.is_some_and(|user| record["user"] == escaped(user)),
        Some("none") => record["user"].is_null() && certificate.is_none() && !is_auth_on,
        // The entries of `--v2-auth=receiver` have no caller.
        Some("unknown") => record["user"].is_null(),
        _ => false,
    };
    record["call"] == name && has_target && has_caller
}
