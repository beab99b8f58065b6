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
//! - The search backtracks if a read is invalid in the current state and the model rules out every later state too.
//! - A state is skipped if it was reached before with the same required calls and a subset of the optional ones.
//!
//! The search uses an explicit stack of frames, so that long histories cannot overflow the call stack.

use super::budget::Budget;
use super::list::UndoableLinkedList;
use super::model::Model;
use super::partition::{CallInHistoryPartition, CallStartOrEndEvent, HistoryPartition};
use crate::support::random::Rng;
use std::collections::BTreeMap;
use std::collections::btree_map;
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

/// Number of 64-bit words that use about as much memory as one stored state. The search stores bit sets with its
/// visited states. It uses this ratio to count the bit sets against its memory budget, which is given in states.
const WORDS_PER_STATE: usize = 8;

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
    /// The search continues with the calls that have an unknown outcome. The first field is the position of the next
    /// call to try in the list of these calls. The second field is the event index of the earliest response whose call
    /// is not yet in the linearization. Only calls that were sent before that response may be tried.
    UnknownOutcome(usize, usize),
}

/// Depth-first search for a linearization of one partition of a history. A partition holds the calls to one independent
/// object, such as one key.
pub(super) struct HistoryPartitionSearch<'p, 'h, M: Model> {
    model: &'p M,
    part: &'p HistoryPartition<'h, M>,
    /// The events that the search still has to process. These are the invocations and responses of the calls that are
    /// not yet in the linearization. Only calls with a known outcome have such events.
    waiting: UndoableLinkedList,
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
    /// Bit set that records which calls with an unknown outcome have been added to the linearization so far.
    placed_optional: Vec<u64>,
    visited: BTreeMap<u128, Vec<Box<[u64]>>>,
    /// Approximate memory use of the `visited` table, counted in stored states. A state that is stored with a long bit
    /// set counts as several states.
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
        let moments: Vec<usize> = (0..part.events.len()).collect();
        let mut rng = Rng(part.calls.len() as u64);
        let hash = |_| (u128::from(rng.next_u64()) << 64) | u128::from(rng.next_u64());
        HistoryPartitionSearch {
            model,
            part,
            waiting: UndoableLinkedList::of(&moments, moments.len()),
            order: Vec::with_capacity(part.calls.len()),
            latest_changes: Vec::with_capacity(part.calls.len()),
            call_hashes: (0..part.calls.len()).map(hash).collect(),
            placed_hash: 0,
            placed_optional: match part.has_repeatable_calls {
                true => Vec::new(),
                false => vec![0; part.optional.len().div_ceil(64)],
            },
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
    /// of `call` is impossible.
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
        let mut is_viable = self.place_valid_reads(&state);
        loop {
            let Some(first) = self.waiting.first() else {
                return HistoryPartitionSearchResult::Linearizable;
            };
            if is_viable && self.visit(&state) {
                frames.push(BacktrackFrame {
                    state,
                    length: self.order.len(),
                    cursor: LinearizationCandidateCallCursor::KnownOutcome(first),
                    follows_optional: is_idle,
                });
            }
            loop {
                if self.steps > self.budget.steps || self.visited_size > self.budget.states {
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
                is_viable = self.place_valid_reads(&after);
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
        loop {
            let call = match frame.cursor {
                LinearizationCandidateCallCursor::KnownOutcome(at) => {
                    let event = self.part.events[at];
                    let after = self.waiting.after(at).filter(|_| !event.is_end);
                    frame.cursor = after.map_or(
                        LinearizationCandidateCallCursor::UnknownOutcome(0, at),
                        LinearizationCandidateCallCursor::KnownOutcome,
                    );
                    let is_write = self.part.calls[event.call].is_write;
                    if event.is_end || (is_write && before.is_some()) {
                        continue;
                    }
                    event.call
                }
                LinearizationCandidateCallCursor::UnknownOutcome(index, deadline) => {
                    // A write directly after an optional call that no read has observed makes that call unnecessary.
                    let optional = match before {
                        Some(_) => &self.part.dependent,
                        None => &self.part.optional,
                    };
                    let call = *optional.get(index)?;
                    if self.part.calls[call].sent > deadline {
                        return None;
                    }
                    frame.cursor =
                        LinearizationCandidateCallCursor::UnknownOutcome(index + 1, deadline);
                    if !self.is_eligible(call) {
                        self.steps += 1;
                        continue;
                    }
                    call
                }
            };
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

    /// Returns whether the search may append `call`, which has an unknown outcome, to the linearization.
    ///
    /// The call must not be in the linearization yet. If an identical call was sent earlier, that earlier call must
    /// already be in the linearization.
    fn is_eligible(&self, call: usize) -> bool {
        if self.part.has_repeatable_calls {
            return self.latest_change() < Some(self.part.calls[call].deadline);
        }
        let is_used = |call: usize| {
            let bit = self.part.calls[call].bit;
            self.placed_optional[bit / 64] & (1 << (bit % 64)) != 0
        };
        !is_used(call) && self.part.calls[call].identical_earlier.is_none_or(is_used)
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
    /// Returns `false` if one of the remaining reads can never become valid, so that the search must backtrack.
    fn place_valid_reads(&mut self, state: &M::State) -> bool {
        let mut next = self.waiting.first();
        while let Some(at) = next {
            let CallStartOrEndEvent {
                call,
                is_end,
                other,
            } = self.part.events[at];
            if is_end {
                self.furthest = self.furthest.max(at);
                break;
            }
            next = self.waiting.after(at);
            if !self.part.calls[call].is_read {
                continue;
            }
            if self.step(state, call).is_none() {
                if !self.can_reach(state, call) && !self.has_write_before(other) {
                    self.furthest = self.furthest.max(other);
                    return false;
                }
            } else {
                if next == Some(other) {
                    next = self.waiting.after(other);
                }
                self.place(call);
            }
        }
        true
    }

    fn can_reach(&self, state: &M::State, read: usize) -> bool {
        let CallInHistoryPartition { call, answer, .. } = &self.part.calls[read];
        answer.is_none_or(|answer| self.model.can_reach(state, call, answer))
    }

    /// Returns whether any write could still be appended to the linearization. Only writes that were sent before the
    /// event with the index `end` are considered.
    ///
    /// A write with a known outcome qualifies if it is not yet in the linearization. A write with an unknown outcome
    /// always qualifies.
    fn has_write_before(&self, end: usize) -> bool {
        let moments = std::iter::successors(self.waiting.first(), |at| self.waiting.after(*at));
        let mut before = moments.take_while(|at| *at < end);
        let is_write = |at: usize| self.part.calls[self.part.events[at].call].is_write;
        self.part.first_optional_write <= end || before.any(is_write)
    }

    /// Appends a call to the linearization.
    fn place(&mut self, call: usize) {
        self.order.push(call);
        let entry = &self.part.calls[call];
        let change = (entry.answer.is_some() && !entry.is_read).then_some(entry.sent);
        self.latest_changes.push(self.latest_change().max(change));
        if entry.answer.is_some() {
            self.waiting.remove(entry.sent);
            self.waiting.remove(self.part.events[entry.sent].other);
            self.placed_hash ^= self.call_hashes[call];
        } else if !self.part.has_repeatable_calls {
            self.placed_optional[entry.bit / 64] |= 1 << (entry.bit % 64);
        }
    }

    /// Truncates the linearization to its first `length` calls.
    fn backtrack_to(&mut self, length: usize) {
        self.latest_changes.truncate(length);
        for call in self.order.drain(length..).rev() {
            let entry = &self.part.calls[call];
            if entry.answer.is_some() {
                self.waiting.restore(self.part.events[entry.sent].other);
                self.waiting.restore(entry.sent);
                self.placed_hash ^= self.call_hashes[call];
            } else if !self.part.has_repeatable_calls {
                self.placed_optional[entry.bit / 64] &= !(1 << (entry.bit % 64));
            }
        }
    }

    /// Records that the search has reached `state`. Returns `false` if an earlier visit makes this one redundant, so
    /// that the search can skip it.
    ///
    /// An earlier visit to the same state makes this one redundant if two conditions hold. Among the calls with a known
    /// outcome, both visits have linearized the same calls. Among the calls with an unknown outcome, the earlier visit
    /// linearized only calls that this visit has linearized too.
    fn visit(&mut self, state: &M::State) -> bool {
        let mut hasher = Xxh3::new();
        state.hash(&mut hasher);
        let sets = match self.visited.entry(self.placed_hash ^ hasher.digest128()) {
            btree_map::Entry::Vacant(slot) => slot.insert(Vec::new()),
            btree_map::Entry::Occupied(_) if self.placed_optional.is_empty() => return false,
            btree_map::Entry::Occupied(slot) => slot.into_mut(),
        };
        let is_subset = |part: &[u64]| {
            let mut words = part.iter().zip(&self.placed_optional);
            words.all(|(part, whole)| part & !whole == 0)
        };
        if sets.iter().any(|seen| is_subset(seen)) {
            return false;
        }
        if !self.placed_optional.is_empty() && sets.len() < SETS_MAX {
            sets.push(self.placed_optional.clone().into_boxed_slice());
        }
        self.visited_size += 1 + self.placed_optional.len() / WORDS_PER_STATE;
        true
    }
}
