//! Search strategy: a short search of the whole history, then a search of each slice, then repeated searches of the
//! whole.

use super::calls::Call;
use super::order::{Found, Search};
use super::problem::{Contradiction, Forced, Ground, Problem};
use super::slice::Slice;
use super::state::Scope;
use crate::linearizability::Budget;

/// Step limit of the first full search.
const FIRST: u64 = 2_000_000;
/// Step limit of the shortest restart.
const AGAIN: u64 = 500_000;

/// Budget of the initial short search of the whole history.
const GLANCE: Budget = Budget {
    steps: 20_000,
    states: 10_000,
};

/// Budget of the initial search of each slice. A slice without an order usually fails quickly.
const PART: Budget = Budget {
    steps: 200_000,
    states: 100_000,
};

/// Result of the solver: an order, a proof that there is none, or an exhausted budget.
#[derive(Debug)]
pub(super) enum Solved<'h> {
    Order(Vec<usize>),
    Nothing(Proof<'h>),
    OverBudget { ordered: usize, required: usize },
}

/// Proof that a history has no valid order.
#[derive(Clone, Debug)]
pub(super) enum Proof<'h> {
    /// One or two responses are contradictory even without a search.
    Contradiction(Contradiction),
    /// This slice has no valid order.
    Part(Slice<'h>),
    /// An exhaustive search of the whole history found no order.
    Whole,
}

/// Searches for an order of the calls. The outcome of a call for which `is_kept` is false is treated as unknown.
pub(super) fn solve<'h>(
    calls: &[Call<'h>],
    is_kept: impl Fn(usize) -> bool,
    budget: Budget,
) -> Solved<'h> {
    let ground = match Ground::new(calls, is_kept) {
        Ok(ground) => ground,
        Err(contradiction) => return Solved::Nothing(Proof::Contradiction(contradiction)),
    };
    // The short search decides most histories.
    let whole = Problem::new(&ground, Scope::Whole);
    match Search::new(&whole, &[], GLANCE).run() {
        Found::Order(order) => Solved::Order(order),
        Found::Nothing(_) => Solved::Nothing(Proof::Whole),
        Found::OverBudget(_) => solve_by_parts(calls, ground, budget),
    }
}

/// Searches for an order, using slices to find contradictions, infer required calls and prune the search.
pub(super) fn solve_by_parts<'h>(
    calls: &[Call<'h>],
    mut ground: Ground<'_, 'h>,
    budget: Budget,
) -> Solved<'h> {
    let slices = Slice::all(calls);
    for slice in &slices {
        let part = Problem::new(&ground, Scope::Part(slice));
        if let Found::Nothing(_) = Search::new(&part, &[], PART).run() {
            return Solved::Nothing(Proof::Part(slice.clone()));
        }
    }
    let forced = Forced::find(&ground, &slices);
    ground.adopt(&forced);
    let parts: Vec<Problem<'_, '_, '_>> = slices
        .iter()
        .map(|slice| Problem::new(&ground, Scope::Part(slice)))
        .collect();
    let whole = Problem::new(&ground, Scope::Whole);
    search_varied(&whole, &parts, budget)
}

/// Searches with restarts, each of which tries the candidates in a different order.
///
/// One bad early choice can cost a single search more than many restarts cost together. The result of any restart that
/// finishes is conclusive.
fn search_varied<'h>(
    whole: &Problem<'_, '_, 'h>,
    parts: &[Problem<'_, '_, 'h>],
    budget: Budget,
) -> Solved<'h> {
    let (mut left, mut ordered) = (budget.steps, 0);
    for attempt in 0_u64.. {
        let steps = match attempt {
            0 => FIRST,
            // Most restarts are short, and those of twice the length are half as frequent (a reordered Luby sequence).
            _ => AGAIN << attempt.trailing_zeros(),
        };
        let steps = steps.min(left);
        let mut search = Search::new(whole, parts, Budget { steps, ..budget }).varied(attempt);
        match search.run() {
            Found::Order(order) => return Solved::Order(order),
            Found::Nothing(_) => return Solved::Nothing(Proof::Whole),
            Found::OverBudget(best) => {
                let required = best.iter().filter(|id| whole.is_required(**id)).count();
                ordered = ordered.max(required);
            }
        }
        left = left.saturating_sub(search.steps().max(1));
        if left == 0 {
            break;
        }
    }
    let required = whole.required.len();
    Solved::OverBudget { ordered, required }
}
