//! Searches for a planted bug with generated plans, trying seeds in order until one detects it.

use super::row::{BugDetectionResult, is_detected_by_expected_property};
use crate::cli::args::BugsCommandArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::interrupt::InterruptFlag;
use gatehouse::planted::Bug;
use gatehouse_sim::fuzz::{self, FuzzProfile};
use gatehouse_sim::run::{FinishedRun, RunSpec, run_each};
use gatehouse_sim::run_name;
use gatehouse_sim::shrink::{LONGEST, after, shrink};
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;
use std::time::Instant;

/// Default range of seeds to try for each planted bug.
const DEFAULT_SEEDS: RangeInclusive<u64> = 1..=10_000;

/// Runs generated plans until one detects `bug`, the seeds are exhausted, or the time limit is reached.
pub(super) fn search(
    bug: Bug,
    bugs_args: &BugsCommandArgs,
    args: &ValidatedArgs,
    interrupt: &InterruptFlag,
) -> BugDetectionResult {
    let start = Instant::now();
    let profile = FuzzProfile::showing(bug);
    let seeds = bugs_args.seeds.given().unwrap_or(DEFAULT_SEEDS);
    let first = *seeds.start();
    let work = |number: usize| {
        let seed = first + number as u64;
        RunSpec {
            plan: Arc::new(fuzz::plan(profile, seed)),
            seed,
            options: args.brief_options(Some(bug)),
        }
    };
    let mut runs = 0;
    let mut found: Option<FinishedRun> = None;
    run_each(seeds.count(), work, args.jobs, |run| {
        runs += 1;
        if is_detected_by_expected_property(bug, &run) {
            found = Some(run);
        }
        let is_timed_out = bugs_args
            .minutes
            .is_some_and(|time_limit| start.elapsed() >= time_limit);
        if found.is_some() || is_timed_out || interrupt.is_set() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    });
    let seconds = start.elapsed().as_secs_f64();
    let shrunk_ops = found.clone().filter(|_| bugs_args.shrink).and_then(|run| {
        let plan = fuzz::plan(profile, run.seed);
        let options = args.options(Some(bug));
        let is_timed_out = after(LONGEST);
        let shrunk = shrink(&plan, run, &options, args.jobs, &|| {
            is_timed_out() || interrupt.is_set()
        })?;
        Some(shrunk.plan.calls())
    });
    let again = found
        .as_ref()
        .map(|run| run_name::generated(profile, run.seed));
    BugDetectionResult {
        runs,
        runs_found: usize::from(found.is_some()),
        seeds_to_find: found.is_some().then_some(runs),
        seconds_to_find: found.is_some().then_some(seconds),
        shrunk_ops,
        again,
        ..BugDetectionResult::new(bug, found)
    }
}
