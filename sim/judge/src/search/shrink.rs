//! Minimises a set of calls that has no valid order.
//!
//! A call is removed by treating its outcome as unknown: it may have taken effect at any time after it was sent, or
//! never. This only makes an order easier to find, so if there is still none, the remaining calls contradict each
//! other. Nothing from the original proof is reused, because conclusions from a response are invalid once it is
//! dropped.
//!
//! Calls are removed for as long as the rest provably has no order. Finally, each remaining call is removed on its own.
//! If every such removal allows an order, the set is minimal, although a different, smaller set may exist.

use super::calls::{Call, Told, with_answers_of};
use super::order::{Found, Search};
use super::problem::{Contradiction, Ground, Problem};
use super::slice::Slice;
use super::solve::{Proof, Solved, solve};
use super::state::Scope;
use crate::linearizability::Budget;
use crate::record::{Op, TokenRules};
use std::collections::BTreeSet;

/// Number of inconclusive trial searches that would use up the whole budget.
const LOOKS: u64 = 20;

/// Maximum number of steps of one trial search. A contradiction among a few responses is either found quickly or not
/// worth the time.
const LOOK_MAX: u64 = 300_000;

/// Evidence that a set of calls has no valid order.
#[derive(Clone, Debug)]
pub(super) enum Why {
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
pub(super) struct Shrunk {
    /// The calls whose responses are kept.
    pub(super) set: BTreeSet<usize>,
    /// Whether a valid order was found after dropping the response of any single call.
    pub(super) is_minimal: bool,
    /// Logins that issued the tokens of the calls in the set. The proof does not need their responses, but a reader
    /// needs them to understand a wrong decision about a token.
    pub(super) logins: BTreeSet<usize>,
    /// Evidence that the set, together with the logins, has no order.
    pub(super) why: Why,
}

/// State of the minimisation of a set of calls.
pub(super) struct Shrinking<'c, 's, 'h> {
    calls: &'c [Call<'h>],
    rules: TokenRules,
    scope: Scope<'s, 'h>,
    budget: Budget,
    /// Remaining steps for all trial searches. `most` is the limit for a single trial.
    left: u64,
    most: u64,
    /// Evidence for the last set that was shown to have no order.
    why: Why,
}

/// Result of a trial search over a subset of the responses.
enum Look {
    Order,
    Nothing(Why),
    OverBudget,
}

/// Searches for a slice that has no order, given that the whole history has none. A slice is faster to search and has
/// fewer calls.
pub(super) fn part_without_order<'h>(calls: &[Call<'h>], budget: Budget) -> Option<Proof<'h>> {
    let ground = Ground::new(calls, |_| true).ok()?;
    let look = Budget {
        steps: LOOK_MAX.min(budget.steps / LOOKS),
        ..budget
    };
    let has_none = |slice: &Slice<'h>| {
        let part = Problem::new(&ground, Scope::Part(slice));
        matches!(Search::new(&part, &[], look).run(), Found::Nothing(_))
    };
    Slice::all(calls)
        .into_iter()
        .find(has_none)
        .map(Proof::Part)
}

impl<'c, 's, 'h> Shrinking<'c, 's, 'h> {
    /// Creates a minimiser for calls that `proof` has shown to have no valid order.
    pub(super) fn new(
        calls: &'c [Call<'h>],
        rules: TokenRules,
        proof: &'s Proof<'h>,
        budget: Budget,
    ) -> Shrinking<'c, 's, 'h> {
        let (scope, why) = match proof {
            Proof::Contradiction(found) => (Scope::Whole, Why::Contradiction(found.clone())),
            Proof::Part(slice) => (Scope::Part(slice), Why::Proved),
            Proof::Whole => (Scope::Whole, Why::Proved),
        };
        Shrinking {
            calls,
            rules,
            scope,
            budget,
            left: budget.steps,
            most: budget.steps,
            why,
        }
    }

    /// Minimises the set as far as the budget allows.
    pub(super) fn run(mut self) -> Shrunk {
        let mut set = self.answered();
        let begins = [self.suspects(), set.clone()];
        let begin = begins.into_iter().find(|begin| self.contradicts(begin));
        (self.left, self.most) = (self.budget.steps, LOOK_MAX.min(self.budget.steps / LOOKS));
        let mut is_minimal = false;
        // If a single search cannot reproduce the proof, all responses are kept.
        if let Some(begin) = begin {
            set = self.shortest_beginning(begin);
            set = self.without_pieces(set);
            self.left = self.budget.steps;
            (set, is_minimal) = self.without_each(set);
        }
        let logins = set.iter().filter_map(|id| self.login_of(*id));
        let logins: BTreeSet<usize> = logins.filter(|login| !set.contains(login)).collect();
        // Search once more, to get the longest valid prefix for the explanation.
        self.left = self.budget.steps;
        self.contradicts(&set.union(&logins).copied().collect());
        Shrunk {
            set,
            is_minimal,
            logins,
            why: self.why,
        }
    }

    /// Returns all calls whose responses constrain the search.
    fn answered(&self) -> BTreeSet<usize> {
        let says = |id: &usize| {
            let call = &self.calls[*id];
            !call.is_local() && !matches!(call.told, Told::Unknown)
        };
        (0..self.calls.len()).filter(says).collect()
    }

    /// Returns the answered calls on which the proof probably depends.
    fn suspects(&self) -> BTreeSet<usize> {
        let answered = self.answered();
        let is_suspect = |id: &usize| match (&self.why, self.scope) {
            (Why::Contradiction(Contradiction::Orphan { reader, key, .. }), _) => {
                id == reader || may_put(self.calls[*id].op, key)
            }
            (Why::Contradiction(Contradiction::SameRevision { first, second }), _)
            | (Why::Contradiction(Contradiction::Backwards { first, second }), _) => {
                id == first || id == second
            }
            (_, Scope::Part(slice)) => slice.concerns(&self.calls[*id], false),
            (_, Scope::Whole) => true,
        };
        answered.into_iter().filter(is_suspect).collect()
    }

    /// Removes ever smaller chunks, down to single calls, while the set still has no valid order.
    fn without_pieces(&mut self, mut set: BTreeSet<usize>) -> BTreeSet<usize> {
        let mut size = set.len().div_ceil(2);
        loop {
            let before = set.len();
            let ids: Vec<usize> = set.iter().rev().copied().collect();
            for piece in ids.chunks(size.max(1)) {
                let mut smaller = set.clone();
                for id in piece {
                    smaller.remove(id);
                }
                if !smaller.is_empty() && self.contradicts(&smaller) {
                    set = smaller;
                }
            }
            if self.left == 0 || size <= 1 && set.len() == before {
                return set;
            }
            size = size.div_ceil(2);
        }
    }

    /// Tries to remove each call on its own. Also returns whether every remaining call was shown to be necessary.
    ///
    /// One round is enough, because a set that has an order still has one with fewer responses. The trials search the
    /// whole history, because an order for a slice does not imply an order for the whole.
    fn without_each(&mut self, mut set: BTreeSet<usize>) -> (BTreeSet<usize>, bool) {
        let mut is_minimal = true;
        for id in set.clone() {
            let mut smaller = set.clone();
            smaller.remove(&id);
            match self.look(&smaller, Scope::Whole) {
                Look::Order => {}
                Look::Nothing(why) => {
                    (set, self.scope, self.why) = (smaller, Scope::Whole, why);
                }
                Look::OverBudget => is_minimal &= self.has_order(&smaller),
            }
            if self.left == 0 {
                return (set, false);
            }
        }
        (set, is_minimal)
    }

    /// Returns the login that issued a call's token, if the scope covers the token's user.
    fn login_of(&self, id: usize) -> Option<usize> {
        let call = &self.calls[id];
        let knows = match self.scope {
            Scope::Whole => true,
            Scope::Part(slice) => slice.knows_caller(call),
        };
        let login = call.token.filter(|_| knows)?;
        let gave = |call: &Call<'_>| call.number == login && matches!(call.told, Told::Done(_));
        self.calls.iter().position(gave)
    }

    /// Returns the shortest prefix of the set, by return time, that has no valid order.
    fn shortest_beginning(&mut self, set: BTreeSet<usize>) -> BTreeSet<usize> {
        let mut ends: Vec<usize> = set.iter().map(|id| self.calls[*id].ended).collect();
        ends.sort_unstable();
        let (mut fine, mut bad) = (0, ends.len().saturating_sub(1));
        let begin = |this: &Self, at: usize| -> BTreeSet<usize> {
            let early = set.iter().copied();
            early
                .filter(|id| this.calls[*id].ended <= ends[at])
                .collect()
        };
        while fine < bad {
            let middle = fine.midpoint(bad);
            let beginning = begin(self, middle);
            if self.contradicts(&beginning) {
                bad = middle;
            } else {
                fine = middle + 1;
            }
        }
        ends.get(bad)
            .map_or_else(|| set.clone(), |_| begin(self, bad))
    }

    /// Returns whether the responses in `set` alone provably have no valid order.
    fn contradicts(&mut self, set: &BTreeSet<usize>) -> bool {
        match self.look(set, self.scope) {
            Look::Nothing(why) => {
                self.why = why;
                true
            }
            Look::Order | Look::OverBudget => false,
        }
    }

    /// Returns whether the full solver, which also uses slices, finds an order for the responses in `set`.
    fn has_order(&mut self, set: &BTreeSet<usize>) -> bool {
        let budget = self.one_look();
        self.left = self.left.saturating_sub(budget.steps);
        let calls = with_answers_of(self.calls, set, self.rules);
        matches!(solve(&calls, |_| true, budget), Solved::Order(_))
    }

    fn one_look(&self) -> Budget {
        Budget {
            steps: self.left.min(self.most),
            ..self.budget
        }
    }

    /// Searches for an order that explains the responses in `set`, treating all other outcomes as unknown.
    fn look(&mut self, set: &BTreeSet<usize>, scope: Scope<'s, 'h>) -> Look {
        // Charge for building the problem as well.
        self.left = self.left.saturating_sub(self.calls.len() as u64);
        let calls = with_answers_of(self.calls, set, self.rules);
        let ground = match Ground::new(&calls, |_| true) {
            Ok(ground) => ground,
            Err(contradiction) => return Look::Nothing(Why::Contradiction(contradiction)),
        };
        let problem = Problem::new(&ground, scope);
        let mut search = Search::new(&problem, &[], self.one_look());
        let found = search.run();
        self.left = self.left.saturating_sub(search.steps());
        match found {
            Found::Nothing(deepest) => Look::Nothing(Why::Search { deepest }),
            Found::Order(_) => Look::Order,
            Found::OverBudget(_) => Look::OverBudget,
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
