//! Minimises a set of calls that has no valid order.
//!
//! A call is removed by treating its outcome as unknown: it may have taken effect at any time after it was sent, or
//! never. This only makes an order easier to find, so if there is still none, the remaining calls contradict each
//! other. Nothing from the original proof is reused, because conclusions from a response are invalid once it is
//! dropped.
//!
//! Calls are removed for as long as the rest provably has no order. Finally, each remaining call is removed on its own.
//! If every such removal allows an order, the set is minimal, although a different, smaller set may exist.

use super::calls::{CallResult, ObservedCall, with_answers_of};
use super::order::{OrderResult, OrderSearch};
use super::problem::{Contradiction, OrderConstraints, OrderProblem};
use super::slice::AuthSlice;
use super::solve::{NoOrderProof, SolveResult, solve};
use super::state::SearchScope;
use crate::linearizability::Budget;
use crate::record::{Op, TokenRules};
use std::collections::BTreeSet;

/// Number of inconclusive trial searches that would use up the whole budget.
const TRIALS_PER_BUDGET: u64 = 20;

/// Maximum number of steps of one trial search. A contradiction among a few responses is either found quickly or not
/// worth the time.
const TRIAL_STEPS_MAX: u64 = 300_000;

/// Evidence that a set of calls has no valid order.
#[derive(Clone, Debug)]
pub(super) enum Refutation {
    /// The responses contradict each other without a search.
    Contradiction(Contradiction),
    /// A single search found no order.
    Search {
        /// The longest valid prefix of an order.
        deepest: Vec<usize>,
    },
    /// The proof needed more than a single search, so the longest valid prefix is unknown.
    Proved,
}

/// A minimised set of calls that has no valid order.
#[derive(Debug)]
pub(super) struct MinimisedSet {
    /// The calls whose responses are kept.
    pub(super) set: BTreeSet<usize>,
    /// Whether a valid order was found after dropping the response of any single call.
    pub(super) is_minimal: bool,
    /// Logins that issued the tokens of the calls in the set. The proof does not need their responses, but a reader
    /// needs them to understand a wrong decision about a token.
    pub(super) logins: BTreeSet<usize>,
    /// Evidence that the set, together with the logins, has no order.
    pub(super) refutation: Refutation,
}

/// State of the minimisation of a set of calls.
pub(super) struct SetMinimiser<'c, 's, 'h> {
    calls: &'c [ObservedCall<'h>],
    rules: TokenRules,
    scope: SearchScope<'s, 'h>,
    budget: Budget,
    /// Remaining steps for all trial searches. `trial_steps` is the limit for a single trial.
    steps_left: u64,
    trial_steps: u64,
    /// Evidence for the last set that was shown to have no order.
    refutation: Refutation,
}

/// Result of a trial search over a subset of the responses.
enum SubsetResult {
    Order,
    NoOrder(Refutation),
    OverBudget,
}

/// Searches for a slice that has no order, given that the whole history has none. A slice is faster to search and has
/// fewer calls.
pub(super) fn find_slice_without_order<'h>(
    calls: &[ObservedCall<'h>],
    budget: Budget,
) -> Option<NoOrderProof<'h>> {
    let constraints = OrderConstraints::new(calls, |_| true).ok()?;
    let trial_budget = Budget {
        steps: TRIAL_STEPS_MAX.min(budget.steps / TRIALS_PER_BUDGET),
        ..budget
    };
    let has_no_order = |slice: &AuthSlice<'h>| {
        let part = OrderProblem::new(&constraints, SearchScope::Slice(slice));
        matches!(
            OrderSearch::new(&part, &[], trial_budget).run(),
            OrderResult::NoOrder(_)
        )
    };
    AuthSlice::all(calls)
        .into_iter()
        .find(has_no_order)
        .map(NoOrderProof::Slice)
}

impl<'c, 's, 'h> SetMinimiser<'c, 's, 'h> {
    /// Creates a minimiser for calls that `proof` has shown to have no valid order.
    pub(super) fn new(
        calls: &'c [ObservedCall<'h>],
        rules: TokenRules,
        proof: &'s NoOrderProof<'h>,
        budget: Budget,
    ) -> SetMinimiser<'c, 's, 'h> {
        let (scope, refutation) = match proof {
            NoOrderProof::Contradiction(found) => {
                (SearchScope::Whole, Refutation::Contradiction(found.clone()))
            }
            NoOrderProof::Slice(slice) => (SearchScope::Slice(slice), Refutation::Proved),
            NoOrderProof::Whole => (SearchScope::Whole, Refutation::Proved),
        };
        SetMinimiser {
            calls,
            rules,
            scope,
            budget,
            steps_left: budget.steps,
            trial_steps: budget.steps,
            refutation,
        }
    }

    /// Minimises the set as far as the budget allows.
    pub(super) fn run(mut self) -> MinimisedSet {
        let mut set = self.answered();
        let starting_sets = [self.suspects(), set.clone()];
        let start = starting_sets
            .into_iter()
            .find(|start| self.contradicts(start));
        (self.steps_left, self.trial_steps) = (
            self.budget.steps,
            TRIAL_STEPS_MAX.min(self.budget.steps / TRIALS_PER_BUDGET),
        );
        let mut is_minimal = false;
        // If a single search cannot reproduce the proof, all responses are kept.
        if let Some(start) = start {
            set = self.shortest_failing_prefix(start);
            set = self.remove_chunks(set);
            self.steps_left = self.budget.steps;
            (set, is_minimal) = self.remove_single_calls(set);
        }
        let logins = set.iter().filter_map(|id| self.login_of(*id));
        let logins: BTreeSet<usize> = logins.filter(|login| !set.contains(login)).collect();
        // Search once more, to get the longest valid prefix for the explanation.
        self.steps_left = self.budget.steps;
        self.contradicts(&set.union(&logins).copied().collect());
        MinimisedSet {
            set,
            is_minimal,
            logins,
            refutation: self.refutation,
        }
    }

    /// Returns all calls whose responses constrain the search.
    fn answered(&self) -> BTreeSet<usize> {
        let is_informative = |id: &usize| {
            let call = &self.calls[*id];
            !call.is_local() && !matches!(call.result, CallResult::Unknown)
        };
        (0..self.calls.len()).filter(is_informative).collect()
    }

    /// Returns the answered calls on which the proof probably depends.
    fn suspects(&self) -> BTreeSet<usize> {
        let answered = self.answered();
        let is_suspect = |id: &usize| match (&self.refutation, self.scope) {
            (Refutation::Contradiction(Contradiction::UnwrittenPair { reader, key, .. }), _) => {
                id == reader || may_put(self.calls[*id].op, key)
            }
            (Refutation::Contradiction(Contradiction::SameRevision { first, second }), _)
            | (Refutation::Contradiction(Contradiction::Backwards { first, second }), _) => {
                id == first || id == second
            }
            (_, SearchScope::Slice(slice)) => slice.includes(&self.calls[*id], false),
            (_, SearchScope::Whole) => true,
        };
        answered.into_iter().filter(is_suspect).collect()
    }

    /// Removes ever smaller chunks, down to single calls, while the set still has no valid order.
    fn remove_chunks(&mut self, mut set: BTreeSet<usize>) -> BTreeSet<usize> {
        let mut size = set.len().div_ceil(2);
        loop {
            let before = set.len();
            let ids: Vec<usize> = set.iter().rev().copied().collect();
            for chunk in ids.chunks(size.max(1)) {
                let mut smaller = set.clone();
                for id in chunk {
                    smaller.remove(id);
                }
                if !smaller.is_empty() && self.contradicts(&smaller) {
                    set = smaller;
                }
            }
            if self.steps_left == 0 || size <= 1 && set.len() == before {
                return set;
            }
            size = size.div_ceil(2);
        }
    }

    /// Tries to remove each call on its own. Also returns whether every remaining call was shown to be necessary.
    ///
    /// One round is enough, because a set that has an order still has one with fewer responses. The trials search the
    /// whole history, because an order for a slice does not imply an order for the whole.
    fn remove_single_calls(&mut self, mut set: BTreeSet<usize>) -> (BTreeSet<usize>, bool) {
        let mut is_minimal = true;
        for id in set.clone() {
            let mut smaller = set.clone();
            smaller.remove(&id);
            match self.trial(&smaller, SearchScope::Whole) {
                SubsetResult::Order => {}
                SubsetResult::NoOrder(refutation) => {
                    (set, self.scope, self.refutation) = (smaller, SearchScope::Whole, refutation);
                }
                SubsetResult::OverBudget => is_minimal &= self.has_order(&smaller),
            }
            if self.steps_left == 0 {
                return (set, false);
            }
        }
        (set, is_minimal)
    }

    /// Returns the login that issued a call's token, if the scope covers the token's user.
    fn login_of(&self, id: usize) -> Option<usize> {
        let call = &self.calls[id];
        let knows = match self.scope {
            SearchScope::Whole => true,
            SearchScope::Slice(slice) => slice.tracks_caller(call),
        };
        let login = call.token.filter(|_| knows)?;
        let is_issuer = |call: &ObservedCall<'_>| {
            call.number == login && matches!(call.result, CallResult::Done(_))
        };
        self.calls.iter().position(is_issuer)
    }

    /// Returns the shortest prefix of the set, by return time, that has no valid order.
    fn shortest_failing_prefix(&mut self, set: BTreeSet<usize>) -> BTreeSet<usize> {
        let mut ends: Vec<usize> = set.iter().map(|id| self.calls[*id].ended).collect();
        ends.sort_unstable();
        let (mut low, mut high) = (0, ends.len().saturating_sub(1));
        let prefix_up_to = |this: &Self, at: usize| -> BTreeSet<usize> {
            let early = set.iter().copied();
            early
                .filter(|id| this.calls[*id].ended <= ends[at])
                .collect()
        };
        while low < high {
            let middle = low.midpoint(high);
            let prefix = prefix_up_to(self, middle);
            if self.contradicts(&prefix) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        ends.get(high)
            .map_or_else(|| set.clone(), |_| prefix_up_to(self, high))
    }

    /// Returns whether the responses in `set` alone provably have no valid order.
    fn contradicts(&mut self, set: &BTreeSet<usize>) -> bool {
        match self.trial(set, self.scope) {
            SubsetResult::NoOrder(refutation) => {
                self.refutation = refutation;
                true
            }
            SubsetResult::Order | SubsetResult::OverBudget => false,
        }
    }

    /// Returns whether the full solver, which also uses slices, finds an order for the responses in `set`.
    fn has_order(&mut self, set: &BTreeSet<usize>) -> bool {
        let budget = self.trial_budget();
        self.steps_left = self.steps_left.saturating_sub(budget.steps);
        let calls = with_answers_of(self.calls, set, self.rules);
        matches!(solve(&calls, |_| true, budget), SolveResult::Order(_))
    }

    fn trial_budget(&self) -> Budget {
        Budget {
            steps: self.steps_left.min(self.trial_steps),
            ..self.budget
        }
    }

    /// Searches for an order that explains the responses in `set`, treating all other outcomes as unknown.
    fn trial(&mut self, set: &BTreeSet<usize>, scope: SearchScope<'s, 'h>) -> SubsetResult {
        // Charge for building the problem as well.
        self.steps_left = self.steps_left.saturating_sub(self.calls.len() as u64);
        let calls = with_answers_of(self.calls, set, self.rules);
        let constraints = match OrderConstraints::new(&calls, |_| true) {
            Ok(constraints) => constraints,
            Err(contradiction) => {
                return SubsetResult::NoOrder(Refutation::Contradiction(contradiction));
            }
        };
        let problem = OrderProblem::new(&constraints, scope);
        let mut search = OrderSearch::new(&problem, &[], self.trial_budget());
        let found = search.run();
        self.steps_left = self.steps_left.saturating_sub(search.steps());
        match found {
            OrderResult::NoOrder(deepest) => SubsetResult::NoOrder(Refutation::Search { deepest }),
            OrderResult::Order(_) => SubsetResult::Order,
            OrderResult::OverBudget(_) => SubsetResult::OverBudget,
        }
    }
}

/// Returns whether the operation may put a value at the key `to`.
fn may_put(op: &Op, to: &str) -> bool {
    match op {
        Op::Put { key, .. } => key == to,
        Op::Txn {
            success, failure, ..
        } => success.iter().chain(failure).any(|op| may_put(op, to)),
        _ => false,
    }
}
