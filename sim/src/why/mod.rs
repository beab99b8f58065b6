//! Explains a failing run: branches it at many events, and finds the one after which the failure is inevitable.

mod events;
mod search;

use crate::run::{FinishedRun, RunOptions, RunSpec, run, run_each};
use crate::shrink::can_shrink;
use gatehouse_clients::plan::{Plan, Variation};
use gatehouse_judge::record::{Event, Op, What};
use search::{BranchRunner, DecisiveEventSearch};
use serde::Serialize;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

/// Largest number of other seeds on which the plan's failure rate is measured.
const OTHER_SEEDS_MAX: usize = 100;

/// Number of failures after which the plan's failure rate is known well enough.
const OTHER_FAILURES_MAX: usize = 12;

/// Accepted probability that a bug survives the recommended number of clean seeds.
const MISS_PROBABILITY: f64 = 0.01;

/// Time by which the failure of a branch may be later than the original one and still count as the same, in
/// microseconds. A much later failure belongs to another round of the scenario.
const SAME_FAILURE_US: u64 = 250_000;

/// The explanation of a failing run.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Explanation {
    /// The event after which almost every branch fails, or `None` if that is so from the start.
    pub decisive: Option<DecisiveEvent>,
    /// The results of the branches, in the order of the events at which they begin.
    pub samples: Vec<BranchSample>,
    /// Number of other seeds with which the plan was run.
    pub other_seeds: usize,
    /// Number of these seeds that failed in any way.
    pub other_failures: usize,
    /// Number of consecutive clean seeds that confirm a fix with 99 % confidence.
    pub seeds_to_confirm: u64,
}

/// The event after which almost every branch of a run fails.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct DecisiveEvent {
    /// Number of the event, from 1.
    pub event: usize,
    /// Virtual time of the event, in microseconds.
    pub at_us: u64,
    /// Description of the event.
    pub sentence: String,
    /// Description of the previous event, and of the delays that began since then. The random choices that decide the
    /// failure lie between the two events.
    pub preceded_by: Vec<String>,
    /// Descriptions of the calls that are in flight.
    pub in_flight: Vec<String>,
}

/// The results of all branches that begin after the same event.
#[derive(Clone, Copy, Debug, Serialize)]
#[non_exhaustive]
pub struct BranchSample {
    /// Number of events that the branches share with the failing run.
    pub event: usize,
    /// Virtual time of the last of these events, in microseconds.
    pub at_us: u64,
    /// Number of branches.
    pub branches: usize,
    /// Number of branches with the same failure.
    pub failed: usize,
}

/// Error returned if a branch differs from its run before the event at which it begins.
#[derive(Debug, thiserror::Error)]
#[error(
    "branch {0} does not repeat the first events of the run, so the simulation is nondeterministic"
)]
#[non_exhaustive]
pub struct DivergentPrefix(Variation);

/// Explains the failure of `base`, whose complete run is `failed`. Calls `progress` after each of the runs that this
/// takes, of which `jobs` execute in parallel.
///
/// # Errors
/// Returns an error if the simulation turns out to be nondeterministic.
pub fn explain(
    base: &RunSpec,
    failed: &FinishedRun,
    jobs: usize,
    progress: &mut dyn FnMut(),
) -> Result<Explanation, DivergentPrefix> {
    // Branches skip the linearizability search, unless the failure is found only by that search.
    let mut base = base.clone();
    let brief = RunOptions {
        brief: true,
        ..base.options.clone()
    };
    let brief_run = run(&base.plan, base.seed, &brief);
    let original = match can_shrink(&brief_run) {
        true => {
            base.options = brief;
            &brief_run
        }
        false => failed,
    };
    let events = recorded_events(original);
    let failure = FailureFingerprint::of(original);
    let detected = events.partition_point(|event| event.at_us <= failure.at_us);
    let mut runner = SimulatedBranchRunner {
        base: &base,
        events,
        failure,
        jobs,
        progress,
        divergent: None,
    };
    let mut search = DecisiveEventSearch::new(&mut runner);
    let decisive = search.find_decisive_event(detected, events.len());
    let samples = search
        .outcomes
        .iter()
        .map(|(event, outcomes)| BranchSample {
            event: *event,
            at_us: events[..*event].last().map_or(0, |event| event.at_us),
            branches: outcomes.len(),
            failed: outcomes.iter().filter(|failed| **failed).count(),
        });
    let samples = samples.collect();
    if let Some(variation) = runner.divergent.take() {
        return Err(DivergentPrefix(variation));
    }
    let (other_seeds, other_failures) = runner.measure_failure_rate();
    Ok(Explanation {
        decisive: (decisive > 0).then(|| describe_decisive(original, decisive)),
        samples,
        other_seeds,
        other_failures,
        seeds_to_confirm: seeds_to_confirm(other_seeds, other_failures),
    })
}

/// Returns the events that were recorded while `run` executed, without those that are appended afterwards.
fn recorded_events(run: &FinishedRun) -> &[Event] {
    let events = &run.history.events;
    let is_appended =
        |event: &&Event| matches!(event.what, What::Messages { .. } | What::Over { .. });
    &events[..events.len() - events.iter().rev().take_while(is_appended).count()]
}

fn describe_decisive(run: &FinishedRun, event: usize) -> DecisiveEvent {
    let events = &run.history.events;
    let previous = event.checked_sub(2).map(|at| events::describe(events, at));
    let delays = run
        .notes
        .delays
        .iter()
        .filter(|delay| delay.after_events + 1 == event);
    let delays = delays.map(|delay| delay.description.clone());
    DecisiveEvent {
        event,
        at_us: events[event - 1].at_us,
        sentence: events::describe(events, event - 1),
        preceded_by: previous.into_iter().chain(delays).collect(),
        in_flight: events::calls_in_flight(&events[..event]),
    }
}

/// Returns the number of clean seeds that an unfixed plan produces with a probability below [`MISS_PROBABILITY`].
///
/// The true failure rate may be lower than the measured one, so the probability of each further clean seed follows
/// Laplace's rule of succession.
fn seeds_to_confirm(seeds: usize, failures: usize) -> u64 {
    let count = |count: usize| f64::from(u32::try_from(count).unwrap_or(u32::MAX));
    let (mut clean, mut probability) = (0, 1.0);
    while probability > MISS_PROBABILITY {
        probability *= count(seeds - failures + clean + 1) / count(seeds + clean + 2);
        clean += 1;
    }
    clean as u64
}

/// The features by which the failure of a run is recognised in its branches.
struct FailureFingerprint<'r> {
    run: &'r FinishedRun,
    /// Client and operation of the first call that the verdict names.
    call: Option<(&'r str, &'r Op)>,
    /// Virtual time of the last event of a call that the verdict names, or the end of the run.
    at_us: u64,
}

impl<'r> FailureFingerprint<'r> {
    fn of(run: &'r FinishedRun) -> FailureFingerprint<'r> {
        let (events, named) = (&run.history.events, &run.verdict.calls);
        let call = events.iter().find_map(|event| match &event.what {
            What::Invoke {
                call, client, op, ..
            } if named.first() == Some(call) => Some((client.as_str(), &**op)),
            _ => None,
        });
        let last = events.iter().rfind(|event| {
            matches!(&event.what, What::Invoke { call, .. } | What::Return { call, .. } if named.contains(call))
        });
        let at_us = last.or(events.last()).map_or(0, |event| event.at_us);
        FailureFingerprint { run, call, at_us }
    }

    fn recurs_in(&self, run: &FinishedRun) -> bool {
        let (verdict, other) = (&self.run.verdict, FailureFingerprint::of(run));
        (verdict.kind, &verdict.property) == (run.verdict.kind, &run.verdict.property)
            && (self.call == other.call || other.at_us <= self.at_us + SAME_FAILURE_US)
    }
}

/// Executes the branches of one failing run.
struct SimulatedBranchRunner<'b> {
    base: &'b RunSpec,
    events: &'b [Event],
    failure: FailureFingerprint<'b>,
    jobs: usize,
    progress: &'b mut dyn FnMut(),
    /// The first branch that differed from the run before its event.
    divergent: Option<Variation>,
}

impl SimulatedBranchRunner<'_> {
    /// Runs the plan with the seeds after its own, and returns the number of runs and the number of failures.
    fn measure_failure_rate(&mut self) -> (usize, usize) {
        let base = self.base;
        let work = |number: usize| RunSpec {
            seed: base.seed.wrapping_add(number as u64 + 1),
            ..varied(base, Variation::default())
        };
        let (mut runs, mut failures) = (0, 0);
        run_each(OTHER_SEEDS_MAX, work, self.jobs, |run| {
            (self.progress)();
            runs += 1;
            failures += usize::from(can_shrink(&run));
            match failures < OTHER_FAILURES_MAX {
                true => ControlFlow::Continue(()),
                false => ControlFlow::Break(()),
            }
        });
        (runs, failures)
    }
}

impl BranchRunner for SimulatedBranchRunner<'_> {
    fn run(
        &mut self,
        event: usize,
        keys: RangeInclusive<u64>,
        each: &mut dyn FnMut(bool) -> ControlFlow<()>,
    ) {
        let (base, keys) = (self.base, Vec::from_iter(keys));
        let work = |number: usize| varied(base, base.plan.variation.branched(event, keys[number]));
        run_each(keys.len(), work, self.jobs, |run| {
            (self.progress)();
            if run.history.events.get(..event) != self.events.get(..event) {
                self.divergent
                    .get_or_insert_with(|| run.notes.variation.clone());
            }
            each(self.failure.recurs_in(&run))
        });
    }
}

fn varied(base: &RunSpec, variation: Variation) -> RunSpec {
    RunSpec {
        plan: Arc::new(Plan {
            variation,
            ..Plan::clone(&base.plan)
        }),
        ..base.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rarer_failures_need_more_clean_seeds() {
        assert_eq!(seeds_to_confirm(12, 12), 2);
        assert_eq!(seeds_to_confirm(23, 12), 8);
        assert_eq!(seeds_to_confirm(99, 1), 896);
    }
}
