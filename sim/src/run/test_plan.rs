//! Tests a plan: runs it, has each run judged, and requires that the runs together test all its goals.

use super::batch::{RunSpec, run_each};
use super::finished::FinishedRun;
use super::plan_proof::{PlanProof, Search};
use super::proof::Goal;
use super::single_run::run;
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::plan::{Plan, RunVariation};
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

/// Tests a plan with the one run `spec`. `own_seeds` are the seeds that the plan's file lists.
pub fn test(spec: &RunSpec, own_seeds: &[u64]) -> FinishedRun {
    let mut result = None;
    let keep = |run| {
        result = Some(run);
        ControlFlow::Continue(())
    };
    test_each(1, |_| spec.clone(), |_| Some(own_seeds.to_vec()), 1, keep);
    result.expect("one run has one result")
}

/// Like [`run_each`], for series of runs that each have one plan. `own_seeds` returns the seeds that the plan's file lists
/// for the last run of a series, and `None` for the others.
///
/// A run is `undecided` if it lacks the order or the delays in its name. The last run of a series is `undecided` if all
/// have passed, but some goal is untested.
pub fn test_each(
    count: usize,
    work: impl Fn(usize) -> RunSpec + Sync,
    own_seeds: impl Fn(usize) -> Option<Vec<u64>>,
    jobs: usize,
    mut each: impl FnMut(FinishedRun) -> ControlFlow<()>,
) {
    let (mut series, mut number) = (Series::default(), 0);
    run_each(count, &work, jobs, |mut run| {
        let spec = work(number);
        if let Some(reason) = missed_variation(&spec.plan, &run) {
            run.set_undecided(Goal::verdict([(Goal::RequestedRuns, reason.as_str())]));
        }
        series.add(&spec, &run);
        if let Some(seeds) = own_seeds(number) {
            run.set_undecided(std::mem::take(&mut series).conclude(&spec, &seeds));
        }
        number += 1;
        each(run)
    });
}

#[derive(Default)]
struct Series {
    proof: PlanProof,
    has_failure: bool,
    /// The plan's own seeds that have been run without a variation.
    seeds: BTreeSet<u64>,
}

impl Series {
    fn add(&mut self, spec: &RunSpec, run: &FinishedRun) {
        self.proof.add(run);
        self.has_failure |= !run.verdict.is_ok();
        if spec.plan.variation.is_empty() && spec.plan.seeds.contains(&run.seed) {
            self.seeds.insert(run.seed);
        }
    }

    /// Any seed can miss a goal by chance, so the plan's own seeds are tried before a goal counts as untested.
    fn conclude(mut self, last: &RunSpec, own_seeds: &[u64]) -> Verdict {
        if self.has_failure {
            return Verdict::ok();
        }
        let plan = Arc::new(Plan {
            variation: RunVariation::default(),
            ..Plan::clone(&last.plan)
        });
        self.seeds.extend((plan == last.plan).then_some(last.seed));
        for seed in own_seeds.iter().filter(|seed| !self.seeds.contains(seed)) {
            if self.proof.verdict(Search::Seeds).is_ok() {
                break;
            }
            let own = run(&plan, *seed, &last.options);
            if !own.verdict.is_ok() && own.bug.is_none() {
                let reason = format!("the plan's own seed {seed} gives {}", own.verdict);
                return Goal::verdict([(Goal::RequestedRuns, reason.as_str())]);
            }
            self.proof.add(&own);
        }
        self.proof.verdict(Search::Seeds)
    }
}

/// Describes the order or the delay that the name of `run` has, but the run lacks.
fn missed_variation(plan: &Plan, run: &FinishedRun) -> Option<String> {
    let obstacle = run.notes.order.as_ref().and_then(|it| it.obstacle.as_ref());
    // A member that prevents an order has passed it.
    if let Some((order, obstacle)) = plan.variation.order.as_ref().zip(obstacle)
        && !obstacle.is_prevented
    {
        let reason = &obstacle.reason;
        return Some(format!(
            "the run missed the order {order}, because {reason}; `explore` finds the orders of this seed"
        ));
    }
    let (seed, wanted, name) = (run.seed, &plan.variation, run.name());
    (run.notes.variation != *wanted).then(|| {
        format!("run {seed}{wanted} ends before its last branch or delay point, or lacks that member, so it is the same as run {name}")
    })
}
