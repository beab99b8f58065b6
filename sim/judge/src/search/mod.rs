//! Searches for an order of a history's calls that explains all responses, using only the clients' observations.
//!
//! The search reads neither the log nor any member's records. It is the only check for histories without such records,
//! and a cross-check for the others.
//!
//! Stages:
//! - [`calls`] extracts the calls and their responses.
//! - [`problem`] determines which calls must be placed and between which events, using [`facts`] about keys.
//! - [`mod@slice`] selects the calls that concern one user or role, where contradictions show soonest.
//! - [`forced`] uses those slices to find calls of unknown outcome that must have taken effect.
//! - [`order`] runs one search, and [`mod@solve`] restarts it with the candidates in different orders.
//! - [`state`] decides whether a response is correct in a given state.
//! - [`local`] checks serializable reads, which may be stale.
//! - [`shrink`] minimises a counterexample, and [`explain`] describes it.
//! - [`opinion`] turns the result into a verdict.

mod calls;
mod explain;
mod facts;
mod forced;
mod local;
mod opinion;
mod order;
mod problem;
mod shrink;
mod slice;
mod solve;
mod state;

#[cfg(test)]
mod tests;

pub mod workload;

pub use explain::Explanation;
pub(crate) use opinion::{is_bare, judge_alone, second};

#[expect(deprecated, reason = "earlier releases had these paths")]
pub use crate::deprecated::settle;
pub use crate::linearizability::Budget;

use crate::record::History;
use solve::{Solved, solve};

/// Result of searching a history for a valid order of its calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Settled {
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
pub fn find_order(history: &History, budget: Budget) -> Settled {
    let mut calls = match calls::read(history) {
        Ok(calls) => calls,
        Err(unreadable) => {
            let (call, sentence) = (unreadable.call, unreadable.sentence);
            return Settled::Unreadable { call, sentence };
        }
    };
    let order = match solve(&calls, |_| true, budget) {
        Solved::Order(order) => order,
        Solved::Nothing(proof) => {
            let rules = history.header.tokens;
            return Settled::Impossible(explain::explain(&calls, rules, &proof, budget));
        }
        Solved::OverBudget { ordered, required } => return Settled::Open { ordered, required },
    };
    let Some(read) = local::unexplained(&mut calls, &order, budget) else {
        return Settled::Ordered;
    };
    Settled::Misfit {
        call: calls[read].number,
        sentence: format!(
            "an order of the calls explains every other answer, but {} shows no state that it passes through in time",
            explain::call(&calls[read])
        ),
    }
}
