//! Turns the results of the linearization search into verdicts. If a history has only the clients' events, the search
//! alone decides the verdict. If it also has events that members recorded, the search cross-checks the verdict that
//! those events gave.

use super::solve::{LinearizationResult, solve};
use super::{
    Budget, CallFactsFromOtherCheckers, SearchOutcome, calls, find_order, find_order_assuming,
};
use crate::model::Refusal;
use crate::record::{History, HistoryEventKind, Outcome};
use crate::verdict::{Verdict, VerdictKind};

/// Limits on the steps and the stored states of the linearization search, for a history that no other check covers. A
/// search that reaches these limits takes some tens of seconds and a few hundred megabytes of memory.
const FULL_BUDGET: Budget = Budget {
    steps: 30_000_000,
    states: 2_000_000,
};

/// Step and memory limits for a linearization search that only double-checks an existing verdict. With these limits the
/// search takes less than a second.
const CROSS_CHECK_BUDGET: Budget = Budget {
    steps: 300_000,
    states: 200_000,
};

/// Maximum number of calls in a history for which the linearization search double-checks a reported violation. The
/// search is skipped for longer histories.
const VIOLATION_CALLS_MAX: usize = 3_000;

/// Maximum number of calls in a history for which the linearization search double-checks an `Ok` verdict. The search is
/// skipped for longer histories.
const PASSED_CALLS_MAX: usize = 400;

/// Sampling interval for double-checking `Ok` verdicts with the linearization search. With an interval of N, every Nth
/// seed is double-checked. This gives thousands of second checks in a night of fuzzing, at negligible cost.
const PASSED_SAMPLE_INTERVAL: u64 = 64;

/// Returns whether the history holds only what the clients observed. That is the case if it has no event in which a
/// member proposed, applied or served a call. Such a history can be checked only by the linearization search.
pub(crate) fn is_client_only(history: &History) -> bool {
    !history.events.iter().any(|event| {
        matches!(
            event.what,
            HistoryEventKind::Applied(_)
                | HistoryEventKind::Served { .. }
                | HistoryEventKind::Proposed { .. }
        )
    })
}

/// Checks a history using only the clients' requests and responses. Events that the members recorded are not used.
pub(crate) fn check_client_only(history: &History) -> Verdict {
    if let Some(verdict) = find_old_revision_rejection(history) {
        return verdict;
    }
    let verdict = check_order(history, &CallFactsFromOtherCheckers::default());
    match verdict.kind {
        VerdictKind::Ok => check_unanswered(history).unwrap_or(verdict),
        _ => verdict,
    }
}

/// Returns whether a short search finds a linearization of `history` under `assumptions`. Serializable reads are
/// ignored.
pub(crate) fn finds_order_quickly(
    history: &History,
    assumptions: &CallFactsFromOtherCheckers,
) -> bool {
    calls::read(history).is_ok_and(|mut calls| {
        assumptions.apply_to(&mut calls);
        matches!(
            solve(&calls, |_| true, CROSS_CHECK_BUDGET),
            LinearizationResult::Order(_)
        )
    })
}

/// Searches for a linearization of `history` under `assumptions`, and returns the result as a verdict.
pub(crate) fn check_order(history: &History, assumptions: &CallFactsFromOtherCheckers) -> Verdict {
    match find_order_assuming(history, assumptions, FULL_BUDGET) {
        SearchOutcome::Ordered => Verdict::ok(),
        SearchOutcome::Impossible(found) => Verdict::violation(found.property, found.sentence)
            .citing_property()
            .about(found.calls)
            .revealed_by(found.culprit)
            .with_explanation(found.lines),
        SearchOutcome::Misfit { call, sentence } => {
            Verdict::undecided("P4", sentence).about(vec![call])
        }
        SearchOutcome::Open { ordered, required } => {
            let sentence = format!(
                "the linearization search reached its work limit without a result; its longest valid order has \
                 {ordered} of the {required} calls"
            );
            Verdict::undecided("search", sentence)
        }
        SearchOutcome::Unreadable { call, sentence } => {
            Verdict::undecided("history", sentence).about(vec![call])
        }
    }
}

/// Returns the verdict `undecided` if the history has calls, but none with a known outcome.
pub(crate) fn check_unanswered(history: &History) -> Option<Verdict> {
    let events = || history.events.iter().map(|event| &event.what);
    let is_known = |what: &HistoryEventKind| {
        matches!(
            what,
            HistoryEventKind::Return {
                outcome: Outcome::Ok(_) | Outcome::Refused { .. },
                ..
            }
        )
    };
    let has_calls = events().any(|what| matches!(what, HistoryEventKind::Invoke { .. }));
    let sentence = "no informative responses: the outcome of every call is unknown";
    (has_calls && !events().any(is_known))
        .then(|| Verdict::undecided("history", sentence.to_owned()))
}

/// Returns a violation if any call was rejected with etcd's error "revision of auth store is old". That error is always
/// wrong when the cluster uses simple tokens, so no linearization search is needed.
fn find_old_revision_rejection(history: &History) -> Option<Verdict> {
    let mut events = history.events.iter();
    if events.any(|event| matches!(event.what, HistoryEventKind::Signed(_))) {
        return None; // A JWT can have an old auth revision.
    }
    let calls = history.events.iter().filter_map(|event| match &event.what {
        HistoryEventKind::Return {
            call,
            outcome: Outcome::Refused { message, .. },
        } => (Refusal::from_message(message) == Some(Refusal::OldRevision)).then_some(*call),
        _ => None,
    });
    let first = calls.min()?;
    let sentence = format!(
        "call {first} was refused with `{}`, which is never correct for a simple token",
        Refusal::OldRevision.text()
    );
    Some(
        Verdict::violation("P18", sentence)
            .citing_property()
            .about(vec![first]),
    )
}

/// Double-checks a verdict that the checker derived from the events that the members recorded. The second check ignores
/// those events, and searches for a linearization of the clients' calls. Returns the verdict, extended with the
/// findings of that search.
pub(crate) fn cross_check(history: &History, verdict: Verdict) -> Verdict {
    let calls = || {
        let sent = |what: &HistoryEventKind| matches!(what, HistoryEventKind::Invoke { .. });
        let events = history.events.iter();
        events.filter(|event| sent(&event.what)).count()
    };
    match verdict.kind {
        VerdictKind::Violation if calls() <= VIOLATION_CALLS_MAX => {
            annotate_violation(history, verdict)
        }
        VerdictKind::Ok
            if history.header.seed.is_multiple_of(PASSED_SAMPLE_INTERVAL)
                && calls() <= PASSED_CALLS_MAX =>
        {
            confirm_pass(history, verdict)
        }
        _ => verdict,
    }
}

fn annotate_violation(history: &History, mut verdict: Verdict) -> Verdict {
    // First search only up to the last response that the verdict mentions. Later calls may contradict each other too,
    // but the verdict is not about them.
    let prefix_outcome = find_order(&until_answered(history, &verdict.calls), CROSS_CHECK_BUDGET);
    let outcome = match prefix_outcome {
        SearchOutcome::Impossible(_) => prefix_outcome,
        _ => find_order(history, CROSS_CHECK_BUDGET),
    };
    match outcome {
        SearchOutcome::Impossible(counterexample) => {
            let minimal_note = if counterexample.is_minimal {
                " (a minimal set)"
            } else {
                ""
            };
            let order = order_by_revision(history, &verdict.calls);
            verdict.explanation.extend(order);
            verdict.explanation.push(format!(
                "visible to clients: no order explains the answers of {}{minimal_note}",
                format_call_numbers(&counterexample.calls)
            ));
            verdict.explanation.extend(counterexample.lines);
        }
        SearchOutcome::Ordered => {
            if verdict.property.as_deref() == Some("LIN") {
                verdict.add_remark("the order that the members recorded is wrong, but another order explains the responses",
                );
            }
            let line = "the responses alone do not prove this violation; that takes the members' own records";
            verdict.explanation.push(line.to_owned());
        }
        // An inconclusive search adds nothing to the explanation.
        SearchOutcome::Misfit { .. }
        | SearchOutcome::Open { .. }
        | SearchOutcome::Unreadable { .. } => {}
    }
    verdict
}

/// Says why the first two of `numbers` cannot be swapped, if they overlap in time but returned different revisions.
fn order_by_revision(history: &History, numbers: &[u64]) -> Option<String> {
    let calls = crate::record::calls::read(history);
    let answered = |at: usize| {
        let call = calls.get(numbers.get(at)?)?;
        // The revision of these calls does not tell when they took effect.
        let is_loose = call.op.is_local() || call.op.is_watch() || call.op.place().is_some();
        match call.outcome? {
            Outcome::Ok(reply) if reply.revision > 0 && !is_loose => Some((reply.revision, call)),
            _ => None,
        }
    };
    let mut both = [answered(0)?, answered(1)?];
    both.sort_by_key(|(revision, _)| *revision);
    let [(low, first), (high, second)] = both;
    let overlap = first.sent < second.ended && second.sent < first.ended;
    let (first, second) = (first.number, second.number);
    (overlap && low < high).then(|| {
        format!(
            "two calls overlap, but the returned revisions fix their order: call {first} (revision {low}) took effect \
             before call {second} (revision {high})"
        )
    })
}

/// Returns a copy of `history` that ends with the last response to any of the given `calls`. All later events are left
/// out.
fn until_answered(history: &History, calls: &[u64]) -> History {
    let is_answer = |what: &HistoryEventKind| matches!(what, HistoryEventKind::Return { call, .. } if calls.contains(call));
    let last = history
        .events
        .iter()
        .rposition(|event| is_answer(&event.what));
    let events = last.map_or(&history.events[..], |last| &history.events[..=last]);
    History {
        header: history.header.clone(),
        events: events.to_vec(),
    }
}

/// Double-checks an `Ok` verdict that the checker derived from the events that the members recorded. The second check
/// searches for a linearization of the clients' calls. If it proves that there is none, the two checks disagree, and
/// the returned verdict is `Undecided`.
fn confirm_pass(history: &History, verdict: Verdict) -> Verdict {
    match find_order(history, CROSS_CHECK_BUDGET) {
        SearchOutcome::Impossible(counterexample) => {
            let sentence = format!(
                "the members' records pass all checks, but {}",
                counterexample.sentence
            );
            Verdict::undecided("judge", sentence)
                .about(counterexample.calls)
                .with_explanation(counterexample.lines)
        }
        _ => verdict,
    }
}

fn format_call_numbers(calls: &[u64]) -> String {
    let numbers: Vec<String> = calls.iter().map(u64::to_string).collect();
    match calls {
        [one] => format!("call {one}"),
        _ => format!("calls {}", numbers.join(", ")),
    }
}
