//! Depth-first search for a linearization of one partition, with pruning and memoisation (Wing and Gong's algorithm
//! with Lowe's memoisation).
//!
//! The pruning rules, and why they lose no valid order:
//! - A required read that is valid in the current state is placed immediately. Moving it here from anywhere in a valid
//!   order affects no other call.
//! - An optional call is tried only where it changes the state, and only after an identical earlier one. It is
//!   unnecessary if the next call reaches the same state without it.
//! - The search backtracks if a read is invalid in the current state and the model rules out every later state too.
//! - A state is skipped if it was reached before with the same required calls and a subset of the optional ones.
//!
//! The search uses an explicit stack of frames, so that long histories cannot overflow the call stack.

use super::budget::Budget;
use super::list::IndexList;
use super::model::Model;
use super::partition::{CallEvent, Partition, PartitionCall};
use crate::random::Rng;
use std::collections::BTreeMap;
use std::collections::btree_map;
use std::hash::Hash as _;
use xxhash_rust::xxh3::Xxh3;

/// Result of searching one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PartitionResult {
    /// An order explains every response.
    Linearizable,
    /// No valid order exists. All calls that returned before `blocked` can be placed, but `blocked` cannot be placed
    /// before it returns.
    NotLinearizable {
        /// Index of the blocked call in the partition.
        blocked: usize,
    },
    /// The budget ran out before the search finished.
    OverBudget,
}

/// Maximum number of sets of optional calls memoised per state. Comparing more is not worth the time.
const SETS_MAX: usize = 16;

/// Number of 64-bit words of a set that use about as much memory as one memoised state.
const WORDS_PER_STATE: usize = 8;

/// Maximum number of distinct states recorded in which the watched call was invalid.
pub(super) const REJECTING_STATES_MAX: usize = 4;

/// A choice point on the search stack.
struct ChoicePoint<S> {
    state: S,
    /// Number of calls that had been placed when this point was reached.
    length: usize,
    cursor: CandidateCursor,
    /// Whether an optional call led here and no call has been placed since.
    follows_optional: bool,
}

/// Position at which a choice point looks for its next candidate.
#[derive(Clone, Copy)]
enum CandidateCursor {
    /// At this event index, among the required calls.
    Required(usize),
    /// At the given index among the optional calls. The second value is the event index before which a candidate must
    /// have been sent.
    Optional(usize, usize),
}

/// State of the search of one partition.
pub(super) struct PartitionSearch<'p, 'h, M: Model> {
    model: &'p M,
    part: &'p Partition<'h, M>,
    /// Events of the required calls that have not been placed yet.
    waiting: IndexList,
    /// Calls in the order in which they have been placed.
    order: Vec<usize>,
    /// A random number for each call (Zobrist hashing). `placed_hash` is the XOR of the numbers of the required calls placed
    /// so far.
    call_hashes: Vec<u128>,
    placed_hash: u128,
    /// Bit set of the optional calls placed so far.
    placed_optional: Vec<u64>,
    visited: BTreeMap<u128, Vec<Box<[u64]>>>,
    /// Size of the memoised data, in states. Sets count according to their length.
    visited_size: usize,
    steps: u64,
    budget: Budget,
    /// Index of the latest response event that has blocked the search.
    furthest: usize,
    /// A call for which the states in which it was invalid are recorded.
    watched: Option<usize>,
    rejecting_states: Vec<M::State>,
}

impl<'p, 'h, M: Model> PartitionSearch<'p, 'h, M> {
    /// Creates a search without running it.
    pub(super) fn new(model: &'p M, part: &'p Partition<'h, M>, budget: Budget) -> Self {
        let moments: Vec<usize> = (0..part.events.len()).collect();
        let mut rng = Rng(part.calls.len() as u64);
        let hash = |_| (u128::from(rng.next_u64()) << 64) | u128::from(rng.next_u64());
        PartitionSearch {
            model,
            part,
            waiting: IndexList::of(&moments, moments.len()),
            order: Vec::with_capacity(part.calls.len()),
            call_hashes: (0..part.calls.len()).map(hash).collect(),
            placed_hash: 0,
            placed_optional: vec![0; part.optional.len().div_ceil(64)],
            visited: BTreeMap::new(),
            visited_size: 0,
            steps: 0,
            budget,
            furthest: 0,
            watched: None,
            rejecting_states: Vec::new(),
        }
    }

    /// Makes the search record the states in which `call` is invalid.
    pub(super) fn watching(mut self, call: usize) -> Self {
        self.watched = Some(call);
        self
    }

    /// Returns the distinct states in which the watched call was tried and was invalid.
    pub(super) fn rejecting_states(&self) -> &[M::State] {
        &self.rejecting_states
    }

    /// Returns the number of steps taken so far.
    pub(super) fn steps(&self) -> u64 {
        self.steps
    }

    /// Runs the search until it has a result or exhausts its budget.
    pub(super) fn run(&mut self) -> PartitionResult {
        let mut frames: Vec<ChoicePoint<M::State>> = Vec::new();
        let (mut state, mut is_idle) = (self.model.begin(), false);
        let mut is_viable = self.place_valid_reads(&state);
        loop {
            let Some(first) = self.waiting.first() else {
                return PartitionResult::Linearizable;
            };
            if is_viable && self.visit(&state) {
                frames.push(ChoicePoint {
                    state,
                    length: self.order.len(),
                    cursor: CandidateCursor::Required(first),
                    follows_optional: is_idle,
                });
            }
            loop {
                if self.steps > self.budget.steps || self.visited_size > self.budget.states {
                    return PartitionResult::OverBudget;
                }
                let Some((frame, path)) = frames.split_last_mut() else {
                    let blocked = self.part.events[self.furthest].call;
                    return PartitionResult::NotLinearizable { blocked };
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

    /// Returns the next candidate of a choice point: a call and the resulting state. `before` is the previous choice
    /// point, if only an optional call was placed between the two.
    fn next_move(
        &mut self,
        frame: &mut ChoicePoint<M::State>,
        before: Option<&ChoicePoint<M::State>>,
    ) -> Option<(usize, M::State)> {
        loop {
            let call = match frame.cursor {
                CandidateCursor::Required(at) => {
                    let event = self.part.events[at];
                    let after = self.waiting.after(at).filter(|_| !event.is_end);
                    frame.cursor =
                        after.map_or(CandidateCursor::Optional(0, at), CandidateCursor::Required);
                    let is_write = self.part.calls[event.call].is_write;
                    if event.is_end || (is_write && before.is_some()) {
                        continue;
                    }
                    event.call
                }
                CandidateCursor::Optional(index, deadline) => {
                    // A write directly after an optional call that no read has observed makes that call unnecessary.
                    let optional = match before {
                        Some(_) => &self.part.dependent,
                        None => &self.part.optional,
                    };
                    let call = *optional.get(index)?;
                    if self.part.calls[call].sent > deadline {
                        return None;
                    }
                    frame.cursor = CandidateCursor::Optional(index + 1, deadline);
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
            let reaches_same_state = |before: &ChoicePoint<M::State>| {
                self.model_step(&before.state, call).as_ref() == Some(&after)
            };
            let is_needed = self.part.calls[call].answer.is_some() || after != frame.state;
            if is_needed && !before.is_some_and(reaches_same_state) {
                return Some((call, after));
            }
        }
    }

    /// Returns whether an optional call is still unplaced and its identical predecessor, if any, has been placed.
    fn is_eligible(&self, call: usize) -> bool {
        let is_used = |call: usize| {
            let bit = self.part.calls[call].bit;
            self.placed_optional[bit / 64] & (1 << (bit % 64)) != 0
        };
        !is_used(call) && self.part.calls[call].twin.is_none_or(is_used)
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

    /// Places every required read that is valid in `state`. Returns `false` if a remaining read can never become valid.
    fn place_valid_reads(&mut self, state: &M::State) -> bool {
        let mut next = self.waiting.first();
        while let Some(at) = next {
            let CallEvent {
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
        let PartitionCall { call, answer, .. } = &self.part.calls[read];
        answer.is_none_or(|answer| self.model.can_reach(state, call, answer))
    }

    /// Returns whether an optional write, or a required write that is still unplaced, was sent before the event `end`.
    fn has_write_before(&self, end: usize) -> bool {
        let moments = std::iter::successors(self.waiting.first(), |at| self.waiting.after(*at));
        let mut before = moments.take_while(|at| *at < end);
        let is_write = |at: usize| self.part.calls[self.part.events[at].call].is_write;
        self.part.first_optional_write <= end || before.any(is_write)
    }

    /// Appends a call to the order.
    fn place(&mut self, call: usize) {
        self.order.push(call);
        let entry = &self.part.calls[call];
        if entry.answer.is_some() {
            self.waiting.remove(entry.sent);
            self.waiting.remove(self.part.events[entry.sent].other);
            self.placed_hash ^= self.call_hashes[call];
        } else {
            self.placed_optional[entry.bit / 64] |= 1 << (entry.bit % 64);
        }
    }

    /// Removes all calls after the first `length` from the order.
    fn backtrack_to(&mut self, length: usize) {
        for call in self.order.drain(length..).rev() {
            let entry = &self.part.calls[call];
            if entry.answer.is_some() {
                self.waiting.restore(self.part.events[entry.sent].other);
                self.waiting.restore(entry.sent);
                self.placed_hash ^= self.call_hashes[call];
            } else {
                self.placed_optional[entry.bit / 64] &= !(1 << (entry.bit % 64));
            }
        }
    }

    /// Memoises the state. Returns `false` if it was reached before with the same required calls and a subset of the
    /// optional ones.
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
