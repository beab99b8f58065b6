//! Bounded exhaustive search: runs a plan once for every way to delay up to a given number of its delay points.
//!
//! A *delay point* is one opportunity for a delay in a run: a raft message is sent, or a member reaches a place in its
//! code where the simulator can hold it up. Delay points are numbered in the order in which they occur.
//!
//! A *schedule* is an ascending list of the delay points to delay. A delay changes what happens after it, so the points
//! that can extend a schedule are known only once that schedule has run. The search therefore runs all schedules with
//! one delay, then all with two, and so on. The first failure that it finds has the fewest delays.

use crate::run::{FinishedRun, RunOptions, RunSpec, run_each};
use gatehouse_clients::plan::Plan;
use gatehouse_judge::verdict::VerdictKind;
use std::ops::ControlFlow;
use std::sync::Arc;

/// The delays to inject into one run, as an ascending list of delay point numbers. A delay point is one opportunity for
/// a delay, such as the sending of a raft message. A run numbers these points from 1 as they occur.
pub type Schedule = Vec<u64>;

/// Callbacks through which the caller of [`explore`] controls the search over combinations of delays. They restrict the
/// search to a shard, store results so that it can be resumed, and show progress.
pub trait DelaySearchCallbacks {
    /// Whether this shard of the search should try the combinations of delays whose first delay is at `point`. `point`
    /// is the number of one opportunity for a delay, such as the sending of a raft message.
    fn covers(&self, point: u64) -> bool;

    /// Looks up `schedule` (a combination of delays) in the results of an earlier search, so that it need not run
    /// again.
    ///
    /// If its run passed in that search, returns how many opportunities for a delay the run had. Otherwise returns
    /// `None`.
    fn recorded(&self, schedule: &Schedule) -> Option<u64>;

    /// Called at the start of each round of the search. The round consists of `runs` runs, and injects `delays` delays
    /// into each of them.
    fn begin(&mut self, delays: usize, runs: usize);

    /// Called after the run with the delays in `schedule` has passed. `delay_points` is the number of opportunities for
    /// a delay in that run. Returning `Break` ends the search.
    fn passed(&mut self, schedule: &Schedule, delay_points: u64) -> ControlFlow<()>;
}

/// Result of [`explore`], which runs a plan with every combination of delays up to a given number of delays.
#[derive(Debug)]
#[non_exhaustive]
pub struct DelaySearchResult {
    /// Number of schedules (combinations of injected delays) whose run passed. The run without delays counts as one.
    pub passed: usize,
    /// Number of delay points in the run that has no delays injected. A delay point is one opportunity for a delay,
    /// such as the sending of a raft message.
    pub delay_points: u64,
    /// Whether the search tried all its combinations of delays, and every run passed. This is false if a run failed or
    /// the search was stopped early.
    pub is_complete: bool,
    /// Plan that reproduces the first run whose verdict was not "ok". It is the original plan plus the delays of that
    /// run. `None` if there was no such run.
    pub failing: Option<Plan>,
}

/// Searches for delays that make the run `base` fail. Repeats the run with every combination of up to `delays_max`
/// injected delays, and stops at the first failure. Up to `jobs` runs execute in parallel.
pub fn explore(
    base: &RunSpec,
    delays_max: usize,
    jobs: usize,
    monitor: &mut impl DelaySearchCallbacks,
) -> DelaySearchResult {
    let mut result = DelaySearchResult {
        passed: 0,
        delay_points: 0,
        is_complete: false,
        failing: None,
    };
    let mut schedules = vec![Schedule::new()];
    for delays in 0..=delays_max {
        let (mut passed, mut to_run) = (Vec::new(), Vec::new());
        for schedule in schedules {
            match monitor.recorded(&schedule) {
                Some(points) => passed.push((schedule, points)),
                None => to_run.push(schedule),
            }
        }
        monitor.begin(delays, to_run.len());
        let (mut pending, mut flow) = (to_run.iter(), ControlFlow::Continue(()));
        let work = |number: usize| spec(base, &to_run[number]);
        run_each(to_run.len(), work, jobs, |run: FinishedRun| {
            let schedule = pending
                .next()
                .expect("`run_each` yields one result per run, in order");
            flow = if run.verdict.kind == VerdictKind::Ok {
                passed.push((schedule.clone(), run.notes.delay_points));
                monitor.passed(schedule, run.notes.delay_points)
            } else {
                result.failing = Some(Plan::clone(&spec(base, schedule).plan));
                ControlFlow::Break(())
            };
            flow
        });
        result.passed += passed.len();
        if let [(_, points)] = passed[..]
            && delays == 0
        {
            result.delay_points = points;
        }
        if flow.is_break() {
            return result;
        }
        // A resumed search must continue in the same order as an uninterrupted one.
        passed.sort_unstable();
        let parents = passed.iter().filter(|_| delays < delays_max);
        let extended = parents.flat_map(|(schedule, points)| extensions(schedule, *points));
        schedules = extended
            .filter(|schedule| monitor.covers(schedule[0]))
            .collect();
    }
    result.is_complete = true;
    result
}

/// Returns every way to extend `schedule`, a list of delays, by one later delay. `points` is the number of
/// opportunities for a delay in the run that used `schedule`.
fn extensions(schedule: &Schedule, points: u64) -> impl Iterator<Item = Schedule> {
    let first = schedule.last().map_or(1, |last| last + 1);
    (first..=points).map(|point| [&schedule[..], &[point]].concat())
}

fn spec(base: &RunSpec, schedule: &Schedule) -> RunSpec {
    let mut plan = Plan::clone(&base.plan);
    plan.variation.delays.clone_from(schedule);
    RunSpec {
        plan: Arc::new(plan),
        seed: base.seed,
        options: RunOptions {
            brief: true,
            ..base.options.clone()
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_combination_is_extended_only_with_later_delays() {
        let all = |schedule: Schedule, points| extensions(&schedule, points).collect::<Vec<_>>();
        assert_eq!(all(vec![], 2), [[1], [2]]);
        assert_eq!(all(vec![2], 4), [[2, 3], [2, 4]]);
        assert_eq!(all(vec![4], 4), Vec::<Schedule>::new());
    }
}
