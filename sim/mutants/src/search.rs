//! Runs generated plans until each mutant is detected or the plans are used up.
//!
//! Each plan first runs without mutants. That shows which mutants it executes; the others cannot change the run. Mutants
//! that have survived many plans are then switched on in groups, and a group that does not pass is halved until single
//! mutants remain. A detection therefore always comes from a run with one mutant. One mutant of a group may hide
//! another, so groups can only lower the score.

use crate::error::MutantsError;
use crate::outcome::{
    Detection, GeneratedPlan, MutantResult, PlanSequence, RunOutcome, RunVerdict,
};
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Largest number of plans that run in parallel before the results are updated.
const BATCH_MAX: usize = 20;

/// Something that can run a plan with a set of mutants.
pub(crate) trait PlanRunner: Send {
    /// Runs `plan` with exactly the given mutants switched on.
    fn run(&mut self, plan: GeneratedPlan, mutants: &[usize]) -> Result<RunOutcome, MutantsError>;
}

/// State of a search. Its results do not depend on the number of runners.
pub(crate) struct MutantSearch {
    pub(crate) results: Vec<MutantResult>,
    pub(crate) plans: usize,
    /// Descriptions of the plans that failed without any mutant.
    pub(crate) failures_without_mutants: Vec<String>,
    sequence: PlanSequence,
    group_max: usize,
}

/// One plan with a group of mutants to switch on.
struct GroupRun {
    plan_index: usize,
    /// Trace hash of the plan without mutants.
    original_hash: u64,
    numbers: Vec<usize>,
}

impl MutantSearch {
    /// Returns a search that switches on at most `group_max` mutants at once.
    pub(crate) fn new(
        results: Vec<MutantResult>,
        sequence: PlanSequence,
        group_max: usize,
    ) -> Self {
        MutantSearch {
            results,
            plans: 0,
            failures_without_mutants: Vec::new(),
            sequence,
            group_max,
        }
    }

    /// Returns the number of mutants that need more plans.
    pub(crate) fn open_count(&self) -> usize {
        self.results
            .iter()
            .filter(|result| result.is_open())
            .count()
    }

    /// Runs the next few plans, but none beyond the first `plans_max`.
    pub(crate) fn run_batch(
        &mut self,
        runners: &mut [impl PlanRunner],
        plans_max: usize,
    ) -> Result<(), MutantsError> {
        // Early batches are small, because most mutants are detected by one of their first plans.
        let size = (1 + self.plans / 10).min(BATCH_MAX);
        let batch = self.plans..(self.plans + size).min(plans_max);
        let groups = self.groups_of(runners, batch.clone())?;
        let sequence = self.sequence;
        let outcomes = in_parallel(runners, &groups, |runner, group| {
            run_group(runner, sequence.nth(group.plan_index), &group.numbers)
        })?;
        for (group, single_outcomes) in groups.iter().zip(outcomes) {
            self.record(group, &single_outcomes);
        }
        self.plans = batch.end;
        Ok(())
    }

    /// Runs the plans in `batch` without mutants, and divides the open mutants that each plan executes into groups.
    fn groups_of(
        &mut self,
        runners: &mut [impl PlanRunner],
        batch: Range<usize>,
    ) -> Result<Vec<GroupRun>, MutantsError> {
        let plans: Vec<_> = batch
            .clone()
            .map(|index| self.sequence.nth(index))
            .collect();
        let originals = in_parallel(runners, &plans, |runner, plan| runner.run(*plan, &[]))?;
        let mut groups = Vec::new();
        for ((plan_index, plan), original) in batch.zip(plans).zip(originals) {
            if original.is_failure() {
                self.failures_without_mutants
                    .push(format!("{plan}: {}", original.sentence));
            } else if original.verdict == RunVerdict::Ok {
                let original_hash = original.trace_hash;
                let divided = self.divide(plan_index, &original.reached).into_iter();
                groups.extend(divided.map(|numbers| GroupRun {
                    plan_index,
                    original_hash,
                    numbers,
                }));
            }
        }
        Ok(groups)
    }

    /// Divides the open mutants among `reached` into groups, differently for each plan.
    fn divide(&self, plan_index: usize, reached: &[usize]) -> Vec<Vec<usize>> {
        let executed = self
            .results
            .iter()
            .filter(|result| result.is_open() && reached.binary_search(&result.number).is_ok());
        let mut candidates: Vec<_> = executed
            .map(|result| {
                // The more plans a mutant has survived, the less likely it is to fail the next one.
                let size = (1 + 2 * result.executions).min(self.group_max);
                (
                    size,
                    xxh3_64_with_seed(result.name.as_bytes(), plan_index as u64),
                    result.number,
                )
            })
            .collect();
        candidates.sort_unstable();
        let (mut groups, mut rest) = (Vec::new(), candidates.as_slice());
        while let Some((size, ..)) = rest.first() {
            let (group, later) = rest.split_at(rest.len().min(*size));
            groups.push(group.iter().map(|(.., number)| *number).collect());
            rest = later;
        }
        groups
    }

    fn record(&mut self, group: &GroupRun, single_outcomes: &[(usize, RunOutcome)]) {
        let plan = self.sequence.nth(group.plan_index).to_string();
        let members = self
            .results
            .iter_mut()
            .filter(|result| result.is_open() && group.numbers.contains(&result.number));
        for result in members {
            result.executions += 1;
            let Some((_, outcome)) = single_outcomes
                .iter()
                .find(|(number, _)| *number == result.number)
            else {
                continue;
            };
            if outcome.is_failure() {
                result.detection = Some(Detection {
                    property: outcome
                        .property
                        .clone()
                        .unwrap_or_else(|| "crash".to_owned()),
                    sentence: outcome.sentence.clone(),
                    plans: group.plan_index + 1,
                    replay: plan.clone(),
                });
            } else if outcome.verdict == RunVerdict::OutOfTime {
                result.out_of_time = Some(plan.clone());
            } else if outcome.trace_hash != group.original_hash {
                result.changed_run.get_or_insert_with(|| plan.clone());
            }
        }
    }
}

/// Runs `plan` with the mutants `numbers`, and with each half of them if it does not pass. Returns the outcomes of the
/// runs that had a single mutant.
fn run_group(
    runner: &mut impl PlanRunner,
    plan: GeneratedPlan,
    numbers: &[usize],
) -> Result<Vec<(usize, RunOutcome)>, MutantsError> {
    let outcome = runner.run(plan, numbers)?;
    if let [number] = numbers {
        return Ok(vec![(*number, outcome)]);
    }
    let mut outcomes = Vec::new();
    if outcome.verdict != RunVerdict::Ok {
        let (left, right) = numbers.split_at(numbers.len() / 2);
        outcomes.extend(run_group(runner, plan, left)?);
        outcomes.extend(run_group(runner, plan, right)?);
    }
    Ok(outcomes)
}

/// Applies `work` to each of `tasks`, on one thread for each runner. Returns the results in the order of `tasks`.
fn in_parallel<R: PlanRunner, T: Sync, O: Send>(
    runners: &mut [R],
    tasks: &[T],
    work: impl Fn(&mut R, &T) -> Result<O, MutantsError> + Sync,
) -> Result<Vec<O>, MutantsError> {
    let next = AtomicUsize::new(0);
    let take_tasks = |runner: &mut R| {
        let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        indexes
            .map_while(|index| Some((index, work(runner, tasks.get(index)?))))
            .collect::<Vec<_>>()
    };
    let mut results: Vec<_> = thread::scope(|scope| {
        let threads: Vec<_> = runners
            .iter_mut()
            .map(|runner| scope.spawn(|| take_tasks(runner)))
            .collect();
        let joined = threads.into_iter().map(|thread| thread.join());
        joined
            .flat_map(|results| results.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    });
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue::{CodeArea, add_file};

    /// A simulator with 20 mutants. Mutant 0 is never executed, 1 fails from seed 30 on, 2 and 3 fail only together, 4
    /// hangs, 5 makes runs undecided, and the others are harmless. Seed 2 fails without mutants.
    #[derive(Clone, Default)]
    struct FakeSimulator {
        runs: usize,
    }

    impl PlanRunner for FakeSimulator {
        fn run(
            &mut self,
            plan: GeneratedPlan,
            mutants: &[usize],
        ) -> Result<RunOutcome, MutantsError> {
            self.runs += 1;
            let has = |number| mutants.contains(&number);
            assert!(!has(0), "a mutant that the plan does not execute was run");
            let verdict = if has(4) {
                RunVerdict::OutOfTime
            } else if plan.seed == 2 || has(1) && plan.seed >= 30 || has(2) && has(3) {
                RunVerdict::Violation
            } else if has(5) && plan.seed == 1 {
                RunVerdict::Undecided
            } else {
                RunVerdict::Ok
            };
            let (property, reached) = (Some("P1".to_owned()), (1..20).collect());
            Ok(RunOutcome {
                property,
                reached,
                ..RunOutcome::without_details(verdict)
            })
        }
    }

    fn search(jobs: usize, group_max: usize) -> (MutantSearch, usize) {
        let mut mutants = Vec::new();
        add_file(
            &mut mutants,
            "a.rs",
            CodeArea::Auth,
            &format!("fn f() {{ {} }}", "g();".repeat(20)),
        )
        .unwrap();
        let mut search = MutantSearch::new(
            mutants.iter().map(MutantResult::new).collect(),
            PlanSequence::new(1, None),
            group_max,
        );
        let mut runners = vec![FakeSimulator::default(); jobs];
        while search.plans < 200 {
            search.run_batch(&mut runners, 200).unwrap();
        }
        (search, runners.iter().map(|runner| runner.runs).sum())
    }

    #[test]
    fn only_a_mutant_that_fails_alone_is_detected() {
        let (search, _) = search(1, 8);
        let detections: Vec<_> = search
            .results
            .iter()
            .filter_map(|result| Some((result.number, result.detection.as_ref()?)))
            .collect();
        let [(1, detection)] = detections[..] else {
            panic!("{detections:?}")
        };
        assert_eq!(
            (detection.plans, detection.replay.as_str()),
            (146, "default:30")
        );
        assert_eq!(search.results[0].executions, 0);
        assert_eq!(search.results[4].out_of_time.as_deref(), Some("default:1"));
        assert_eq!(search.failures_without_mutants.len(), 5);
    }

    #[test]
    fn groups_and_parallel_runners_give_the_same_results_with_fewer_runs() {
        let ((single, single_runs), (grouped, grouped_runs)) = (search(1, 1), search(3, 8));
        assert_eq!(single.results, grouped.results);
        assert!(
            grouped_runs * 2 < single_runs,
            "{grouped_runs} and {single_runs}"
        );
    }
}
