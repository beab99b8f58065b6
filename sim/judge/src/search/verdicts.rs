//! Turns the results of the linearization search into verdicts. If a history has only the clients' events, the search
//! alone decides the verdict. If it also has events that members recorded, the search cross-checks the verdict that
//! those events gave.

use super::{Budget, NoOrderExplanation, SearchOutcome, find_order};
use crate::model::Refusal;
use crate::record::{History, Outcome, What};
use crate::verdict::{Verdict, VerdictKind};

/// Step and state limits of the linearization search when it is the only check. They allow some tens of seconds and a
/// few hundred megabytes.
const FULL_BUDGET: Budget = Budget {
    steps: 30_000_000,
    states: 2_000_000,
};

/// Step and state limits of the linearization search when it only cross-checks an existing verdict. They allow less
/// than a second.
const CROSS_CHECK_BUDGET: Budget = Budget {
    steps: 300_000,
    states: 200_000,
};

/// Size limit, in calls, up to which a history with a violation is cross-checked by the linearization search.
const VIOLATION_CALLS_MAX: usize = 3_000;

/// Size limit, in calls, up to which a history without a violation may be cross-checked by the linearization search.
const PASSED_CALLS_MAX: usize = 400;

/// Sampling interval for histories without a violation: the linearization search cross-checks one in this many seeds.
/// This gives thousands of cross-checks per night of fuzzing at negligible cost.
const PASSED_SAMPLE_INTERVAL: u64 = 64;

/// Returns whether the history has no events in which a member proposed, applied or served a call. Only the
/// linearization search can check such a history.
pub(crate) fn is_client_only(history: &History) -> bool {
    !history.events.iter().any(|event| {
        matches!(
            event.what,
            What::Applied(_) | What::Served { .. } | What::Proposed { .. }
        )
    })
}

/// Checks a history using only the clients' observations.
pub(crate) fn check_client_only(history: &History) -> Verdict {
    if let Some(verdict) = find_old_revision_rejection(history) {
        return verdict;
    }
    match find_order(history, FULL_BUDGET) {
        SearchOutcome::Ordered => Verdict::ok(),
        SearchOutcome::Impossible(explanation) => violation(explanation),
        SearchOutcome::Misfit { call, sentence } => undecided("P4", sentence, vec![call]),
        SearchOutcome::Open { ordered, required } => {
            let sentence = format!(
                "the linearization search hit its work limit; it ordered at most {ordered} of {required} calls"
            );
            undecided("search", sentence, Vec::new())
        }
        SearchOutcome::Unreadable { call, sentence } => undecided("history", sentence, vec![call]),
    }
}

/// Reports a call that was rejected for an old auth revision. With simple tokens this is always wrong, so no search is
/// needed.
fn find_old_revision_rejection(history: &History) -> Option<Verdict> {
    let mut events = history.events.iter();
    if events.any(|event| matches!(event.what, What::Signed(_))) {
        return None; // A JWT can have an old auth revision.
    }
    let calls = history.events.iter().filter_map(|event| match &event.what {
        What::Return {
            call,
            outcome: Outcome::Refused { message, .. },
        } => (Refusal::from_message(message) == Some(Refusal::OldRevision)).then_some(*call),
        _ => None,
    });
    let first = calls.min()?;
    let sentence = format!(
        "call {first} was refused with `{}`, which is never correct for a simple token [P18]",
        Refusal::OldRevision.text()
    );
    Some(Verdict::violation("P18", sentence, vec![first]))
}

/// Cross-checks a verdict that was derived from the members' events, by searching for a linearization of the clients'
/// calls alone. Returns the verdict with the search's findings added.
pub(crate) fn cross_check(history: &History, verdict: Verdict) -> Verdict {
    let calls = || {
        let sent = |what: &What| matches!(what, What::Invoke { .. });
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
    // Prefer a contradiction within the calls of the verdict. Later calls may conflict too, but the verdict is not
    // about them.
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
            verdict.explanation.push(format!(
                "visible to clients: no order explains the answers of {}{minimal_note}",
                format_call_numbers(&counterexample.calls)
            ));
            verdict.explanation.extend(counterexample.lines);
        }
        SearchOutcome::Misfit { sentence, .. } => verdict
            .explanation
            .push(format!("unexplained serializable read: {sentence}")),
        SearchOutcome::Ordered => {
            if verdict.property.as_deref() == Some("LIN") {
                verdict.sentence.push_str(
                    "; the order that the members recorded is wrong, but another order explains the responses",
                );
            }
            verdict.explanation.push(
                "only the members' logs show this violation: clients cannot see it, since serializable reads may be stale"
                    .to_owned(),
            );
        }
        // An inconclusive search adds nothing to the explanation.
        SearchOutcome::Open { .. } | SearchOutcome::Unreadable { .. } => {}
    }
    verdict
}

/// Returns the history up to the last response to any of `calls`.
fn until_answered(history: &History, calls: &[u64]) -> History {
    let is_answer = |what: &What| matches!(what, What::Return { call, .. } if calls.contains(call));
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

/// Cross-checks an `Ok` verdict that was derived from the members' events. If the search finds no linearization of the
/// clients' calls, the two checks disagree and the verdict becomes `Undecided`.
fn confirm_pass(history: &History, verdict: Verdict) -> Verdict {
    match find_order(history, CROSS_CHECK_BUDGET) {
        SearchOutcome::Impossible(counterexample) => {
            let sentence = format!(
                "the members' records pass all checks, but {}",
                counterexample.sentence
            );
            Verdict {
                explanation: counterexample.lines,
                ..undecided("judge", sentence, counterexample.calls)
            }
        }
        _ => verdict,
    }
}

fn violation(counterexample: NoOrderExplanation) -> Verdict {
    let sentence = format!("{} [{}]", counterexample.sentence, counterexample.property);
    Verdict {
        explanation: counterexample.lines,
        ..Verdict::violation(counterexample.property, sentence, counterexample.calls)
    }
}

fn undecided(layer: &str, sentence: String, calls: Vec<u64>) -> Verdict {
    Verdict {
        kind: VerdictKind::Undecided,
        property: Some(layer.to_owned()),
        sentence,
        calls,
        explanation: Vec::new(),
    }
}

fn format_call_numbers(calls: &[u64]) -> String {
    let numbers: Vec<String> = calls.iter().map(u64::to_string).collect();
    match calls {
        [one] => format!("call {one}"),
        _ => format!("calls {}", numbers.join(", ")),
    }
}
