//! Checks that simple tokens cause no needless work (P17). Members write no empty `token-refresh` or `token-expire`
//! entries, do not refresh a token more often than the manual says, and do not wait for a login that never happened.

use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{ClientCall, describe};
use crate::property::Property;
use crate::record::Op;
use crate::report::findings::CheckFindings;
use crate::subjects::Subjects;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// Runs the checks of this module. `refreshes` has the times of each token's login and refreshes, in microseconds and
/// in ascending order. Its key is the call number of the login.
pub(crate) fn check(
    pass: &RaftLogReplayState<'_>,
    refreshes: &BTreeMap<u64, Vec<u64>>,
    findings: &mut CheckFindings,
) {
    check_no_empty_entry(pass, findings);
    check_refresh_rate(pass, refreshes, findings);
    for call in pass.evidence.run.calls.values() {
        check_forgery_is_answered(pass, call, findings);
    }
}

/// Each initial member may propose one empty refresh, to give the history of a new cluster an id. The member cannot know
/// whether another command will reach the log first.
fn check_no_empty_entry(pass: &RaftLogReplayState<'_>, findings: &mut CheckFindings) {
    let mut allowed = pass.evidence.history.header.members;
    for entry in pass.evidence.log.entries() {
        let (kind, index) = (entry.applied.kind.as_str(), entry.applied.index);
        if matches!(kind, "token-refresh" | "token-expire") && entry.applied.tokens.is_empty() {
            if kind == "token-refresh" && allowed > 0 {
                allowed -= 1;
                continue;
            }
            let sentence = format!("the `{kind}` entry at index {index} names no token");
            findings.violation(
                entry.first_applied.event,
                Property::P17,
                &sentence,
                Subjects::at(&[], Some(index)),
            );
            return;
        }
    }
}

/// Checks that each member reports a token at most once in a quarter of its TTL.
///
/// The history shows when a report was applied, but not when or by which member it was proposed. The check therefore
/// allows one refresh in an eighth of the TTL for each member that received the token. It applies only if a stable
/// cluster commits an entry within the other eighth, so that no report is repeated.
fn check_refresh_rate(
    pass: &RaftLogReplayState<'_>,
    refreshes: &BTreeMap<u64, Vec<u64>>,
    findings: &mut CheckFindings,
) {
    let rules = pass.evidence.token_rules();
    let eighth_us = rules.ttl_ms.saturating_mul(1000) / 8;
    // A fast clock shortens the quarter.
    let drift_us = (eighth_us / 1000).saturating_mul(2 * rules.drift_ppm.min(1_000_000)) / 1000;
    let least_us = eighth_us.saturating_sub(drift_us);
    // After the faults are healed, the liveness check uses tokens in calls that the history does not record.
    let until_us = pass.evidence.timeline.healed_us.unwrap_or(u64::MAX);
    let mut receivers: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
    for call in pass.evidence.run.calls.values() {
        if let Some(login) = call.token {
            receivers.entry(login).or_default().insert(call.member);
        }
    }
    for (login, members) in receivers {
        // The first time is that of the login.
        let times = refreshes.get(&login).and_then(|times| times.get(1..));
        for window in times.unwrap_or_default().windows(members.len() + 1) {
            let (first_us, last_us) = (window[0], window[members.len()]);
            let since_us = first_us.saturating_sub(2 * eighth_us);
            let is_prompt = |member: &u64| {
                let response = pass.evidence.deadlines.response(*member);
                response.is_calm(since_us, last_us)
                    && response.due(first_us) <= first_us.saturating_add(eighth_us)
            };
            if last_us.saturating_sub(first_us) >= least_us
                || last_us >= until_us
                || !members.iter().all(is_prompt)
                || was_slow_to_commit(pass, since_us..=last_us, least_us / 2)
            {
                continue;
            }
            let sentence = format!(
                "the token from login call {login} was refreshed {} times in {} ms, but the number of members that \
                 received it is {}; each may refresh it once in a quarter of its TTL",
                window.len(),
                last_us.saturating_sub(first_us) / 1000,
                members.len()
            );
            let event = pass.evidence.timeline.event_at(last_us);
            findings.violation(event, Property::P17, &sentence, vec![login]);
            break;
        }
    }
}

/// Whether a call that was applied in `period_us` had waited at least `wait_us` since its proposal. A report in such a
/// backlog can wait longer still. `docs/design.md`: "If a report is still not applied after an eighth of the lifetime,
/// the member sends another in three cases: forwarding to the leader failed, the raft term has changed, or there are
/// new uses to report."
fn was_slow_to_commit(
    pass: &RaftLogReplayState<'_>,
    period_us: RangeInclusive<u64>,
    wait_us: u64,
) -> bool {
    pass.evidence.log.entries().any(|entry| {
        let applied_us = entry.first_applied.at_us;
        let proposal = pass.evidence.run.proposals.get(&entry.applied.request_id);
        period_us.contains(&applied_us)
            && proposal
                .is_some_and(|(_, proposed)| applied_us.saturating_sub(proposed.at_us) >= wait_us)
    })
}

/// Checks that a stable cluster answers a key-value call with a forged token, whatever log index the token claims. The
/// history attributes a forged token to a rejected login.
fn check_forgery_is_answered(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    findings: &mut CheckFindings,
) {
    let (Some(login), Some((end, _))) = (call.token, call.returned()) else {
        return;
    };
    let source = pass.evidence.run.call(login);
    let is_forged = matches!(source.op, Op::Login { .. }) && source.is_refused();
    let response = pass.evidence.deadlines.response_to(call);
    let due_us = response.due(call.sent_us);
    if is_forged
        && call.op.is_data()
        && end.at_us > due_us
        && response.is_calm(call.sent_us, due_us)
    {
        let sentence = format!(
            "{} presented a token that no login had issued, and got no response for {} ms; a member must reject such a \
             token after one ReadIndex",
            describe::call(call),
            end.at_us.saturating_sub(call.sent_us) / 1000
        );
        findings.violation(
            end.event,
            Property::P17,
            &sentence,
            vec![call.number, login],
        );
    }
}
