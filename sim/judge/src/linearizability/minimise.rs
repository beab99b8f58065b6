//! Minimises a set of calls that cannot be linearized.
//!
//! A call is removed from the set by treating its outcome as unknown: it may have taken effect at any time after it was
//! sent, or never. This can only make a valid order easier to find. If there is still none, the remaining calls
//! contradict each other. The contradicting calls usually return shortly before the violation is detected, so the
//! latest calls are tried first, together with the write whose value the blocked call saw.
//!
//! In a long history, thousands of removed calls have too many subsets to search, and can explain almost any response.
//! [`minimise_fully`] then tries the other kinds of [`RemovedCalls`].

use super::budget::Budget;
use super::history::{CallOutcome, History};
use super::model::Model;
use super::partition::HistoryPartition;
use super::search::{HistoryPartitionSearch, HistoryPartitionSearchResult};
use std::collections::BTreeSet;

/// Default for the total number of search steps spent on minimising one counterexample.
const STEPS_MAX: u64 = 5_000_000;

/// Steps that are added to [`STEPS_MAX`] for each call, because every trial looks at all calls.
const STEPS_PER_CALL: u64 = 100;

/// Number of trials that the total number of steps is at least enough for. A trial tests whether a subset of the calls
/// can be linearized. Its share is small, because a contradiction among a few responses is either found quickly or not
/// worth the time.
const TRIALS_MIN: u64 = 25;

/// Maximum number of states that one trial stores.
const TRIAL_STATES_MAX: usize = 200_000;

/// Largest counterexample, in calls, from which the minimiser removes one call at a time. From a larger counterexample,
/// it first tries to remove several calls at once.
const SMALL_SET_MAX: usize = 16;

/// Number of calls from which [`RemovedCalls::Unknown`] is tried last, because it tends to use up its steps.
const LONG_HISTORY: usize = 1_000;

/// Longest suffix that is tried if removed calls are repeatable.
const SUFFIX_MAX: usize = 256;

/// A set of calls whose responses cannot be linearized.
pub(super) struct Counterexample {
    /// The calls that make up the counterexample. Each element is an index into the history's list of calls.
    pub(super) ids: Vec<usize>,
    /// Whether the counterexample is known to be minimal. It is minimal if the calls become linearizable as soon as the
    /// response of any one call is ignored.
    pub(super) is_minimal: bool,
}

/// A function that takes the arguments `ids` and `blocked` of [`minimise`].
pub(super) type Minimiser<'m> = &'m dyn Fn(&[usize], usize) -> Counterexample;

/// The effect that a trial allows the calls outside its set to have. Each kind includes their true effect.
#[derive(Clone, Copy, PartialEq)]
enum RemovedCalls {
    /// At most once, at any time after the request.
    Unknown,
    /// Any number of times after the request.
    Repeatable,
    /// Any number of times between the request and the response.
    RepeatableUntilResponse,
}

/// Like [`minimise`] with the default number of steps, but tries further ways if the counterexample is large.
pub(super) fn minimise_fully<M: Model>(
    model: &M,
    history: &History<M>,
    ids: &[usize],
    blocked: usize,
) -> Counterexample {
    let mut kinds = [
        RemovedCalls::Unknown,
        RemovedCalls::Repeatable,
        RemovedCalls::RepeatableUntilResponse,
    ];
    kinds.rotate_left(usize::from(ids.len() >= LONG_HISTORY));
    let mut found = Vec::new();
    for removed in kinds {
        let steps = STEPS_MAX + STEPS_PER_CALL * ids.len() as u64;
        let minimiser = HistoryMinimiser {
            removed,
            ..HistoryMinimiser::new(model, history, ids, steps)
        };
        let counterexample = minimiser.run(blocked);
        if counterexample.ids.len() <= SMALL_SET_MAX {
            return counterexample;
        }
        found.push(counterexample);
    }
    let shortest = found.into_iter().min_by_key(|it| it.ids.len());
    shortest.expect("every kind gives a counterexample")
}

/// Finds a small counterexample: a subset of the calls `ids` that cannot be linearized.
///
/// The caller must already know that the calls `ids` cannot be linearized. `blocked` must be the call that the search
/// could not put anywhere in the order. `steps` limits the search steps of all trials together.
pub(super) fn minimise<M: Model>(
    model: &M,
    history: &History<M>,
    ids: &[usize],
    blocked: usize,
    steps: u64,
) -> Counterexample {
    HistoryMinimiser::new(model, history, ids, steps).run(blocked)
}

/// Searches the calls `ids` for a call whose response is impossible on its own, regardless of the responses to the
/// other calls. An example is a read that returns a value which was never written.
pub(super) fn find_impossible_response<M: Model>(
    model: &M,
    history: &History<M>,
    ids: &[usize],
) -> Option<usize> {
    let mut minimiser = HistoryMinimiser::new(model, history, ids, STEPS_MAX);
    // Check each distinct call and response only once: a response that was possible earlier is also possible later.
    let mut seen = BTreeSet::new();
    for id in ids {
        let call = &history.calls[*id];
        let CallOutcome::Answered { answer, .. } = &call.end else {
            continue;
        };
        if !seen.insert(model.tell(&call.call, Some(answer))) {
            continue;
        }
        if minimiser.trial(&BTreeSet::from([*id])) == CallSubsetLinearizability::NotLinearizable {
            return Some(*id);
        }
        if minimiser.steps_left == 0 {
            break;
        }
    }
    None
}

/// Returns those of the calls `ids` that were sent before `blocked` returned.
pub(super) fn sent_before_response<'i, M: Model>(
    history: &History<M>,
    ids: &'i [usize],
    blocked: usize,
) -> &'i [usize] {
    let end = history.calls[blocked].interval().returned;
    &ids[..ids.partition_point(|id| history.calls[*id].sent < end)]
}

/// Result of testing whether a subset of the calls can be linearized.
#[derive(PartialEq, Eq)]
enum CallSubsetLinearizability {
    Linearizable,
    NotLinearizable,
    OverBudget,
}

struct HistoryMinimiser<'h, M: Model> {
    model: &'h M,
    history: &'h History<M>,
    ids: &'h [usize],
    steps_left: u64,
    trial_steps: u64,
    removed: RemovedCalls,
}

impl<'h, M: Model> HistoryMinimiser<'h, M> {
    fn new(
        model: &'h M,
        history: &'h History<M>,
        ids: &'h [usize],
        steps: u64,
    ) -> HistoryMinimiser<'h, M> {
        HistoryMinimiser {
            model,
            history,
            ids,
            steps_left: steps,
            trial_steps: steps / TRIALS_MIN,
            removed: RemovedCalls::Unknown,
        }
    }

    fn run(mut self, blocked: usize) -> Counterexample {
        if self.trial(&BTreeSet::from([blocked])) == CallSubsetLinearizability::NotLinearizable {
            let (ids, is_minimal) = (vec![blocked], true);
            return Counterexample { ids, is_minimal };
        }
        let (sources, mut answered) = (self.sources(blocked), Vec::new());
        for id in sent_before_response(self.history, self.ids, blocked) {
            if let CallOutcome::Answered { event, .. } = self.history.calls[*id].end {
                answered.push((sources.contains(id), event, *id));
            }
        }
        answered.sort_unstable();
        let answered: Vec<usize> = answered.into_iter().map(|(.., id)| id).collect();
        let last = self.failing_suffix(&answered);
        let is_exact = self.removed == RemovedCalls::Unknown;
        if !is_exact && last.len() > SUFFIX_MAX {
            let (ids, is_minimal) = (last.into_iter().collect(), false);
            return Counterexample { ids, is_minimal };
        }
        let few = self.without_reads(last, blocked);
        let (ids, is_minimal) = self.remove_chunks(few);
        let (ids, is_minimal) = (ids.into_iter().collect(), is_minimal && is_exact);
        Counterexample { ids, is_minimal }
    }

    /// Returns the blind writes on which the response to `blocked` may depend, if they are few.
    fn sources(&self, blocked: usize) -> Vec<usize> {
        let part = HistoryPartition::new(self.model, self.history, self.ids, |id| id == blocked);
        let calls = part
            .optional
            .iter()
            .flatten()
            .map(|call| &part.calls[*call]);
        let writes = Vec::from_iter(calls.filter(|it| it.is_write).map(|it| it.id));
        if writes.len() <= SMALL_SET_MAX {
            writes
        } else {
            Vec::new()
        }
    }

    /// Looks for a smaller counterexample at the end of the list `answered`. It tries the last 2 calls, then the last
    /// 4, and so on. Returns the first of these suffixes that cannot be linearized. If it finds none, it returns all of
    /// `answered`.
    fn failing_suffix(&mut self, answered: &[usize]) -> BTreeSet<usize> {
        let mut length = 2;
        let longest = match self.removed {
            RemovedCalls::Unknown => usize::MAX,
            _ => SUFFIX_MAX,
        };
        while length < answered.len() && length <= longest && self.steps_left > 0 {
            let last = answered[answered.len() - length..]
                .iter()
                .copied()
                .collect();
            if self.trial(&last) == CallSubsetLinearizability::NotLinearizable {
                return last;
            }
            length *= 2;
        }
        answered.iter().copied().collect()
    }

    /// Tries to shrink the counterexample `set` by removing every read except the call `blocked`. Returns the smaller
    /// set if it still cannot be linearized, and the original set otherwise.
    ///
    /// Writes are kept because a write makes a clearer counterexample than a read of the same value.
    fn without_reads(&mut self, set: BTreeSet<usize>, blocked: usize) -> BTreeSet<usize> {
        let ids = set.iter().copied();
        let written: BTreeSet<usize> = ids
            .filter(|id| *id == blocked || !self.is_read(*id))
            .collect();
        match self.trial(&written) {
            CallSubsetLinearizability::NotLinearizable => written,
            CallSubsetLinearizability::Linearizable | CallSubsetLinearizability::OverBudget => set,
        }
    }

    /// Shrinks the counterexample `set` by removing chunks of calls. A chunk is removed only if the remaining calls
    /// still cannot be linearized. The chunks get smaller in each round, down to single calls.
    ///
    /// Returns the remaining calls, and whether they are known to be a minimal counterexample.
    fn remove_chunks(&mut self, mut set: BTreeSet<usize>) -> (BTreeSet<usize>, bool) {
        let mut size = match set.len() {
            0..=SMALL_SET_MAX => 1,
            many => many.div_ceil(2),
        };
        loop {
            let (before, mut is_minimal) = (set.len(), true);
            let ids: Vec<usize> = set.iter().copied().collect();
            for chunk in ids.chunks(size) {
                if self.steps_left == 0 {
                    break;
                }
                let smaller: BTreeSet<usize> = set
                    .iter()
                    .copied()
                    .filter(|id| chunk.binary_search(id).is_err())
                    .collect();
                match self.trial(&smaller) {
                    CallSubsetLinearizability::Linearizable => {}
                    CallSubsetLinearizability::NotLinearizable => set = smaller,
                    CallSubsetLinearizability::OverBudget => is_minimal = false,
                }
            }
            if self.steps_left == 0 {
                return (set, false);
            }
            // A call that is necessary in a larger set is also necessary in a smaller one, so one round of single calls
            // is enough.
            if size == 1 && (is_minimal || set.len() == before) {
                return (set, is_minimal);
            }
            size = size.div_ceil(2);
        }
    }

    fn is_read(&self, id: usize) -> bool {
        let call = &self.history.calls[id];
        match &call.end {
            CallOutcome::Answered { answer, .. } => self.model.is_read(&call.call, Some(answer)),
            _ => false,
        }
    }

    /// Tests whether the calls in `set` can be linearized. The responses of all calls outside `set` are ignored, as if
    /// their outcomes were unknown.
    fn trial(&mut self, set: &BTreeSet<usize>) -> CallSubsetLinearizability {
        let mut part =
            HistoryPartition::new(self.model, self.history, self.ids, |id| set.contains(&id));
        if self.removed != RemovedCalls::Unknown {
            part.relax(
                self.history,
                self.removed == RemovedCalls::RepeatableUntilResponse,
            );
        }
        let steps = self.trial_steps.min(self.steps_left);
        let mut search = HistoryPartitionSearch::new(
            self.model,
            &part,
            Budget {
                steps,
                states: TRIAL_STATES_MAX,
            },
        );
        let result = search.run();
        // Charge for building the partition as well.
        let cost = search.steps() + self.ids.len() as u64;
        self.steps_left = self.steps_left.saturating_sub(cost);
        match result {
            HistoryPartitionSearchResult::Linearizable => CallSubsetLinearizability::Linearizable,
            HistoryPartitionSearchResult::NotLinearizable { .. } => {
                CallSubsetLinearizability::NotLinearizable
            }
            HistoryPartitionSearchResult::OverBudget => CallSubsetLinearizability::OverBudget,
        }
    }
}
