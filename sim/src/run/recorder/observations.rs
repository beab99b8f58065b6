//! What became of the parts of a plan in one run. The history does not name those parts.

use super::call_ids::CallIds;
use gatehouse_plans::environment::FinishedStep;
use std::collections::{BTreeMap, BTreeSet};

/// Faults, windows and holds are given by their position in the plan.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observations {
    /// The clients' steps in the order in which they finished, each with the number of calls that had begun by then.
    pub(crate) steps: Vec<(FinishedStep, u64)>,
    pub(crate) call_ids: CallIds,
    /// The faults that have happened, each with the time at which it began, in microseconds.
    pub(crate) injected_faults: BTreeMap<usize, u64>,
    /// Those of them that hit no traffic, disk operation or process.
    pub(crate) ineffective_faults: BTreeSet<usize>,
    /// The windows that the server has reached while they were open.
    pub(crate) reached_windows: BTreeSet<usize>,
    /// The holds that were never reached or ran out, each with the reason.
    pub(crate) ineffective_holds: BTreeMap<usize, String>,
    /// The first reason why a condition of the run's order was given up.
    pub(crate) obstacle: Option<Obstacle>,
}

/// The reason why a run did not have its order.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Obstacle {
    /// A sentence without its full stop.
    pub reason: String,
    /// Whether the call's member waited for the very entry that the order keeps from it, so that no run has this order.
    pub is_prevented: bool,
}
