//! Checks that a Lock or Campaign call is answered in time once no other key is ahead of it (P19).

use super::queues::{acquire_target, is_unknown_to_member};
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{ClientCall, GatehouseFacts, describe};
use crate::facts::requirements::CallAuthorisationCategory;
use crate::property::Property;
use crate::record::{Outcome, place_key, words};
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;

pub(crate) fn check(pass: &RaftLogReplayState<'_>, findings: &mut CheckFindings) {
    let evidence = pass.evidence;
    let calls = evidence
        .run
        .calls
        .values()
        .filter(|_| pass.stop_index > evidence.log.end);
    for call in calls.filter(|call| acquire_target(call.op).is_some() && call.outcome.is_some()) {
        let response = evidence.deadlines.response_to(call);
        let joined = (evidence.first_step_entry(call)).map(|it| it.first_applied);
        let joined_us = joined.filter(|at| at.event < call.ended).map(|at| at.at_us);
        let has_joined = joined_us.is_some();
        // A fault can lose the proposal of the key. The call then has no place in the queue before its entry.
        let is_calm = response.is_calm(call.sent_us, call.ended_us);
        let since_us = joined_us.filter(|at_us| !response.is_calm(call.sent_us, *at_us));
        // Nor has it one while it waits for the decision about its token.
        let token_due_us = evidence.deadlines.idle_token_due(call);
        let admitted_us = token_due_us.min(joined_us.unwrap_or(u64::MAX));
        let is_idle = admitted_us > call.sent_us && may_have_idle_token(evidence, call);
        let since_us = since_us.max(is_idle.then_some(admitted_us));
        let turn_us = turn_us(pass, call).map(|at_us| at_us.max(since_us.unwrap_or(0)));
        let due_us = turn_us.map(|turn_us| {
            response
                .due(turn_us)
                .max(evidence.delivery_due(call, turn_us))
        });
        let is_waiting = has_joined && !is_unknown_to_member(evidence, call) || is_calm;
        let is_late = is_waiting && due_us.is_some_and(|due_us| due_us < call.ended_us);
        if has_joined
            && matches!(call.outcome, Some(Outcome::Unknown { code, .. }) if code == "DeadlineExceeded")
        {
            findings
                .coverage
                .count(Rule::LockTurn, is_late || turn_us.is_none());
        }
        if let Some(turn_us) = turn_us.filter(|_| is_late) {
            let [end, turn] = [call.ended_us, turn_us].map(words::seconds);
            let sentence = format!(
                "{} had no response until {end}, although it had been first in the queue since {turn}",
                describe::call(call)
            );
            findings.violation(call.ended, Property::P19, &sentence, vec![call.number]);
        }
    }
}

/// Whether `call` has a simple token that is older than a lifetime, and that its member has not accepted within the last.
fn may_have_idle_token(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> bool {
    let ttl_us = evidence.history.header.tokens.ttl_ms.saturating_mul(1_000);
    let is_recent = |other: &&ClientCall<'_>| {
        other.sent < call.sent && call.sent_us.saturating_sub(other.sent_us) <= ttl_us
    };
    let is_login_or_use = |other: &ClientCall<'_>| {
        call.token == Some(other.number)
            || (other.member, other.token) == (call.member, call.token)
                && other.reply().is_some()
                && CallAuthorisationCategory::takes_token(other.op)
    };
    let mut recent = evidence.run.calls.values().filter(is_recent);
    call.token.is_some() && !call.has_jwt && !recent.any(is_login_or_use)
}

/// Returns the time from which no other key led the queue of `call` until the call ended.
fn turn_us(pass: &RaftLogReplayState<'_>, call: &ClientCall<'_>) -> Option<u64> {
    let (name, lease) = acquire_target(call.op)?;
    let (key, mut turn_us) = (place_key(name, lease), None);
    let window = pass.evidence.bounds.of_call(call.number);
    let entries = (window.low..=window.high.min(pass.evidence.log.end))
        .rev()
        .filter_map(|index| pass.evidence.log.entry(index));
    for entry in entries.filter(|entry| entry.first_applied.event < call.ended) {
        let holder = pass.model.keys().holder_at(name, entry.applied.kv_revision);
        if holder.is_some_and(|holder| holder.key != key) {
            break;
        }
        turn_us = Some(entry.first_applied.at_us.max(call.sent_us));
    }
    turn_us
}
