//! The search for objects that consist of many variables and cannot be partitioned, such as permissions.
//!
//! The depth-first and the beam search enumerate whole states, so their work multiplies with each variable whose value
//! is in doubt. This search knows which variables each call uses, and reorders only the calls that matter to a wrong
//! response. The [`Model`] remains the specification: an order is accepted only after the model has replayed it.

mod constraint;
mod order;
mod search;
mod sweep;
mod values;

pub use constraint::{Condition, Constraint, Variables};
pub use search::Conflict;

use super::budget::Budget;
use super::history::{History, Interval, RecordedCall};
use super::model::Model;
use search::{RepairOutcome, RepairSearch};
use std::collections::BTreeMap;
use values::IndexedCalls;

/// Steps and states that are added to the budget for each call, so that length alone never exhausts it.
const BUDGET_PER_CALL: Budget = Budget {
    steps: 200,
    states: 10,
};

/// Steps after which the repair search lets the beam search try, in addition to those for each call.
const FIRST_ATTEMPT_STEPS: u64 = 1_000_000;

pub enum ConstraintOutcome {
    Linearizable,
    NotLinearizable(Conflict),
    Undecided,
}

/// Searches for a linearization of `history`. `constraints` must describe each call as `model` executes it, with
/// variables below `variables`.
pub fn check_constraints<M: Model>(
    model: &M,
    history: &History<M>,
    constraints: &[Constraint],
    variables: usize,
    budget: Budget,
) -> ConstraintOutcome {
    let intervals = history.calls.iter().map(RecordedCall::interval).collect();
    let is_valid = |order: &[usize]| is_linearization(model, history, order);
    search_constraints(intervals, constraints, variables, budget, &is_valid)
}

/// Searches for an order that satisfies `constraints`. The outcome is undecided if `is_valid` rejects that order.
pub fn search_constraints(
    intervals: Vec<Interval>,
    constraints: &[Constraint],
    variables: usize,
    budget: Budget,
    is_valid: &dyn Fn(&[usize]) -> bool,
) -> ConstraintOutcome {
    let steps_for_length = BUDGET_PER_CALL.steps * constraints.len() as u64;
    let budget = Budget {
        steps: budget.steps + steps_for_length,
        states: budget.states + BUDGET_PER_CALL.states * constraints.len(),
    };
    let calls = IndexedCalls::new(intervals, constraints, variables);
    let is_ignored = vec![false; constraints.len()];
    let repair = |steps| RepairSearch::new(&calls, &is_ignored).run(Budget { steps, ..budget });
    let mut outcome = repair(FIRST_ATTEMPT_STEPS + steps_for_length);
    if let RepairOutcome::OverBudget = outcome {
        if sweep::find_order(&calls, budget.steps).is_some_and(|order| is_valid(&order)) {
            return ConstraintOutcome::Linearizable;
        }
        outcome = repair(budget.steps);
    }
    match outcome {
        RepairOutcome::Ordered(order) if is_valid(&order) => ConstraintOutcome::Linearizable,
        RepairOutcome::Impossible(conflict) => {
            ConstraintOutcome::NotLinearizable(minimise(&calls, conflict, budget))
        }
        RepairOutcome::Ordered(_) | RepairOutcome::OverBudget => ConstraintOutcome::Undecided,
    }
}

pub fn is_linearization<M: Model>(model: &M, history: &History<M>, order: &[usize]) -> bool {
    let (mut states, mut last_sent) = (BTreeMap::new(), 0);
    order.iter().map(|id| &history.calls[*id]).all(|call| {
        last_sent = last_sent.max(call.sent);
        let state = states
            .entry(model.part(&call.call))
            .or_insert_with(|| model.begin());
        let Some(after) = model.step(state, &call.call, call.answer()) else {
            return false;
        };
        *state = after;
        last_sent <= call.interval().returned
    })
}

/// Removes every call from `conflict` without which the others still conflict, as far as the budget allows.
fn minimise(calls: &IndexedCalls<'_>, mut conflict: Conflict, mut budget: Budget) -> Conflict {
    for removed in conflict.calls.clone() {
        if budget.steps == 0 || !conflict.calls.contains(&removed) {
            continue;
        }
        let mut is_ignored = vec![true; calls.intervals.len()];
        for &call in &conflict.calls {
            is_ignored[call] = call == removed;
        }
        let mut search = RepairSearch::new(calls, &is_ignored);
        if let RepairOutcome::Impossible(smaller) = search.run(budget) {
            conflict = smaller;
        }
        budget.steps = budget.steps.saturating_sub(search.steps());
    }
    conflict
}
