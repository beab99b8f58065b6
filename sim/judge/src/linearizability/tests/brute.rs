//! Brute-force reference checker. It tries every order that respects real time, with every subset of the calls of
//! unknown outcome. It shares only the model with the real search, and keeps one state per part instead of partitioning
//! the history.

use super::super::history::{End, History, Recorded};
use super::super::model::Model;
use std::collections::BTreeMap;

/// Returns whether any order explains every response.
pub(super) fn has_order<M: Model>(model: &M, history: &History<M>) -> bool {
    let calls: Vec<&Recorded<M>> = history.calls.iter().collect();
    extend(model, &calls, &BTreeMap::new())
}

/// State of each part that has been accessed.
type States<'h, M> = BTreeMap<&'h str, <M as Model>::State>;

fn extend<'h, M: Model>(model: &M, waiting: &[&'h Recorded<M>], states: &States<'h, M>) -> bool {
    let ends = waiting.iter().filter_map(|call| match &call.end {
        End::Answered { event, .. } => Some(*event),
        _ => None,
    });
    let Some(deadline) = ends.min() else {
        return true; // The remaining calls may never have taken effect.
    };
    waiting.iter().enumerate().any(|(place, call)| {
        let answer = match &call.end {
            End::Answered { answer, .. } => Some(answer),
            End::Unknown => None,
            End::Withdrawn => return false,
        };
        if call.sent > deadline {
            return false;
        }
        let rest = [&waiting[..place], &waiting[place + 1..]].concat();
        let part = model.part(&call.call);
        let state = states.get(part).cloned().unwrap_or_else(|| model.begin());
        model.step(&state, &call.call, answer).is_some_and(|after| {
            let mut states = states.clone();
            states.insert(part, after);
            extend(model, &rest, &states)
        })
    })
}
