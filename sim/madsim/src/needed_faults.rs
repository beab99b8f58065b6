//! Finds the injected faults that a failure needs, by running its seed again with faults left out.

use crate::fault_selection::slot_of;
use crate::seed_process::{Failure, RunResult};
use std::time::{Duration, Instant};

/// Real time after which the search stops.
const SEARCH_TIME: Duration = Duration::from_mins(1);

/// Number of faults that most mistakes need at most.
const FEW: usize = 3;

pub(crate) struct NeededFaults {
    /// The last run that has failed in the same place as the first.
    pub(crate) failure: Failure,
    /// The faults of that run, or `None` if it is the first.
    pub(crate) selection: Option<String>,
    pub(crate) has_timed_out: bool,
}

/// Reduces the faults of `failure`. `run` runs its seed with a selection of faults, for at most the given time.
pub(crate) fn search(failure: Failure, run: impl Fn(&str, Duration) -> RunResult) -> NeededFaults {
    let end = Instant::now() + SEARCH_TIME;
    let mut needed = NeededFaults {
        failure,
        selection: None,
        has_timed_out: false,
    };
    let fails_with = |needed: &mut NeededFaults, selection: &[String]| {
        if let Some(left) = end.checked_duration_since(Instant::now())
            && let Err(failure) = run(&selection.join(","), left)
            && failure.report().is_some()
            && failure.location() == needed.failure.location()
        {
            needed.selection = Some(failure.faults.join(","));
            needed.failure = failure;
            return true;
        }
        false
    };
    // A fault of a member shifts all later calls by seconds, so a failure that follows it often needs the earlier ones too.
    // Without them, the faults of calls hit other calls, and usually show the same mistake.
    let slots = needed.failure.faults.iter().filter_map(|id| slot_of(id));
    let slots = Vec::from_iter((0..=slots.max().unwrap_or(0)).map(|it| it.to_string()));
    fails_with(&mut needed, &slots);
    let faults = needed.failure.faults.clone();
    reduce(faults, |it| fails_with(&mut needed, it));
    // A service may recover from its mistake at the next fault. The faults that remain then only keep the mistake for
    // the end of the test, while a few earlier ones would show it alone.
    if needed.failure.faults.len() > FEW {
        let mut periods = slots.windows(3).step_by(2);
        if periods.any(|it| fails_with(&mut needed, it)) {
            let faults = needed.failure.faults.clone();
            reduce(faults, |it| fails_with(&mut needed, it));
        }
    }
    needed.has_timed_out = Instant::now() > end;
    needed
}

/// Removes ever smaller parts of `items` while `fails` accepts the rest, until no single item can go.
fn reduce(mut items: Vec<String>, mut fails: impl FnMut(&[String]) -> bool) {
    let mut size = items.len();
    loop {
        let (before, mut start) = (items.len(), 0);
        while start < items.len() {
            let rest = [&items[..start], &items[items.len().min(start + size)..]].concat();
            if fails(&rest) {
                items = rest;
            } else {
                start += size;
            }
        }
        if size <= 1 && items.len() == before {
            return;
        }
        size = size.min(items.len()).div_ceil(2);
    }
}
