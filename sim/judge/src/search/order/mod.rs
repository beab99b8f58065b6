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
//! The search uses an explicit stack of frames, so that long histories cannot overflow the call stack.
//!
//! The file is long because the stack, the unplaced calls and the lookahead into slices depend on each other at every
//! step.

mod candidates;
mod placement;

use super::calls::CallOutcomeForLinearization;
use super::problem::LinearizationSearchInput;
use super::state::{CallExecutionResult, CallsToLinearize, SearchState};
use crate::linearizability::{Budget, UndoableLinkedList};
use crate::record::Op;
use crate::support::random::Rng;
use std::collections::{BTreeMap, BTreeSet};

/// Result of one depth-first search for a linearization, without restarts.
#[derive(Debug)]
pub(super) enum DepthFirstSearchResult {
    /// The search found a linearization that explains every response. The field holds the indices of the calls in that
    /// order.
    Order(Vec<usize>),
    /// No valid order of the calls exists. Holds the longest valid partial order that the search reached.
    NoOrder(Vec<usize>),
    /// The search reached its step or state limit. Holds the longest valid partial order found so far.
    OverBudget(Vec<usize>),
}

/// Maximum number of steps in one lookahead. A lookahead is a nested search that checks whether the remaining calls of
/// one user or role (a slice of the history) can still be linearized. If a lookahead reaches this limit, the main
/// search assumes that they can.
const SLICE_STEPS_MAX: u64 = 20_000;

/// Number of slices that the search checks again each time it backtracks. A slice is the subset of the calls that
/// concern one user or one role. The search picks the slices that most recently led to a dead end.
const RECHECKED_SLICES: usize = 6;

/// Number of history events that a limited lookahead covers. A lookahead is a nested search that checks whether the
/// remaining calls of one user or role can still be linearized. Counting starts where the first of the calls that are
/// not yet linearized returns.
const LOOKAHEAD_EVENTS: usize = 400;

/// Maximum number of earlier visits that the search remembers for one state.
///
/// For each visit, the search stores which calls of unknown outcome it had linearized on the way to the state. Every
/// later visit is compared with all stored visits, and comparing with more of them is not worth the time.
const VISITS_PER_STATE_MAX: usize = 16;

/// One frame on the stack of the depth-first linearization search. It holds a state at which the search must choose the
/// next call, and the choices that it has not tried yet.
struct SearchStackFrame {
    state: SearchState,
    /// Length that the partial linearization had when this stack frame was pushed. Backtracking to this frame truncates
    /// the linearization to this length.
    length: usize,
    /// The calls that could come next in the linearization and that the search has not tried yet. The most promising
    /// call is last. Each tuple holds the call's index, whether the call changes the state, and the state after the
    /// call.
    candidates: Vec<(usize, bool, SearchState)>,
    /// Whether the calls of unknown outcome have already been added to `candidates`. The search normally adds them only
    /// after all other candidates have failed.
    has_optional: bool,
}

/// One depth-first search for a linearization of a history's calls. The struct holds the partial linearization that has
/// been built so far, and the calls that remain.
pub(super) struct LinearizationSearch<'p, 'g, 'c, 'h> {
    problem: &'p LinearizationSearchInput<'g, 'c, 'h>,
    placed: Vec<bool>,
    order: Vec<usize>,
    /// Indices of the calls that must still be added to the linearization. A call must be added if it was answered, or
    /// if it is otherwise known to have taken effect.
    required: UndoableLinkedList,
    optional: UndoableLinkedList,
    /// The deadline of each call that must still be added to the linearization, stored as `(deadline, call index)`. A
    /// deadline is the index of the history event before which the call must take effect.
    deadlines: BTreeSet<(usize, usize)>,
    /// For each key-value revision, the number of calls that read the store at that revision and are not yet in the
    /// linearization. Calls that write are not counted.
    readers: BTreeMap<i64, u32>,
    /// The writes that must still be added to the linearization. Each entry maps a key-value revision `r` to the index
    /// of the call that creates revision `r + 1`.
    writers: BTreeMap<i64, usize>,
    /// Counts the calls that must still be added to the linearization. The map's key is the pair `(key-value revision
    /// at which the call executed, whether the call writes)`.
    ///
    /// Only a search over the calls of one user or role uses these counts. They let it add the calls in the order of
    /// their revisions.
    remaining_by_revision: BTreeMap<(i64, bool), u32>,
    /// Counts the successful AuthStatus calls that are not yet in the linearization. The map's key is the auth revision
    /// that the calls returned.
    auth_status_calls: BTreeMap<u64, u32>,
    /// Number of calls that are not yet in the linearization and that asked for a future or a compacted revision. Such
    /// an error can reveal a write that no response shows.
    revision_errors: u32,
    /// Number of these errors that a write can prevent: all for a future revision, and those of transactions.
    preventable_errors: u32,
    /// One entry for each AuthStatus call that is not yet in the linearization, keyed by the call's index. The value is
    /// a pair. Its first element is the auth revision that the call returned. Its second element is the number of auth
    /// changes that must still be linearized before the call.
    pending_auth_changes: BTreeMap<usize, (u64, u64)>,
    /// For each AuthStatus call, the maximum number of extra auth changes that may be linearized before it. With more,
    /// the auth revision would exceed the value that the call returned. An extra change is one that is not already
    /// known to precede the call.
    ///
    /// Only a search over the calls of one user or role uses this map.
    extra_changes_allowed: BTreeMap<usize, u64>,
    extra_changes_made: u64,
    /// For each call in the partial linearization, whether it is an extra auth change. Such a call may increment the
    /// auth revision, but is not certain to. `extra_changes_made` counts the elements that are true.
    is_extra_change: Vec<bool>,
    /// One search input for each slice of the history. A slice is the subset of the calls that concern one user or one
    /// role. Whenever the search linearizes a call that affects a slice, it checks that the rest of that slice can
    /// still be linearized.
    slices: &'p [LinearizationSearchInput<'g, 'c, 'h>],
    /// The order in which the search checks the elements of `slices`, as a list of indices. When the calls of a slice
    /// turn out not to be linearizable, that slice moves to the front, because it is likely to fail again.
    slice_order: Vec<usize>,
    /// For each login, the concurrent calls that may invalidate the login's token. All calls are given by their index.
    /// Such a call creates the login's user, deletes that user, changes that user's password, or disables auth.
    token_invalidators: BTreeMap<usize, Vec<usize>>,
    /// Hash of the set of calls that have been added to the linearization so far. The hash omits calls of unknown
    /// outcome, which a linearization need not include. The bit set `placed_optional` records which of those calls have
    /// been added.
    placed_hash: u128,
    placed_optional: Vec<u64>,
    visited: BTreeMap<u128, Vec<Box<[u64]>>>,
    steps: u64,
    budget: Budget,
    best: Vec<usize>,
    best_required: usize,
    /// Random number generator that shuffles the order in which the search tries candidate calls. If it is `None`, the
    /// search always tries the most promising call first.
    rng: Option<Rng>,
}

impl<'p, 'g, 'c, 'h> LinearizationSearch<'p, 'g, 'c, 'h> {
    /// Creates a linearization search over the calls in `problem`, without running it.
    ///
    /// Each element of `parts` holds only the calls that concern one user or one role. The search checks these smaller
    /// sets of calls as it goes, to detect dead ends early. `parts` may be empty.
    pub(super) fn new(
        problem: &'p LinearizationSearchInput<'g, 'c, 'h>,
        parts: &'p [LinearizationSearchInput<'g, 'c, 'h>],
        budget: Budget,
    ) -> LinearizationSearch<'p, 'g, 'c, 'h> {
        let count = problem.constraints.calls.len();
        let mut search = LinearizationSearch {
            problem,
            placed: vec![false; count],
            order: Vec::new(),
            required: UndoableLinkedList::of(&problem.required, count),
            optional: UndoableLinkedList::of(&problem.optional, count),
            deadlines: BTreeSet::new(),
            readers: BTreeMap::new(),
            writers: BTreeMap::new(),
            remaining_by_revision: BTreeMap::new(),
            auth_status_calls: BTreeMap::new(),
            revision_errors: 0,
            preventable_errors: 0,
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

    /// Checks whether the remaining calls of one user or role can still be linearized, by running a nested search that
    /// starts from `state`.
    ///
    /// `part` holds the calls of that user or role. Calls that are already in the linearization are skipped. `until` is
    /// the index of a history event, and the nested search may omit calls that return after that event.
    fn look_ahead(
        &mut self,
        part: &LinearizationSearchInput<'g, 'c, 'h>,
        state: &SearchState,
        until: usize,
    ) -> DepthFirstSearchResult {
        let rest = part.remainder(&self.placed, until);
        let budget = Budget {
            steps: SLICE_STEPS_MAX,
            states: usize::MAX,
        };
        let mut search = LinearizationSearch::new(&rest, &[], budget);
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

    /// Returns whether every slice can still be linearized, now that the call `id` has been added to the linearization.
    /// A slice is the subset of the calls that concern one user or one role.
    ///
    /// If the call affects a slice, all remaining calls of that slice are searched. The other slices are searched only
    /// if the call has an unknown outcome and may increment the auth revision. Those searches cover only the next
    /// `LOOKAHEAD_EVENTS` events of the history.
    fn slices_remain_solvable(&mut self, id: usize, state: &SearchState) -> bool {
        let op = self.problem.call(id).op;
        let uses_auth_revision = self.optional.was_created_with(id) && may_bump_auth_revision(op);
        let ahead = self.deadline().saturating_add(LOOKAHEAD_EVENTS);
        for rank in 0..self.slice_order.len() {
            let number = self.slice_order[rank];
            let part = &self.slices[number];
            let CallsToLinearize::Slice(slice) = part.scope else {
                continue;
            };
            let until = if slice.is_affected_by(op) || slice.is_login(op) {
                usize::MAX
            } else if uses_auth_revision {
                ahead
            } else {
                continue;
            };
            if matches!(
                self.look_ahead(part, state, until),
                DepthFirstSearchResult::NoOrder(_)
            ) {
                // A slice that has failed is likely to fail again, so move it to the front.
                self.slice_order[..=rank].rotate_right(1);
                return false;
            }
        }
        true
    }

    /// Makes the search vary at random the order in which it tries candidate calls. `attempt` is the number of this
    /// attempt, and is used as the random seed. If `attempt` is 0, the search is not randomised and always tries the
    /// most promising call first.
    pub(super) fn randomised(mut self, attempt: u64) -> Self {
        self.rng = (attempt > 0).then_some(Rng(attempt));
        self
    }

    /// Returns the number of steps taken so far.
    pub(super) fn steps(&self) -> u64 {
        self.steps
    }

    /// Runs the search until it has a result or exhausts its budget.
    pub(super) fn run(&mut self) -> DepthFirstSearchResult {
        self.run_from(SearchState::default())
    }

    fn run_from(&mut self, state: SearchState) -> DepthFirstSearchResult {
        let mut frames: Vec<SearchStackFrame> = Vec::new();
        let mut state = self.place_safe_calls(state);
        let mut is_viable = true;
        loop {
            self.note_best();
            if self.deadlines.is_empty() {
                return DepthFirstSearchResult::Order(std::mem::take(&mut self.order));
            }
            if is_viable && self.visit(&state) {
                let (left, widened) = self.candidates(&state);
                frames.push(SearchStackFrame {
                    state,
                    length: self.order.len(),
                    candidates: left,
                    has_optional: widened,
                });
            }
            loop {
                if self.steps > self.budget.steps || self.visited.len() > self.budget.states {
                    return DepthFirstSearchResult::OverBudget(std::mem::take(&mut self.best));
                }
                let Some(frame) = frames.last_mut() else {
                    return DepthFirstSearchResult::NoOrder(std::mem::take(&mut self.best));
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

    /// Backtracks over several stack frames at once, to leave a dead end quickly.
    ///
    /// A frame is a dead end if the remaining calls of one user or role cannot be linearized from its state. The method
    /// pops all such frames from the top of the stack, even if they have untried candidates. It checks only the users
    /// and roles that most recently caused a dead end.
    fn jump_back(&mut self, frames: &mut Vec<SearchStackFrame>) {
        while let Some(frame) = frames.last() {
            self.backtrack_to(frame.length);
            let state = frame.state.clone();
            let recently_failed = self.slice_order.iter().take(RECHECKED_SLICES);
            let recently_failed: Vec<usize> = recently_failed.copied().collect();
            let fails = |search: &mut Self, number: usize| {
                let part = &search.slices[number];
                matches!(
                    search.look_ahead(part, &state, usize::MAX),
                    DepthFirstSearchResult::NoOrder(_)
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

    /// Tests the search's pruning rules, by appending the calls in `order` to the linearization one by one. `order`
    /// must be a valid linearization. Returns an error at the first call that the pruning rules would have rejected.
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
                CallExecutionResult::Invalid if is_required => {
                    return Err(format!("invalid response: {:?}", self.problem.call(id)));
                }
                CallExecutionResult::Unchanged if self.must_change(id) => {
                    return Err(format!("changes nothing: {:?}", self.problem.call(id)));
                }
                CallExecutionResult::Unchanged if is_required => (false, state.clone()),
                CallExecutionResult::Invalid | CallExecutionResult::Unchanged => continue,
                // The search omits lost writes after the last observed revision.
                CallExecutionResult::Changed(after)
                    if !is_required && self.is_unseen(&state, &after) =>
                {
                    continue;
                }
                CallExecutionResult::Changed(after)
                    if self.is_transition_allowed(id, &state, &after) =>
                {
                    (true, after)
                }
                CallExecutionResult::Changed(_) => {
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
                    "the linearization search found no valid order for one user's or role's calls after {:?}",
                    self.problem.call(id)
                ));
            }
        }
        Ok(())
    }

    /// Returns the call that the search would try in place of the call `id`. If the outcome of `id` is unknown, this is
    /// the first call with the same token and operation that is not yet in the linearization. Otherwise it is `id`
    /// itself.
    #[cfg(test)]
    fn first_identical(&self, id: usize) -> usize {
        let call = self.problem.call(id);
        if !matches!(call.result, CallOutcomeForLinearization::Unknown)
            || matches!(call.op, Op::Login { .. })
        {
            return id;
        }
        let is_like = |other: &usize| {
            let known =
                self.required.was_created_with(*other) || self.optional.was_created_with(*other);
            let other_call = self.problem.call(*other);
            known
                && !self.placed[*other]
                && matches!(other_call.result, CallOutcomeForLinearization::Unknown)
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

    /// Returns the earliest deadline among the calls that the linearization must still include. A deadline is the index
    /// of the history event before which a call must take effect. The next call in the linearization must therefore
    /// take effect before that event.
    fn deadline(&self) -> usize {
        self.deadlines.first().map_or(usize::MAX, |(end, _)| *end)
    }

    fn step(&mut self, state: &SearchState, id: usize) -> CallExecutionResult {
        self.steps += 1;
        let (call, scope) = (self.problem.call(id), self.problem.scope);
        if self.required.was_created_with(id) {
            state.step(call, scope)
        } else {
            state.step_unknown(call, scope)
        }
    }

    /// Appends to the linearization all calls that are safe to append now, and returns the resulting state.
    ///
    /// A call is safe to append if it is valid in the current state, and if delaying it could not help to find a
    /// linearization. The search need not try any other position for such a call.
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
                    CallExecutionResult::Invalid => {}
                    CallExecutionResult::Unchanged if !self.may_matter_later(id) => {
                        self.place(id, false);
                        moved = true;
                    }
                    CallExecutionResult::Unchanged => {}
                    CallExecutionResult::Changed(after) => {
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

    /// Returns whether the call `id`, which changes nothing in the current state, could change a later state. For
    /// example, granting a role again has no effect now, but has one after the role has been revoked.
    ///
    /// The result is false for most calls. A key-value call has the effect that its response shows, wherever it is
    /// placed. Most other calls fail if they have nothing to change, so they cannot succeed without an effect.
    fn may_matter_later(&self, id: usize) -> bool {
        let op = self.problem.call(id).op;
        let depends = matches!(
            op,
            Op::GrantRole { .. } | Op::AuthEnable {} | Op::AuthDisable {}
        );
        let is_refused = matches!(
            self.problem.call(id).result,
            CallOutcomeForLinearization::Refused(_)
        );
        (depends && !is_refused) || self.must_change(id)
    }

    /// Returns whether the call `id` must change the state at its position in the linearization. This is true if the
    /// call got no response, but other responses prove that it changed some state that this search tracks. The search
    /// rejects any position at which such a call would change nothing.
    fn must_change(&self, id: usize) -> bool {
        let knows = match self.problem.scope {
            CallsToLinearize::Whole => true,
            CallsToLinearize::Slice(slice) => slice.is_affected_by(self.problem.call(id).op),
        };
        knows && self.required.was_created_with(id) && self.problem.is_certain(id)
    }

    /// Returns whether the call `id` might come next in the linearization. This is a cheap test that the search makes
    /// before it executes the call on the model. It checks only two things: that all calls which must precede this call
    /// are already linearized, and that the call's key-value revision fits.
    fn may_be_next(&self, id: usize, state: &SearchState) -> bool {
        let waits = |other: &usize| self.required.was_created_with(*other) && !self.placed[*other];
        if self.problem.predecessors(id).iter().any(waits) {
            return false;
        }
        match (self.problem.scope, self.problem.position(id)) {
            (CallsToLinearize::Whole, Some(at)) => at.revision == state.model.kv_revision(),
            // A slice does not track revision numbers, but it respects their order.
            (CallsToLinearize::Slice(_), Some(at)) => {
                let first = self.remaining_by_revision.first_key_value();
                first.is_none_or(|(first, _)| *first >= (at.revision, at.writes))
            }
            (_, None) => true,
        }
    }

    /// Returns whether the call `id` may change the state from `before` to `after` at this point of the linearization.
    ///
    /// The change is not allowed if it would rule out the response of a call that is not linearized yet. An example is
    /// a read whose response shows the state `before`.
    fn is_transition_allowed(&self, id: usize, before: &SearchState, after: &SearchState) -> bool {
        if matches!(self.problem.scope, CallsToLinearize::Slice(_)) {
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
            if !is_known && last.max(last_write) <= Some(revision) && self.revision_errors == 0 {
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

    /// Returns whether the call `id` can be appended to the linearization without making the auth revision too high.
    /// The revision must not exceed the value returned by any AuthStatus call that has yet to be linearized.
    ///
    /// The result is always true in two cases:
    /// - The call cannot increment the auth revision.
    /// - The call is certain to increment it. The search has counted such increments in advance.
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

    /// Returns whether the search can append the call `id` to the linearization now, without also trying later
    /// positions for it. The call changes the state from `before` to `after`.
    ///
    /// This is safe if moving the call from any later position to the current one can never make a valid order invalid.
    fn is_safe_to_place(&self, id: usize, before: &SearchState, after: &SearchState) -> bool {
        if after.model.kv_revision() != before.model.kv_revision() {
            return self.preventable_errors == 0;
        }
        let movers = self.token_invalidators.get(&id);
        movers.is_some_and(|movers| movers.iter().all(|mover| self.placed[*mover]))
    }

    /// Records that the search has reached `state`. Returns `false` if the search can skip the state because an earlier
    /// visit covers this one.
    ///
    /// An earlier visit covers this one if two conditions hold. First, both visits have linearized the same calls, not
    /// counting calls of unknown outcome. Second, every call of unknown outcome that the earlier visit had linearized
    /// is also linearized now.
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

/// Returns whether `op` is a kind of operation that can increment the auth revision. Such an operation increments it
/// unless the operation changes nothing, like granting a role that the user already has.
fn may_bump_auth_revision(op: &Op) -> bool {
    always_bumps_auth_revision(op) || matches!(op, Op::GrantRole { .. } | Op::AuthDisable {})
}
