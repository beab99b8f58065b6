//! Explains a linearizability violation. The explanation names the call that fits nowhere in the order, the states that
//! the object could have been in during that call, and a small set of calls that cannot be linearized.

use super::budget::Budget;
use super::history::{CallOutcome, History, RecordedCall};
use super::minimise::{Counterexample, Minimiser};
use super::model::Model;
use super::partition::HistoryPartition;
use super::search::{HistoryPartitionSearch, HistoryPartitionSearchResult, REJECTING_STATES_MAX};
use crate::verdict::Verdict;
use std::collections::BTreeSet;

/// Maximum number of calls that the explanation of a violation lists. Each call takes one line.
const LISTED_MAX: usize = 40;

/// Builds the verdict for the history partition `part`, whose calls cannot be linearized. `blocked` is the call that
/// cannot be put anywhere in the order. It is an index into the partition's list of calls.
pub(super) fn explain<M: Model>(
    model: &M,
    history: &History<M>,
    part: &HistoryPartition<'_, M>,
    blocked: usize,
    budget: Budget,
    minimiser: Minimiser<'_>,
) -> Verdict {
    let id = part.calls[blocked].id;
    let call = &history.calls[id];
    let mut search = HistoryPartitionSearch::new(model, part, budget).watching(blocked);
    // A search that gives up has seen only some of the states, and listing those as all would mislead.
    let states = match search.run() {
        HistoryPartitionSearchResult::OverBudget
            if search.rejecting_states().len() < REJECTING_STATES_MAX =>
        {
            &[]
        }
        _ => search.rejecting_states(),
    };
    let states_seen: Vec<String> = states.iter().map(|state| model.tell_state(state)).collect();
    // Calls sent after the blocked call returned matter only as the causes of responses to earlier calls.
    let intervals = part.calls.iter().map(|it| history.calls[it.id].interval());
    let earlier = intervals.filter(|it| !it.is_open() && !call.interval().precedes(*it));
    let end = earlier.map(|it| it.returned).max();
    let ids = part.calls.iter().map(|entry| entry.id);
    let ids = Vec::from_iter(ids.filter(|id| Some(history.calls[*id].sent) < end));
    let counterexample = minimiser(&ids, id);
    let of_part = part.name_suffix(model);
    let sentence = format!(
        "no order of the calls{of_part} explains the responses: {}",
        describe_blocked_call(&describe_call(model, history, call), &states_seen)
    );
    let mut verdict = violation(model, history, "LIN", sentence, &counterexample, Some(id));
    // Other counterexamples have their own cause, and most histories have many failed calls.
    if counterexample.ids == [id] {
        let hint = failed_cause(model, history, call, states).map(|cause| {
            // A model describes a call without a response as unanswered.
            let cause = describe_call(model, history, cause).replace(", never answered", "");
            format!("{cause} would explain it, but is recorded as failed; if it may have taken effect, record its outcome as unknown")
        });
        verdict.explanation.extend(hint);
    }
    verdict
}

/// Returns the last failed call whose effect on one of `states` would make the response to `blocked` possible.
fn failed_cause<'h, M: Model>(
    model: &M,
    history: &'h History<M>,
    blocked: &RecordedCall<M>,
    states: &[M::State],
) -> Option<&'h RecordedCall<M>> {
    let initial = model.begin();
    history.calls.iter().rfind(|failed| {
        let explains = |state| {
            let after = model.step(state, &failed.call, None);
            after.is_some_and(|after| {
                model
                    .step(&after, &blocked.call, blocked.answer())
                    .is_some()
            })
        };
        failed.is_withdrawn()
            && failed.sent < blocked.interval().returned
            && model.part(&failed.call) == model.part(&blocked.call)
            && states.iter().chain([&initial]).any(explains)
    })
}

/// Returns a violation of `property` whose explanation lists the calls `ids`.
pub fn violation_of_calls<M: Model>(
    model: &M,
    history: &History<M>,
    property: &str,
    sentence: String,
    ids: &BTreeSet<usize>,
) -> Verdict {
    let (ids, is_minimal) = (ids.iter().copied().collect(), false);
    let counterexample = Counterexample { ids, is_minimal };
    violation(model, history, property, sentence, &counterexample, None)
}

fn violation<M: Model>(
    model: &M,
    history: &History<M>,
    property: &str,
    sentence: String,
    counterexample: &Counterexample,
    blocked: Option<usize>,
) -> Verdict {
    let calls = counterexample
        .ids
        .iter()
        .map(|id| history.calls[*id].sent_position);
    Verdict::violation(property, sentence)
        .about(Vec::from_iter(calls))
        .with_explanation(list_counterexample(model, history, counterexample, blocked))
}

/// Describes a call that cannot be put anywhere in the linearization. `states_seen` lists the states that the object
/// could have had during the call.
///
/// An example of the result is `client 2: read 3 (lines 3 to 6) has no place in the order: the state was 0 or 4 at that
/// time`.
fn describe_blocked_call(call: &str, states_seen: &[String]) -> String {
    let states = match states_seen {
        [] => return format!("{call} has no place in the order"),
        [one] => one.clone(),
        [most @ .., last] if states_seen.len() < REJECTING_STATES_MAX => {
            format!("{} or {last}", most.join(", "))
        }
        _ => format!("{} and others", states_seen.join(", ")),
    };
    format!("{call} has no place in the order: the state was {states} at that time")
}

/// Lists the calls of a counterexample, one per line. Of a long one, it lists the call `blocked` and the latest calls.
fn list_counterexample<M: Model>(
    model: &M,
    history: &History<M>,
    counterexample: &Counterexample,
    blocked: Option<usize>,
) -> Vec<String> {
    let count = counterexample.ids.len();
    let mut lines = vec![match (count, counterexample.is_minimal) {
        (1, _) => "1 call has an impossible response:".to_owned(),
        (_, true) => format!(
            "no order explains the answers of these {count} calls; without any one of them, there is one:"
        ),
        (_, false) => format!("{count} calls cannot be put in order:"),
    }];
    let (mut shown, mut hidden) = (counterexample.ids.clone(), count.saturating_sub(LISTED_MAX));
    if hidden > 0 {
        lines.push(format!("  ({hidden} of the earliest are not shown)"));
    }
    shown.retain(|id| {
        let is_hidden = hidden > 0 && Some(*id) != blocked;
        hidden -= usize::from(is_hidden);
        !is_hidden
    });
    let describe = |id: &usize| format!("  {}", describe_call(model, history, &history.calls[*id]));
    lines.extend(shown.iter().map(describe));
    lines
}

/// Describes a call with its client and position, such as `client 2: read 3 (lines 3 to 6)`.
pub fn describe_call<M: Model>(model: &M, history: &History<M>, call: &RecordedCall<M>) -> String {
    let (unit, sent) = (history.unit, call.sent_position);
    let (answer, positions) = match &call.end {
        // If positions are call numbers, the request and the response have the same position.
        CallOutcome::Answered {
            answer,
            position: place,
            ..
        } if *place == sent => (Some(answer), format!("{unit} {sent}")),
        CallOutcome::Answered {
            answer,
            position: place,
            ..
        } => (Some(answer), format!("{unit}s {sent} to {place}")),
        _ => (None, format!("{unit} {sent}")),
    };
    let what = model.tell(&call.call, answer);
    format!("{}: {what} ({positions})", call.client.escape_debug())
}
