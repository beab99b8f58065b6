//! Brute-force linearizability checker, used as a reference in tests. It tries every order that respects real time,
//! with every subset of the calls whose outcome is unknown. It shares only the model with the real search, and tracks
//! the states of all keys together instead of partitioning the history.

use super::super::history::{CallOutcome, History, RecordedCall};
use super::super::model::Model;
use std::collections::BTreeMap;

/// Returns whether the history is linearizable: some order of its calls explains every response.
pub(super) fn has_order<M: Model>(model: &M, history: &History<M>) -> bool {
    let calls: Vec<&RecordedCall<M>> = history.calls.iter().collect();
    extend(model, &calls, &BTreeMap::new())
}

/// The current state of each independent object, such as a key, by the object's name. An object appears in the map only
/// after a call has accessed it.
type StatesByPartition<'h, M> = BTreeMap<&'h str, <M as Model>::State>;

fn extend<'h, M: Model>(
    model: &M,
    waiting: &[&'h RecordedCall<M>],
    states: &StatesByPartition<'h, M>,
) -> bool {
    let ends = waiting.iter().filter_map(|call| match &call.end {
        CallOutcome::Answered { event, .. } => Some(*event),
        _ => None,
    });
    let Some(deadline) = ends.min() else {
        return true; // The remaining calls may never have taken effect.
    };
    waiting.iter().enumerate().any(|(index, call)| {
        let answer = match &call.end {
            CallOutcome::Answered { answer, .. } => Some(answer),
            CallOutcome::Unknown => None,
            CallOutcome::Withdrawn => return false,
        };
        if call.sent > deadline {
            return false;
        }
        let rest = [&waiting[..index], &waiting[index + 1..]].concat();
        let part = model.part(&call.call);
        let state = states.get(part).cloned().unwrap_or_else(|| model.begin());
        model.step(&state, &call.call, answer).is_some_and(|after| {
            let mut states = states.clone();
            states.insert(part, after);
            extend(model, &rest, &states)
        })
    })
}
