//! Searches for a linearization of a history: an order of its calls that explains all responses. Only the clients'
//! observations are used.
//!
//! The search reads neither the raft log nor the events that members recorded. It is the only check for histories
//! without such events, and a cross-check for all other histories.
//!
//! Stages:
//! - [`calls`] extracts the calls and their responses.
//! - [`problem`] determines which calls must be in the order and between which events, using [`facts`] about keys.
//! - [`mod@slice`] splits off auth slices: the calls that concern one user or role. Contradictions show soonest there.
//! - [`forced_calls`] uses those slices to find calls of unknown outcome that must have taken effect.
//! - [`order`] runs one search, and [`mod@solve`] restarts it with the candidates in different orders.
//! - [`state`] decides whether a response is correct in a given state.
//! - [`local_reads`] checks serializable reads, which may be stale.
//! - [`minimise`] minimises a counterexample, and [`explain`] describes it.
//! - [`verdicts`] turns the result into a verdict.

mod calls;
mod explain;
mod facts;
mod forced_calls;
mod local_reads;
mod minimise;
mod order;
mod problem;
mod slice;
mod solve;
mod state;
mod verdicts;

#[cfg(test)]
mod tests;

pub(crate) use calls::CallFactsFromOtherCheckers;
pub use explain::NonLinearizabilityExplanation;
pub(crate) use verdicts::{
    check_client_only, check_order, check_unanswered, cross_check, finds_order_quickly,
    is_client_only,
};

pub use crate::linearizability::Budget;

use crate::record::History;
use solve::{LinearizationResult, solve};

/// Result of searching for a linearization of a history: an order of its calls that explains all responses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SearchOutcome {
    /// The search found an order of the calls that explains every response.
    Ordered,
    /// The search found a linearization, but the response of one serializable read does not fit it. This does not prove
    /// a violation, because a different linearization might explain the read.
    Misfit {
        /// Call number of the serializable read whose response is not explained.
        call: u64,
        /// One sentence for the user that explains why the call is a problem for the search.
        sentence: String,
    },
    /// No order of the calls explains all responses, so the history is not linearizable.
    Impossible(NonLinearizabilityExplanation),
    /// The question of linearizability remains open, because the search reached its limit on steps or on stored states.
    Open {
        /// Largest number of calls that the search managed to put in a valid order. A complete linearization needs the
        /// number of calls given in `required`.
        ordered: usize,
        /// Number of calls that a complete linearization must contain.
        required: usize,
    },
    /// The search cannot interpret one of the calls in the history. There are two possible reasons. The call failed
    /// with an error that the model does not know, or the call's result depends on something that clients cannot see,
    /// such as the expiry of a lease.
    Unreadable {
        /// Call number of the call that the search does not support.
        call: u64,
        /// One sentence for the user that explains why the call is a problem for the search.
        sentence: String,
    },
}

/// Searches for a linearization of `history`, which is an order of its calls that explains all responses. The caller
/// must already have checked that the history is well formed.
pub fn find_order(history: &History, budget: Budget) -> SearchOutcome {
    find_order_assuming(history, &CallFactsFromOtherCheckers::default(), budget)
}

/// Searches for a linearization like [`find_order`], but relies on the facts about calls in `assumptions` without
/// checking them.
fn find_order_assuming(
    history: &History,
    assumptions: &CallFactsFromOtherCheckers,
    budget: Budget,
) -> SearchOutcome {
    let mut calls = match calls::read(history) {
        Ok(calls) => calls,
        Err(unsupported) => {
            let (call, sentence) = (unsupported.call, unsupported.sentence);
            return SearchOutcome::Unreadable { call, sentence };
        }
    };
    assumptions.apply_to(&mut calls);
    let order = match solve(&calls, |_| true, budget) {
        LinearizationResult::Order(order) => order,
        LinearizationResult::NoOrder(proof) => {
            let rules = history.header.tokens;
            return SearchOutcome::Impossible(explain::explain(&calls, rules, &proof, budget));
        }
        LinearizationResult::OverBudget { ordered, required } => {
            return SearchOutcome::Open { ordered, required };
        }
    };
    let Some(read) = local_reads::find_unexplained_read(&mut calls, &order, budget) else {
        return SearchOutcome::Ordered;
    };
    SearchOutcome::Misfit {
        call: calls[read].number,
        sentence: format!(
            "{} matches no state that its member can have had, given the order found for the other calls",
            explain::describe_call(&calls[read])
        ),
    }
}
