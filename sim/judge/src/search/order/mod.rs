//! Depth-first search for an order of the calls, with pruning and memoisation.
//!
//! The pruning rules, and why they lose no valid order:
//! - A required call that is valid in the current state and changes nothing is placed immediately. Moving it here from
//!   anywhere in a valid order affects no other call.
//! - The write of the next revision is placed immediately once all readers of the current revision are placed.
//!   Revisions exclude all other writes and reads, and no other call depends on keys.
//! - A login is placed immediately if no call that could still precede its return would change its user's epoch.
//! - An optional call is tried only where it changes the state, only after an identical earlier one, and never at a
//!   revision that another call is known to have created.
//! - A state is skipped if it was reached before with the same required calls and a subset of the optional ones.
//!
//! The search uses an explicit stack of frames, so that long histories cannot overflow the call stack. The file is long
//! because the stack, the unplaced calls and the lookahead into slices depend on each other at every step.

mod candidates;
mod placement;

use super::calls::CallResult;
use super::problem::OrderProblem;
use super::state::{SearchScope, SearchState, StepResult};
use crate::linearizability::{Budget, IndexList};
use crate::random::Rng;
use crate::record::Op;
use std::collections::{BTreeMap, BTreeSet};

/// Result of a single search for an order.
#[derive(Debug)]
pub(super) enum OrderResult {
    /// This order of the calls explains every response.
    Order(Vec<usize>),
    /// No valid order exists. Holds the longest valid prefix.
    NoOrder(Vec<usize>),
    /// The budget ran out. Holds the longest valid prefix found so far.
    OverBudget(Vec<usize>),
}

/// Maximum number of steps of one lookahead into a slice. A slice that needs more is assumed to have an order.
const SLICE_STEPS_MAX: u64 = 20_000;

/// Number of most recently failed slices that are checked again when the search backtracks.
const RECHECKED_SLICES: usize = 6;

/// Number of events beyond the current deadline that a lookahead covers.
const LOOKAHEAD_EVENTS: usize = 400;

/// Maximum number of sets of optional calls memoised per state. Comparing more is not worth the time.
const SETS_MAX: usize = 16;

/// A choice point on the search stack.
struct SearchFrame {
    state: SearchState,
    /// Number of calls that had been placed when this point was reached.
    length: usize,
    /// Untried candidates, best last: the call, whether it changes the state, and the resulting state.
    candidates: Vec<(usize, bool, SearchState)>,
    /// Whether the optional calls have been added to the candidates.
    has_optional: bool,
}

/// State of one depth-first search for an order of the calls.
pub(super) struct OrderSearch<'p, 'g, 'c, 'h> {
    problem: &'p OrderProblem<'g, 'c, 'h>,
    placed: Vec<bool>,
    order: Vec<usize>,
    /// Unplaced required calls. `optional` holds the unplaced optional calls.
    required: IndexList,
    optional: IndexList,
    /// Deadline and index of each unplaced required call.
    ends: BTreeSet<(usize, usize)>,
    /// For each revision, the number of unplaced required calls that read it without creating the next one.
    readers: BTreeMap<i64, u32>,
    /// For each revision, the unplaced required call that creates the next one.
    writers: BTreeMap<i64, usize>,
    /// In a slice, the number of unplaced required calls at each position among the revisions.
    ranks: BTreeMap<(i64, bool), u32>,
    /// For each auth revision, the number of unplaced probes that returned it. A probe is a successful AuthStatus call.
    probes: BTreeMap<u64, u32>,
    /// Number of unplaced required calls that failed with a future-revision error.
    future_revision_errors: u32,
    /// For each unplaced probe, the auth revision that it returned and the number of unplaced auth changes that must
    /// precede it.
    pending_auth_changes: BTreeMap<usize, (u64, u64)>,
    /// In a slice, the number of extra auth changes that fit before each probe, besides those known to precede it.
    /// `extra_changes_made` counts the extra changes made so far.
    extra_changes_allowed: BTreeMap<usize, u64>,
    extra_changes_made: u64,
    /// For each placed call, whether it was an extra auth change that is counted in `extra_changes_made`.
    is_extra_change: Vec<bool>,
    /// The problems of all slices. A slice is checked again after each step that affects it.
    slices: &'p [OrderProblem<'g, 'c, 'h>],
    /// Indices of the slices, in the order in which they are checked.
    slice_order: Vec<usize>,
    /// For each login, the concurrent calls that may change its user's epoch.
    epoch_changers: BTreeMap<usize, Vec<usize>>,
    /// Hash of the set of placed required calls. `placed_optional` is the bit set of the placed optional calls.
    placed_hash: u128,
    placed_optional: Vec<u64>,
    visited: BTreeMap<u128, Vec<Box<[u64]>>>,
    steps: u64,
    budget: Budget,
    best: Vec<usize>,
    best_required: usize,
    /// Random source that perturbs the order of candidates, or `None` to use the heuristic order.
    rng: Option<Rng>,
}

impl<'p, 'g, 'c, 'h> OrderSearch<'p, 'g, 'c, 'h> {
    /// Creates a search without running it. `parts` are the slices used for lookahead, and may be empty.
    pub(super) fn new(
        problem: &'p OrderProblem<'g, 'c, 'h>,
        parts: &'p [OrderProblem<'g, 'c, 'h>],
        budget: Budget,
    ) -> OrderSearch<'p, 'g, 'c, 'h> {
        let count = problem.constraints.calls.len();
        let mut search = OrderSearch {
            problem,
            placed: vec![false; count],
            order: Vec::new(),
            required: IndexList::of(&problem.required, count),
            optional: IndexList::of(&problem.optional, count),
            ends: BTreeSet::new(),
            readers: BTreeMap::new(),
            writers: BTreeMap::new(),
            ranks: BTreeMap::new(),
            probes: BTreeMap::new(),
            future_revision_errors: 0,
            pending_auth_changes: BTreeMap::new(),
            extra_changes_allowed: BTreeMap::new(),
            extra_changes_made: 0,
            is_extra_change: Vec::new(),
            slices: parts,
            slice_order: (0..parts.len()).collect(),
            epoch_changers: BTreeMap::new(),
            placed_hash: 0,
            placed_optional: vec![0; count.div_ceil(64)],
            visited: BTreeMap::new(),
            steps: 0,
            budget,
            best: Vec::new(),
            best_required: 0,
            rng: None,
        };
        // Register the probes last, because each one counts the unplaced auth changes before it.
        let (probes, others): (Vec<usize>, Vec<usize>) = problem
            .required
            .iter()
            .partition(|id| matches!(problem.call(**id).op, Op::AuthStatus {}));
        for id in others.into_iter().chain(probes) {
            search.set_pending(id, true);
        }
        search.find_epoch_changers();
        search
    }

    /// Searches for an order of a slice's unplaced calls, starting from `state` and covering the calls that end by the
    /// event `until`.
    fn look_ahead(
        &mut self,
        part: &OrderProblem<'g, 'c, 'h>,
        state: &SearchState,
        until: usize,
    ) -> OrderResult {
        let rest = part.remainder(&self.placed, until);
        let budget = Budget {
            steps: SLICE_STEPS_MAX,
            states: usize::MAX,
        };
        let mut search = OrderSearch::new(&rest, &[], budget);
        let revision = state.model.accounts().revision();
        let room = self
            .pending_auth_changes
            .iter()
            .map(|(probe, (reported, due))| {
                let taken = revision.saturating_add(*due);
                (*probe, reported.saturating_sub(taken))
            });
        search.extra_changes_allowed = room
            .filter(|(probe, _)| search.required.was_created_with(*probe))
            .collect();
        let result = search.run_from(state.clone());
        self.steps += search.steps;
        result
    }

    /// Returns whether every slice still has an order after the call `id` is placed.
    ///
    /// A slice that the call affects is searched to its end. If the call only uses up an auth revision that other calls
    /// may need, the slices are searched for a limited distance.
    fn slices_remain_solvable(&mut self, id: usize, state: &SearchState) -> bool {
        let op = self.problem.call(id).op;
        let uses_auth_revision = self.optional.was_created_with(id) && may_bump_auth_revision(op);
        let ahead = self.deadline().saturating_add(LOOKAHEAD_EVENTS);
        for rank in 0..self.slice_order.len() {
            let number = self.slice_order[rank];
            let part = &self.slices[number];
            let SearchScope::Slice(slice) = part.scope else {
                continue;
            };
            let until = if slice.is_affected_by(op) || slice.is_login(op) {
                usize::MAX
            } else if uses_auth_revision {
                ahead
            } else {
                continue;
            };
            if matches!(self.look_ahead(part, state, until), OrderResult::NoOrder(_)) {
                // A slice that has failed is likely to fail again, so move it to the front.
                self.slice_order[..=rank].rotate_right(1);
                return false;
            }
        }
        true
    }

    /// Makes the search try candidates in a random order seeded by `attempt`. Attempt 0 keeps the heuristic order.
    pub(super) fn randomised(mut self, attempt: u64) -> Self {
        self.rng = (attempt > 0).then_some(Rng(attempt));
        self
    }

    /// Returns the number of steps taken so far.
    pub(super) fn steps(&self) -> u64 {
        self.steps
    }

    /// Runs the search until it has a result or exhausts its budget.
    pub(super) fn run(&mut self) -> OrderResult {
        self.run_from(SearchState::default())
    }

    fn run_from(&mut self, state: SearchState) -> OrderResult {
        let mut frames: Vec<SearchFrame> = Vec::new();
        let mut state = self.place_safe_calls(state);
        let mut is_viable = true;
        loop {
            self.note_best();
            if self.ends.is_empty() {
                return OrderResult::Order(std::mem::take(&mut self.order));
            }
            if is_viable && self.visit(&state) {
                let (left, widened) = self.candidates(&state);
                frames.push(SearchFrame {
                    state,
                    length: self.order.len(),
                    candidates: left,
                    has_optional: widened,
                });
            }
            loop {
                if self.steps > self.budget.steps || self.visited.len() > self.budget.states {
                    return OrderResult::OverBudget(std::mem::take(&mut self.best));
                }
                let Some(frame) = frames.last_mut() else {
                    return OrderResult::NoOrder(std::mem::take(&mut self.best));
                };
                self.backtrack_to(frame.length);
                if let Some((id, changes, next)) = frame.candidates.pop() {
                    self.place(id, changes);
                    state = self.place_safe_calls(next);
                    is_viable = self.slices_remain_solvable(id, &state);
                    break;
                }
                if frame.has_optional {
                    frames.pop();
                    self.jump_back(&mut frames);
                } else {
                    frame.has_optional = true;
                    frame.candidates = self.next_optional(&frame.state);
                }
            }
        }
    }

    /// Pops frames while one of the recently failed slices has no order from their state, whatever candidates they have
    /// left.
    fn jump_back(&mut self, frames: &mut Vec<SearchFrame>) {
        while let Some(frame) = frames.last() {
            self.backtrack_to(frame.length);
            let state = frame.state.clone();
            let recently_failed = self.slice_order.iter().take(RECHECKED_SLICES);
            let recently_failed: Vec<usize> = recently_failed.copied().collect();
            let fails = |search: &mut Self, number: usize| {
                let part = &search.slices[number];
                matches!(
                    search.look_ahead(part, &state, usize::MAX),
                    OrderResult::NoOrder(_)
                )
            };
            if !recently_failed
                .into_iter()
                .any(|number| fails(self, number))
            {
                return;
            }
            frames.pop();
        }
    }

    /// Replays an order that is known to be valid. Returns an error at the first step that the search would have
    /// pruned.
    #[cfg(test)]
    pub(super) fn follow(&mut self, order: &[usize]) -> Result<(), String> {
        let mut state = SearchState::default();
        for id in order.iter().copied() {
            let id = self.first_identical(id);
            let is_required = self.required.was_created_with(id);
            if self.placed[id] || !(is_required || self.optional.was_created_with(id)) {
                continue;
            }
            let (changes, after) = match self.step(&state, id) {
                StepResult::Invalid if is_required => {
                    return Err(format!("invalid response: {:?}", self.problem.call(id)));
                }
                StepResult::Unchanged if self.must_change(id) => {
                    return Err(format!("changes nothing: {:?}", self.problem.call(id)));
                }
                StepResult::Unchanged if is_required => (false, state.clone()),
                StepResult::Invalid | StepResult::Unchanged => continue,
                // The search omits lost writes after the last observed revision.
                StepResult::Changed(after) if !is_required && self.is_unseen(&state, &after) => {
                    continue;
                }
                StepResult::Changed(after) if self.permits(id, &state, &after) => (true, after),
                StepResult::Changed(_) => {
                    return Err(format!("not permitted: {:?}", self.problem.call(id)));
                }
            };
            if self.problem.sent(id) > self.deadline() {
                return Err(format!("too late: {:?}", self.problem.call(id)));
            }
            self.place(id, changes);
            state = after;
            if !self.slices_remain_solvable(id, &state) {
                return Err(format!(
                    "a slice has no order after {:?}",
                    self.problem.call(id)
                ));
            }
        }
        Ok(())
    }

    /// For a call of unknown outcome, returns the first identical unplaced call. Otherwise returns `id`.
    #[cfg(test)]
    fn first_identical(&self, id: usize) -> usize {
        let call = self.problem.call(id);
        if !matches!(call.result, CallResult::Unknown) || matches!(call.op, Op::Login { .. }) {
            return id;
        }
        let is_like = |other: &usize| {
            let known =
                self.required.was_created_with(*other) || self.optional.was_created_with(*other);
            let other_call = self.problem.call(*other);
            known
                && !self.placed[*other]
                && matches!(other_call.result, CallResult::Unknown)
                && other_call.token == call.token
                && other_call.op == call.op
        };
        (0..=id).find(is_like).unwrap_or(id)
    }

    #[cfg(test)]
    fn is_unseen(&self, before: &SearchState, after: &SearchState) -> bool {
        let revision = before.model.kv_revision();
        let last = self.readers.keys().chain(self.writers.keys()).max();
        after.model.kv_revision() != revision && last <= Some(&revision)
    }

    fn note_best(&mut self) {
        let required = self.problem.required.len() - self.ends.len();
        if required > self.best_required || self.best.is_empty() {
            self.best_required = required;
            self.best.clone_from(&self.order);
        }
    }

    /// Returns the event before which the next call must be placed.
    fn deadline(&self) -> usize {
        self.ends.first().map_or(usize::MAX, |(end, _)| *end)
    }

    fn step(&mut self, state: &SearchState, id: usize) -> StepResult {
        self.steps += 1;
        let (call, scope) = (self.problem.call(id), self.problem.scope);
        if self.required.was_created_with(id) {
            state.step(call, scope)
        } else {
            state.step_unknown(call, scope)
        }
    }

    /// Places every required call that is valid here and cannot be needed at a later position. Returns the resulting
    /// state.
    fn place_safe_calls(&mut self, mut state: SearchState) -> SearchState {
        let mut moved = true;
        while moved {
            moved = false;
            let mut next = self.required.first();
            while let Some(id) = next {
                if self.problem.sent(id) > self.deadline() {
                    break;
                }
                next = self.required.after(id);
                if !self.may_be_next(id, &state) {
                    continue;
                }
                match self.step(&state, id) {
                    StepResult::Invalid => {}
                    StepResult::Unchanged if !self.may_matter_later(id) => {
                        self.place(id, false);
                        moved = true;
                    }
                    StepResult::Unchanged => {}
                    StepResult::Changed(after) => {
                        if self.permits(id, &state, &after)
                            && self.is_safe_to_place(id, &state, &after)
                        {
                            self.place(id, true);
                            state = after;
                            moved = true;
                        }
                    }
                }
            }
        }
        state
    }

    /// Returns whether a call that changes nothing here could change the state at another position.
    ///
    /// Most calls cannot: the response of a key-value call shows what it changed, and other calls fail if they have
    /// nothing to change.
    fn may_matter_later(&self, id: usize) -> bool {
        let op = self.problem.call(id).op;
        let depends = matches!(
            op,
            Op::GrantRole { .. } | Op::AuthEnable {} | Op::AuthDisable {}
        );
        let is_refused = matches!(self.problem.call(id).result, CallResult::Refused(_));
        (depends && !is_refused) || self.must_change(id)
    }

    /// Returns whether the call is known to have changed state that the scope tracks.
    fn must_change(&self, id: usize) -> bool {
        let knows = match self.problem.scope {
            SearchScope::Whole => true,
            SearchScope::Slice(slice) => slice.is_affected_by(self.problem.call(id).op),
        };
        knows && self.required.was_created_with(id) && self.problem.is_certain(id)
    }

    /// Returns whether the call's predecessors and revision allow it to come next. This is a cheap filter before a full
    /// step.
    fn may_be_next(&self, id: usize, state: &SearchState) -> bool {
        let waits = |other: &usize| self.required.was_created_with(*other) && !self.placed[*other];
        if self.problem.predecessors(id).iter().any(waits) {
            return false;
        }
        match (self.problem.scope, self.problem.position(id)) {
            (SearchScope::Whole, Some(at)) => at.revision == state.model.kv_revision(),
            // A slice does not track revision numbers, but it respects their order.
            (SearchScope::Slice(_), Some(at)) => {
                let first = self.ranks.first_key_value();
                first.is_none_or(|(first, _)| *first >= (at.revision, at.writes))
            }
            (_, None) => true,
        }
    }

    /// Returns whether the transition keeps all unplaced calls satisfiable, so that none of them still needs the state
    /// `before`.
    fn permits(&self, id: usize, before: &SearchState, after: &SearchState) -> bool {
        if matches!(self.problem.scope, SearchScope::Slice(_)) {
            return self.fits_before_probes(id); // A slice's revisions differ from the cluster's.
        }
        let revision = before.model.kv_revision();
        if after.model.kv_revision() != revision {
            let keys = after.model.keys();
            if !self
                .problem
                .facts()
                .is_write_consistent(self.problem.call(id).op, keys)
            {
                return false;
            }
            let is_known = self.writers.get(&revision) == Some(&id);
            if !is_known && !self.problem.facts().can_match(keys) {
                return false;
            }
            if !is_known && self.writers.contains_key(&revision) {
                return false;
            }
            if self.readers.contains_key(&revision) {
                return false;
            }
            let last = self.readers.last_key_value().map(|(last, _)| *last);
            let last_write = self.writers.last_key_value().map(|(last, _)| *last);
            if !is_known && last.max(last_write) <= Some(revision) {
                return false; // No call would observe the write.
            }
        }
        let revision = before.model.accounts().revision();
        let next = after.model.accounts().revision();
        if next == revision {
            return true;
        }
        let sent_before = |probe: &usize| self.problem.ended(id) < self.problem.sent(*probe);
        let waits = self.required.was_created_with(id) && self.must_bump_auth_revision(id);
        !self.probes.contains_key(&revision)
            && self
                .pending_auth_changes
                .iter()
                .all(|(probe, (reported, due))| {
                    let due = due - u64::from(waits && sent_before(probe));
                    next + due <= *reported
                })
    }

    /// Returns whether the call, if it is an extra auth change, still fits before every unplaced probe.
    fn fits_before_probes(&self, id: usize) -> bool {
        if !self.would_be_extra_change(id) {
            return true;
        }
        let mut waiting = self
            .extra_changes_allowed
            .iter()
            .filter(|(probe, _)| !self.placed[**probe]);
        waiting.all(|(_, room)| self.extra_changes_made < *room)
    }

    /// Returns whether a state-changing call can be placed here without losing any order in which it comes later.
    fn is_safe_to_place(&self, id: usize, before: &SearchState, after: &SearchState) -> bool {
        if after.model.kv_revision() != before.model.kv_revision() {
            return self.future_revision_errors == 0;
        }
        let movers = self.epoch_changers.get(&id);
        movers.is_some_and(|movers| movers.iter().all(|mover| self.placed[*mover]))
    }

    /// Memoises the state. Returns `false` if it was reached before with the same required calls and a subset of the
    /// optional ones.
    fn visit(&mut self, state: &SearchState) -> bool {
        let key = self.placed_hash ^ state.fingerprint(self.problem.scope);
        let sets = self.visited.entry(key).or_default();
        let is_subset = |part: &[u64], whole: &[u64]| {
            part.iter()
                .zip(whole)
                .all(|(part, whole)| part & !whole == 0)
        };
        if sets
            .iter()
            .any(|seen| is_subset(seen, &self.placed_optional))
        {
            return false;
        }
        if sets.len() < SETS_MAX {
            sets.push(self.placed_optional.clone().into_boxed_slice());
        }
        true
    }
}

/// Returns whether the operation increments the auth revision whenever it succeeds.
fn always_bumps_auth_revision(op: &Op) -> bool {
    matches!(
        op,
        Op::UserAdd { .. }
            | Op::UserDelete { .. }
            | Op::ChangePassword { .. }
            | Op::RevokeRole { .. }
            | Op::RoleAdd { .. }
            | Op::RoleDelete { .. }
            | Op::GrantPermission { .. }
            | Op::RevokePermission { .. }
    )
}

/// Returns whether the operation increments the auth revision whenever it changes the state.
fn may_bump_auth_revision(op: &Op) -> bool {
    always_bumps_auth_revision(op) || matches!(op, Op::GrantRole { .. } | Op::AuthDisable {})
}
