//! Depth-first search for a linearization of one partition, with pruning and memoisation (Wing and Gong's algorithm
//! with Lowe's memoisation).
//!
//! A call with a known outcome is *required*: it must appear in the linearization. A call with an unknown outcome is
//! *optional*. To *place* a call is to append it to the linearization.
//!
//! The pruning rules, and why they lose no valid order:
//! - A required read that is valid in the current state is placed immediately. Moving it here from anywhere in a valid
//!   order affects no other call.
//! - An optional call is tried only where it changes the state, and only after any identical earlier call has been
//!   placed. It is unnecessary if the next call reaches the same state without it.
//! - The search backtracks if the next read to return is invalid in the current state, and the model rules out every
//!   later state too.
//! - A state is *hidden* if only reads depend on the state, and none of them can come before the next blind write. All
//!   hidden states allow the same continuations, so they count as one. An optional call that leads to one is unnecessary.
//! - A state is skipped if it was reached before with the same required calls and a subset of the optional ones.
//!
//! The search uses an explicit stack of frames, so that long histories cannot overflow the call stack.

use super::budget::Budget;
use super::list::UndoableLinkedList;
use super::model::Model;
use super::optional_calls::{OptionalCalls, PlacedSet};
use super::partition::{CallInHistoryPartition, CallStartOrEndEvent, HistoryPartition};
use crate::support::random::Rng;
use std::collections::BTreeMap;
use std::hash::Hash as _;
use xxhash_rust::xxh3::Xxh3;

/// Result of the search for a linearization of one partition of a history. A partition holds the calls to one
/// independent object, such as one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HistoryPartitionSearchResult {
    /// The calls have an order that explains every response.
    Linearizable,
    /// The calls cannot be linearized. The search could order every call that returned before the call `blocked`
    /// returned. However, `blocked` itself cannot take effect at any point between its invocation and its response.
    NotLinearizable {
        /// The call that cannot be put anywhere in the linearization. The value is an index into the partition's list
        /// of calls.
        blocked: usize,
    },
    /// The search hit its step or memory limit before it finished.
    OverBudget,
}

/// Maximum number of earlier visits that the search remembers for one state.
///
/// A visit is stored as the set of calls with an unknown outcome that were in the linearization. The search skips a new
/// visit if a stored one makes it redundant. Comparing with more visits than this is not worth the time.
const SETS_MAX: usize = 16;

/// Maximum number of states that the search records for the explanation of a violation. These are the distinct states
/// in which the offending call's response was impossible.
pub(super) const REJECTING_STATES_MAX: usize = 4;

/// One frame on the stack of the backtracking search. It holds a state of the object. From this state, the search tries
/// each possible next call in turn.
struct BacktrackFrame<S> {
    state: S,
    /// Number of calls that were in the linearization when the search created this stack frame.
    length: usize,
    cursor: LinearizationCandidateCallCursor,
    /// Index of the earliest response event whose call is not placed. Only calls that were sent before it may be tried.
    first_response: usize,
    /// Whether the search reached this stack frame from the previous frame by appending exactly one call, and that call
    /// has an unknown outcome.
    follows_optional: bool,
}

/// Cursor over the calls that the search can try next from one stack frame. It stores where to continue when the search
/// backtracks to that frame.
#[derive(Clone, Copy)]
enum LinearizationCandidateCallCursor {
    /// The search continues with the calls that have a known outcome. The value is the index of the next event to look
    /// at, in the partition's list of events.
    KnownOutcome(usize),
    /// The search continues with this group of optional calls that depend on the state. They come before the blind
    /// writes, which can explain more of the later responses.
    OptionalUpdate(Option<usize>),
    /// The search continues with this group of optional blind writes.
    OptionalWrite(Option<usize>),
}

/// The relation of a state to the reads that can come next.
#[derive(Clone, Copy, PartialEq)]
enum Visibility {
    /// A response may depend on the state.
    Visible,
    /// The state must be overwritten before any response depends on it.
    Hidden,
    /// A read can no longer get its response.
    DeadEnd,
}

/// Depth-first search for a linearization of one partition of a history. A partition holds the calls to one independent
/// object, such as one key.
pub(super) struct HistoryPartitionSearch<'p, 'h, M: Model> {
    model: &'p M,
    part: &'p HistoryPartition<'h, M>,
    /// The events that the search still has to process. These are the invocations and responses of the calls that are
    /// not yet in the linearization. Only calls with a known outcome have such events.
    waiting: UndoableLinkedList,
    /// The events in `waiting` that belong to reads.
    waiting_reads: UndoableLinkedList,
    /// The events in `waiting` that belong to blind writes.
    waiting_writes: UndoableLinkedList,
    /// Whether all calls but the reads are valid in every state.
    can_hide_states: bool,
    /// The linearization that the search has built so far. Each element is an index into the partition's list of calls.
    order: Vec<usize>,
    /// For each prefix of `order`, the latest position at which one of its required changes was sent. Reads do not count,
    /// because they are placed as early as possible.
    latest_changes: Vec<Option<usize>>,
    /// A random number for each call, which serves to hash a set of calls (Zobrist hashing).
    ///
    /// The field `placed_hash` is the XOR of these numbers for the calls that are in the linearization so far. Only
    /// calls with a known outcome are included in that hash.
    call_hashes: Vec<u128>,
    placed_hash: u128,
    optional: OptionalCalls,
    visited: BTreeMap<u128, Vec<PlacedSet>>,
    /// Number of visits that were not skipped.
    visited_size: usize,
    steps: u64,
    budget: Budget,
    /// Index of the latest response event that the search has reached. If no linearization exists, the search cannot
    /// get past this response, and reports its call as the one that cannot be ordered.
    furthest: usize,
    /// Index of a call for which the search collects details, if any. The search records each state in which this
    /// call's response is impossible. The explanation of a violation lists these states.
    watched: Option<usize>,
    rejecting_states: Vec<M::State>,
}

impl<'p, 'h, M: Model> HistoryPartitionSearch<'p, 'h, M> {
    /// Creates a search for a linearization of the calls in `part`. The search does not start until `run` is called.
    pub(super) fn new(model: &'p M, part: &'p HistoryPartition<'h, M>, budget: Budget) -> Self {
        let events_of = |is_selected: fn(&CallInHistoryPartition<'h, M>) -> bool| {
            let events = 0..part.events.len();
            let events = events.filter(|at| is_selected(&part.calls[part.events[*at].call]));
            UndoableLinkedList::of(&Vec::from_iter(events), part.events.len())
        };
        let mut changes = part.calls.iter().filter(|it| !it.is_read);
        let mut rng = Rng(part.calls.len() as u64);
        let hash = |_| (u128::from(rng.next_u64()) << 64) | u128::from(rng.next_u64());
        HistoryPartitionSearch {
            model,
            part,
            waiting: events_of(|_| true),
            waiting_reads: events_of(|it| it.is_read),
            waiting_writes: events_of(|it| it.is_write),
            can_hide_states: changes.all(|it| model.is_always_valid(it.call)),
            order: Vec::with_capacity(part.calls.len()),
            latest_changes: Vec::with_capacity(part.calls.len()),
            call_hashes: (0..part.calls.len()).map(hash).collect(),
            placed_hash: 0,
            optional: OptionalCalls::new(part),
            visited: BTreeMap::new(),
            visited_size: 0,
            steps: 0,
            budget,
            furthest: 0,
            watched: None,
            rejecting_states: Vec::new(),
        }
    }

    /// Selects a call for which the search collects details. The search then records each state in which the response
    /// of `call` is impossible, and gives up when it has [`REJECTING_STATES_MAX`] of them.
    pub(super) fn watching(mut self, call: usize) -> Self {
        self.watched = Some(call);
        self
    }

    /// Returns the states in which the search found the response of one particular call to be impossible. That call
    /// must have been selected with `watching` before the search ran. Each state is listed only once.
    pub(super) fn rejecting_states(&self) -> &[M::State] {
        &self.rejecting_states
    }

    /// Returns the number of steps taken so far.
    pub(super) fn steps(&self) -> u64 {
        self.steps
    }

    /// Runs the search until it has a result or exhausts its budget.
    pub(super) fn run(&mut self) -> HistoryPartitionSearchResult {
        let mut frames: Vec<BacktrackFrame<M::State>> = Vec::new();
        let (mut state, mut is_idle) = (self.model.begin(), false);
        let mut first_response = self.place_valid_reads(&state);
        loop {
            let Some(first) = self.waiting.first() else {
                return HistoryPartitionSearchResult::Linearizable;
            };
            let is_new = match self.visibility(&state, first_response) {
                Visibility::Visible => self.visit(Some(&state)),
                Visibility::Hidden => !is_idle && self.visit(None),
                Visibility::DeadEnd => false,
            };
            if is_new {
                frames.push(BacktrackFrame {
                    state,
                    length: self.order.len(),
                    cursor: LinearizationCandidateCallCursor::KnownOutcome(first),
                    first_response,
                    follows_optional: is_idle,
                });
            }
            loop {
                if self.steps > self.budget.steps
                    || self.visited_size > self.budget.states
                    || self.rejecting_states.len() == REJECTING_STATES_MAX
                {
                    return HistoryPartitionSearchResult::OverBudget;
                }
                let Some((frame, path)) = frames.split_last_mut() else {
                    let blocked = self.part.events[self.furthest].call;
                    return HistoryPartitionSearchResult::NotLinearizable { blocked };
                };
                self.backtrack_to(frame.length);
                let before = path.last().filter(|_| frame.follows_optional);
                let Some((call, after)) = self.next_move(frame, before) else {
                    frames.pop();
                    continue;
                };
                self.place(call);
                first_response = self.place_valid_reads(&after);
                let placed_only_call = self.order.len() == frame.length + 1;
                (state, is_idle) = (
                    after,
                    placed_only_call && self.part.calls[call].answer.is_none(),
                );
                break;
            }
        }
    }

    /// Returns the next call to try from the stack frame `frame`, together with the state after that call. Returns
    /// `None` if no call is left to try.
    ///
    /// Pass the previous stack frame as `before` if the search got from there to `frame` by appending a single call
    /// with an unknown outcome. Otherwise pass `None`.
    fn next_move(
        &mut self,
        frame: &mut BacktrackFrame<M::State>,
        before: Option<&BacktrackFrame<M::State>>,
    ) -> Option<(usize, M::State)> {
        use LinearizationCandidateCallCursor::{KnownOutcome, OptionalUpdate, OptionalWrite};
        loop {
            let call = match frame.cursor {
                KnownOutcome(at) => {
                    let event = self.part.events[at];
                    let after = self.waiting.after(at).filter(|_| !event.is_end);
                    frame.cursor =
                        after.map_or(OptionalUpdate(self.optional.updates.first()), KnownOutcome);
                    let is_write = self.part.calls[event.call].is_write;
                    let is_skipped = event.is_end || (is_write && before.is_some());
                    (!is_skipped).then_some(event.call)
                }
                OptionalUpdate(Some(group)) if self.is_sent(group, frame.first_response) => {
                    frame.cursor = OptionalUpdate(self.optional.updates.after(group));
                    self.next_in_group(group, frame.first_response)
                }
                // A write directly after an optional call that no read has observed makes that call unnecessary.
                OptionalUpdate(_) if before.is_none() => {
                    frame.cursor = OptionalWrite(self.optional.writes.first());
                    None
                }
                OptionalWrite(Some(group)) if self.is_sent(group, frame.first_response) => {
                    frame.cursor = OptionalWrite(self.optional.writes.after(group));
                    self.next_in_group(group, frame.first_response)
                }
                OptionalUpdate(_) | OptionalWrite(_) => return None,
            };
            let Some(call) = call else { continue };
            let Some(after) = self.step(&frame.state, call) else {
                continue;
            };
            let reaches_same_state = |before: &BacktrackFrame<M::State>| {
                self.model_step(&before.state, call).as_ref() == Some(&after)
            };
            let is_needed = self.part.calls[call].answer.is_some() || after != frame.state;
            if is_needed && !before.is_some_and(reaches_same_state) {
                return Some((call, after));
            }
        }
    }

    /// Returns whether the first call of `group` was sent before the event `end`.
    fn is_sent(&self, group: usize, end: usize) -> bool {
        self.part.calls[self.part.optional[group][0]].sent <= end
    }

    /// Returns the first unplaced call of `group`, if it can take effect now, before the event `end`.
    fn next_in_group(&mut self, group: usize, end: usize) -> Option<usize> {
        let call = self.part.optional[group][self.optional.used[group]];
        let entry = &self.part.calls[call];
        let is_eligible = entry.sent <= end && self.latest_change() < Some(entry.deadline);
        self.steps += u64::from(!is_eligible);
        is_eligible.then_some(call)
    }

    fn latest_change(&self) -> Option<usize> {
        self.latest_changes.last().copied().flatten()
    }

    fn step(&mut self, state: &M::State, call: usize) -> Option<M::State> {
        self.steps += 1;
        let after = self.model_step(state, call);
        let should_record = after.is_none()
            && self.watched == Some(call)
            && self.rejecting_states.len() < REJECTING_STATES_MAX;
        if should_record && !self.rejecting_states.contains(state) {
            self.rejecting_states.push(state.clone());
        }
        after
    }

    fn model_step(&self, state: &M::State, call: usize) -> Option<M::State> {
        let entry = &self.part.calls[call];
        self.model.step(state, entry.call, entry.answer)
    }

    /// Appends to the linearization every read that can take effect now, in `state`. A read qualifies if real-time
    /// order allows it to come next and its known response is valid in `state`.
    ///
    /// Returns the index of the earliest response event whose call is still not placed.
    fn place_valid_reads(&mut self, state: &M::State) -> usize {
        let mut next = self.waiting.first();
        while let Some(at) = next {
            let CallStartOrEndEvent {
                call,
                is_end,
                other,
            } = self.part.events[at];
            if is_end {
                self.furthest = self.furthest.max(at);
                return at;
            }
            next = self.waiting.after(at);
            if self.part.calls[call].is_read && self.step(state, call).is_some() {
                if next == Some(other) {
                    next = self.waiting.after(other);
                }
                self.place(call);
            }
        }
        self.part.events.len()
    }

    /// Compares `state` with the reads that can be placed next, which were sent before the next read returns.
    fn visibility(&mut self, state: &M::State, first_response: usize) -> Visibility {
        let (reads, events) = (&self.waiting_reads, &self.part.events);
        let mut next = std::iter::successors(reads.first(), |at| reads.after(*at));
        let Some(end) = next.clone().find(|at| events[*at].is_end) else {
            return Visibility::Visible;
        };
        // If other calls can be invalid, one of them may block the search before it gets to this read.
        let is_due = self.can_hide_states || events[end].other < first_response;
        if !is_due || self.can_reach(state, events[end].call) {
            return Visibility::Visible;
        }
        let has_write = self.waiting_writes.first().is_some_and(|at| at < end)
            || (self.optional.writes.first()).is_some_and(|group| self.is_sent(group, end));
        if !has_write {
            self.furthest = self.furthest.max(end);
            return Visibility::DeadEnd;
        }
        let visible = next.find(|at| *at == end || self.can_reach(state, events[*at].call));
        match self.can_hide_states && visible == Some(end) {
            true => Visibility::Hidden,
            false => Visibility::Visible,
        }
    }

    /// The watched read counts as reachable, so that the search gets to the states that reject it.
    fn can_reach(&self, state: &M::State, read: usize) -> bool {
        let CallInHistoryPartition { call, answer, .. } = &self.part.calls[read];
        self.watched == Some(read) || answer.is_none_or(|it| self.model.can_reach(state, call, it))
    }

    /// Appends a call to the linearization.
    fn place(&mut self, call: usize) {
        self.order.push(call);
        let entry = &self.part.calls[call];
        let change = (entry.answer.is_some() && !entry.is_read).then_some(entry.sent);
        self.latest_changes.push(self.latest_change().max(change));
        if entry.answer.is_some() {
            for list in [
                &mut self.waiting,
                &mut self.waiting_reads,
                &mut self.waiting_writes,
            ] {
                list.remove(entry.sent);
                list.remove(self.part.events[entry.sent].other);
            }
            self.placed_hash ^= self.call_hashes[call];
        } else if !self.part.has_repeatable_calls {
            self.optional
                .place(entry.group, &self.part.optional[entry.group]);
        }
    }

    /// Truncates the linearization to its first `length` calls.
    fn backtrack_to(&mut self, length: usize) {
        self.latest_changes.truncate(length);
        for call in self.order.drain(length..).rev() {
            let entry = &self.part.calls[call];
            if entry.answer.is_some() {
                for list in [
                    &mut self.waiting,
                    &mut self.waiting_reads,
                    &mut self.waiting_writes,
                ] {
                    list.restore(self.part.events[entry.sent].other);
                    list.restore(entry.sent);
                }
                self.placed_hash ^= self.call_hashes[call];
            } else if !self.part.has_repeatable_calls {
                self.optional
                    .undo(entry.group, &self.part.optional[entry.group]);
            }
        }
    }

    /// Records that the search has reached `state`, which is `None` if it is hidden. Returns `false` if an earlier visit
    /// makes this one redundant, so that the search can skip it.
    ///
    /// An earlier visit to the same state makes this one redundant if two conditions hold. Among the calls with a known
    /// outcome, both visits have linearized the same calls. Among the calls with an unknown outcome, the earlier visit
    /// linearized only calls that this visit has linearized too.
    fn visit(&mut self, state: Option<&M::State>) -> bool {
        let mut hasher = Xxh3::new();
        state.hash(&mut hasher);
        let key = self.placed_hash ^ hasher.digest128();
        let sets = self.visited.entry(key).or_default();
        if sets
            .iter()
            .any(|seen| self.optional.includes(*seen, &mut self.steps))
        {
            return false;
        }
        if sets.len() < SETS_MAX {
            // Most states are visited once.
            sets.reserve_exact(1);
            sets.push(self.optional.save());
        }
        self.visited_size += 1;
        true
    }
}
