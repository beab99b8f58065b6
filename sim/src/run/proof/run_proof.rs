//! The goals that one run has tested and missed.

use super::cell::CellAnswer;
use super::goal::Goal;
use gatehouse_plans::matrix::Cell;
use std::collections::{BTreeMap, BTreeSet};

/// The goals that one run has tested.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RunProof {
    pub(in crate::run) tested: BTreeSet<Goal>,
    /// The goals that the run has missed, each with the reason. It says nothing about the goals that are in neither set.
    pub untested: BTreeMap<Goal, String>,
    /// The answer to each call of the cell that the run has tested, beginning with the call in the cell's name.
    pub cell_answers: Vec<(Cell, CellAnswer)>,
    /// The expectations of steps that were not met, in words that do not depend on the timing.
    pub unmet_expectations: BTreeSet<String>,
    /// Whether the call of the race was allowed, if it was either allowed or denied.
    pub(in crate::run) racing_answer: Option<bool>,
    /// The watches that expect `ok`, and that their member has cancelled.
    pub(in crate::run) cancelled_watches: BTreeSet<String>,
}

impl RunProof {
    /// Returns the caller's answer, if the run has tested a cell of the matrix.
    pub fn cell_answer(&self) -> Option<CellAnswer> {
        self.cell_answers.first().map(|(_, answer)| *answer)
    }

    pub(super) fn test(&mut self, goal: Goal) {
        self.tested.insert(goal);
        self.untested.remove(&goal);
    }

    pub(super) fn miss(&mut self, goal: Goal, reason: impl FnOnce() -> String) {
        if !self.tested.contains(&goal) {
            self.untested.entry(goal).or_insert_with(reason);
        }
    }

    pub(super) fn require(&mut self, goal: Goal, is_tested: bool, reason: impl FnOnce() -> String) {
        if is_tested {
            self.test(goal);
        } else {
            self.miss(goal, reason);
        }
    }
}
