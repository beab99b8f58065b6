//! Checks the expiry of JWTs.
//!
//! Each member uses its own clock, so a JWT may be valid on one member and expired on another. That is correct as long
//! as each decision matches the member's clock at some time during the call. A JWT from a login must have the
//! configured TTL on the clock of the member that signed it.

use crate::facts::gatehouse::pass::{RaftLogReplayState, TokenUse};
use crate::facts::gatehouse::{ClientCall, GatehouseFacts, HistoryEventNumberAndTime, describe};
use crate::property::Property;
use crate::record::{IssuedJwt, Op};
use crate::report::coverage::Rule;
use crate::report::findings::{CheckFindings, PropertyViolation};
use crate::subjects::Subjects;

/// Tolerance for comparisons with a member's clock, in microseconds. A tolerance is needed for two reasons. A member
/// does not read its clock at exactly the time that the history records. The history also rounds times to whole
/// microseconds.
pub(crate) const ROUNDING_US: i64 = 1_000;

/// One second, which is the resolution of a JWT's expiry time.
const SECOND_US: i64 = 1_000_000;

/// Whether the call's JWT was expired at some time during the call, according to the clock of the member that handled
/// the call.
pub(crate) fn may_be_expired(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> bool {
    time_past_expiry_us(evidence, call).is_some_and(|(_, most)| most >= -ROUNDING_US)
}

/// Like [`may_be_expired`], for a JWT that was expired throughout the call.
pub(crate) fn is_expired(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> bool {
    time_past_expiry_us(evidence, call).is_some_and(|(least, _)| least >= ROUNDING_US)
}

/// Returns the least and the most by which the member's clock was past the expiry of the call's JWT during the call.
fn time_past_expiry_us(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> Option<(i64, i64)> {
    let expires_us = evidence.run.signed.get(&call.token?)?.expires_us;
    let until_us = (evidence.log.handled_by(call)).map_or(u64::MAX, |end| end.at_us);
    let sent_us = evidence.token_presented_at(call).at_us;
    let (earliest, latest) = evidence
        .timeline
        .clocks
        .reading_range(call.member, sent_us, until_us);
    Some((
        earliest.saturating_sub(expires_us),
        latest.saturating_sub(expires_us),
    ))
}

/// Checks JWT expiry against the members' clocks. No member may accept a JWT that has expired on its clock. Each JWT
/// that a login issued must expire after the configured TTL.
pub(crate) fn check<'u>(
    pass: &RaftLogReplayState<'_>,
    uses: impl Iterator<Item = &'u TokenUse>,
    findings: &mut CheckFindings,
) {
    let run = pass.evidence.run;
    if run.signed.is_empty() {
        return;
    }
    let uses = uses.filter(|used| {
        run.call(used.call).has_jwt && findings.coverage.count(Rule::JwtExpiry, true)
    });
    let expired_uses = Vec::from_iter(uses.filter_map(|used| check_use(pass, *used)));
    let signed = run.signed.values();
    let wrong_ttls = signed.filter_map(|signed| check_issued_ttl(pass.evidence, signed));
    for violation in expired_uses.into_iter().chain(wrong_ttls) {
        findings.record(violation);
    }
}

/// Returns a violation if a member accepted a JWT that was expired throughout the call.
fn check_use(pass: &RaftLogReplayState<'_>, used: TokenUse) -> Option<PropertyViolation> {
    let call = pass.evidence.run.call(used.call);
    let signed = pass.evidence.run.signed.get(&call.token?)?;
    let entry = pass.evidence.log.deciding_entry(call.number);
    let detected_at = entry.map(|entry| entry.first_applied);
    let detected_at = detected_at.or(call.returned().map(|(end, _)| end))?;
    let sent_us = pass.evidence.token_presented_at(call).at_us;
    let clocks = &pass.evidence.timeline.clocks;
    let (earliest, _) = clocks.reading_range(call.member, sent_us, detected_at.at_us.max(sent_us));
    if earliest < signed.expires_us.saturating_add(ROUNDING_US) {
        return None;
    }
    let expired_ms = earliest.saturating_sub(signed.expires_us) / 1_000;
    let sentence = format!(
        "{} {}, but its JWT (from call {}) had expired {expired_ms} ms earlier on n{}'s \
         clock",
        describe::call(call),
        used.describe(),
        signed.call,
        call.member
    );
    let subjects = Subjects::from(vec![call.number, signed.call]).with_ended_credential();
    Some(PropertyViolation::new(
        detected_at.event,
        Property::P17,
        sentence,
        subjects,
    ))
}

/// Returns a violation if a login issued a JWT whose expiry time does not match the configured TTL.
fn check_issued_ttl(
    evidence: &GatehouseFacts<'_>,
    signed: &IssuedJwt,
) -> Option<PropertyViolation> {
    let login = evidence.run.call(signed.call);
    let (end, _) = login.returned()?;
    let rules = evidence.history.header.signed.as_ref();
    let rules = rules.filter(|_| matches!(login.op, Op::Login { .. }))?;
    let ttl_us = i64::try_from(rules.ttl_s).unwrap_or(i64::MAX);
    let ttl_us = ttl_us.saturating_mul(SECOND_US);
    let (earliest, latest) =
        evidence
            .timeline
            .clocks
            .reading_range(login.member, login.sent_us, end.at_us);
    let least = earliest.saturating_add(ttl_us) - SECOND_US - ROUNDING_US;
    let most = latest.saturating_add(ttl_us).saturating_add(ROUNDING_US);
    let property = match signed.expires_us {
        at if at < least => Property::P7,
        at if at > most => Property::P17,
        _ => return None,
    };
    let valid_ms = signed.expires_us.saturating_sub(latest) / 1_000;
    let sentence = format!(
        "{} issued a JWT valid for {valid_ms} ms on n{}'s clock, but the token TTL is {} s",
        describe::call(login),
        login.member,
        rules.ttl_s
    );
    Some(violation_at(end, property, sentence, vec![login.number]))
}

fn violation_at(
    detected_at: HistoryEventNumberAndTime,
    property: Property,
    sentence: String,
    calls: Vec<u64>,
) -> PropertyViolation {
    PropertyViolation::new(detected_at.event, property, sentence, calls)
}
