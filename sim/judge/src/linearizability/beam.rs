//! Beam search for a linearization of one partition. This is Lowe's just-in-time linearization, with a bounded number
//! of candidate orders (Lowe calls them `configurations`).
//!
//! The depth-first search does badly if calls time out. It can hide a wrong choice by using up a timed-out write, and
//! it notices the mistake only much later, when another response needs that write. The beam search instead goes through
//! the responses in real-time order and keeps several [`PartialLinearization`]s, preferring those that have used the fewest
//! calls with an unknown outcome.
//!
//! Every candidate order is a valid order of the calls so far, so reaching the last response proves that the partition
//! is linearizable. Running out of candidate orders proves a violation only if none was dropped to keep the beam
//! narrow. Otherwise the search returns to a checkpoint and tries again with a wider beam.

use super::budget::Budget;
use super::candidate_order::{
    InProgressCallBitSet, PartialLinearization, PartialLinearizationSet, keep_best,
};
use super::model::Model;
use super::partition::HistoryPartition;
use super::search::HistoryPartitionSearchResult;

/// Normal width of the beam: the number of candidate orders of the calls that the beam search keeps. The search widens
/// the beam while it recovers from a dead end.
const WIDTH_MIN: usize = 4;

/// Number of history events between two checkpoints. A checkpoint is a copy of the beam search's state, to which the
/// search can return after a dead end.
const CHECKPOINT_EVENTS: usize = 32;

/// Beam search for a linearization of the calls to one independent object, such as one key. A search that has run out
/// of budget can be continued.
pub(super) struct BeamSearch<'p, 'h, M: Model> {
    model: &'p M,
    part: &'p HistoryPartition<'h, M>,
    beam: BeamSearchState<M::State>,
    /// Earlier copies of the beam, oldest first, from which the search can start again.
    checkpoints: Vec<BeamSearchState<M::State>>,
    /// Index of the latest history event at which the search reached a dead end, because none of its candidate orders
    /// could be extended.
    dead_end: usize,
    /// Number of times that the search has returned to a checkpoint to get past the event `dead_end`.
    retries: u32,
    steps: u64,
}

/// State of the beam search at one point of the history. It holds the candidate orders of the calls so far, and the
/// calls that are in progress at that point.
#[derive(Clone)]
struct BeamSearchState<S> {
    /// Index of the next event to process.
    event: usize,
    candidates: Vec<PartialLinearization<S>>,
    /// Whether the beam still holds every candidate order that could lead to a linearization. It becomes false when a
    /// candidate is dropped to limit the beam's width.
    is_exhaustive: bool,
    /// The index of each call in progress, by slot. A slot is a small number that identifies a call with a known
    /// outcome from its invocation to its response, and is then reused.
    calls: Vec<usize>,
    /// The calls in progress that are read-only.
    reads: InProgressCallBitSet,
    /// The calls in progress that are blind writes, whose result does not depend on the previous state.
    writes: InProgressCallBitSet,
    /// The calls in progress that are neither read-only nor blind writes, such as a successful compare-and-set.
    updates: InProgressCallBitSet,
}

impl<'p, 'h, M: Model> BeamSearch<'p, 'h, M> {
    /// Creates a beam search for a linearization of the calls in `part`. Returns `None` if more calls are in progress
    /// at once than an [`InProgressCallBitSet`] can hold.
    pub(super) fn new(model: &'p M, part: &'p HistoryPartition<'h, M>) -> Option<Self> {
        if part.concurrency() > InProgressCallBitSet::CAPACITY {
            return None;
        }
        let beam = BeamSearchState {
            event: 0,
            candidates: vec![PartialLinearization::initial(
                model.begin(),
                part.optional.len(),
            )],
            is_exhaustive: true,
            calls: Vec::new(),
            reads: InProgressCallBitSet::default(),
            writes: InProgressCallBitSet::default(),
            updates: InProgressCallBitSet::default(),
        };
        Some(BeamSearch {
            model,
            part,
            checkpoints: vec![beam.clone()],
            beam,
            dead_end: 0,
            retries: 0,
            steps: 0,
        })
    }

    /// Returns the number of steps that the most recent call of `run` took.
    pub(super) fn steps(&self) -> u64 {
        self.steps
    }

    /// Continues the search until it has a result or exhausts `budget`.
    pub(super) fn run(&mut self, budget: Budget) -> HistoryPartitionSearchResult {
        self.steps = 0;
        while let Some(event) = self.part.events.get(self.beam.event) {
            if !event.is_end {
                self.process_invocation(event.call);
            } else if self.process_response(event.call, budget).is_none() {
                return HistoryPartitionSearchResult::OverBudget;
            }
            if !self.beam.candidates.is_empty() {
                self.beam.event += 1;
                if self.beam.event.is_multiple_of(CHECKPOINT_EVENTS) {
                    self.checkpoints.push(self.beam.clone());
                }
            } else if self.beam.is_exhaustive {
                return HistoryPartitionSearchResult::NotLinearizable {
                    blocked: event.call,
                };
            } else {
                self.return_to_checkpoint();
            }
        }
        HistoryPartitionSearchResult::Linearizable
    }

    /// Returns to an earlier checkpoint after a dead end, where no candidate order could be extended. Each time the
    /// search fails again at the same point of the history, it goes back four times as far.
    fn return_to_checkpoint(&mut self) {
        if self.beam.event > self.dead_end + CHECKPOINT_EVENTS {
            self.retries = 0;
        }
        self.dead_end = self.dead_end.max(self.beam.event);
        self.retries += 1;
        let kept = self
            .checkpoints
            .len()
            .saturating_sub(4_usize.saturating_pow(self.retries - 1));
        self.checkpoints.truncate(kept.max(1));
        self.beam = self.checkpoints[self.checkpoints.len() - 1].clone();
    }

    /// Returns the width of the beam, which is the number of candidate orders to keep. The width doubles each time the
    /// search retries a dead end, and returns to normal once the search is past that dead end.
    fn width(&self) -> usize {
        if self.beam.event > self.dead_end + CHECKPOINT_EVENTS {
            return WIDTH_MIN;
        }
        WIDTH_MIN.saturating_mul(2_usize.saturating_pow(self.retries))
    }

    /// Processes the invocation of `call`. Assigns the call a slot (its number among the calls in progress), and
    /// records in every candidate order that the call is waiting to be appended.
    fn process_invocation(&mut self, call: usize) {
        let (beam, entry) = (&mut self.beam, &self.part.calls[call]);
        let slot = (beam.reads | beam.writes | beam.updates).first_absent();
        beam.calls.resize(beam.calls.len().max(slot + 1), call);
        beam.calls[slot] = call;
        match (entry.is_read, entry.is_write) {
            (true, _) => beam.reads.insert(slot),
            (false, true) => beam.writes.insert(slot),
            (false, false) => beam.updates.insert(slot),
        }
        for candidate in &mut beam.candidates {
            self.steps += 1;
            let state = &candidate.state;
            let is_valid = || self.model.step(state, entry.call, entry.answer).is_some();
            if !(entry.is_read && is_valid()) {
                candidate.required.insert(slot);
            }
            if !entry.is_read {
                candidate.available.insert(slot);
            }
        }
    }

    /// Processes the response to `call`: extends each candidate order until it includes `call`, and keeps the best
    /// results. Returns `None`, and leaves the beam unchanged, if the budget runs out.
    fn process_response(&mut self, call: usize, budget: Budget) -> Option<()> {
        let mut occupied = (self.beam.reads | self.beam.writes | self.beam.updates).iter();
        let slot = occupied
            .find(|slot| self.beam.calls[*slot] == call)
            .expect("a call occupies a slot until its response");
        let mut finished = PartialLinearizationSet::new(self.beam.updates);
        let mut visited = PartialLinearizationSet::new(self.beam.updates);
        let mut is_exhaustive = self.beam.is_exhaustive;
        let mut layer = self.beam.candidates.clone();
        let mut is_first_layer = true;
        while !layer.is_empty() {
            let mut unfinished = Vec::new();
            for candidate in layer {
                // After the first layer, a returning write can have stopped being required only because another write
                // was appended. That case is skipped, because the other write can just as well be appended after this
                // response.
                if is_first_layer || self.beam.reads.contains(slot) {
                    self.finish_without_placing(&candidate, slot, &mut finished);
                }
                if candidate.available.contains(slot)
                    && let Some(mut after) = self.place_answered(&candidate, slot)
                {
                    after.is_last_call_unobserved = false;
                    finished.insert(after, &mut self.steps);
                }
                let is_open = (candidate.required | candidate.available).contains(slot);
                if is_open && visited.insert(candidate.clone(), &mut self.steps) {
                    unfinished.push(candidate);
                }
                if self.steps > budget.steps || visited.size() + finished.size() > budget.states {
                    return None;
                }
            }
            is_exhaustive &= keep_best(&mut unfinished, self.width(), self.beam.writes);
            (layer, is_first_layer) = (Vec::new(), false);
            for candidate in &unfinished {
                self.extend(candidate, slot, &mut layer);
                if self.steps > budget.steps || layer.len() * candidate.size() > budget.states {
                    return None;
                }
            }
        }
        let mut candidates = finished.into_vec();
        is_exhaustive &= keep_best(&mut candidates, self.width(), self.beam.writes);
        let beam = &mut self.beam;
        (beam.candidates, beam.is_exhaustive) = (candidates, is_exhaustive);
        for slots in [&mut beam.reads, &mut beam.writes, &mut beam.updates] {
            slots.remove(slot);
        }
        Some(())
    }

    /// Adds a copy of the candidate order `from` to `finished`, if the returning call does not need to be appended to
    /// that order. This is the case if the call may already have taken effect in `from`. `slot` identifies the call
    /// among those in progress.
    fn finish_without_placing(
        &mut self,
        from: &PartialLinearization<M::State>,
        slot: usize,
        finished: &mut PartialLinearizationSet<M::State>,
    ) {
        if !from.required.contains(slot) {
            let mut unchanged = from.clone();
            unchanged.available.remove(slot);
            unchanged.is_last_call_unobserved = false;
            finished.insert(unchanged, &mut self.steps);
        }
    }

    /// Adds to `layer` every candidate order that results from appending one call to `from`. The call whose response is
    /// being processed, identified by the slot `returning`, is not appended.
    fn extend(
        &mut self,
        from: &PartialLinearization<M::State>,
        returning: usize,
        layer: &mut Vec<PartialLinearization<M::State>>,
    ) {
        // A blind write is valid in every state. If all required calls are blind writes, appending another call first
        // cannot help.
        if (from.required - self.beam.writes).is_empty() {
            return;
        }
        let others = from.available.iter().filter(|slot| *slot != returning);
        layer.extend(others.filter_map(|slot| self.place_answered(from, slot)));
        for group in 0..self.part.optional.len() {
            if self.part.calls[self.part.optional[group][0]].sent > self.beam.event {
                break;
            }
            layer.extend(self.place_optional(from, group));
        }
    }

    /// Appends a call with a known outcome to the candidate order `from`, and returns the new order. `slot` identifies
    /// the call among those in progress.
    ///
    /// Returns `None` if the call is invalid there. Also returns `None` if the call would overwrite the effect of the
    /// previous call, and no read has seen that effect.
    fn place_answered(
        &mut self,
        from: &PartialLinearization<M::State>,
        slot: usize,
    ) -> Option<PartialLinearization<M::State>> {
        let call = self.beam.calls[slot];
        let state = self.state_after(from, call)?;
        let mut after = self.successor(from, call, state);
        after.required.remove(slot);
        after.available.remove(slot);
        Some(after)
    }

    /// Appends a call with an unknown outcome to the candidate order `from`, and returns the new order.
    ///
    /// Identical calls with an unknown outcome form a group. The method takes the group with the index `group`, and
    /// appends the first of its calls that is not yet in `from`.
    ///
    /// Returns `None` if no such call has been sent yet, or if the call is invalid or cannot help to explain a
    /// response.
    fn place_optional(
        &mut self,
        from: &PartialLinearization<M::State>,
        group: usize,
    ) -> Option<PartialLinearization<M::State>> {
        let unused = self.part.optional[group]
            .get(from.used_in_group(group))
            .copied();
        let Some(call) = unused.filter(|call| self.part.calls[*call].sent <= self.beam.event)
        else {
            self.steps += 1;
            return None;
        };
        let state = self.state_after(from, call)?;
        // A blind write that leaves the state unchanged is still useful if another blind write is required. That other
        // write can then have taken effect unnoticed, just before this one.
        let is_write = self.part.calls[call].is_write;
        let hides_write = is_write && !(from.required & self.beam.writes).is_empty();
        if state == from.state && !hides_write {
            return None;
        }
        let mut after = self.successor(from, call, state);
        after.use_optional(group, is_write);
        self.steps += after.size() as u64;
        Some(after)
    }

    /// Returns the object's state after `call` is appended to the candidate order `from`. Returns `None` if the call is
    /// invalid there, or if it would overwrite the effect of the previous call before any read has seen that effect.
    fn state_after(
        &mut self,
        from: &PartialLinearization<M::State>,
        call: usize,
    ) -> Option<M::State> {
        if from.is_last_call_unobserved && self.part.calls[call].is_write {
            return None;
        }
        self.step(&from.state, call)
    }

    /// Returns the candidate order that results from appending `call` to `from`. `state` is the object's state after
    /// `call`. Every read in progress whose response is valid in `state` is appended too.
    ///
    /// The method does not mark `call` as used in the returned order. The caller must do so, to prevent `call` from
    /// being appended twice.
    fn successor(
        &mut self,
        from: &PartialLinearization<M::State>,
        call: usize,
        state: M::State,
    ) -> PartialLinearization<M::State> {
        let entry = &self.part.calls[call];
        let mut after = from.with_state(state);
        after.is_last_call_unobserved = entry.is_write || entry.answer.is_none();
        for slot in (from.required & self.beam.reads).iter() {
            if self.step(&after.state, self.beam.calls[slot]).is_some() {
                after.required.remove(slot);
                after.is_last_call_unobserved = false;
            }
        }
        if entry.is_write {
            // Any other blind write in progress can have taken effect unnoticed, just before this one.
            for slot in (from.required & self.beam.writes).iter() {
                if self.step(&from.state, self.beam.calls[slot]).is_some() {
                    after.required.remove(slot);
                }
            }
        }
        after
    }

    fn step(&mut self, state: &M::State, call: usize) -> Option<M::State> {
        self.steps += 1;
        let entry = &self.part.calls[call];
        self.model.step(state, entry.call, entry.answer)
    }
}
