//! Bounded exhaustive search: runs a plan once for every way to delay up to a given number of its delay points.
//!
//! A *schedule* is an ascending list of delay points. A delay changes what happens after it, so the points that can
//! extend a schedule are known only once that schedule has run. The search therefore runs all schedules with one delay,
//! then all with two, and so on. The first failure that it finds has the fewest delays.

use crate::run::{FinishedRun, RunOptions, RunSpec, run_each};
use gatehouse_clients::plan::{Plan, RunExpectations};
use gatehouse_judge::verdict::VerdictKind;
use std::ops::ControlFlow;
use std::sync::Arc;

/// Numbers of the delay points at which a run is delayed, in ascending order.
pub type Schedule = Vec<u64>;

/// The caller's part in a search: it selects schedules, remembers results, and shows progress.
pub trait SearchMonitor {
    /// Whether this search covers the schedules whose first delay is at `point`.
    fn covers(&self, point: u64) -> bool;

    /// Returns the number of delay points of `schedule`, if an earlier search has run it without a failure.
    fn recorded(&self, schedule: &Schedule) -> Option<u64>;

    /// Called before `runs` schedules with `delays` delays each are run.
    fn begin(&mut self, delays: usize, runs: usize);

    /// Called for each schedule that ran without a failure. `Break` ends the search.
    fn passed(&mut self, schedule: &Schedule, delay_points: u64) -> ControlFlow<()>;
}

/// Result of a search.
#[derive(Debug)]
#[non_exhaustive]
pub struct Exploration {
    /// Number of schedules without a failure, including the schedule without delays.
    pub passed: usize,
    /// Number of delay points in the run without delays.
    pub delay_points: u64,
    /// Whether every schedule within the bound has passed.
    pub is_complete: bool,
    /// The plan with the first schedule whose verdict was not "ok".
    pub failing: Option<Plan>,
}

/// Runs `base` with every schedule of up to `delays_max` delays, `jobs` at a time, until one fails.
pub fn explore(
    base: &RunSpec,
    delays_max: usize,
    jobs: usize,
    monitor: &mut impl SearchMonitor,
) -> Exploration {
    let mut result = Exploration {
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

/// Returns the schedules that add one later delay to `schedule`, whose run had `points` delay points.
fn extensions(schedule: &Schedule, points: u64) -> impl Iterator<Item = Schedule> {
    let first = schedule.last().map_or(1, |last| last + 1);
    (first..=points).map(|point| [&schedule[..], &[point]].concat())
}

fn spec(base: &RunSpec, schedule: &Schedule) -> RunSpec {
    let mut plan = Plan::clone(&base.plan);
    plan.variation.delays.clone_from(schedule);
    if !schedule.is_empty() {
        // The minimum activity in `[expect]` is stated for a run without delays.
        plan.expect = RunExpectations::default();
    }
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
    fn schedule_is_extended_by_each_later_delay_point() {
        let all = |schedule: Schedule, points| extensions(&schedule, points).collect::<Vec<_>>();
        assert_eq!(all(vec![], 2), [[1], [2]]);
        assert_eq!(all(vec![2], 4), [[2, 3], [2, 4]]);
        assert_eq!(all(vec![4], 4), Vec::<Schedule>::new());
    }
}
