//! Checks that a cluster without faults answers every call.

use crate::facts::calls::call_facts::CallFacts;
use crate::facts::etcd::{ClusterState, ReplayedLog};
use crate::model::KeyRange;
use crate::model::call_outcomes::HistoryEventInterval;
use crate::model::inconclusive_errors::is_inconclusive;
use crate::record::calls::Call;
use crate::record::{Op, Outcome, place_key};
use crate::report::causes;
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;

pub(crate) fn check(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, findings: &mut CheckFindings) {
    let stability = &log.stability;
    // The members need a moment after a change of the cluster. The first call is sent when they are ready.
    let start_us = (indexed.calls.values().next()).map_or(0, |call| call.sent_us);
    for call in indexed.calls.values() {
        let since_us = call.sent_us.saturating_sub(stability.response_us / 2);
        let since_us = since_us.max(start_us);
        let rule = match stability.faults.overlaps(call.sent_us, call.ended_us) {
            true => Rule::AnswerDuringFault,
            false => Rule::Answer,
        };
        let had_to_serve = findings
            .coverage
            .count(rule, stability.had_to_serve(since_us, call));
        let (Some(Outcome::Unknown { code, message }), None) = (call.outcome, call.error()) else {
            continue;
        };
        let waited_us = call.ended_us - call.sent_us;
        let is_deadline = code == "DeadlineExceeded" || code == "Cancelled";
        // The errors of locks and elections, and of malformed requests, are answers.
        let is_answer = code == "Unknown"
            && (is_inconclusive(call.op, code, message) || follows_failed_renewal(indexed, call));
        if !is_answer
            && (!is_deadline || waited_us >= stability.response_us)
            && had_to_serve
            && !may_stay_unanswered(indexed, log, call)
        {
            let (message, ms) = (message.escape_debug(), waited_us / 1_000);
            let objection = format!(
                "the cluster had no fault; after {ms} ms, the call failed with `{message}`"
            );
            findings.add_call(causes::UNANSWERED.of_call(call), call, &objection, &[]);
        }
    }
}

/// An error ends a stream, and so answers all renewals that wait on it. It is checked with the first of them.
fn follows_failed_renewal(indexed: &CallFacts<'_>, call: &Call<'_>) -> bool {
    let stream = |call: &Call<'_>| {
        let is_failed = matches!(call.op, Op::LeaseKeepAlive { .. }) && call.reply().is_none();
        is_failed.then_some((call.member, call.token, call.ended_us))
    };
    let before = indexed.calls.range(..call.number).next_back();
    stream(call).is_some() && before.is_some_and(|(_, before)| stream(before) == stream(call))
}

fn may_stay_unanswered(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, call: &Call<'_>) -> bool {
    let during = |from| HistoryEventInterval {
        from,
        to: call.ended,
    };
    let states = log.states_during(during(log.local_interval(call, call.member).from));
    // `token-from-the-future` in `docs/differences.md`.
    let has_forged_token = indexed.token(call).is_some_and(|token| token.is_forged);
    if has_forged_token || !states.iter().all(|state| state.is_voter(call.member)) {
        return true;
    }
    match call.op {
        // A login starts again after each auth change.
        Op::Login { .. } => {
            let revision = |state: &ClusterState| state.model.accounts().revision();
            states.first().map(revision) != states.last().map(revision)
        }
        // The caller must have had its turn for as long as a response may take.
        Op::Lock { name, lease } | Op::Campaign { name, lease, .. } => {
            let since_us = call.ended_us.saturating_sub(log.stability.response_us);
            let since = indexed.timeline.event_at(since_us);
            let key = place_key(name, *lease);
            log.states_during(during(since)).iter().any(|state| {
                let holder = state.model.keys().holder(name);
                holder.is_some_and(|holder| holder.key != *key)
            })
        }
        // The stream of an election without a leader has no response, not even its headers.
        Op::Observe { name, .. } => {
            (states.iter()).any(|it| it.model.keys().holder(name).is_none())
        }
        op => (op.as_watch()).is_some_and(|it| KeyRange::new(it.key, it.range_end).is_empty()),
    }
}
