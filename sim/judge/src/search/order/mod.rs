//! Depth-first search for a linearization of the calls, with pruning and memoisation.
//!
//! To *place* a call is to append it to the order. A *required* call must be placed, because it was answered or is
//! known to have taken effect. An *optional* call has an unknown outcome and may be left out. A *slice* is the subset
//! of the calls that concern one user or role.
//!
//! The pruning rules, and why they lose no valid order:
//! - A required call that is valid in the current state and changes nothing is placed immediately. Moving it here from
//!   anywhere in a valid order affects no other call.
//! - The write of the next revision is placed immediately once all readers of the current revision are placed.
//!   Revisions exclude all other writes and reads, and no other call depends on keys.
//! - A login is placed immediately if no call that could still precede its return would invalidate its token.
//! - An optional call is tried only where it changes the state, only after an identical earlier one, and never at a
//!   revision that another call is known to have created.
//! - A state is skipped if it was reached before with the same required calls and a subset of the optional ones.
//!
//! The search uses an explicit stack of frames, so that long histories cannot overflow the call stack. The file is long
//! because the stack, the unplaced calls and the lookahead into slices depend on each other at every step.

mod candidates;
mod placement;

use super::calls::CallResult;
use super::problem::OrderSearchInput;
use super::state::{CallStepResult, SearchScope, SearchState};
use crate::linearizability::{Budget, IndexList};
use crate::random::Rng;
use crate::record::Op;
use std::collections::{BTreeMap, BTreeSet};

/// Result of a single search for an order.
#[derive(Debug)]
pub(super) enum OrderResult {
    /// This order of the calls explains every response.
    Order(Vec<usize>),
    /// No valid order of the calls exists. Holds the longest valid partial order that the search reached.
    NoOrder(Vec<usize>),
    /// The search reached its step or state limit. Holds the longest valid partial order found so far.
    OverBudget(Vec<usize>),
}

/// Maximum number of steps of one lookahead, which is a nested search over the remaining calls of one user or role. If
/// it needs more steps, those calls are assumed to have a valid order.
const SLICE_STEPS_MAX: u64 = 20_000;

/// Number of slices (the calls of one user or role) that are searched again when the main search backtracks. The slices
/// that most recently had no valid order are chosen.
const RECHECKED_SLICES: usize = 6;

/// Length of a limited lookahead, in history events. It is counted from the earliest return among the calls that are
/// not yet in the linearization.
const LOOKAHEAD_EVENTS: usize = 400;

/// Maximum number of memoised visits per state. Each visit stores the set of calls of unknown outcome that were used to
/// reach the state. Comparing more sets is not worth the time.
const VISITS_PER_STATE_MAX: usize = 16;

/// A choice point on the search stack.
struct SearchFrame {
    state: SearchState,
    /// Number of calls in the partial linearization when this choice point was reached.
    length: usize,
    /// Calls that have not been tried yet as the next one, with the most promising last. Each tuple holds the call's
    /// index, whether the call changes the state, and the resulting state.
    candidates: Vec<(usize, bool, SearchState)>,
    /// Whether the calls of unknown outcome have been added to `candidates`.
    has_optional: bool,
}

/// State of one depth-first search for an order of the calls.
pub(super) struct OrderSearch<'p, 'g, 'c, 'h> {
    problem: &'p OrderSearchInput<'g, 'c, 'h>,
    placed: Vec<bool>,
    order: Vec<usize>,
    /// Calls that must still be added to the linearization, because they were answered or are known to have taken
    /// effect.
    required: IndexList,
    optional: IndexList,
    /// Calls that must still be added to the linearization, as `(deadline, call index)`. The deadline is the index of
    /// the history event before which the call must take effect.
    deadlines: BTreeSet<(usize, usize)>,
    /// For each key-value revision, the number of calls that saw it without writing and that must still be added to the
    /// linearization.
    readers: BTreeMap<i64, u32>,
    /// For each key-value revision, the call that creates the next revision, if that call must still be added to the
    /// linearization.
    writers: BTreeMap<i64, usize>,
    /// Number of calls that must still be added to the linearization, by `(key-value revision, whether the call
    /// writes)`. Used only in a search over the calls of one user or role, to keep them in revision order.
    remaining_by_revision: BTreeMap<(i64, bool), u32>,
    /// For each auth revision, the number of successful AuthStatus calls that returned it and are not yet in the
    /// linearization.
    auth_status_calls: BTreeMap<u64, u32>,
    /// Number of calls that failed with a future-revision error and are not yet in the linearization.
    future_revision_errors: u32,
    /// For each AuthStatus call that is not yet in the linearization: the auth revision that it returned, and the
    /// number of auth changes that must still be linearized before it.
    pending_auth_changes: BTreeMap<usize, (u64, u64)>,
    /// For each AuthStatus call, the number of additional auth changes that can precede it without exceeding the auth
    /// revision that it returned. Changes that are already known to precede it are not included. Used only in a search
    /// over the calls of one user or role.
    extra_changes_allowed: BTreeMap<usize, u64>,
    extra_changes_made: u64,
    /// For each call in the partial linearization, whether it incremented the auth revision without being known in
    /// advance to do so. `extra_changes_made` counts these calls.
    is_extra_change: Vec<bool>,
    /// Inputs of the lookahead searches, one for each slice (the calls of one user or role). A slice is searched again
    /// after each step that affects it.
    slices: &'p [OrderSearchInput<'g, 'c, 'h>],
    /// Indices into `slices`, in the order in which they are checked. A slice that had no valid order moves to the
    /// front.
    slice_order: Vec<usize>,
    /// For each login, the concurrent calls that may invalidate its token: creations, deletions and password changes of
    /// its user, and AuthDisable.
    token_invalidators: BTreeMap<usize, Vec<usize>>,
    /// Hash of the set of calls in the partial linearization, except for those that could be left out.
    /// `placed_optional` holds those as a bit set.
    placed_hash: u128,
    placed_optional: Vec<u64>,
    visited: BTreeMap<u128, Vec<Box<[u64]>>>,
    steps: u64,
    budget: Budget,
    best: Vec<usize>,
    best_required: usize,
    /// Random source that perturbs the order in which candidate calls are tried, or `None` to use the heuristic order.
    rng: Option<Rng>,
}

impl<'p, 'g, 'c, 'h> OrderSearch<'p, 'g, 'c, 'h> {
    /// Creates a search without running it. Each element of `parts` holds the calls of one user or role, which the
    /// search uses to look ahead for dead ends. `parts` may be empty.
    pub(super) fn new(
        problem: &'p OrderSearchInput<'g, 'c, 'h>,
        parts: &'p [OrderSearchInput<'g, 'c, 'h>],
        budget: Budget,
    ) -> OrderSearch<'p, 'g, 'c, 'h> {
        let count = problem.constraints.calls.len();
        let mut search = OrderSearch {
            problem,
            placed: vec![false; count],
            order: Vec::new(),
            required: IndexList::of(&problem.required, count),
            optional: IndexList::of(&problem.optional, count),
            deadlines: BTreeSet::new(),
            readers: BTreeMap::new(),
            writers: BTreeMap::new(),
            remaining_by_revision: BTreeMap::new(),
            auth_status_calls: BTreeMap::new(),
            future_revision_errors: 0,
            pending_auth_changes: BTreeMap::new(),
            extra_changes_allowed: BTreeMap::new(),
            extra_changes_made: 0,
            is_extra_change: Vec::new(),
            slices: parts,
            slice_order: (0..parts.len()).collect(),
            token_invalidators: BTreeMap::new(),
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

    /// Runs a nested search from `state` over the calls in `part` (one user or role) that are not yet in the
    /// linearization. Only calls that return by the history event `until` have to be ordered.
    fn look_ahead(
        &mut self,
        part: &OrderSearchInput<'g, 'c, 'h>,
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

    /// Returns whether the remaining calls of each user and role (each slice) still have a valid order after the call
    /// `id` was added to the linearization.
    ///
    /// A slice that the call affects is searched to its end. If the call has an unknown outcome and may increment the
    /// auth revision, the other slices are searched too, but only for `LOOKAHEAD_EVENTS` events.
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
            if self.deadlines.is_empty() {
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

    /// Backtracks several levels at once. Pops a stack frame, even one with untried candidates, if the remaining calls
    /// of some user or role have no valid order from its state. Only the users and roles that failed most recently are
    /// checked.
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
                CallStepResult::Invalid if is_required => {
                    return Err(format!("invalid response: {:?}", self.problem.call(id)));
                }
                CallStepResult::Unchanged if self.must_change(id) => {
                    return Err(format!("changes nothing: {:?}", self.problem.call(id)));
                }
                CallStepResult::Unchanged if is_required => (false, state.clone()),
                CallStepResult::Invalid | CallStepResult::Unchanged => continue,
                // The search omits lost writes after the last observed revision.
                CallStepResult::Changed(after)
                    if !is_required && self.is_unseen(&state, &after) =>
                {
                    continue;
                }
                CallStepResult::Changed(after)
                    if self.is_transition_allowed(id, &state, &after) =>
                {
                    (true, after)
                }
                CallStepResult::Changed(_) => {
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
                    "the remaining calls of one user or role have no valid order after {:?}",
                    self.problem.call(id)
                ));
            }
        }
        Ok(())
    }

    /// For a call of unknown outcome, returns the first identical call that is not yet in the linearization. For any
    /// other call, returns `id`.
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
        let required = self.problem.required.len() - self.deadlines.len();
        if required > self.best_required || self.best.is_empty() {
            self.best_required = required;
            self.best.clone_from(&self.order);
        }
    }

    /// Returns the index of the history event before which the next call must take effect. This is the earliest
    /// deadline among the calls that must still be linearized.
    fn deadline(&self) -> usize {
        self.deadlines.first().map_or(usize::MAX, |(end, _)| *end)
    }

    fn step(&mut self, state: &SearchState, id: usize) -> CallStepResult {
        self.steps += 1;
        let (call, scope) = (self.problem.call(id), self.problem.scope);
        if self.required.was_created_with(id) {
            state.step(call, scope)
        } else {
            state.step_unknown(call, scope)
        }
    }

    /// Appends to the linearization every call that is valid now and for which no later position needs to be tried.
    /// This avoids branching. Returns the resulting state.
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
                    CallStepResult::Invalid => {}
                    CallStepResult::Unchanged if !self.may_matter_later(id) => {
                        self.place(id, false);
                        moved = true;
                    }
                    CallStepResult::Unchanged => {}
                    CallStepResult::Changed(after) => {
                        if self.is_transition_allowed(id, &state, &after)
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

    /// Returns whether a call that changes nothing in the current state could change the state if it came later in the
    /// linearization.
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

    /// Returns whether the call got no response but is known to have changed state that this search tracks. The call is
    /// then invalid at any position where it changes nothing.
    fn must_change(&self, id: usize) -> bool {
        let knows = match self.problem.scope {
            SearchScope::Whole => true,
            SearchScope::Slice(slice) => slice.is_affected_by(self.problem.call(id).op),
        };
        knows && self.required.was_created_with(id) && self.problem.is_certain(id)
    }

    /// Returns whether the call can come next in the linearization, judging only by the calls that must precede it and
    /// by its key-value revision. This is a cheap filter before the call is executed on the model.
    fn may_be_next(&self, id: usize, state: &SearchState) -> bool {
        let waits = |other: &usize| self.required.was_created_with(*other) && !self.placed[*other];
        if self.problem.predecessors(id).iter().any(waits) {
            return false;
        }
        match (self.problem.scope, self.problem.position(id)) {
            (SearchScope::Whole, Some(at)) => at.revision == state.model.kv_revision(),
            // A slice does not track revision numbers, but it respects their order.
            (SearchScope::Slice(_), Some(at)) => {
                let first = self.remaining_by_revision.first_key_value();
                first.is_none_or(|(first, _)| *first >= (at.revision, at.writes))
            }
            (_, None) => true,
        }
    }

    /// Returns whether the call `id` may change the state from `before` to `after` at this point. It may not if that
    /// makes a remaining call impossible, for example a read that still has to see `before`.
    fn is_transition_allowed(&self, id: usize, before: &SearchState, after: &SearchState) -> bool {
        if matches!(self.problem.scope, SearchScope::Slice(_)) {
            return self.fits_before_auth_status_calls(id); // A slice's revisions differ from the cluster's.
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
        !self.auth_status_calls.contains_key(&revision)
            && self
                .pending_auth_changes
                .iter()
                .all(|(probe, (reported, due))| {
                    let due = due - u64::from(waits && sent_before(probe));
                    next + due <= *reported
                })
    }

    /// Returns whether the call can be linearized now without raising the auth revision above the value that a
    /// remaining AuthStatus call returned. Always true if the call cannot increment the revision, or if its increment
    /// is already accounted for.
    fn fits_before_auth_status_calls(&self, id: usize) -> bool {
        if !self.would_be_extra_change(id) {
            return true;
        }
        let mut waiting = self
            .extra_changes_allowed
            .iter()
            .filter(|(probe, _)| !self.placed[**probe]);
        waiting.all(|(_, room)| self.extra_changes_made < *room)
    }

    /// Returns whether a state-changing call can be appended to the linearization at once, without trying later
    /// positions. This is so if any valid order in which it comes later stays valid when it is moved here.
    fn is_safe_to_place(&self, id: usize, before: &SearchState, after: &SearchState) -> bool {
        if after.model.kv_revision() != before.model.kv_revision() {
            return self.future_revision_errors == 0;
        }
        let movers = self.token_invalidators.get(&id);
        movers.is_some_and(|movers| movers.iter().all(|mover| self.placed[*mover]))
    }

    /// Memoises the state. Returns `false` if the search can skip it. That is so if the state was reached before with
    /// the same mandatory calls, and with only a subset of the calls of unknown outcome that are used now.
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
        if sets.len() < VISITS_PER_STATE_MAX {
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
