//! A generic linearizability checker.
//!
//! A history is *linearizable* (Herlihy and Wing) if its calls have a single order that explains every response and
//! respects real time: a call that returns before another is invoked comes first. Each call then appears to take effect
//! atomically, at some point between its request and its response.
//!
//! The checker works with any object that is described as a [`Model`], and knows nothing else about it.
//! [`objects`](crate::objects) provides several models.

mod beam;
mod budget;
mod candidate_order;
mod explain;
mod history;
mod list;
mod minimise;
mod model;
mod optional_calls;
mod partition;
#[doc(hidden)]
mod repair;
mod schedule;
mod search;
mod span;
#[doc(hidden)]
mod undecided;

#[cfg(test)]
mod tests;

pub use budget::Budget;
#[doc(hidden)]
pub use explain::{describe_call, violation_of_calls};
#[doc(hidden)]
pub use history::{CallOutcome, Interval, NEVER, RecordedCall};
pub use history::{History, PendingCallHandle};
pub(crate) use list::UndoableLinkedList;
pub use model::Model;
#[doc(hidden)]
pub use repair::{
    Condition, Conflict, Constraint, ConstraintOutcome, Variables, check_constraints,
    is_linearization, search_constraints,
};
pub use span::CallSpan;
#[doc(hidden)]
pub use undecided::{NO_RESPONSES, OVER_BUDGET, undecided};

use crate::verdict::{Verdict, VerdictKind};
use explain::explain;
use minimise::{
    Counterexample, Minimiser, find_impossible_response, minimise, minimise_fully,
    sent_before_response,
};
use partition::{HistoryPartition, group_by_part};
use schedule::{NonLinearizablePartition, search_in_rounds};

/// Default limits on the work that [`check`] does for one history. They allow a few seconds of searching and a few
/// hundred megabytes of memory.
pub const BUDGET: Budget = Budget {
    steps: 30_000_000,
    states: 2_000_000,
};

/// Checks whether a history is linearizable and, if it is not, reports the calls that cannot be ordered.
///
/// The same history always gets the same verdict. The verdict is [`Undecided`](VerdictKind::Undecided) if the search
/// exhausts its budget, or if the history has no response to check. The verdict then says which of the two it was.
pub fn check<M: Model>(model: &M, history: &History<M>) -> Verdict {
    check_within(model, history, BUDGET)
}

/// Checks a history like [`check`], but with the given limits on search steps and memory.
pub fn check_within<M: Model>(model: &M, history: &History<M>, budget: Budget) -> Verdict {
    check_and_explain(model, history, budget, &|ids, blocked| {
        minimise_fully(model, history, ids, blocked)
    })
}

/// Checks a history like [`check`], but spends at most `minimiser_steps` search steps on minimising a counterexample.
/// Also returns the position of the call that has no place in the order.
pub(crate) fn check_with_minimiser_limit<M: Model>(
    model: &M,
    history: &History<M>,
    minimiser_steps: u64,
) -> (Verdict, Option<u64>) {
    let position = std::cell::Cell::new(None);
    let verdict = check_and_explain(model, history, BUDGET, &|ids, blocked| {
        position.set(Some(history.calls[blocked].sent_position));
        minimise(model, history, ids, blocked, minimiser_steps)
    });
    (verdict, position.get())
}

/// Checks a history like [`check`], but lists the calls that `select` returns as the counterexample, if they are fewer.
/// It gets the call that has no place in the order, after the calls of its partition that were sent before it returned.
pub(crate) fn check_with_counterexample<M: Model>(
    model: &M,
    history: &History<M>,
    select: impl Fn(&[usize], usize) -> Option<Vec<usize>>,
) -> Verdict {
    check_and_explain(model, history, BUDGET, &|ids, blocked| {
        let is_minimal = false;
        let selected = select(sent_before_response(history, ids, blocked), blocked)
            .map(|ids| Counterexample { ids, is_minimal });
        let is_pair = selected.as_ref().is_some_and(|it| it.ids.len() <= 2);
        let generic = (!is_pair).then(|| minimise_fully(model, history, ids, blocked));
        let shortest = selected
            .into_iter()
            .chain(generic)
            .min_by_key(|it| it.ids.len());
        shortest.expect("the minimiser runs if nothing is selected")
    })
}

fn check_and_explain<M: Model>(
    model: &M,
    history: &History<M>,
    budget: Budget,
    minimiser: Minimiser<'_>,
) -> Verdict {
    let parts = partitions(model, history);
    match search_partitions(model, history, &parts, budget) {
        LinearizabilityOutcome::Linearizable => Verdict::ok(),
        LinearizabilityOutcome::ImpossibleResponse { ids, id } => {
            let part = HistoryPartition::new(model, history, &ids, |other| other == id);
            let blocked = ids.iter().position(|other| *other == id);
            explain(
                model,
                history,
                &part,
                blocked.unwrap_or_default(),
                budget,
                minimiser,
            )
        }
        LinearizabilityOutcome::NotLinearizable(found) => explain(
            model,
            history,
            found.part,
            found.blocked,
            found.budget,
            minimiser,
        ),
        LinearizabilityOutcome::NoResponses => undecided::no_responses(history),
        LinearizabilityOutcome::OverBudget(left) => {
            undecided::over_budget(model, left[0], parts.len() - left.len(), parts.len())
        }
    }
}

/// Checks whether a history is linearizable, and returns only the kind of the verdict, without an explanation. This
/// saves time, because explaining a violation can take longer than finding it.
pub fn check_briefly<M: Model>(model: &M, history: &History<M>, budget: Budget) -> VerdictKind {
    match search_partitions(model, history, &partitions(model, history), budget) {
        LinearizabilityOutcome::Linearizable => VerdictKind::Ok,
        LinearizabilityOutcome::NotLinearizable(_)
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
    /// The calls of one partition cannot be linearized.
    NotLinearizable(NonLinearizablePartition<'p, 'h, M>),
    /// The call `id` returned a response that no order of the calls can produce. For example, it read a value that was
    /// never written. The calls `ids`, which include this call, therefore cannot be linearized.
    ImpossibleResponse { ids: Vec<usize>, id: usize },
    /// The search hit its work limit before it could tell whether these partitions are linearizable. The list is not
    /// empty.
    OverBudget(Vec<&'p HistoryPartition<'h, M>>),
    /// Every call either failed without effect or has an unknown outcome.
    NoResponses,
}

fn partitions<'h, M: Model>(model: &M, history: &'h History<M>) -> Vec<HistoryPartition<'h, M>> {
    let parts = group_by_part(model, history).into_iter();
    parts
        .map(|ids| HistoryPartition::new(model, history, &ids, |_| true))
        .collect()
}

fn search_partitions<'p, 'h, M: Model>(
    model: &'p M,
    history: &'h History<M>,
    parts: &'p [HistoryPartition<'h, M>],
    budget: Budget,
) -> LinearizabilityOutcome<'p, 'h, M> {
    if parts.iter().all(|part| part.events.is_empty()) {
        return LinearizabilityOutcome::NoResponses;
    }
    let undecided_parts = match search_in_rounds(model, parts, budget) {
        Ok(left) if left.is_empty() => return LinearizabilityOutcome::Linearizable,
        Ok(left) => left,
        Err(found) => return LinearizabilityOutcome::NotLinearizable(found),
    };
    // A response that no call can have caused, such as a value that was never written, is provably wrong without a full
    // search.
    for part in &undecided_parts {
        let ids: Vec<usize> = part.calls.iter().map(|entry| entry.id).collect();
        if let Some(id) = find_impossible_response(model, history, &ids) {
            return LinearizabilityOutcome::ImpossibleResponse { ids, id };
        }
    }
    LinearizabilityOutcome::OverBudget(undecided_parts)
}
