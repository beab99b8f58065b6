//! Explains a failing run by finding the event after which its failure is inevitable.
//!
//! A *branch* is a rerun that repeats the run up to some event, and then continues with different random choices. The
//! search runs branches from many events, and counts how many of them fail in the same way.

mod events;
mod search;
mod significance;

pub use significance::BranchComparison;

use crate::run::{FinishedRun, RunOptions, RunSpec, run, run_each};
use crate::shrink::{can_shrink, is_same_failure};
use gatehouse_judge::property::Property;
use gatehouse_judge::record::{Event, HistoryEventKind, Op};
use gatehouse_plans::plan::{Plan, RunVariation};
use search::{FailureCausingEventSearch, RerunExecutor};
use serde::Serialize;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

/// Maximum number of other seeds with which a failing plan is run to measure how often it fails.
const OTHER_SEEDS_MAX: usize = 100;

/// Number of failed runs after which the measurement of a plan's failure rate stops. The estimate is precise enough by
/// then.
const OTHER_FAILURES_MAX: usize = 12;

/// Accepted probability of wrongly concluding that a bug is fixed. The `why` command tells the user how many seeds must
/// pass to confirm a fix. It chooses that number so that an unfixed bug passes them all with at most this probability.
const MISS_PROBABILITY: f64 = 0.01;

/// Result of the `why` command's analysis of a failing run: the event that made the failure inevitable, and how often
/// the plan fails with other seeds.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct FailureExplanation {
    /// The event that decided the failure. `None` if the failure is inevitable from the start of the run, or if no single
    /// event makes it significantly more likely.
    pub decisive: Option<FailureCausingEvent>,
    /// Whether almost every rerun fails, wherever it begins to differ from the run.
    pub is_inevitable_from_start: bool,
    /// The last step of the run's schedule, if the run fails significantly less often without it.
    pub decisive_delay: Option<FailureCausingDelay>,
    /// Number of failed reruns for each event that was tested, in event order. A rerun repeats the failing run up
    /// to the tested event, and then makes different random choices.
    pub samples: Vec<RerunFailureCount>,
    /// Number of other seeds with which the failing plan was run to measure how often it fails.
    pub other_seeds: usize,
    /// Number of runs that failed when the plan was run with other seeds. Any failure counts, even if it differs from
    /// the failure of the original run.
    pub other_failures: usize,
    /// Number of seeds that must pass in a row to confirm, with 99 % confidence, that the bug has been fixed.
    pub seeds_to_confirm: u64,
}

/// A scheduled delay or crash, such as one that `explore` found, that makes a failure more likely.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct FailureCausingDelay {
    /// Virtual time at which the delay began, in microseconds.
    pub at_us: u64,
    /// Description of the delay.
    pub sentence: String,
    /// Failures of branches without and with this delay.
    pub comparison: BranchComparison,
}

/// The event of a failing run that decided the failure. Reruns fail significantly more often if they repeat the run up
/// to this event than if they differ just before it. Usually, almost all of them fail.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct FailureCausingEvent {
    /// Position of the event in the run's history. The first event has the number 1.
    pub event: usize,
    /// Virtual time of the event, in microseconds.
    pub at_us: u64,
    /// Description of the event.
    pub sentence: String,
    /// Descriptions of what happened just before this event: the previous event in the history, and each injected delay
    /// that began since then. The random choices that decide the failure are made in this interval.
    pub preceded_by: Vec<String>,
    /// Descriptions of the client calls that had been sent but had not returned at the time of this event.
    pub in_flight: Vec<String>,
    /// Failures of fresh branches that begin just before and just after this event.
    pub comparison: BranchComparison,
}

/// Failure count of the branches that start at one event of a failing run. A branch is a rerun that repeats the run up
/// to that event, and then makes different random choices.
#[derive(Clone, Copy, Debug, Serialize)]
#[non_exhaustive]
pub struct RerunFailureCount {
    /// Number of events of the failing run that each branch (rerun) repeats before it makes different random choices.
    pub event: usize,
    /// Virtual time of the last event that the branches (reruns) have in common with the failing run, in microseconds.
    pub at_us: u64,
    /// Number of branches that were run. Each repeats the failing run up to `event`, and then makes different random
    /// choices.
    pub branches: usize,
    /// Number of branches (reruns with different random choices after `event`) that failed in the same way as the
    /// original run.
    pub failed: usize,
}

/// Error that reports a nondeterministic simulation. A rerun was meant to repeat the first events of the original run
/// exactly, but it produced different events. The field identifies that rerun.
#[derive(Debug, thiserror::Error)]
#[error(
    "the simulation is nondeterministic: a rerun (branch {0}) should have repeated the first events of the run, \
     but produced different ones"
)]
#[non_exhaustive]
pub struct NondeterministicRerunError(RunVariation);

/// Finds the event that made the failure of a run inevitable, and measures how often the plan fails with other seeds.
///
/// `base` specifies the failing run, and `failed` is its result. The analysis executes many more runs, up to `jobs` of
/// them in parallel, and calls `progress` after each. If that returns `Break`, the analysis stops and returns `None`.
///
/// # Errors
/// Returns an error if the simulation turns out to be nondeterministic.
pub fn explain(
    base: &RunSpec,
    failed: &FinishedRun,
    jobs: usize,
    progress: &mut dyn FnMut() -> ControlFlow<()>,
) -> Result<Option<FailureExplanation>, NondeterministicRerunError> {
    // The branches skip the checker's linearizability search, unless only that search detects the failure.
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
    let mut runner = SimulatorRerunExecutor {
        base: &base,
        events,
        failure,
        jobs,
        progress,
        is_stopped: false,
        divergent: None,
    };
    let mut search = FailureCausingEventSearch::new(&mut runner);
    // A sequence has a simulation of its own, which no branch changes.
    let (mut inevitable, mut decisive) = (0, None);
    if original.verdict.property() != Some(Property::P34) {
        inevitable = search.find_decisive_event(detected, events.len());
        decisive = search.find_confirmed_event(inevitable);
    }
    let samples = search
        .outcomes
        .iter()
        .map(|(event, outcomes)| RerunFailureCount {
            event: *event,
            at_us: events[..*event].last().map_or(0, |event| event.at_us),
            branches: outcomes.len(),
            failed: outcomes.iter().filter(|failed| **failed).count(),
        });
    let samples = samples.collect();
    if let Some(variation) = runner.divergent.take() {
        return Err(NondeterministicRerunError(variation));
    }
    let decisive_delay = runner.find_decisive_delay();
    let (other_seeds, other_failures) = runner.measure_failure_rate();
    Ok((!runner.is_stopped).then(|| FailureExplanation {
        decisive: decisive
            .map(|(event, comparison)| describe_decisive(original, event, comparison)),
        is_inevitable_from_start: inevitable == 0,
        decisive_delay,
        samples,
        other_seeds,
        other_failures,
        seeds_to_confirm: seeds_to_confirm(other_seeds, other_failures),
    }))
}

/// Returns the events that were recorded while `run` executed. This leaves out the events that are appended to the
/// history afterwards: the raft messages, the annotations and the end-of-run event.
fn recorded_events(run: &FinishedRun) -> &[Event] {
    let events = &run.history.events;
    let is_appended = |event: &&Event| {
        matches!(
            event.what,
            HistoryEventKind::Messages { .. }
                | HistoryEventKind::Annotations { .. }
                | HistoryEventKind::Workload { .. }
                | HistoryEventKind::Over { .. }
        )
    };
    &events[..events.len() - events.iter().rev().take_while(is_appended).count()]
}

fn describe_decisive(
    run: &FinishedRun,
    event: usize,
    comparison: BranchComparison,
) -> FailureCausingEvent {
    let events = &run.history.events;
    let previous = event.checked_sub(2).map(|at| events::describe(events, at));
    let delays = run
        .notes
        .delays
        .iter()
        .filter(|delay| delay.after_events + 1 == event);
    let delays = delays.map(|delay| delay.description.clone());
    FailureCausingEvent {
        event,
        at_us: events[event - 1].at_us,
        sentence: events::describe(events, event - 1),
        preceded_by: previous.into_iter().chain(delays).collect(),
        in_flight: events::calls_in_flight(&events[..event]),
        comparison,
    }
}

/// Returns how many seeds must pass in a row to confirm that a bug is fixed. Before the fix, the plan failed on
/// `failures` out of `seeds` seeds.
///
/// The result is chosen so that an unfixed bug passes all those seeds with a probability of at most
/// [`MISS_PROBABILITY`]. The chance that one seed passes is estimated with Laplace's rule of succession, because the
/// true failure rate may be lower than the measured one.
fn seeds_to_confirm(seeds: usize, failures: usize) -> u64 {
    let count = |count: usize| f64::from(u32::try_from(count).unwrap_or(u32::MAX));
    let (mut clean, mut probability) = (0, 1.0);
    while probability > MISS_PROBABILITY {
        probability *= count(seeds - failures + clean + 1) / count(seeds + clean + 2);
        clean += 1;
    }
    clean as u64
}

/// A call, identified so that it can be recognised in a rerun, in which the calls may have other numbers.
#[derive(PartialEq)]
struct ClientCallPosition<'r> {
    client: &'r str,
    op: &'r Op,
    /// Number of earlier calls of this client with the same operation. A plan may repeat a race many times, and a
    /// failure in another round is another failure.
    repetition: usize,
}

impl<'r> ClientCallPosition<'r> {
    fn of(events: &'r [Event], number: u64) -> Option<Self> {
        let calls = events.iter().filter_map(|event| match &event.what {
            HistoryEventKind::Invoke {
                call, client, op, ..
            } => Some((*call, (client.as_str(), &**op))),
            _ => None,
        });
        let (_, (client, op)) = calls.clone().find(|(call, _)| *call == number)?;
        let earlier = calls.take_while(|(call, _)| *call != number);
        let repetition = earlier.filter(|(_, other)| *other == (client, op)).count();
        Some(ClientCallPosition {
            client,
            op,
            repetition,
        })
    }
}

/// Details of a run's failure that are used to decide whether a rerun fails in the same way.
struct FailureFingerprint<'r> {
    run: &'r FinishedRun,

    /// The first call that the checker's verdict lists as part of the failure.
    call: Option<ClientCallPosition<'r>>,
    /// Virtual time at which the failure became visible, in microseconds. This is the last time at which one of the
    /// calls listed in the verdict was sent or returned. If the verdict lists no call, it is the end of the run.
    at_us: u64,
}

impl<'r> FailureFingerprint<'r> {
    fn of(run: &'r FinishedRun) -> FailureFingerprint<'r> {
        let (events, named) = (&run.history.events, &run.verdict.calls);
        let call = named
            .first()
            .and_then(|number| ClientCallPosition::of(events, *number));
        let last = events.iter().rfind(|event| {
            matches!(&event.what, HistoryEventKind::Invoke { call, .. } | HistoryEventKind::Return { call, .. } if named.contains(call))
        });
        let at_us = last.or(events.last()).map_or(0, |event| event.at_us);

        FailureFingerprint { run, call, at_us }
    }

    fn recurs_in(&self, run: &FinishedRun) -> bool {
        let other = FailureFingerprint::of(run);
        is_same_failure(&self.run.verdict, &run.verdict) && self.call == other.call
    }
}

/// Executes branches of one failing run in the simulator. A branch is a rerun that repeats the run up to some event,
/// and then makes different random choices.
struct SimulatorRerunExecutor<'b> {
    base: &'b RunSpec,
    events: &'b [Event],
    failure: FailureFingerprint<'b>,
    jobs: usize,
    progress: &'b mut dyn FnMut() -> ControlFlow<()>,
    is_stopped: bool,
    /// The first branch (rerun) that did not exactly repeat the events that it should share with the original run. If
    /// this is set, the simulation is nondeterministic.
    divergent: Option<RunVariation>,
}

impl SimulatorRerunExecutor<'_> {
    /// Compares branches with and without the last scheduled delay or crash. They begin after it, because an earlier
    /// branch would give its number to another message. So would leaving out an earlier step of the schedule.
    fn find_decisive_delay(&mut self) -> Option<FailureCausingDelay> {
        let notes = &self.failure.run.notes;
        let last = notes.delays.iter().rfind(|delay| delay.is_scheduled)?;
        let with = &notes.variation;
        let mut without = with.clone();
        match with.crash {
            Some(crash) if Some(&crash.point) > with.delays.last() => without.crash = None,
            _ if !with.delays.is_empty() => drop(without.delays.pop()),
            _ => (without.preemption, without.order) = (None, None),
        }
        let comparison = significance::confirm(0, |has_step, keys| {
            let variation = if has_step { with } else { &without };
            let variations =
                Vec::from_iter(keys.map(|key| variation.branched(last.after_events + 1, key)));
            let mut outcomes = Vec::new();
            self.run_variations(&variations, 0, &mut |failed| {
                outcomes.push(failed);
                ControlFlow::Continue(())
            });
            outcomes
        })?;
        Some(FailureCausingDelay {
            at_us: last.at_us,
            sentence: last.description.clone(),
            comparison,
        })
    }

    /// Runs `variations`, which must repeat the first `shared` events, and tells `each` whether the failure recurs.
    fn run_variations(
        &mut self,
        variations: &[RunVariation],
        shared: usize,
        each: &mut dyn FnMut(bool) -> ControlFlow<()>,
    ) {
        let (base, mut done, mut flow) = (self.base, 0, ControlFlow::Continue(()));
        let work = |number: usize| varied(base, variations[number].clone());
        let count = if self.is_stopped { 0 } else { variations.len() };
        run_each(count, work, self.jobs, |mut run| {
            self.is_stopped |= (self.progress)().is_break();
            if let Some(finding) = self.failure.run.notes.failures.first() {
                run.focus_on(&finding.signature);
            }
            if run.history.events.get(..shared) != self.events.get(..shared) {
                self.divergent
                    .get_or_insert_with(|| run.notes.variation.clone());
            }
            (done, flow) = (done + 1, each(self.failure.recurs_in(&run)));
            if self.is_stopped {
                ControlFlow::Break(())
            } else {
                flow
            }
        });
        // The search expects an outcome for every branch. Its result is discarded.
        if self.is_stopped && flow.is_continue() {
            let _ = (done..variations.len()).try_for_each(|_| each(true));
        }
    }

    /// Measures how often the failing plan fails with other seeds, by running it with the seeds that follow the
    /// original seed. Returns the number of runs and the number of failures.
    fn measure_failure_rate(&mut self) -> (usize, usize) {
        let base = self.base;
        let work = |number: usize| RunSpec {
            seed: base.seed.wrapping_add(number as u64 + 1),
            ..varied(base, RunVariation::default())
        };
        let (mut runs, mut failures) = (0, 0);
        let count = if self.is_stopped { 0 } else { OTHER_SEEDS_MAX };
        run_each(count, work, self.jobs, |run| {
            self.is_stopped |= (self.progress)().is_break();
            runs += 1;
            failures += usize::from(can_shrink(&run));
            match failures < OTHER_FAILURES_MAX && !self.is_stopped {
                true => ControlFlow::Continue(()),
                false => ControlFlow::Break(()),
            }
        });
        (runs, failures)
    }
}

impl RerunExecutor for SimulatorRerunExecutor<'_> {
    fn run(
        &mut self,
        event: usize,
        keys: RangeInclusive<u64>,
        each: &mut dyn FnMut(bool) -> ControlFlow<()>,
    ) {
        let variations = keys.map(|key| self.base.plan.variation.branched(event, key));
        self.run_variations(&Vec::from_iter(variations), event, each);
    }
}

fn varied(base: &RunSpec, variation: RunVariation) -> RunSpec {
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
    fn call_is_recognised_by_its_client_and_round() {
        let invoke = |call, client: &str| Event {
            at_us: call,
            what: HistoryEventKind::Invoke {
                call,
                client: client.into(),
                member: 1,
                token: None,
                op: Op::AuthStatus {}.into(),
            },
        };
        let run = [invoke(1, "a"), invoke(2, "b"), invoke(3, "a")];
        let rerun = [invoke(1, "a"), invoke(2, "a"), invoke(3, "b")];
        let is_same =
            |number| ClientCallPosition::of(&run, 3) == ClientCallPosition::of(&rerun, number);
        assert_eq!([1, 2, 3].map(is_same), [false, true, false]);
    }

    #[test]
    fn confirming_a_fix_needs_more_passing_seeds_if_the_failure_was_rare() {
        assert_eq!(seeds_to_confirm(12, 12), 2);
        assert_eq!(seeds_to_confirm(23, 12), 8);
        assert_eq!(seeds_to_confirm(99, 1), 896);
    }
}
