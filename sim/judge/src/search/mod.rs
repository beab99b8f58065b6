//! Whether any order of a history's calls explains what clients were told, from what clients saw alone: neither the log
//! nor any member's word is read. So it judges histories that have nothing else, and it is a second opinion on those that
//! have.
//!
//! Stages: [`calls`] reads what clients saw; [`problem`] says which calls must have a place and between which events, with
//! the help of [`facts`] about keys; [`mod@slice`] cuts out what concerns one user or one role, where a contradiction shows
//! soonest, and [`forced`] finds there what must have happened; [`order`] searches, and [`mod@solve`] has it search again and
//! again with the alternatives in another order; [`state`] says what is right where; [`local`] looks at reads that need not be up to date; [`shrink`]
//! finds few calls that have no order already, and [`explain`] says in words why; [`opinion`] is what the judge asks.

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

/// What a search says of a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Settled {
    /// An order explains every answer.
    Ordered,
    /// An order explains every answer but that of a read of a member's own state, for which another might do.
    Misfit {
        /// The read.
        call: u64,
        /// What is wrong, in a sentence.
        sentence: String,
    },
    /// No order does.
    Impossible(Explanation),
    /// The budget ran out first.
    Open {
        /// Most calls that could be put in order.
        ordered: usize,
        /// How many had to be.
        required: usize,
    },
    /// An answer that no rule knows, or a call whose effect others than clients decide.
    Unreadable {
        /// The call.
        call: u64,
        /// What is wrong, in a sentence.
        sentence: String,
    },
}

/// Settles a history that the judge has read without finding it defective.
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
