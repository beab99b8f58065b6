//! Finds the injected faults that a failure needs, by running its seed again with faults left out.

use crate::fault_selection::slot_of;
use crate::seed_process::{Failure, RunResult};
use std::time::{Duration, Instant};

/// Real time after which the search stops.
const SEARCH_TIME: Duration = Duration::from_mins(1);

/// Highest number of periods whose faults are tried alone.
const PERIODS: usize = 32;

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
    // Each fault shifts the later calls, so a failure late in a run often needs many earlier faults by chance. The faults of
    // calls in a short period hit other calls, but usually show the same mistake.
    let slots = needed.failure.faults.iter().filter_map(|id| slot_of(id));
    let slots = Vec::from_iter((0..=slots.max().unwrap_or(0)).map(|it| it.to_string()));
    let step = slots.len().div_ceil(PERIODS).max(2);
    let periods = slots.windows(step + 1).step_by(step);
    for period in periods.chain([slots.as_slice()]) {
        if fails_with(&mut needed, period) {
            break;
        }
    }
    let faults = needed.failure.faults.clone();
    reduce(faults, |it| fails_with(&mut needed, it));
    needed.has_timed_out = Instant::now() > end;
    needed
}

/// Removes ever smaller parts of `items` while `fails` accepts the rest, until no single item can go.
fn reduce(mut items: Vec<String>, mut fails: impl FnMut(&[String]) -> bool) {
    let mut size = items.len();
    loop {
        let before = items.len();
        let mut start = 0;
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
