//! The calls with an unknown outcome that the depth-first search has placed, and those that it can still place.
//!
//! No operation looks at calls that were placed long ago, so a step takes no longer at the end of a long history.

use super::list::UndoableLinkedList;
use super::model::Model;
use super::partition::HistoryPartition;

/// A set of placed calls, as the index of its last [`Placement`]. It is `None` if the set is empty.
pub(super) type PlacedSet = Option<usize>;

/// Number of placed calls that can be compared in the time of one search step.
const COMPARISONS_PER_STEP: u64 = 16;

/// A call that was added to the set `earlier`.
struct Placement {
    call: usize,
    earlier: PlacedSet,
}

pub(super) struct OptionalCalls {
    /// The groups with unplaced calls that depend on the state, in the order of sending.
    pub(super) updates: UndoableLinkedList,
    /// The groups with unplaced blind writes, in the order of sending.
    pub(super) writes: UndoableLinkedList,
    /// Number of placed calls in each group.
    pub(super) used: Vec<usize>,
    placements: Vec<Placement>,
    /// Number of `placements` to which a saved set may refer.
    saved: usize,
    current: PlacedSet,
    /// The index in `placements` of each call that is placed now.
    placement_of: Vec<Option<usize>>,
}

impl OptionalCalls {
    pub(super) fn new<M: Model>(part: &HistoryPartition<'_, M>) -> Self {
        let groups = &part.optional;
        let (writes, updates): (Vec<_>, Vec<_>) =
            (0..groups.len()).partition(|group| part.calls[groups[*group][0]].is_write);
        OptionalCalls {
            updates: UndoableLinkedList::of(&updates, groups.len()),
            writes: UndoableLinkedList::of(&writes, groups.len()),
            used: vec![0; groups.len()],
            placements: Vec::new(),
            saved: 0,
            current: None,
            placement_of: vec![None; part.calls.len()],
        }
    }

    /// Places the next call of `group`, whose calls are `calls`.
    pub(super) fn place(&mut self, group: usize, calls: &[usize]) {
        let (call, earlier) = (calls[self.used[group]], self.current);
        self.current = Some(self.placements.len());
        self.placement_of[call] = self.current;
        self.placements.push(Placement { call, earlier });
        self.used[group] += 1;
        if self.used[group] == calls.len() {
            self.updates.remove(group);
            self.writes.remove(group);
        }
    }

    /// Undoes the latest `place`, which had the same arguments.
    pub(super) fn undo(&mut self, group: usize, calls: &[usize]) {
        if self.used[group] == calls.len() {
            self.updates.restore(group);
            self.writes.restore(group);
        }
        self.used[group] -= 1;
        let last = self.placement_of[calls[self.used[group]]].take();
        let last = last.expect("the call is placed");
        self.current = self.placements[last].earlier;
        self.placements.truncate(last.max(self.saved));
    }

    /// Returns the set of the calls that are placed now. It stays valid after they are undone.
    pub(super) fn save(&mut self) -> PlacedSet {
        self.saved = self.placements.len();
        self.current
    }

    /// Returns whether all calls of `set` are placed now, and adds the cost of the comparison to `steps`.
    pub(super) fn includes(&self, mut set: PlacedSet, steps: &mut u64) -> bool {
        let mut compared = 0;
        let is_subset = loop {
            let Some(last) = set else { break true };
            match self.placement_of[self.placements[last].call] {
                None => break false,
                // The search has not backtracked beyond this placement, so the earlier calls are placed too.
                Some(now) if now == last => break true,
                Some(_) => (set, compared) = (self.placements[last].earlier, compared + 1),
            }
        };
        *steps += compared / COMPARISONS_PER_STEP;
        is_subset
    }
}

#[cfg(test)]
mod tests {
    use super::super::{History, partition::HistoryPartition};
    use super::OptionalCalls;
    use crate::objects::{Mutex, MutexCall};
    use crate::support::random::Rng;
    use std::collections::BTreeSet;

    #[test]
    fn saved_set_is_included_exactly_if_all_its_calls_are_placed() {
        let mut history = History::new();
        for key in ["a", "b", "a", "c", "d", "b"] {
            let (key, acquires) = (key.into(), true);
            let _timed_out = history.invoke("client", MutexCall { key, acquires });
        }
        let part = HistoryPartition::new(&Mutex, &history, &[0, 1, 2, 3, 4, 5], |_| true);
        let (mut optional, mut rng) = (OptionalCalls::new(&part), Rng(1));
        let (mut stack, mut saved) = (Vec::new(), Vec::new());
        for _ in 0..1_000 {
            let group = usize::try_from(rng.below(4)).unwrap();
            let unused = part.optional[group].get(optional.used[group]);
            if let Some(call) = unused.filter(|_| rng.chance(70)) {
                optional.place(group, &part.optional[group]);
                stack.push((group, *call));
            } else if let Some((group, _)) = stack.pop() {
                optional.undo(group, &part.optional[group]);
            }
            let placed = BTreeSet::from_iter(stack.iter().map(|(_, call)| *call));
            if rng.chance(20) {
                saved.push((optional.save(), placed.clone()));
            }
            for (set, calls) in &saved {
                assert_eq!(optional.includes(*set, &mut 0), calls.is_subset(&placed));
            }
        }
    }
}
