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
use super::list::List;
use super::model::Model;
use super::part::{Entry, Moment, Part};
use crate::random::Random;
use std::collections::BTreeMap;
use std::collections::btree_map;
use std::hash::Hash as _;
use xxhash_rust::xxh3::Xxh3;

/// Result of searching one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Found {
    /// An order explains every response.
    Order,
    /// No valid order exists. All calls that returned before `blocked` can be placed, but `blocked` cannot be placed
    /// before it returns.
    Nothing {
        /// Index of the blocked call in the partition.
        blocked: usize,
    },
    /// The budget ran out before the search finished.
    OverBudget,
}

/// Maximum number of sets of optional calls memoised per state. Comparing more is not worth the time.
const SETS_MAX: usize = 16;

/// Number of 64-bit words of a set that use about as much memory as one memoised state.
const WORDS: usize = 8;

/// Maximum number of distinct states recorded in which the watched call was invalid.
pub(super) const MET_MAX: usize = 4;

/// A choice point on the search stack.
struct Frame<S> {
    state: S,
    /// Number of calls that had been placed when this point was reached.
    length: usize,
    next: Next,
    /// Whether an optional call led here and no call has been placed since.
    is_idle: bool,
}

/// Position at which a choice point looks for its next candidate.
#[derive(Clone, Copy)]
enum Next {
    /// At this event index, among the required calls.
    Required(usize),
    /// At the given index among the optional calls. The second value is the event index before which a candidate must
    /// have been sent.
    Optional(usize, usize),
}

/// State of the search of one partition.
pub(super) struct Search<'p, 'h, M: Model> {
    model: &'p M,
    part: &'p Part<'h, M>,
    /// Events of the required calls that have not been placed yet.
    waiting: List,
    /// Calls in the order in which they have been placed.
    order: Vec<usize>,
    /// A random number for each call (Zobrist hashing). `placed` is the XOR of the numbers of the required calls placed
    /// so far.
    marks: Vec<u128>,
    placed: u128,
    /// Bit set of the optional calls placed so far.
    used: Vec<u64>,
    memory: BTreeMap<u128, Vec<Box<[u64]>>>,
    /// Size of the memoised data, in states. Sets count according to their length.
    remembered: usize,
    steps: u64,
    budget: Budget,
    /// Index of the latest response event that has blocked the search.
    furthest: usize,
    /// A call for which the states in which it was invalid are recorded.
    watched: Option<usize>,
    met: Vec<M::State>,
}

impl<'p, 'h, M: Model> Search<'p, 'h, M> {
    /// Creates a search without running it.
    pub(super) fn new(model: &'p M, part: &'p Part<'h, M>, budget: Budget) -> Self {
        let moments: Vec<usize> = (0..part.moments.len()).collect();
        let mut random = Random(part.calls.len() as u64);
        let mark = |_| (u128::from(random.draw()) << 64) | u128::from(random.draw());
        Search {
            model,
            part,
            waiting: List::of(&moments, moments.len()),
            order: Vec::with_capacity(part.calls.len()),
            marks: (0..part.calls.len()).map(mark).collect(),
            placed: 0,
            used: vec![0; part.optional.len().div_ceil(64)],
            memory: BTreeMap::new(),
            remembered: 0,
            steps: 0,
            budget,
            furthest: 0,
            watched: None,
            met: Vec::new(),
        }
    }

    /// Makes the search record the states in which `call` is invalid.
    pub(super) fn watching(mut self, call: usize) -> Self {
        self.watched = Some(call);
        self
    }

    /// Returns the distinct states in which the watched call was tried and was invalid.
    pub(super) fn met(&self) -> &[M::State] {
        &self.met
    }

    /// Returns the number of steps taken so far.
    pub(super) fn steps(&self) -> u64 {
        self.steps
    }

    /// Runs the search until it has a result or exhausts its budget.
    pub(super) fn run(&mut self) -> Found {
        let mut frames: Vec<Frame<M::State>> = Vec::new();
        let (mut state, mut is_idle) = (self.model.begin(), false);
        let mut is_hopeful = self.settle(&state);
        loop {
            let Some(first) = self.waiting.first() else {
                return Found::Order;
            };
            if is_hopeful && self.is_new(&state) {
                frames.push(Frame {
                    state,
                    length: self.order.len(),
                    next: Next::Required(first),
                    is_idle,
                });
            }
            loop {
                if self.steps > self.budget.steps || self.remembered > self.budget.states {
                    return Found::OverBudget;
                }
                let Some((frame, path)) = frames.split_last_mut() else {
                    let blocked = self.part.moments[self.furthest].call;
                    return Found::Nothing { blocked };
                };
                self.back_to(frame.length);
                let before = path.last().filter(|_| frame.is_idle);
                let Some((call, after)) = self.next_move(frame, before) else {
                    frames.pop();
                    continue;
                };
                self.place(call);
                is_hopeful = self.settle(&after);
                let is_alone = self.order.len() == frame.length + 1;
                (state, is_idle) = (after, is_alone && self.part.calls[call].answer.is_none());
                break;
            }
        }
    }

    /// Returns the next candidate of a choice point: a call and the resulting state. `before` is the previous choice
    /// point, if only an optional call was placed between the two.
    fn next_move(
        &mut self,
        frame: &mut Frame<M::State>,
        before: Option<&Frame<M::State>>,
    ) -> Option<(usize, M::State)> {
        loop {
            let call = match frame.next {
                Next::Required(at) => {
                    let moment = self.part.moments[at];
                    let after = self.waiting.after(at).filter(|_| !moment.is_end);
                    frame.next = after.map_or(Next::Optional(0, at), Next::Required);
                    let is_write = self.part.calls[moment.call].is_write;
                    if moment.is_end || (is_write && before.is_some()) {
                        continue;
                    }
                    moment.call
                }
                Next::Optional(place, deadline) => {
                    // A write directly after an optional call that no read has observed makes that call unnecessary.
                    let optional = match before {
                        Some(_) => &self.part.dependent,
                        None => &self.part.optional,
                    };
                    let call = *optional.get(place)?;
                    if self.part.calls[call].sent > deadline {
                        return None;
                    }
                    frame.next = Next::Optional(place + 1, deadline);
                    if !self.is_due(call) {
                        self.steps += 1;
                        continue;
                    }
                    call
                }
            };
            let Some(after) = self.step(&frame.state, call) else {
                continue;
            };
            let leads_there = |before: &Frame<M::State>| {
                self.step_of(&before.state, call).as_ref() == Some(&after)
            };
            let is_needed = self.part.calls[call].answer.is_some() || after != frame.state;
            if is_needed && !before.is_some_and(leads_there) {
                return Some((call, after));
            }
        }
    }

    /// Returns whether an optional call is still unplaced and its identical predecessor, if any, has been placed.
    fn is_due(&self, call: usize) -> bool {
        let is_used = |call: usize| {
            let bit = self.part.calls[call].bit;
            self.used[bit / 64] & (1 << (bit % 64)) != 0
        };
        !is_used(call) && self.part.calls[call].twin.is_none_or(is_used)
    }

    fn step(&mut self, state: &M::State, call: usize) -> Option<M::State> {
        self.steps += 1;
        let after = self.step_of(state, call);
        let is_news = after.is_none() && self.watched == Some(call) && self.met.len() < MET_MAX;
        if is_news && !self.met.contains(state) {
            self.met.push(state.clone());
        }
        after
    }

    fn step_of(&self, state: &M::State, call: usize) -> Option<M::State> {
        let entry = &self.part.calls[call];
        self.model.step(state, entry.call, entry.answer)
    }

    /// Places every required read that is valid in `state`. Returns `false` if a remaining read can never become valid.
    fn settle(&mut self, state: &M::State) -> bool {
        let mut next = self.waiting.first();
        while let Some(at) = next {
            let Moment {
                call,
                is_end,
                other,
            } = self.part.moments[at];
            if is_end {
                self.furthest = self.furthest.max(at);
                break;
            }
            next = self.waiting.after(at);
            if !self.part.calls[call].is_read {
                continue;
            }
            if self.step(state, call).is_none() {
                if !self.can_reach(state, call) && !self.is_written_before(other) {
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
        let Entry { call, answer, .. } = &self.part.calls[read];
        answer.is_none_or(|answer| self.model.can_reach(state, call, answer))
    }

    /// Returns whether an optional write, or a required write that is still unplaced, was sent before the event `end`.
    fn is_written_before(&self, end: usize) -> bool {
        let moments = std::iter::successors(self.waiting.first(), |at| self.waiting.after(*at));
        let mut before = moments.take_while(|at| *at < end);
        let is_write = |at: usize| self.part.calls[self.part.moments[at].call].is_write;
        self.part.written <= end || before.any(is_write)
    }

    /// Appends a call to the order.
    fn place(&mut self, call: usize) {
        self.order.push(call);
        let entry = &self.part.calls[call];
        if entry.answer.is_some() {
            self.waiting.remove(entry.sent);
            self.waiting.remove(self.part.moments[entry.sent].other);
            self.placed ^= self.marks[call];
        } else {
            self.used[entry.bit / 64] |= 1 << (entry.bit % 64);
        }
    }

    /// Removes all calls after the first `length` from the order.
    fn back_to(&mut self, length: usize) {
        for call in self.order.drain(length..).rev() {
            let entry = &self.part.calls[call];
            if entry.answer.is_some() {
                self.waiting.restore(self.part.moments[entry.sent].other);
                self.waiting.restore(entry.sent);
                self.placed ^= self.marks[call];
            } else {
                self.used[entry.bit / 64] &= !(1 << (entry.bit % 64));
            }
        }
    }

    /// Memoises the state. Returns `false` if it was reached before with the same required calls and a subset of the
    /// optional ones.
    fn is_new(&mut self, state: &M::State) -> bool {
        let mut hasher = Xxh3::new();
        state.hash(&mut hasher);
        let sets = match self.memory.entry(self.placed ^ hasher.digest128()) {
            btree_map::Entry::Vacant(place) => place.insert(Vec::new()),
            btree_map::Entry::Occupied(_) if self.used.is_empty() => return false,
            btree_map::Entry::Occupied(place) => place.into_mut(),
        };
        let is_part = |part: &[u64]| {
            let mut words = part.iter().zip(&self.used);
            words.all(|(part, whole)| part & !whole == 0)
        };
        if sets.iter().any(|seen| is_part(seen)) {
            return false;
        }
        if !self.used.is_empty() && sets.len() < SETS_MAX {
            sets.push(self.used.clone().into_boxed_slice());
        }
        self.remembered += 1 + self.used.len() / WORDS;
        true
    }
}
