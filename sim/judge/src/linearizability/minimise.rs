//! Minimises a set of calls that cannot be linearized.
//!
//! A call is removed from the set by treating its outcome as unknown: it may have taken effect at any time after it was
//! sent, or never. This can only make a valid order easier to find. If there is still none, the remaining calls
//! contradict each other. The contradicting calls usually return shortly before the violation is detected, so the
//! latest calls are tried first.

use super::budget::Budget;
use super::history::{CallOutcome, History};
use super::model::Model;
use super::partition::HistoryPartition;
use super::search::{PartitionSearch, PartitionSearchResult};
use std::collections::BTreeSet;

/// Work limits of each search that tests whether a subset of the calls can be linearized. They are small, because a
/// contradiction among a few responses is either found quickly or not worth the time.
const TRIAL_BUDGET: Budget = Budget {
    steps: 200_000,
    states: 200_000,
};

/// Maximum total number of search steps spent on minimising one counterexample.
const STEPS_MAX: u64 = 5_000_000;

/// Size up to which a counterexample is minimised by removing one call at a time. For larger sets, the minimiser first
/// tries to remove larger chunks.
const SMALL_SET_MAX: usize = 16;

/// A set of calls whose responses cannot be linearized.
pub(super) struct Counterexample {
    /// Indices of the calls in the history.
    pub(super) ids: Vec<usize>,
    /// Whether the set is known to be minimal: ignoring the response of any one call makes the rest linearizable.
    pub(super) is_minimal: bool,
}

/// Finds a small subset of the calls `ids` that cannot be linearized. The caller must have established that `ids`
/// cannot be linearized, and that `blocked` is the call that fits nowhere in the order.
pub(super) fn minimise<M: Model>(
    model: &M,
    history: &History<M>,
    ids: &[usize],
    blocked: usize,
) -> Counterexample {
    let mut minimiser = HistoryMinimiser::new(model, history, ids);
    if minimiser.trial(&BTreeSet::from([blocked])) == SubsetSearchResult::NotLinearizable {
        let (ids, is_minimal) = (vec![blocked], true);
        return Counterexample { ids, is_minimal };
    }
    let mut answered: Vec<(usize, usize)> = Vec::new();
    for id in ids {
        if let CallOutcome::Answered { event, .. } = history.calls[*id].end {
            answered.push((event, *id));
        }
    }
    answered.sort_unstable();
    let answered: Vec<usize> = answered.into_iter().map(|(_, id)| id).collect();
    let last = minimiser.failing_suffix(&answered);
    let few = minimiser.without_reads(last, blocked);
    let (ids, is_minimal) = minimiser.remove_chunks(few);
    let ids = ids.into_iter().collect();
    Counterexample { ids, is_minimal }
}

/// Searches for a call whose response is impossible whatever the other calls returned, such as a read of a value that
/// was never written.
pub(super) fn find_impossible_response<M: Model>(
    model: &M,
    history: &History<M>,
    ids: &[usize],
) -> Option<usize> {
    let mut minimiser = HistoryMinimiser::new(model, history, ids);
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
        if minimiser.trial(&BTreeSet::from([*id])) == SubsetSearchResult::NotLinearizable {
            return Some(*id);
        }
        if minimiser.steps_left == 0 {
            break;
        }
    }
    None
}

/// Result of testing whether a subset of the calls can be linearized.
#[derive(PartialEq, Eq)]
enum SubsetSearchResult {
    Linearizable,
    NotLinearizable,
    OverBudget,
}

struct HistoryMinimiser<'h, M: Model> {
    model: &'h M,
    history: &'h History<M>,
    ids: &'h [usize],
    steps_left: u64,
}

impl<'h, M: Model> HistoryMinimiser<'h, M> {
    fn new(model: &'h M, history: &'h History<M>, ids: &'h [usize]) -> HistoryMinimiser<'h, M> {
        HistoryMinimiser {
            model,
            history,
            ids,
            steps_left: STEPS_MAX,
        }
    }

    /// Returns a suffix of the calls `answered` that cannot be linearized, found by doubling the suffix length until
    /// one fails. Returns all of `answered` if no shorter suffix does.
    fn failing_suffix(&mut self, answered: &[usize]) -> BTreeSet<usize> {
        let mut length = 2;
        while length < answered.len() && self.steps_left > 0 {
            let last = answered[answered.len() - length..]
                .iter()
                .copied()
                .collect();
            if self.trial(&last) == SubsetSearchResult::NotLinearizable {
                return last;
            }
            length *= 2;
        }
        answered.iter().copied().collect()
    }

    /// Removes all reads except `blocked` from `set`, if the remaining calls still cannot be linearized. Writes are
    /// kept because a write makes a clearer counterexample than a read of the same value.
    fn without_reads(&mut self, set: BTreeSet<usize>, blocked: usize) -> BTreeSet<usize> {
        let ids = set.iter().copied();
        let written: BTreeSet<usize> = ids
            .filter(|id| *id == blocked || !self.is_read(*id))
            .collect();
        match self.trial(&written) {
            SubsetSearchResult::NotLinearizable => written,
            SubsetSearchResult::Linearizable | SubsetSearchResult::OverBudget => set,
        }
    }

    /// Shrinks `set` by removing ever smaller chunks of calls, down to single calls, as long as the rest still cannot
    /// be linearized. Also returns whether the result is known to be minimal.
    fn remove_chunks(&mut self, mut set: BTreeSet<usize>) -> (BTreeSet<usize>, bool) {
        let mut size = match set.len() {
            0..=SMALL_SET_MAX => 1,
            many => many.div_ceil(2),
        };
        loop {
            let (before, mut is_minimal) = (set.len(), true);
            let ids: Vec<usize> = set.iter().copied().collect();
            for chunk in ids.chunks(size) {
                let smaller: BTreeSet<usize> = set
                    .iter()
                    .copied()
                    .filter(|id| !chunk.contains(id))
                    .collect();
                match self.trial(&smaller) {
                    SubsetSearchResult::Linearizable => {}
                    SubsetSearchResult::NotLinearizable => set = smaller,
                    SubsetSearchResult::OverBudget => is_minimal = false,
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

    /// Searches for an order that explains the responses of the calls in `set`, treating all other outcomes as unknown.
    fn trial(&mut self, set: &BTreeSet<usize>) -> SubsetSearchResult {
        let part =
            HistoryPartition::new(self.model, self.history, self.ids, |id| set.contains(&id));
        let steps = TRIAL_BUDGET.steps.min(self.steps_left);
        let mut search = PartitionSearch::new(
            self.model,
            &part,
            Budget {
                steps,
                ..TRIAL_BUDGET
            },
        );
        let result = search.run();
        // Charge for building the partition as well.
        let cost = search.steps() + self.ids.len() as u64;
        self.steps_left = self.steps_left.saturating_sub(cost);
        match result {
            PartitionSearchResult::Linearizable => SubsetSearchResult::Linearizable,
            PartitionSearchResult::NotLinearizable { .. } => SubsetSearchResult::NotLinearizable,
            PartitionSearchResult::OverBudget => SubsetSearchResult::OverBudget,
        }
    }
}
