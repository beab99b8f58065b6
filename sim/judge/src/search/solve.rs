//! Strategy of the linearization search. It starts with a short search of the whole history. If that is inconclusive,
//! it searches the calls of each user and role separately, and then searches the whole history repeatedly.

use super::calls::ObservedCall;
use super::order::{DepthFirstSearchResult, LinearizationSearch};
use super::problem::{
    CallOrderConstraints, ContradictionBetweenResponses, InferredCallOutcomes,
    LinearizationSearchInput,
};
use super::slice::CallsOnOneUserOrRole;
use super::state::CallsToLinearize;
use crate::linearizability::Budget;

/// Step limit for the first attempt of the main linearization search, which covers the whole history. If the attempt
/// reaches this limit, the search restarts and tries its candidate calls in a different order.
const FIRST_ATTEMPT_STEPS: u64 = 2_000_000;
/// Smallest step limit that the linearization search gets when it is restarted. Some restarts get a higher limit, which
/// is this number multiplied by a power of two.
const RESTART_STEPS: u64 = 500_000;

/// Limits on the steps and the stored states of the first linearization search, which is a quick attempt on the whole
/// history.
const QUICK_BUDGET: Budget = Budget {
    steps: 20_000,
    states: 10_000,
};

/// Limits on the steps and the stored states of the first search of each slice. A slice is the subset of the calls that
/// concern one user or one role. The limits can be low, because a search usually finds out quickly if a slice is not
/// linearizable.
const SLICE_BUDGET: Budget = Budget {
    steps: 200_000,
    states: 100_000,
};

/// Result of the search for a linearization. There are three possibilities: the search found a linearization, it proved
/// that none exists, or it ran out of steps before it could decide.
#[derive(Debug)]
pub(super) enum LinearizationResult<'h> {
    Order(Vec<usize>),
    NoOrder(NonLinearizabilityProof<'h>),
    OverBudget { ordered: usize, required: usize },
}

/// Proof that a history is not linearizable: no order of its calls explains all responses.
#[derive(Clone, Debug)]
pub(super) enum NonLinearizabilityProof<'h> {
    /// One response is impossible, or two responses contradict each other. This was found directly, without a search.
    Contradiction(ContradictionBetweenResponses),
    /// The calls that concern one user or role are not linearizable on their own, so the whole history is not
    /// linearizable either. The field selects those calls.
    Slice(CallsOnOneUserOrRole<'h>),
    /// A search over the whole history tried every possible order of the calls, and none was valid.
    Whole,
}

/// Searches for a linearization of `calls`. `is_kept` receives the index of a call, and returns whether the call's
/// response is to be checked. If it returns false, the call's outcome is treated as unknown.
pub(super) fn solve<'h>(
    calls: &[ObservedCall<'h>],
    is_kept: impl Fn(usize) -> bool,
    budget: Budget,
) -> LinearizationResult<'h> {
    let constraints = match CallOrderConstraints::new(calls, is_kept) {
        Ok(constraints) => constraints,
        Err(contradiction) => {
            return LinearizationResult::NoOrder(NonLinearizabilityProof::Contradiction(
                contradiction,
            ));
        }
    };
    // The short search decides most histories.
    let whole = LinearizationSearchInput::new(&constraints, CallsToLinearize::Whole);
    match LinearizationSearch::new(&whole, &[], QUICK_BUDGET).run() {
        DepthFirstSearchResult::Order(order) => LinearizationResult::Order(order),
        DepthFirstSearchResult::NoOrder(_) => {
            LinearizationResult::NoOrder(NonLinearizabilityProof::Whole)
        }
        DepthFirstSearchResult::OverBudget(_) => solve_with_slices(calls, constraints, budget),
    }
}

/// Searches for a linearization of the calls, with the help of slices. A slice is the subset of the calls that concern
/// one user or one role, so it is much quicker to search.
///
/// Searching the slices helps in three ways. It finds violations early, it shows which unanswered calls must have taken
/// effect, and it reveals dead ends in the main search.
pub(super) fn solve_with_slices<'h>(
    calls: &[ObservedCall<'h>],
    mut constraints: CallOrderConstraints<'_, 'h>,
    budget: Budget,
) -> LinearizationResult<'h> {
    let slices = CallsOnOneUserOrRole::all(calls);
    for slice in &slices {
        let part = LinearizationSearchInput::new(&constraints, CallsToLinearize::Slice(slice));
        if let DepthFirstSearchResult::NoOrder(_) =
            LinearizationSearch::new(&part, &[], SLICE_BUDGET).run()
        {
            return LinearizationResult::NoOrder(NonLinearizabilityProof::Slice(slice.clone()));
        }
    }
    let forced = InferredCallOutcomes::find(&constraints, &slices);
    constraints.apply_forced(&forced);
    let parts: Vec<LinearizationSearchInput<'_, '_, '_>> = slices
        .iter()
        .map(|slice| LinearizationSearchInput::new(&constraints, CallsToLinearize::Slice(slice)))
        .collect();
    let whole = LinearizationSearchInput::new(&constraints, CallsToLinearize::Whole);
    search_with_restarts(&whole, &parts, budget)
}

/// Runs the linearization search with a step limit, and restarts it whenever it reaches the limit. Each restart tries
/// the candidate calls in a different order.
///
/// Restarting helps because a search that makes a bad choice early can take more steps than many restarted searches
/// take together. As soon as one search finishes within its limit, its result is final.
fn search_with_restarts<'h>(
    whole: &LinearizationSearchInput<'_, '_, 'h>,
    parts: &[LinearizationSearchInput<'_, '_, 'h>],
    budget: Budget,
) -> LinearizationResult<'h> {
    let (mut steps_left, mut ordered) = (budget.steps, 0);
    for attempt in 0_u64.. {
        let steps = match attempt {
            0 => FIRST_ATTEMPT_STEPS,
            // Most restarts are short, and those of twice the length are half as frequent (a reordered Luby sequence).
            _ => RESTART_STEPS << attempt.trailing_zeros(),
        };
        let steps = steps.min(steps_left);
        let mut search =
            LinearizationSearch::new(whole, parts, Budget { steps, ..budget }).randomised(attempt);
        match search.run() {
            DepthFirstSearchResult::Order(order) => return LinearizationResult::Order(order),
            DepthFirstSearchResult::NoOrder(_) => {
                return LinearizationResult::NoOrder(NonLinearizabilityProof::Whole);
            }
            DepthFirstSearchResult::OverBudget(best) => {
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
    LinearizationResult::OverBudget { ordered, required }
}
