//! Minimises a counterexample: a set of calls that has no valid order (linearization).
//!
//! A call is removed by treating its outcome as unknown: it may have taken effect at any time after it was sent, or
//! never. This can only make an order easier to find. If there is still no order, the remaining calls contradict each
//! other. Each trial starts from scratch, because anything inferred from a response is invalid once that response is
//! dropped.
//!
//! Calls are removed for as long as the rest provably has no order. Finally, each remaining call is removed on its own.
//! If every such removal allows an order, the set is minimal, although a different, smaller set may exist.

use super::calls::{CallResult, ObservedCall, with_answers_of};
use super::order::{OrderResult, OrderSearch};
use super::problem::{OrderConstraints, OrderSearchInput, ResponseContradiction};
use super::slice::UserOrRoleSlice;
use super::solve::{NoOrderProof, SolveResult, solve};
use super::state::SearchScope;
use crate::linearizability::Budget;
use crate::record::{Op, TokenRules};
use std::collections::BTreeSet;

/// Divisor of the step budget: one trial search during minimisation may use at most the total divided by this number.
const TRIALS_PER_BUDGET: u64 = 20;

/// Maximum number of steps of one trial search during minimisation. A contradiction among a few responses is either
/// found quickly or not worth the time.
const TRIAL_STEPS_MAX: u64 = 300_000;

/// The way in which a set of calls was shown to have no valid order.
#[derive(Clone, Debug)]
pub(super) enum NoOrderReason {
    /// The responses contradict each other directly, so no search was needed.
    Contradiction(ResponseContradiction),
    /// One exhaustive search found no valid order of the calls.
    Search {
        /// Indices of the calls in the longest valid partial order that the search reached.
        deepest: Vec<usize>,
    },
    /// The calls are known to have no valid order, but no single search showed it, so there is no longest partial order
    /// to report.
    Proved,
}

/// A minimised set of calls that has no valid order.
#[derive(Debug)]
pub(super) struct MinimisedCounterexample {
    /// Indices of the calls in the counterexample. The responses of all other calls are ignored.
    pub(super) set: BTreeSet<usize>,
    /// Whether the counterexample is minimal: ignoring the response of any one of its calls makes a valid order
    /// possible.
    pub(super) is_minimal: bool,
    /// Logins that issued the tokens of the counterexample's calls. The contradiction does not depend on these logins,
    /// but they help a person to understand why a token was wrongly accepted or rejected.
    pub(super) logins: BTreeSet<usize>,
    /// The way in which the counterexample's calls, together with their logins, were shown to have no valid order.
    pub(super) refutation: NoOrderReason,
}

/// Shrinks a set of calls that has no valid order to a small counterexample.
pub(super) struct CounterexampleMinimiser<'c, 's, 'h> {
    calls: &'c [ObservedCall<'h>],
    rules: TokenRules,
    scope: SearchScope<'s, 'h>,
    budget: Budget,
    /// Number of search steps that remain for all further trials of the minimisation.
    steps_left: u64,
    trial_steps: u64,
    /// The way in which the latest candidate counterexample was shown to have no valid order.
    refutation: NoOrderReason,
}

/// Result of searching for a valid order when only a subset of the responses is kept.
enum TrialSearchResult {
    Order,
    NoOrder(NoOrderReason),
    OverBudget,
}

/// Looks for an auth slice (the calls that concern one user or role) that has no valid order, in a history that is
/// known to have none. A slice is a better start for minimisation, because it has fewer calls.
pub(super) fn find_slice_without_order<'h>(
    calls: &[ObservedCall<'h>],
    budget: Budget,
) -> Option<NoOrderProof<'h>> {
    let constraints = OrderConstraints::new(calls, |_| true).ok()?;
    let trial_budget = Budget {
        steps: TRIAL_STEPS_MAX.min(budget.steps / TRIALS_PER_BUDGET),
        ..budget
    };
    let has_no_order = |slice: &UserOrRoleSlice<'h>| {
        let part = OrderSearchInput::new(&constraints, SearchScope::Slice(slice));
        matches!(
            OrderSearch::new(&part, &[], trial_budget).run(),
            OrderResult::NoOrder(_)
        )
    };
    UserOrRoleSlice::all(calls)
        .into_iter()
        .find(has_no_order)
        .map(NoOrderProof::Slice)
}

impl<'c, 's, 'h> CounterexampleMinimiser<'c, 's, 'h> {
    /// Creates a minimiser for calls that `proof` has shown to have no valid order.
    pub(super) fn new(
        calls: &'c [ObservedCall<'h>],
        rules: TokenRules,
        proof: &'s NoOrderProof<'h>,
        budget: Budget,
    ) -> CounterexampleMinimiser<'c, 's, 'h> {
        let (scope, refutation) = match proof {
            NoOrderProof::Contradiction(found) => (
                SearchScope::Whole,
                NoOrderReason::Contradiction(found.clone()),
            ),
            NoOrderProof::Slice(slice) => (SearchScope::Slice(slice), NoOrderReason::Proved),
            NoOrderProof::Whole => (SearchScope::Whole, NoOrderReason::Proved),
        };
        CounterexampleMinimiser {
            calls,
            rules,
            scope,
            budget,
            steps_left: budget.steps,
            trial_steps: budget.steps,
            refutation,
        }
    }

    /// Minimises the counterexample as far as the step budget allows.
    pub(super) fn run(mut self) -> MinimisedCounterexample {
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
        MinimisedCounterexample {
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

    /// Returns the answered calls that are probably involved in the contradiction. Minimisation tries to start from
    /// these.
    fn suspects(&self) -> BTreeSet<usize> {
        let answered = self.answered();
        let is_suspect = |id: &usize| match (&self.refutation, self.scope) {
            (
                NoOrderReason::Contradiction(ResponseContradiction::UnwrittenPair {
                    reader,
                    key,
                    ..
                }),
                _,
            ) => id == reader || may_put(self.calls[*id].op, key),
            (
                NoOrderReason::Contradiction(ResponseContradiction::SameRevision { first, second }),
                _,
            )
            | (
                NoOrderReason::Contradiction(ResponseContradiction::Backwards { first, second }),
                _,
            ) => id == first || id == second,
            (_, SearchScope::Slice(slice)) => slice.includes(&self.calls[*id], false),
            (_, SearchScope::Whole) => true,
        };
        answered.into_iter().filter(is_suspect).collect()
    }

    /// Removes chunks of calls from `set` as long as the rest still has no valid order. The chunk size is halved in
    /// each round, down to single calls.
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
    /// One round is enough: a call that is necessary now stays necessary when other responses are dropped. Each trial
    /// searches the whole history, because a valid order for the calls of one user or role does not imply one for all
    /// calls.
    fn remove_single_calls(&mut self, mut set: BTreeSet<usize>) -> (BTreeSet<usize>, bool) {
        let mut is_minimal = true;
        for id in set.clone() {
            let mut smaller = set.clone();
            smaller.remove(&id);
            match self.trial(&smaller, SearchScope::Whole) {
                TrialSearchResult::Order => {}
                TrialSearchResult::NoOrder(refutation) => {
                    (set, self.scope, self.refutation) = (smaller, SearchScope::Whole, refutation);
                }
                TrialSearchResult::OverBudget => is_minimal &= self.has_order(&smaller),
            }
            if self.steps_left == 0 {
                return (set, false);
            }
        }
        (set, is_minimal)
    }

    /// Returns the index of the login that issued the token of the call `id`. Returns `None` if there is none, or if
    /// the search is limited to the calls of another user or of a role.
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

    /// Sorts the calls in `set` by return time, and returns the shortest prefix that still has no valid order.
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
            TrialSearchResult::NoOrder(refutation) => {
                self.refutation = refutation;
                true
            }
            TrialSearchResult::Order | TrialSearchResult::OverBudget => false,
        }
    }

    /// Returns whether `solve` finds a valid order for the responses in `set`. It is slower than one trial search, but
    /// decides more cases.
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
    fn trial(&mut self, set: &BTreeSet<usize>, scope: SearchScope<'s, 'h>) -> TrialSearchResult {
        // Charge for building the problem as well.
        self.steps_left = self.steps_left.saturating_sub(self.calls.len() as u64);
        let calls = with_answers_of(self.calls, set, self.rules);
        let constraints = match OrderConstraints::new(&calls, |_| true) {
            Ok(constraints) => constraints,
            Err(contradiction) => {
                return TrialSearchResult::NoOrder(NoOrderReason::Contradiction(contradiction));
            }
        };
        let problem = OrderSearchInput::new(&constraints, scope);
        let mut search = OrderSearch::new(&problem, &[], self.trial_budget());
        let found = search.run();
        self.steps_left = self.steps_left.saturating_sub(search.steps());
        match found {
            OrderResult::NoOrder(deepest) => {
                TrialSearchResult::NoOrder(NoOrderReason::Search { deepest })
            }
            OrderResult::Order(_) => TrialSearchResult::Order,
            OrderResult::OverBudget(_) => TrialSearchResult::OverBudget,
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
