//! Checks the `call` records of the members' audit logs against the v3 calls that they received (property P24).
//!
//! Each call that the audit level covers must have a record with its caller, its targets, its decision and its log
//! index, as far as the history shows them. That includes calls whose client gave up. A stream that the member ends
//! because of its permission or token must have a second record.

use super::denials::MissingPermissions;
use super::targets::{require_targets, rpc_name_and_level};
use crate::facts::gatehouse::{ClientCall, GatehouseFacts, describe};
use crate::model::Refusal;
use crate::model::inconclusive_errors::is_inconclusive;
use crate::property::Property;
use crate::record::{Op, Outcome};
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;
use crate::rules::audit::records::{AuditLevel, CallRecords, ExpectedRecord, Reception, escaped};
use serde_json::{Value, json};
use std::collections::BTreeSet;

type ExpectedFields = Vec<(&'static str, Value)>;

/// Reports the first call of each member that lacks a record. `ended_streams` are the RangeStream calls that were
/// allowed and later ended.
pub(crate) fn check(
    evidence: &GatehouseFacts<'_>,
    permissions: &MissingPermissions,
    ended_streams: &BTreeSet<u64>,
    findings: &mut CheckFindings,
) {
    for (member, records) in CallRecords::by_member(evidence.timeline) {
        let mut expected = Vec::new();
        for (number, reception, outcome) in records.due_calls() {
            let call = evidence.run.call(number);
            let is_ended = ended_streams.contains(&number);
            if let Some(mut record) = first_record(evidence, call, reception, outcome, is_ended) {
                let missing = permissions.by_call.get(&number).cloned();
                record.require(missing.map(|missing| ("missing", missing)));
                expected.push(record);
            }
            if is_ended {
                expected.extend(opening_record(evidence, call));
            }
            expected.extend(second_record(evidence, call));
        }
        for _ in &expected {
            findings
                .coverage
                .count(Rule::AuditRecord, records.read.is_some());
        }
        if let Some((missing, (event, _))) = records.first_missing(&expected).zip(records.read) {
            let sentence = format!(
                "the audit log of n{member} has no record of {} with {}{}",
                describe::call(evidence.run.call(missing.call)),
                missing.describe(),
                records.near_miss(missing).unwrap_or_default()
            );
            findings.violation(event, Property::P24, &sentence, vec![missing.call]);
        }
    }
}

/// Returns the record that `call` needs. Returns `None` if it needs none, or may not have reached its member.
fn first_record(
    evidence: &GatehouseFacts<'_>,
    call: &ClientCall<'_>,
    reception: Reception,
    outcome: &Outcome,
    is_ended_stream: bool,
) -> Option<ExpectedRecord> {
    let (name, level) = rpc_name_and_level(call.op).filter(|_| !call.is_lock_step())?;
    let refusal = match outcome {
        Outcome::Ok(_) => None,
        Outcome::Refused { code, message }
            if !is_inconclusive(call.op, code, message)
                && let Some(refusal) = Refusal::from_message(message)
                && !may_end_kept_stream(evidence, call, refusal) =>
        {
            Some(refusal)
        }
        _ => return record_without_decision(evidence, call, reception, outcome),
    };
    let mut record =
        ExpectedRecord::new(call.number, name, level, decisions(evidence, call, refusal));
    record.require(caller_fields(evidence, call, refusal));
    require_targets(&mut record, call.op, call.is_ok());
    let index = match (call.op, evidence.log.deciding_entry(call.number)) {
        (_, Some(entry)) => Some(entry.applied.index),
        (Op::Login { .. }, None) => call.served.map(|served| served.index),
        (_, None) => evidence.view_index(call),
    };
    if let Some(opened) = index.filter(|_| is_ended_stream) {
        let later = opened + 1..=evidence.applied_indices.max_during(call);
        record.require_one_of("index", later.map(Value::from).collect());
    } else if let Some(entry) = index.and_then(|index| evidence.log.entry(index)) {
        record.require([
            ("index", json!(entry.applied.index)),
            ("auth_revision", json!(entry.applied.auth_revision)),
        ]);
    } else if call.is_ok() {
        record.require_present("index");
    }
    Some(record)
}

/// Whether the member may have ended the stream of the client's earlier watches for their JWT, before it read `call`.
fn may_end_kept_stream(
    evidence: &GatehouseFacts<'_>,
    call: &ClientCall<'_>,
    refusal: Refusal,
) -> bool {
    refusal == Refusal::InvalidToken
        && call.op.is_watch()
        && call.has_jwt
        && call.served.is_none()
        && evidence
            .run
            .earlier_watches(call)
            .any(ClientCall::has_left_watch)
}

/// Returns the record that allowed a RangeStream that later ended with an error.
fn opening_record(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> Option<ExpectedRecord> {
    let (name, level) = rpc_name_and_level(call.op)?;
    let mut record = ExpectedRecord::new(call.number, name, level, &["allowed"]);
    record.require(caller_fields(evidence, call, None));
    record.require([("index", json!(evidence.view_index(call)?))]);
    require_targets(&mut record, call.op, true);
    Some(record)
}

/// Returns the record of a call whose response, if any, does not show how the member decided it.
fn record_without_decision(
    evidence: &GatehouseFacts<'_>,
    call: &ClientCall<'_>,
    reception: Reception,
    outcome: &Outcome,
) -> Option<ExpectedRecord> {
    let (name, level) = rpc_name_and_level(call.op)?;
    // Opening one of these streams is not a request yet.
    let is_request_stream = matches!(name, "Watch" | "LeaseKeepAlive");
    let is_handled = call.proposed || call.served.is_some();
    if !is_handled && reception.count <= u64::from(is_request_stream) {
        return None;
    }
    let is_unknown = matches!(outcome, Outcome::Unknown { .. });
    let decisions: &[&str] = match evidence.log.deciding_entry(call.number) {
        _ if !is_unknown => &["denied", "failed"],
        Some(entry) if entry.is_ok() => &["allowed", "unknown"],
        Some(_) => &["denied", "failed", "unknown"],
        None => &["allowed", "denied", "failed", "unknown"],
    };
    let mut record = ExpectedRecord::new(call.number, name, level, decisions);
    // A member rejects a malformed request before it looks at the targets.
    if is_handled || is_unknown && reception.is_examined {
        require_targets(&mut record, call.op, false);
    }
    if call.proposed {
        record.require(caller_fields(evidence, call, None));
    }
    Some(record)
}

/// Returns the record of the end of a Watch or Observe stream, if the member ended it for its permission or token.
fn second_record(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> Option<ExpectedRecord> {
    let error = call.stream_error()?;
    let is_denial = error.ends_with("open it again with a new token")
        || Refusal::from_message(error).is_some_and(is_denial);
    let (name, _) = rpc_name_and_level(call.op).filter(|_| is_denial)?;
    let mut record = ExpectedRecord::new(call.number, name, AuditLevel::Auth, &["denied"]);
    record.require(caller_fields(evidence, call, None));
    record.require_present("index");
    require_targets(&mut record, call.op, true);
    Some(record)
}

fn is_denial(refusal: Refusal) -> bool {
    matches!(
        refusal,
        Refusal::UserEmpty
            | Refusal::InvalidToken
            | Refusal::OldRevision
            | Refusal::PermissionDenied
            | Refusal::AuthFailed
    )
}

/// Returns the possible values of `decision` for a call that ended with `refusal`.
fn decisions(
    evidence: &GatehouseFacts<'_>,
    call: &ClientCall<'_>,
    refusal: Option<Refusal>,
) -> &'static [&'static str] {
    let has_certificate = call.token.is_none() && !evidence.run.user_of(call).is_empty();
    match refusal {
        None => &["allowed"],
        // The unknown user is either the call's target or the name in the certificate.
        Some(Refusal::UserNotFound) if has_certificate => &["denied", "failed"],
        Some(Refusal::NoPasswordUser) if matches!(call.op, Op::Login { .. }) => &["denied"],
        Some(refusal) if is_denial(refusal) => &["denied"],
        Some(_) => &["failed"],
    }
}

/// Returns the fields `user` and `credential`. Returns no fields if the member may not have identified the caller.
fn caller_fields(
    evidence: &GatehouseFacts<'_>,
    call: &ClientCall<'_>,
    refusal: Option<Refusal>,
) -> ExpectedFields {
    let is_auth_on = |index| {
        let entry = evidence.log.entry(index);
        entry.is_some_and(|entry| entry.applied.auth_enabled)
    };
    let entry = evidence.log.deciding_entry(call.number);
    let user = match (call.op, entry.or_else(|| evidence.first_step_entry(call))) {
        (Op::Login { .. } | Op::AuthStatus {}, _) => return Vec::new(),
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
