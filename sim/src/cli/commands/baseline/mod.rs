//! The option `--baseline`: tells the findings that a build of etcd has introduced from those that another build has too.
//!
//! Both builds run the same plans and seeds. A change of timing makes a seed another run, so a rare finding can be
//! missing from the baseline by chance. Its plan is therefore tried there with further seeds before it counts as new.

use super::reporter::RunReporter;
use super::shrink::{MinimisationOutcome, not_reproduced_message, shrink_and_save};
use super::{CommandError, ExitStatus};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::options::OutputFormat;
use crate::cli::output::json_line;
use gatehouse_clients::findings::{PLAN, PlanFailure, STUCK};
use gatehouse_clients::plural::counted;
use gatehouse_judge::live::covers;
use gatehouse_judge::record::SimulatedEtcd;
use gatehouse_sim::etcd::Etcd;
use gatehouse_sim::fuzz::remove_range_stream;
use gatehouse_sim::plan::{self, Plan};
use gatehouse_sim::run::{FinishedRun, RunSpec, run, run_each};
use gatehouse_sim::shrink::{LONGEST, after};
use serde::Serialize;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::ops::ControlFlow;
use std::sync::Arc;

/// Least and most seeds with which the plan of a finding is tried on the baseline.
const SEEDS_MIN: usize = 30;
const SEEDS_MAX: usize = 400;

/// Number of failures of the tested build after which no further seeds are tried. If the baseline had the same rate, it
/// would pass all those seeds with a probability of about 2^-10.
const FAILURES_WANTED: usize = 10;

/// Collects the findings of the tested build, and then compares them with the baseline's.
pub(super) struct BaselineComparison<'a> {
    args: &'a ValidatedArgs,
    baseline: &'a Arc<Etcd>,
    runs: usize,
    /// The number of the first run with each finding.
    first_runs: BTreeMap<String, usize>,
    outcome: ComparisonOutcome,
}

/// The result of a comparison. It is printed as the last line of JSON, or below the table of findings.
#[derive(Serialize)]
pub(super) struct ComparisonOutcome {
    baseline: SimulatedEtcd,
    new: Vec<NewFinding>,
    /// The findings that the baseline has too.
    shared: Vec<String>,
    /// The findings that only the baseline had in these plans, each with its number of runs.
    disappeared: BTreeMap<String, u64>,
    /// The findings that an interrupted comparison has not tried on the baseline.
    untried: Vec<String>,
    /// Number of runs of the tested build in which a check could not decide.
    undecided: u64,
    #[serde(skip)]
    exit: ExitStatus,
}

#[derive(Serialize)]
struct NewFinding {
    signature: String,
    /// The seeds with which its plan ran on the tested build, and how many of them failed.
    seeds: usize,
    failures: usize,
    /// The seeds with which that plan ran on the baseline, without the finding.
    baseline_seeds: usize,
}

impl<'a> BaselineComparison<'a> {
    /// Returns `None` if the command has no baseline.
    pub(super) fn new(args: &'a ValidatedArgs) -> Option<BaselineComparison<'a>> {
        let baseline = args.baseline.as_ref()?;
        Some(BaselineComparison {
            args,
            baseline,
            runs: 0,
            first_runs: BTreeMap::new(),
            outcome: ComparisonOutcome {
                baseline: baseline.description(),
                new: Vec::new(),
                shared: Vec::new(),
                disappeared: BTreeMap::new(),
                untried: Vec::new(),
                undecided: 0,
                exit: ExitStatus::Success,
            },
        })
    }

    /// Adds the next run of the tested build.
    pub(super) fn add(&mut self, run: &FinishedRun) {
        for failure in &run.notes.failures {
            let first = self.first_runs.entry(identity(run, failure));
            first.or_insert(self.runs);
        }
        // A failure of the simulator has no signature, and says nothing about the baseline.
        if let Some(other) = &run.notes.other_failure {
            self.outcome.undecided += 1;
            self.outcome.exit = self.outcome.exit.worse(ExitStatus::of(other.kind));
        }
        self.runs += 1;
    }

    /// Runs the baseline and classifies the findings. `work` returns the run with a number, as it was added. The plan of
    /// a new finding is shrunk if `shrinks` is set.
    pub(super) fn finish<W: Write>(
        mut self,
        work: &(dyn Fn(usize) -> RunSpec + Sync),
        report: &mut RunReporter<'_, W>,
        shrinks: bool,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<ComparisonOutcome, CommandError> {
        let note = format!(
            "running {} on the baseline",
            counted(self.runs as u64, "plan")
        );
        report.warn(&note, ExitStatus::Success);
        let mut counts: BTreeMap<String, u64> = BTreeMap::new();
        let on_baseline = |number| self.on_baseline(work(number));
        run_each(self.runs, on_baseline, self.args.jobs, |run| {
            for failure in &run.notes.failures {
                *counts.entry(identity(&run, failure)).or_default() += 1;
            }
            continue_unless(is_interrupted())
        });
        for (signature, number) in std::mem::take(&mut self.first_runs) {
            if counts.remove(&signature).is_some() {
                self.outcome.shared.push(signature);
            } else if is_interrupted() {
                self.outcome.untried.push(signature);
            } else {
                self.classify(signature, work(number), report, shrinks, is_interrupted)?;
            }
        }
        self.outcome.disappeared = counts;
        if !self.outcome.untried.is_empty() {
            self.outcome.exit = self.outcome.exit.worse(ExitStatus::Undecided);
        }
        Ok(self.outcome)
    }

    fn on_baseline(&self, mut spec: RunSpec) -> RunSpec {
        spec.options.etcd = Some(Arc::clone(self.baseline));
        if !self.baseline.has_range_stream() {
            remove_range_stream(Arc::make_mut(&mut spec.plan));
        }
        spec
    }

    /// Classifies a finding that the baseline lacked in the same runs. `spec` is a run that has it.
    fn classify<W: Write>(
        &mut self,
        signature: String,
        mut spec: RunSpec,
        report: &mut RunReporter<'_, W>,
        shrinks: bool,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<(), CommandError> {
        let mut failed = run(&spec.plan, spec.seed, &spec.options);
        let bare = signature.split(' ').next().unwrap_or_default();
        failed.focus_on(bare);
        // These findings do not name a cause, so a smaller plan can fail on every etcd, for a reason of its own.
        if shrinks && bare != STUCK && !covers(PLAN, bare) {
            report.warn(&format!("shrinking {signature}"), ExitStatus::Success);
            let is_timed_out = after(LONGEST);
            let should_stop = || is_timed_out() || is_interrupted();
            match shrink_and_save(&spec.plan, &failed, self.args, &should_stop)? {
                MinimisationOutcome::Stored(stored) => {
                    let example = stored.reproduction(&failed, self.args);
                    if let Some((failure, example)) = failed.notes.failures.first().zip(example) {
                        report.findings.set_reproduction(failure, example);
                    }
                    let shrunk: Plan = plan::read(&stored.plan).map_err(io::Error::other)?;
                    spec.seed = shrunk.seeds.first().copied().unwrap_or(spec.seed);
                    spec.plan = Arc::new(shrunk);
                }
                MinimisationOutcome::NotReproduced(file) => {
                    report.warn(&not_reproduced_message(&failed, &file), ExitStatus::Success);
                    self.outcome.exit = self.outcome.exit.worse(ExitStatus::Nondeterminism);
                }
            }
        }
        let note =
            format!("trying {signature} with {SEEDS_MIN} to {SEEDS_MAX} seeds on each build");
        report.warn(&note, ExitStatus::Success);
        let try_seeds = |spec: &RunSpec, seeds, wanted| {
            count_failures(
                spec,
                &signature,
                (seeds, wanted),
                self.args.jobs,
                is_interrupted,
            )
        };
        // Most findings are old, and show on the baseline after a few seeds.
        let baseline = self.on_baseline(spec.clone());
        let (mut baseline_seeds, mut baseline_failures) = try_seeds(&baseline, 0..SEEDS_MIN, 1);
        let (mut seeds, mut failures) = (0, 0);
        if baseline_failures == 0 {
            (seeds, failures) = try_seeds(&spec, 0..SEEDS_MAX, FAILURES_WANTED);
            let further = try_seeds(&baseline, SEEDS_MIN..seeds.max(SEEDS_MIN), 1);
            (baseline_seeds, baseline_failures) = (baseline_seeds + further.0, further.1);
        }
        if baseline_failures > 0 {
            self.outcome.shared.push(signature);
        } else if is_interrupted() {
            self.outcome.untried.push(signature);
        } else {
            self.outcome.exit = self.outcome.exit.worse(ExitStatus::of(failed.verdict.kind));
            report.findings.mark_as_new(bare);
            self.outcome.new.push(NewFinding {
                signature,
                seeds,
                failures,
                baseline_seeds,
            });
        }
        Ok(())
    }
}

/// Returns the name under which `failure` is compared. That of an unmet expectation includes its plan and its step.
fn identity(run: &FinishedRun, failure: &PlanFailure) -> String {
    let signature = &failure.signature;
    if !covers(PLAN, signature) {
        return signature.clone();
    }
    // The call's number and its outcome depend on the timing.
    let sentence = &failure.verdict.sentence;
    let between = |start, end| Some(sentence.split_once(start)?.1.split_once(end)?.0);
    let client = between(": ", ", call ").unwrap_or_default();
    let expected = between(" expects ", ", but the call was ").unwrap_or_default();
    format!(
        "{signature} in {}: {client} expects {expected}",
        run.scenario
    )
}

fn continue_unless(stops: bool) -> ControlFlow<()> {
    match stops {
        true => ControlFlow::Break(()),
        false => ControlFlow::Continue(()),
    }
}

/// Runs the plan of `spec` with the seeds at these `offsets` from its own, until `wanted` runs have the finding. Returns
/// the number of runs, and of those with the finding.
fn count_failures(
    spec: &RunSpec,
    signature: &str,
    (offsets, wanted): (std::ops::Range<usize>, usize),
    jobs: usize,
    is_interrupted: &dyn Fn() -> bool,
) -> (usize, usize) {
    let work = |number: usize| RunSpec {
        seed: spec.seed.wrapping_add((offsets.start + number) as u64),
        ..spec.clone()
    };
    let (mut runs, mut failures) = (0, 0);
    run_each(offsets.len(), work, jobs, |run| {
        let mut found = run.notes.failures.iter();
        runs += 1;
        failures += usize::from(found.any(|failure| identity(&run, failure) == signature));
        continue_unless(failures >= wanted || is_interrupted())
    });
    (runs, failures)
}

impl ComparisonOutcome {
    /// Prints the result, and returns the command's exit status.
    pub(super) fn print(
        &self,
        args: &ValidatedArgs,
        out: &mut impl Write,
    ) -> io::Result<ExitStatus> {
        if args.format == OutputFormat::Json {
            return json_line(out, self).map(|()| self.exit);
        }
        let found = match self.new.len() {
            0 => "no new finding".to_owned(),
            count => counted(count as u64, "new finding"),
        };
        writeln!(
            out,
            "\n{found} against the baseline, etcd {}",
            self.baseline
        )?;
        for new in &self.new {
            writeln!(
                out,
                "    new:          {} (in {} of {} seeds of its plan, and in 0 of {} on the baseline)",
                new.signature, new.failures, new.seeds, new.baseline_seeds
            )?;
        }
        for signature in &self.shared {
            writeln!(out, "    in both:      {signature}")?;
        }
        for (signature, count) in &self.disappeared {
            let runs = counted(*count, "run");
            writeln!(
                out,
                "    disappeared:  {signature} (in {runs} of the baseline)"
            )?;
        }
        for signature in &self.untried {
            writeln!(out, "    interrupted:  {signature}")?;
        }
        if self.undecided > 0 {
            writeln!(out, "    undecided:    {}", counted(self.undecided, "run"))?;
        }
        Ok(self.exit)
    }
}
