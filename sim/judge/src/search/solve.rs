//! Strategy of the linearization search. It starts with a short search of the whole history. If that is inconclusive,
//! it searches the calls of each user and role separately, and then searches the whole history repeatedly.

use super::calls::ObservedCall;
use super::order::{OrderResult, OrderSearch};
use super::problem::{
    InferredCallOutcomes, OrderConstraints, OrderSearchInput, ResponseContradiction,
};
use super::slice::UserOrRoleSlice;
use super::state::SearchScope;
use crate::linearizability::Budget;

/// Step limit of the first long search of the whole history, before any restart.
const FIRST_ATTEMPT_STEPS: u64 = 2_000_000;
/// Step limit of the shortest restarted search. Longer restarts get a power-of-two multiple of it.
const RESTART_STEPS: u64 = 500_000;

/// Step and state limits of the initial short search of the whole history.
const QUICK_BUDGET: Budget = Budget {
    steps: 20_000,
    states: 10_000,
};

/// Step and state limits of the initial search of the calls of one user or role. If those calls have no valid order,
/// the search usually shows it quickly.
const SLICE_BUDGET: Budget = Budget {
    steps: 200_000,
    states: 100_000,
};

/// Result of the linearization search: a valid order of the calls, a proof that there is none, or neither because the
/// step budget ran out.
#[derive(Debug)]
pub(super) enum SolveResult<'h> {
    Order(Vec<usize>),
    NoOrder(NoOrderProof<'h>),
    OverBudget { ordered: usize, required: usize },
}

/// Proof that a history has no valid order.
#[derive(Clone, Debug)]
pub(super) enum NoOrderProof<'h> {
    /// One or two responses are impossible by themselves, so no search was needed.
    Contradiction(ResponseContradiction),
    /// The calls that concern this one user or role have no valid order, so the whole history has none.
    Slice(UserOrRoleSlice<'h>),
    /// An exhaustive search of the whole history found no order.
    Whole,
}

/// Searches for an order of the calls. The outcome of a call for which `is_kept` is false is treated as unknown.
pub(super) fn solve<'h>(
    calls: &[ObservedCall<'h>],
    is_kept: impl Fn(usize) -> bool,
    budget: Budget,
) -> SolveResult<'h> {
    let constraints = match OrderConstraints::new(calls, is_kept) {
        Ok(constraints) => constraints,
        Err(contradiction) => {
            return SolveResult::NoOrder(NoOrderProof::Contradiction(contradiction));
        }
    };
    // The short search decides most histories.
    let whole = OrderSearchInput::new(&constraints, SearchScope::Whole);
    match OrderSearch::new(&whole, &[], QUICK_BUDGET).run() {
        OrderResult::Order(order) => SolveResult::Order(order),
        OrderResult::NoOrder(_) => SolveResult::NoOrder(NoOrderProof::Whole),
        OrderResult::OverBudget(_) => solve_with_slices(calls, constraints, budget),
    }
}

/// Searches for a valid order of the calls, with the help of smaller searches over the calls of each user and role. The
/// smaller searches find contradictions, infer which unanswered calls took effect, and prune the main search.
pub(super) fn solve_with_slices<'h>(
    calls: &[ObservedCall<'h>],
    mut constraints: OrderConstraints<'_, 'h>,
    budget: Budget,
) -> SolveResult<'h> {
    let slices = UserOrRoleSlice::all(calls);
    for slice in &slices {
        let part = OrderSearchInput::new(&constraints, SearchScope::Slice(slice));
        if let OrderResult::NoOrder(_) = OrderSearch::new(&part, &[], SLICE_BUDGET).run() {
            return SolveResult::NoOrder(NoOrderProof::Slice(slice.clone()));
        }
    }
    let forced = InferredCallOutcomes::find(&constraints, &slices);
    constraints.apply_forced(&forced);
    let parts: Vec<OrderSearchInput<'_, '_, '_>> = slices
        .iter()
        .map(|slice| OrderSearchInput::new(&constraints, SearchScope::Slice(slice)))
        .collect();
    let whole = OrderSearchInput::new(&constraints, SearchScope::Whole);
    search_with_restarts(&whole, &parts, budget)
}

/// Runs the linearization search repeatedly with a step limit. Each restart tries the candidate calls in a different
/// order.
///
/// One bad early choice can cost a single search more than many restarts cost together. The result of any restart that
/// finishes is conclusive.
fn search_with_restarts<'h>(
    whole: &OrderSearchInput<'_, '_, 'h>,
    parts: &[OrderSearchInput<'_, '_, 'h>],
    budget: Budget,
) -> SolveResult<'h> {
    let (mut steps_left, mut ordered) = (budget.steps, 0);
    for attempt in 0_u64.. {
        let steps = match attempt {
            0 => FIRST_ATTEMPT_STEPS,
            // Most restarts are short, and those of twice the length are half as frequent (a reordered Luby sequence).
            _ => RESTART_STEPS << attempt.trailing_zeros(),
        };
        let steps = steps.min(steps_left);
        let mut search =
            OrderSearch::new(whole, parts, Budget { steps, ..budget }).randomised(attempt);
        match search.run() {
            OrderResult::Order(order) => return SolveResult::Order(order),
            OrderResult::NoOrder(_) => return SolveResult::NoOrder(NoOrderProof::Whole),
            OrderResult::OverBudget(best) => {
                let required = best.iter().filter(|id| whole.is_required(**id)).count();
                ordered = ordered.max(required);
            }
        }
        steps_left = steps_left.saturating_sub(search.steps().max(1));
        if steps_left == 0 {
            break;
        }
    }
    let required = whole.required.len();
    SolveResult::OverBudget { ordered, required }
}
