//! Minimises a set of calls that has no valid order.
//!
//! A call is removed by treating its outcome as unknown: it may have taken effect at any time after it was sent, or
//! never. This only makes an order easier to find, so if there is still none, the remaining calls contradict each
//! other. Those calls usually return shortly before the violation shows, so the latest calls are tried first.

use super::budget::Budget;
use super::history::{End, History};
use super::model::Model;
use super::part::Part;
use super::search::{Found, Search};
use std::collections::BTreeSet;

/// Budget of one trial search. A contradiction among a few responses is either found quickly or not worth the time.
const LOOK: Budget = Budget {
    steps: 200_000,
    states: 200_000,
};

/// Maximum total number of steps of all trial searches.
const STEPS_MAX: u64 = 5_000_000;

/// Maximum size of a set from which calls are removed one at a time, without trying larger chunks first.
const FEW: usize = 16;

/// A set of calls that cannot be ordered.
pub(super) struct Core {
    /// Indices of the calls in the history.
    pub(super) ids: Vec<usize>,
    /// Whether a valid order was found after dropping the response of any single call.
    pub(super) is_minimal: bool,
}

/// Finds a small subset of `ids` that has no valid order. The full set must have none because `blocked` cannot be
/// placed.
pub(super) fn shrink<M: Model>(
    model: &M,
    history: &History<M>,
    ids: &[usize],
    blocked: usize,
) -> Core {
    let mut shrinking = Shrinking::new(model, history, ids);
    if shrinking.look(&BTreeSet::from([blocked])) == Look::Nothing {
        let (ids, is_minimal) = (vec![blocked], true);
        return Core { ids, is_minimal };
    }
    let mut answered: Vec<(usize, usize)> = Vec::new();
    for id in ids {
        if let End::Answered { event, .. } = history.calls[*id].end {
            answered.push((event, *id));
        }
    }
    answered.sort_unstable();
    let answered: Vec<usize> = answered.into_iter().map(|(_, id)| id).collect();
    let last = shrinking.last_calls(&answered);
    let few = shrinking.without_reads(last, blocked);
    let (ids, is_minimal) = shrinking.without_pieces(few);
    let ids = ids.into_iter().collect();
    Core { ids, is_minimal }
}

/// Searches for a call whose response is impossible regardless of all other responses.
pub(super) fn lone<M: Model>(model: &M, history: &History<M>, ids: &[usize]) -> Option<usize> {
    let mut shrinking = Shrinking::new(model, history, ids);
    // Check each distinct call and response only once: a response that was possible earlier is also possible later.
    let mut seen = BTreeSet::new();
    for id in ids {
        let call = &history.calls[*id];
        let End::Answered { answer, .. } = &call.end else {
            continue;
        };
        if !seen.insert(model.tell(&call.call, Some(answer))) {
            continue;
        }
        if shrinking.look(&BTreeSet::from([*id])) == Look::Nothing {
            return Some(*id);
        }
        if shrinking.left == 0 {
            break;
        }
    }
    None
}

/// Result of a trial search over a subset of the responses.
#[derive(PartialEq, Eq)]
enum Look {
    Order,
    Nothing,
    Open,
}

struct Shrinking<'h, M: Model> {
    model: &'h M,
    history: &'h History<M>,
    ids: &'h [usize],
    left: u64,
}

impl<'h, M: Model> Shrinking<'h, M> {
    fn new(model: &'h M, history: &'h History<M>, ids: &'h [usize]) -> Shrinking<'h, M> {
        Shrinking {
            model,
            history,
            ids,
            left: STEPS_MAX,
        }
    }

    /// Returns a suffix of `answered` that has no valid order, doubling its length in each trial. Falls back to all
    /// calls.
    fn last_calls(&mut self, answered: &[usize]) -> BTreeSet<usize> {
        let mut many = 2;
        while many < answered.len() && self.left > 0 {
            let last = answered[answered.len() - many..].iter().copied().collect();
            if self.look(&last) == Look::Nothing {
                return last;
            }
            many *= 2;
        }
        answered.iter().copied().collect()
    }

    /// Removes all reads except `blocked`, if the rest still has no valid order. A write explains more than a read of
    /// its value.
    fn without_reads(&mut self, set: BTreeSet<usize>, blocked: usize) -> BTreeSet<usize> {
        let ids = set.iter().copied();
        let written: BTreeSet<usize> = ids
            .filter(|id| *id == blocked || !self.is_read(*id))
            .collect();
        match self.look(&written) {
            Look::Nothing => written,
            Look::Order | Look::Open => set,
        }
    }

    /// Removes ever smaller chunks, down to single calls, while the set still has no valid order. Also returns whether
    /// the result is known to be minimal.
    fn without_pieces(&mut self, mut set: BTreeSet<usize>) -> (BTreeSet<usize>, bool) {
        let mut size = match set.len() {
            0..=FEW => 1,
            many => many.div_ceil(2),
        };
        loop {
            let (before, mut is_minimal) = (set.len(), true);
            let ids: Vec<usize> = set.iter().copied().collect();
            for piece in ids.chunks(size) {
                let smaller: BTreeSet<usize> = set
                    .iter()
                    .copied()
                    .filter(|id| !piece.contains(id))
                    .collect();
                match self.look(&smaller) {
                    Look::Order => {}
                    Look::Nothing => set = smaller,
                    Look::Open => is_minimal = false,
                }
            }
            if self.left == 0 {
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
            End::Answered { answer, .. } => self.model.is_read(&call.call, Some(answer)),
            _ => false,
        }
    }

    /// Searches for an order that explains the responses of the calls in `set`, treating all other outcomes as unknown.
    fn look(&mut self, set: &BTreeSet<usize>) -> Look {
        let part = Part::new(self.model, self.history, self.ids, |id| set.contains(&id));
        let steps = LOOK.steps.min(self.left);
        let mut search = Search::new(self.model, &part, Budget { steps, ..LOOK });
        let found = search.run();
        // Charge for building the partition as well.
        let cost = search.steps() + self.ids.len() as u64;
        self.left = self.left.saturating_sub(cost);
        match found {
            Found::Order => Look::Order,
            Found::Nothing { .. } => Look::Nothing,
            Found::OverBudget => Look::Open,
        }
    }
}
