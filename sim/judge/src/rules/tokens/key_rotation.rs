//! Checks the rotation of the keys that sign and verify JWTs.
//!
//! Each member reloads its key files on its own, so a JWT may be valid on one member and invalid on another. That is
//! correct as long as each decision matches the keys that the member had at some time during the call. A member must
//! also sign with the signing key that it has loaded.
//!
//! If the key files change in the documented order, these rules give two guarantees. No member rejects a valid token.
//! Once all members have reloaded their files, no member accepts a JWT that was signed with a removed key.

use crate::facts::gatehouse::pass::TokenUse;
use crate::facts::gatehouse::{ClientCall, GatehouseFacts, HistoryEventNumberAndTime, describe};
use crate::property::Property;
use crate::record::Op;
use crate::report::coverage::Rule;
use crate::report::findings::{CheckFindings, PropertyViolation};
use crate::subjects::Subjects;

/// Whether the member that handled `call` may have been unable to verify the call's JWT. This is the case if, at some
/// time during the call, the JWT's signing key was not among the keys that the member trusted.
pub(crate) fn may_be_untrusted(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> bool {
    let Some(key) = evidence.jwt_keys.signer(call.token) else {
        return false;
    };
    let from = evidence.token_presented_at(call).event;
    let until = (evidence.log.handled_by(call)).map_or(usize::MAX, |end| end.event);
    let loads = evidence.jwt_keys.during(call.member, from..=until);
    loads.iter().any(|load| !load.trusted.contains(&key))
}

/// Checks four rules of JWT key rotation:
/// - A member accepts a JWT only if it trusts the key that signed the JWT.
/// - A member signs new JWTs with the signing key that it has currently loaded.
/// - A stream or a waiting lock call sees no new changes once its member has stopped trusting the key of its JWT.
/// - Such a stream ends, even if its keys do not change.
pub(crate) fn check<'u>(
    evidence: &GatehouseFacts<'_>,
    uses: impl Iterator<Item = &'u TokenUse>,
    findings: &mut CheckFindings,
) {
    if evidence.run.signed.is_empty() {
        return;
    }
    let uses = uses.filter(|_| findings.coverage.count(Rule::JwtKey, true));
    let accepted = Vec::from_iter(uses.filter_map(|used| check_use(evidence, *used)));
    let calls = evidence.run.calls.values();
    let others = calls
        .filter_map(|call| check_login(evidence, call).or_else(|| check_late_data(evidence, call)));
    let calls = evidence.run.calls.values();
    let open_watches = calls.filter_map(|call| check_watch_ends(evidence, call));
    for violation in accepted.into_iter().chain(others).chain(open_watches) {
        findings.record(violation);
    }
}

/// Whether the JWT key with the number `key` was missing from the trusted keys of `member` for the whole time from
/// `from` to `until`.
fn is_untrusted(
    evidence: &GatehouseFacts<'_>,
    (member, key): (u64, u64),
    from: HistoryEventNumberAndTime,
    until: HistoryEventNumberAndTime,
) -> bool {
    let loads = evidence.jwt_keys.during(member, from.event..=until.event);
    !loads.is_empty() && loads.iter().all(|load| !load.trusted.contains(&key))
}

/// Returns a violation if a member accepted a JWT that was signed with an untrusted key. The key counts as untrusted
/// only if the member did not trust it at any time during the call.
fn check_use(evidence: &GatehouseFacts<'_>, used: TokenUse) -> Option<PropertyViolation> {
    let call = evidence.run.call(used.call);
    let (token, key) = (call.token?, evidence.jwt_keys.signer(call.token)?);
    let entry = evidence.log.deciding_entry(call.number);
    let decided = entry.map(|entry| entry.first_applied);
    let decided = decided.or(call.returned().map(|(end, _)| end))?;
    let sent = evidence.token_presented_at(call);
    is_untrusted(evidence, (call.member, key), sent, decided).then(|| {
        PropertyViolation::new(
            decided.event,
            Property::P6,
            format!(
                "{} {}, but its JWT (from call {token}) was signed with key {key}, which was not \
             in the key files that n{} had loaded",
                describe::call(call),
                used.describe(),
                call.member
            ),
            Subjects::from(vec![call.number, token]).with_ended_credential(),
        )
    })
}

/// Returns a violation if `call` is a login and the member signed the new JWT with a key other than its current signing
/// key. This matters for key rotation: an operator removes an old key on the assumption that no member still signs with
/// it.
fn check_login(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> Option<PropertyViolation> {
    let key = evidence.jwt_keys.signer(Some(call.number))?;
    let (end, _) = call
        .returned()
        .filter(|_| matches!(call.op, Op::Login { .. }))?;
    let events = call.sent..=end.event;
    let loads = evidence.jwt_keys.during(call.member, events);
    let loaded = loads.last()?.signing;
    let is_wrong = loads.iter().all(|load| load.signing != key);
    is_wrong.then(|| PropertyViolation::new(end.event, Property::P7, format!(
            "{} issued a JWT that was signed with key {key}, but n{} had loaded key {loaded} as its signing key",
            describe::call(call),
            call.member
        ), vec![call.number]))
}

/// Returns a violation if `call` is a stream or a waiting lock call whose response depends on a write that was made after
/// its member had stopped trusting the signing key of its JWT.
fn check_late_data(
    evidence: &GatehouseFacts<'_>,
    call: &ClientCall<'_>,
) -> Option<PropertyViolation> {
    let (token, key) = (call.token?, evidence.jwt_keys.signer(call.token)?);
    let ((end, _), (revision, write)) = (call.returned()?, evidence.last_write_received(call)?);
    // While auth is disabled, a member ignores a JWT that it cannot verify, and the call is anonymous.
    let needs_token = match evidence.first_step_entry(call) {
        // `docs/auth.md`: "A call that it accepted before may still finish". A lock call waits only after it has joined.
        Some(joined) => {
            let writer = write.call.map(|writer| evidence.run.call(writer));
            !joined.applied.user.is_empty()
                && joined.applied.index < write.applied.index
                && !writer.is_some_and(|step| step.is_step_of(call))
        }
        // A write from before the stream was opened is read in the state at that time.
        None => {
            let read_index = call.last_served_index.max(write.applied.index);
            evidence.log.entry(read_index)?.applied.auth_enabled
        }
    };
    let is_late = needs_token
        && write.applied.auth_enabled
        && write.first_applied > call.invoked()
        && is_untrusted(evidence, (call.member, key), write.first_applied, end);
    is_late.then(|| PropertyViolation::new(end.event, Property::P13, format!(
            "{} received revision {revision}, which was written after n{} had removed key {key}, the key of its JWT (from call {token})",
            describe::call(call),
            call.member
        ), Subjects::from(vec![call.number, token]).with_ended_credential()))
}

/// Returns a violation if `call` is a stream that stayed open long after its member had removed the key of its JWT,
/// although the cluster was stable. `docs/auth.md`: "A watch stream that was opened with such a token ends with
/// `Unavailable`".
fn check_watch_ends(
    evidence: &GatehouseFacts<'_>,
    call: &ClientCall<'_>,
) -> Option<PropertyViolation> {
    let (token, key) = (call.token?, evidence.jwt_keys.signer(call.token)?);
    let (end, _) = call.returned().filter(|_| call.has_left_watch())?;
    // While auth is disabled, a member ignores a JWT that it cannot verify, and the caller may watch anonymously.
    let opened = evidence.log.entry(evidence.view_index(call)?);
    opened.filter(|entry| entry.applied.auth_enabled)?;
    let loads = evidence.jwt_keys.during(call.member, call.sent..=end.event);
    let last_trusting = loads.iter().rposition(|load| load.trusted.contains(&key))?;
    let removed_us = loads.get(last_trusting + 1)?.at_us;
    (evidence.delivery_due(call, removed_us.max(call.last_served_us)) <= end.at_us).then(|| PropertyViolation::new(end.event, Property::P13, format!(
            "{} was still open {} ms after n{} had removed key {key}, the key of its JWT (from call {token})",
            describe::call(call),
            end.at_us.saturating_sub(removed_us) / 1_000,
            call.member
        ), Subjects::from(vec![call.number, token]).with_ended_credential()))
}
