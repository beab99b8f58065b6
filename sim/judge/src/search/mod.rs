//! Searches for an order of a history's calls that explains all responses, using only the clients' observations.
//!
//! The search reads neither the log nor any member's records. It is the only check for histories without such records,
//! and a cross-check for the others.
//!
//! Stages:
//! - [`calls`] extracts the calls and their responses.
//! - [`problem`] determines which calls must be placed and between which events, using [`facts`] about keys.
//! - [`mod@slice`] selects the calls that concern one user or role, where contradictions show soonest.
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

pub mod workload;

pub use explain::Explanation;
pub(crate) use verdicts::{check_client_only, cross_check, is_client_only};

#[expect(deprecated, reason = "earlier releases had these paths")]
pub use crate::deprecated::settle;
pub use crate::linearizability::Budget;

use crate::record::History;
use solve::{SolveResult, solve};

pub use crate::deprecated::search_aliases::*;

/// Result of searching a history for a valid order of its calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SearchOutcome {
    /// An order explains every response.
    Ordered,
    /// The order that was found explains every response except that of a serializable read. Another order might explain
    /// it.
    Misfit {
        /// Number of the unexplained read.
        call: u64,
        /// One-sentence description of the problem.
        sentence: String,
    },
    /// No order explains all responses.
    Impossible(Explanation),
    /// The budget ran out before the search finished.
    Open {
        /// Largest number of required calls that could be ordered.
        ordered: usize,
        /// Number of calls that had to be ordered.
        required: usize,
    },
    /// The history has a call that the search does not support: its error is unknown to the model, or its result
    /// depends on more than client calls.
    Unreadable {
        /// Number of the unsupported call.
        call: u64,
        /// One-sentence description of the problem.
        sentence: String,
    },
}

/// Searches for an order of the calls that explains all responses. The history must already have passed validation.
pub fn find_order(history: &History, budget: Budget) -> SearchOutcome {
    let mut calls = match calls::read(history) {
        Ok(calls) => calls,
        Err(unsupported) => {
            let (call, sentence) = (unsupported.call, unsupported.sentence);
            return SearchOutcome::Unreadable { call, sentence };
        }
    };
    let order = match solve(&calls, |_| true, budget) {
        SolveResult::Order(order) => order,
        SolveResult::NoOrder(proof) => {
            let rules = history.header.tokens;
            return SearchOutcome::Impossible(explain::explain(&calls, rules, &proof, budget));
        }
        SolveResult::OverBudget { ordered, required } => {
            return SearchOutcome::Open { ordered, required };
        }
    };
    let Some(read) = local_reads::find_unexplained_read(&mut calls, &order, budget) else {
        return SearchOutcome::Ordered;
    };
    SearchOutcome::Misfit {
        call: calls[read].number,
        sentence: format!(
            "{} shows no state that its member can have had, given the order found for the other calls",
            explain::describe_call(&calls[read])
        ),
    }
}
