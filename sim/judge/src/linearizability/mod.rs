//! A generic linearizability checker.
//!
//! A history is *linearizable* (Herlihy and Wing) if its calls have a single order that explains every response and
//! respects real time: a call that returns before another is invoked comes first. Each call then appears to take effect
//! atomically, at some point between its request and its response.
//!
//! The checker works with any object that is described as a [`Model`], and knows nothing else about it.
//! [`objects`](crate::objects) provides several models.

mod budget;
mod explain;
mod history;
mod list;
mod minimise;
mod model;
mod partition;
mod search;

#[cfg(test)]
mod tests;

pub use budget::Budget;
pub use history::{History, Pending};
pub(crate) use list::IndexLinkedList;
pub use model::Model;

use crate::verdict::{Verdict, VerdictKind};
use explain::explain;
use minimise::find_impossible_response;
use partition::{HistoryPartition, group_by_part};
use search::{HistoryPartitionSearch, HistoryPartitionSearchResult};

/// Default limits on the work that [`check`] does for one history. They allow a few seconds of searching and a few
/// hundred megabytes of memory.
pub const BUDGET: Budget = Budget {
    steps: 30_000_000,
    states: 2_000_000,
};

/// Step limit for each partition in the first round of the search. A partition holds the calls to one independent
/// object, such as one key.
///
/// Most violations are found quickly. The limit is therefore small, so that one expensive partition cannot use up the
/// whole budget before the other partitions are searched.
const FIRST_ROUND_STEPS: u64 = 4_000;
/// Factor by which the step limit grows after each round of the linearizability search. In each round, every unfinished
/// partition of the history is searched up to that limit.
const STEP_GROWTH_FACTOR: u64 = 4;

/// Checks whether a history is linearizable and, if it is not, reports the calls that cannot be ordered.
///
/// The same history always gets the same verdict. The verdict is [`Undecided`](VerdictKind::Undecided) if the search
/// exhausts its budget or no call has a known outcome.
pub fn check<M: Model>(model: &M, history: &History<M>) -> Verdict {
    check_within(model, history, BUDGET)
}

/// Checks a history like [`check`], but with the given limits on search steps and memory.
pub fn check_within<M: Model>(model: &M, history: &History<M>, budget: Budget) -> Verdict {
    let parts = partitions(model, history);
    match search_partitions(model, history, &parts, budget) {
        LinearizabilityOutcome::Linearizable => Verdict::ok(),
        LinearizabilityOutcome::ImpossibleResponse { ids, id } => {
            let part = HistoryPartition::new(model, history, &ids, |other| other == id);
            let blocked = ids.iter().position(|other| *other == id);
            explain(model, history, &part, blocked.unwrap_or_default(), budget)
        }
        LinearizabilityOutcome::NotLinearizable { part, blocked } => {
            explain(model, history, part, blocked, budget)
        }
        LinearizabilityOutcome::NoResponses => {
            let sentence = "no call has a known outcome";
            undecided("history", sentence.to_owned())
        }
        LinearizabilityOutcome::OverBudget(part) => {
            let of_part = match model.part(part.calls[0].call) {
                "" => String::new(),
                part => format!(" to {}", part.escape_debug()),
            };
            let sentence = format!(
                "the search ran out of budget: {} calls{of_part} have too many possible orders",
                part.calls.len()
            );
            undecided("search", sentence)
        }
    }
}

/// Checks whether a history is linearizable, and returns only the kind of the verdict, without an explanation. This
/// saves time, because explaining a violation can take longer than finding it.
pub fn check_briefly<M: Model>(model: &M, history: &History<M>, budget: Budget) -> VerdictKind {
    match search_partitions(model, history, &partitions(model, history), budget) {
        LinearizabilityOutcome::Linearizable => VerdictKind::Ok,
        LinearizabilityOutcome::NotLinearizable { .. }
        | LinearizabilityOutcome::ImpossibleResponse { .. } => VerdictKind::Violation,
        LinearizabilityOutcome::NoResponses | LinearizabilityOutcome::OverBudget(_) => {
            VerdictKind::Undecided
        }
    }
}

/// Result of the linearizability search for a whole history. It combines the results for the history's partitions. A
/// partition holds the calls to one independent object, such as one key.
enum LinearizabilityOutcome<'p, 'h, M: Model> {
    /// Every partition of the history can be linearized.
    Linearizable,
    /// The calls in the history partition `part` cannot be linearized. `blocked` is the index of the call that cannot
    /// be put anywhere in the order.
    NotLinearizable {
        part: &'p HistoryPartition<'h, M>,
        blocked: usize,
    },
    /// The call `id` returned a response that no order of the calls can produce. For example, it read a value that was
    /// never written. The calls `ids`, which include this call, therefore cannot be linearized.
    ImpossibleResponse { ids: Vec<usize>, id: usize },
    /// The search hit its work limit before it could tell whether this partition is linearizable.
    OverBudget(&'p HistoryPartition<'h, M>),
    /// No call has a known outcome.
    NoResponses,
}

fn partitions<'h, M: Model>(model: &M, history: &'h History<M>) -> Vec<HistoryPartition<'h, M>> {
    let parts = group_by_part(model, history).into_iter();
    parts
        .map(|ids| HistoryPartition::new(model, history, &ids, |_| true))
        .collect()
}

fn search_partitions<'p, 'h, M: Model>(
    model: &M,
    history: &'h History<M>,
    parts: &'p [HistoryPartition<'h, M>],
    budget: Budget,
) -> LinearizabilityOutcome<'p, 'h, M> {
    if parts.iter().all(|part| part.events.is_empty()) {
        return LinearizabilityOutcome::NoResponses;
    }
    let mut steps_left = budget.steps;
    let mut undecided_parts: Vec<&HistoryPartition<'h, M>> = parts.iter().collect();
    let mut step_limit = FIRST_ROUND_STEPS;
    while !undecided_parts.is_empty() && steps_left > 0 {
        let mut hard = Vec::new();
        for part in undecided_parts {
            let steps = step_limit.min(steps_left);
            let mut search = HistoryPartitionSearch::new(model, part, Budget { steps, ..budget });
            let result = search.run();
            steps_left = steps_left.saturating_sub(search.steps());
            match result {
                HistoryPartitionSearchResult::Linearizable => {}
                HistoryPartitionSearchResult::NotLinearizable { blocked } => {
                    return LinearizabilityOutcome::NotLinearizable { part, blocked };
                }
                HistoryPartitionSearchResult::OverBudget => hard.push(part),
            }
        }
        undecided_parts = hard;
        step_limit = step_limit.saturating_mul(STEP_GROWTH_FACTOR);
    }
    // A response that no call can have caused, such as a value that was never written, is provably wrong without a full
    // search.
    for part in &undecided_parts {
        let ids: Vec<usize> = part.calls.iter().map(|entry| entry.id).collect();
        if let Some(id) = find_impossible_response(model, history, &ids) {
            return LinearizabilityOutcome::ImpossibleResponse { ids, id };
        }
    }
    undecided_parts
        .first()
        .map_or(LinearizabilityOutcome::Linearizable, |part| {
            LinearizabilityOutcome::OverBudget(part)
        })
}

fn undecided(layer: &str, sentence: String) -> Verdict {
    Verdict {
        kind: VerdictKind::Undecided,
        property: Some(layer.to_owned()),
        sentence,
        calls: Vec::new(),
        explanation: Vec::new(),
    }
}
