//! Minimises a counterexample: a set of calls that has no valid order (linearization).
//!
//! A call is removed by treating its outcome as unknown: it may have taken effect at any time after it was sent, or
//! never. This can only make an order easier to find. If there is still no order, the remaining calls contradict each
//! other. Each trial starts from scratch, because anything inferred from a response is invalid once that response is
//! dropped.
//!
//! Calls are removed for as long as the rest provably has no order. Finally, each remaining call is removed on its own.
//! If every such removal allows an order, the set is minimal, although a different, smaller set may exist.

use super::calls::{CallOutcomeForLinearization, ObservedCall, with_answers_of};
use super::order::{DepthFirstSearchResult, LinearizationSearch};
use super::problem::{
    CallOrderConstraints, ContradictionBetweenResponses, LinearizationSearchInput,
};
use super::slice::CallsOnOneUserOrRole;
use super::solve::{LinearizationResult, NonLinearizabilityProof, solve};
use super::state::CallsToLinearize;
use crate::linearizability::Budget;
use crate::record::operations::leaf_ops;
use crate::record::{Op, SimpleTokenSettings};
use std::collections::BTreeSet;

/// Minimum number of trial searches for which the minimiser's step budget must last. One trial may therefore use at
/// most the budget divided by this number.
const TRIALS_PER_BUDGET: u64 = 20;

/// Maximum number of steps in one trial search while a counterexample is minimised. If a few responses contradict each
/// other, the search usually shows this quickly. A longer search is not worth the time.
const TRIAL_STEPS_MAX: u64 = 300_000;

/// The evidence that a set of calls is not linearizable. It is used to explain a counterexample to the user.
#[derive(Clone, Debug)]
pub(super) enum NonLinearizabilityEvidence {
    /// The responses contradict each other directly, so no search was needed.
    Contradiction(ContradictionBetweenResponses),
    /// A single search tried every possible order of the calls, and none was valid.
    Search {
        /// Indices of the calls in the longest valid partial order that the search reached.
        deepest: Vec<usize>,
    },
    /// An earlier check proved that the calls are not linearizable, but the minimiser's own searches did not reproduce
    /// that proof. There is therefore no partial linearization to show to the user.
    Proved,
}

/// A set of calls that is not linearizable, after the calls that are not needed for the violation have been removed.
#[derive(Debug)]
pub(super) struct MinimisedCounterexample {
    /// Indices of the calls in the counterexample. The responses of all other calls are ignored.
    pub(super) set: BTreeSet<usize>,
    /// Whether the counterexample is known to be minimal. It is minimal if ignoring the response of any one of its
    /// calls makes the others linearizable.
    pub(super) is_minimal: bool,
    /// Indices of the login calls that issued the tokens used in the counterexample. The violation does not depend on
    /// these logins. They are shown because they help the user to understand why a token was wrongly accepted or
    /// rejected.
    pub(super) logins: BTreeSet<usize>,
    /// The evidence that the counterexample is not linearizable. The evidence covers the counterexample's calls, and
    /// also the login calls in `logins`.
    pub(super) refutation: NonLinearizabilityEvidence,
}

/// Reduces a non-linearizable set of calls to a small counterexample, by ignoring the responses that are not needed for
/// the violation.
pub(super) struct CounterexampleMinimiser<'c, 's, 'h> {
    calls: &'c [ObservedCall<'h>],
    rules: SimpleTokenSettings,
    scope: CallsToLinearize<'s, 'h>,
    budget: Budget,
    /// Number of search steps that the minimiser may still spend, in total, on its remaining trial searches.
    steps_left: u64,
    trial_steps: u64,
    /// The evidence that the current counterexample is not linearizable. It is replaced each time a trial shows that a
    /// set of calls is not linearizable.
    refutation: NonLinearizabilityEvidence,
}

/// Result of one trial during the minimisation of a counterexample. A trial ignores some of the responses, and searches
/// for a linearization that explains the others.
enum MinimisationTrialResult {
    Order,
    NoOrder(NonLinearizabilityEvidence),
    OverBudget,
}

/// Looks for one user or role whose calls are not linearizable on their own. Such a subset of the calls is called a
/// slice. The whole history must already be known not to be linearizable.
///
/// A slice has fewer calls than the whole history, so it is a better starting point for minimising the counterexample.
pub(super) fn find_slice_without_order<'h>(
    calls: &[ObservedCall<'h>],
    budget: Budget,
) -> Option<NonLinearizabilityProof<'h>> {
    let constraints = CallOrderConstraints::new(calls, |_| true).ok()?;
    let trial_budget = Budget {
        steps: TRIAL_STEPS_MAX.min(budget.steps / TRIALS_PER_BUDGET),
        ..budget
    };
    let has_no_order = |slice: &CallsOnOneUserOrRole<'h>| {
        let part = LinearizationSearchInput::new(&constraints, CallsToLinearize::Slice(slice));
        matches!(
            LinearizationSearch::new(&part, &[], trial_budget).run(),
            DepthFirstSearchResult::NoOrder(_)
        )
    };
    CallsOnOneUserOrRole::all(calls)
        .into_iter()
        .find(has_no_order)
        .map(NonLinearizabilityProof::Slice)
}

impl<'c, 's, 'h> CounterexampleMinimiser<'c, 's, 'h> {
    pub(super) fn new(
        calls: &'c [ObservedCall<'h>],
        rules: SimpleTokenSettings,
        proof: &'s NonLinearizabilityProof<'h>,
        budget: Budget,
    ) -> CounterexampleMinimiser<'c, 's, 'h> {
        let (scope, refutation) = match proof {
            NonLinearizabilityProof::Contradiction(found) => (
                CallsToLinearize::Whole,
                NonLinearizabilityEvidence::Contradiction(found.clone()),
            ),
            NonLinearizabilityProof::Slice(slice) => (
                CallsToLinearize::Slice(slice),
                NonLinearizabilityEvidence::Proved,
            ),
            NonLinearizabilityProof::Whole => {
                (CallsToLinearize::Whole, NonLinearizabilityEvidence::Proved)
            }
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

    /// Makes the counterexample as small as possible, until the search steps in the budget are used up.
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

    /// Returns the indices of all calls that have a known outcome. Serializable reads that the search leaves out are
    /// not included.
    fn answered(&self) -> BTreeSet<usize> {
        let is_informative = |id: &usize| {
            let call = &self.calls[*id];
            !call.is_local() && !matches!(call.result, CallOutcomeForLinearization::Unknown)
        };
        (0..self.calls.len()).filter(is_informative).collect()
    }

    /// Returns the indices of the answered calls that are probably involved in the violation. If these calls alone are
    /// not linearizable, the minimiser starts from them instead of from all calls.
    fn suspects(&self) -> BTreeSet<usize> {
        let answered = self.answered();
        let is_suspect = |id: &usize| match (&self.refutation, self.scope) {
            (
                NonLinearizabilityEvidence::Contradiction(
                    ContradictionBetweenResponses::UnwrittenPair { reader, key, .. },
                ),
                _,
            ) => id == reader || may_put(self.calls[*id].op, key),
            (
                NonLinearizabilityEvidence::Contradiction(
                    ContradictionBetweenResponses::SameRevision { first, second },
                ),
                _,
            )
            | (
                NonLinearizabilityEvidence::Contradiction(
                    ContradictionBetweenResponses::Backwards { first, second },
                ),
                _,
            ) => id == first || id == second,
            (_, CallsToLinearize::Slice(slice)) => slice.includes(&self.calls[*id], false),
            (_, CallsToLinearize::Whole) => true,
        };
        answered.into_iter().filter(is_suspect).collect()
    }

    /// Shrinks the counterexample `set` by removing several calls at a time. A chunk of calls is removed if the
    /// remaining calls are still not linearizable. The chunk size is halved in each round, down to a single call.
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

    /// Shrinks the counterexample `set` by removing one call at a time. A call is removed if the rest is still not
    /// linearizable. Returns the smaller set, and whether each of its calls was shown to be necessary.
    ///
    /// One pass over the calls is enough, because a necessary call stays necessary when other calls are removed.
    ///
    /// Each trial searches the whole history. A search over the calls of one user or role would not prove that a call
    /// is necessary, because those calls can be linearizable while the whole history is not.
    fn remove_single_calls(&mut self, mut set: BTreeSet<usize>) -> (BTreeSet<usize>, bool) {
        let mut is_minimal = true;
        for id in set.clone() {
            let mut smaller = set.clone();
            smaller.remove(&id);
            match self.trial(&smaller, CallsToLinearize::Whole) {
                MinimisationTrialResult::Order => {}
                MinimisationTrialResult::NoOrder(refutation) => {
                    (set, self.scope, self.refutation) =
                        (smaller, CallsToLinearize::Whole, refutation);
                }
                MinimisationTrialResult::OverBudget => is_minimal &= self.has_order(&smaller),
            }
            if self.steps_left == 0 {
                return (set, false);
            }
        }
        (set, is_minimal)
    }

    /// Returns the index of the login call that issued the token which the call `id` presents.
    ///
    /// Returns `None` if there is no such login. Also returns `None` if the search covers only one user or role, and
    /// the call `id` was not made by that user.
    fn login_of(&self, id: usize) -> Option<usize> {
        let call = &self.calls[id];
        let knows = match self.scope {
            CallsToLinearize::Whole => true,
            CallsToLinearize::Slice(slice) => slice.tracks_caller(call),
        };
        let login = call.token.filter(|_| knows)?;
        let is_issuer = |call: &ObservedCall<'_>| {
            call.number == login && matches!(call.result, CallOutcomeForLinearization::Done(_))
        };
        self.calls.iter().position(is_issuer)
    }

    /// Shrinks the counterexample `set` by removing the calls that returned last. With the calls sorted by return time,
    /// the result is the shortest prefix that is still not linearizable.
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

    /// Returns whether the responses of the calls in `set` are proved to contradict each other, so that no
    /// linearization exists. The responses of all other calls are ignored. Returns false if the search reaches its step
    /// limit.
    fn contradicts(&mut self, set: &BTreeSet<usize>) -> bool {
        match self.trial(set, self.scope) {
            MinimisationTrialResult::NoOrder(refutation) => {
                self.refutation = refutation;
                true
            }
            MinimisationTrialResult::Order | MinimisationTrialResult::OverBudget => false,
        }
    }

    /// Returns whether `solve` finds a linearization when only the calls in `set` keep their responses. `solve` is
    /// slower than the single search that `trial` runs, but it reaches a result more often.
    fn has_order(&mut self, set: &BTreeSet<usize>) -> bool {
        let budget = self.trial_budget();
        self.steps_left = self.steps_left.saturating_sub(budget.steps);
        let calls = with_answers_of(self.calls, set, self.rules);
        matches!(
            solve(&calls, |_| true, budget),
            LinearizationResult::Order(_)
        )
    }

    fn trial_budget(&self) -> Budget {
        Budget {
            steps: self.steps_left.min(self.trial_steps),
            ..self.budget
        }
    }

    /// Runs one search for a linearization in which only the calls in `set` keep their responses. Every other call is
    /// treated as if its outcome were unknown.
    fn trial(
        &mut self,
        set: &BTreeSet<usize>,
        scope: CallsToLinearize<'s, 'h>,
    ) -> MinimisationTrialResult {
        // Charge for building the problem as well.
        self.steps_left = self.steps_left.saturating_sub(self.calls.len() as u64);
        let calls = with_answers_of(self.calls, set, self.rules);
        let constraints = match CallOrderConstraints::new(&calls, |_| true) {
            Ok(constraints) => constraints,
            Err(contradiction) => {
                return MinimisationTrialResult::NoOrder(
                    NonLinearizabilityEvidence::Contradiction(contradiction),
                );
            }
        };
        let problem = LinearizationSearchInput::new(&constraints, scope);
        let mut search = LinearizationSearch::new(&problem, &[], self.trial_budget());
        let found = search.run();
        self.steps_left = self.steps_left.saturating_sub(search.steps());
        match found {
            DepthFirstSearchResult::NoOrder(deepest) => {
                MinimisationTrialResult::NoOrder(NonLinearizabilityEvidence::Search { deepest })
            }
            DepthFirstSearchResult::Order(_) => MinimisationTrialResult::Order,
            DepthFirstSearchResult::OverBudget(_) => MinimisationTrialResult::OverBudget,
        }
    }
}

/// Returns whether `op` can write a value to the key named `to`. For a transaction, both branches are considered.
fn may_put(op: &Op, to: &str) -> bool {
    leaf_ops(op).any(|op| matches!(op, Op::Put { key, .. } if key == to))
}
