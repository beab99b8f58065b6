//! The option `--baseline`: tells the findings that a build of etcd has introduced from those that another build has too.
//!
//! Both builds run the same plans and seeds. A change of timing makes a seed another run, so a rare finding can be
//! missing from the baseline by chance. Its plan is therefore tried there with further seeds before it counts as new.
//! Two bugs can share a signature, so a finding that both builds have is also compared plan by plan.
//! It is new if one plan shows it in at least 7 of 10 seeds on the tested build, and in none of 30 on the baseline. A
//! finding that the baseline did not have is tried there with 30 to 400 seeds.

mod cache;
mod outcome;
mod retries;

use super::reporter::RunReporter;
use super::shrink::{MinimisationOutcome, not_reproduced_message, shrink_and_save};
use super::{CommandError, ExitStatus};
use crate::cli::checked_args::ValidatedArgs;
use cache::FindingCache;
use gatehouse_clients::findings::{PLAN, STUCK};
use gatehouse_clients::plan::{InjectedStall, RandomRange, Stall};
use gatehouse_clients::plural::counted;
use gatehouse_clients::reduce::simplification::with_named_stalls;
use gatehouse_judge::live::covers;
use gatehouse_judge::record::HistoryEventKind;
use gatehouse_sim::etcd::Etcd;
use gatehouse_sim::fuzz::remove_range_stream;
use gatehouse_sim::plan::{self, Plan};
use gatehouse_sim::run::{FinishedRun, RunSpec, omitted_parts, plan_hash, run, run_each};
use gatehouse_sim::run_name;
use gatehouse_sim::shrink::{LONGEST, after};
use outcome::{ComparisonOutcome, NewFinding};
use retries::{Retries, continue_unless, identities, is_complete};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::sync::Arc;

/// Number of seeds with which the plan of a finding is tried on the baseline before it is shrunk. Most findings are old,
/// and show there at once.
const SEEDS_BEFORE_SHRINKING: usize = 10;

/// Least and most seeds with which the plan of a finding is tried on the baseline.
const SEEDS_MIN: usize = 30;
const SEEDS_MAX: usize = 400;

/// Number of failures of the tested build after which no further seeds are tried. If the baseline had the same rate, it
/// would pass all those seeds with a probability of about 2^-10.
const FAILURES_WANTED: usize = 10;

/// With fewer failures of the tested build, the baseline may well have passed by chance.
const FAILURES_MIN: usize = 5;

/// A plan fails *reliably* if at most `RELIABLE_PASSES_MAX` of `RELIABLE_SEEDS` lack the finding. Only such a plan can make
/// a signature new that the baseline has too: among many plans that fail rarely, one would pass there by chance.
const RELIABLE_SEEDS: usize = 10;
const RELIABLE_PASSES_MAX: usize = 3;

/// The numbers of the runs with each finding.
type RunsByFinding = BTreeMap<String, Vec<usize>>;

enum Classification {
    New(NewFinding),
    Shared,
    Undecided,
}

/// Collects the findings of the tested build, and then compares them with the baseline's.
pub(super) struct BaselineComparison<'a> {
    args: &'a ValidatedArgs,
    baseline: &'a Arc<Etcd>,
    runs: usize,
    findings: RunsByFinding,
    /// The stalls of each run that has a finding.
    stalls: BTreeMap<usize, Vec<InjectedStall>>,
    /// The stuck runs, less those in which the baseline ran the whole plan and was then stuck too.
    stuck_runs: BTreeSet<usize>,
    outcome: ComparisonOutcome,
}

impl<'a> BaselineComparison<'a> {
    /// Returns `None` if the command has no baseline.
    pub(super) fn new(args: &'a ValidatedArgs) -> Option<BaselineComparison<'a>> {
        let baseline = args.baseline.as_ref()?;
        Some(BaselineComparison {
            args,
            baseline,
            runs: 0,
            findings: BTreeMap::new(),
            stalls: BTreeMap::new(),
            stuck_runs: BTreeSet::new(),
            outcome: ComparisonOutcome {
                baseline: baseline.description(),
                new: Vec::new(),
                shared: Vec::new(),
                disappeared: BTreeMap::new(),
                untried: Vec::new(),
                unreached: BTreeMap::new(),
                undecided: 0,
                exit: ExitStatus::Success,
            },
        })
    }

    /// Makes the comparison undecided if `run` and all other runs of `plan` leave out the same step, fault or stall.
    /// Otherwise a bisection would call a commit good only because a site has moved.
    pub(super) fn require_whole_plan(&mut self, plan: &Plan, run: &FinishedRun) {
        let (omitted, unsupported) = (&run.history.header.omitted, omitted_parts(plan));
        let parts = self.outcome.unreached.entry(plan.name.clone());
        let parts = parts.or_insert_with(|| omitted.clone());
        parts.retain(|part| omitted.contains(part) && !unsupported.contains(part));
    }

    /// Adds the next run of the tested build.
    pub(super) fn add(&mut self, run: &FinishedRun) {
        for finding in identities(run) {
            self.stuck_runs
                .extend((finding == STUCK).then_some(self.runs));
            self.findings.entry(finding).or_default().push(self.runs);
            self.stalls.insert(self.runs, run.notes.stalls.clone());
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
        let mut old = self.run_baseline(work, report, is_interrupted);
        for (signature, runs) in std::mem::take(&mut self.findings) {
            let old_runs = old.remove(&signature).unwrap_or_default();
            let mut retries = Retries {
                signature: &signature,
                jobs: self.args.jobs,
                report,
                is_interrupted,
            };
            match self.classify((&runs, &old_runs), work, &mut retries, shrinks)? {
                Classification::New(new) => self.outcome.new.push(new),
                Classification::Shared => self.outcome.shared.push(signature),
                Classification::Undecided => self.outcome.untried.push(signature),
            }
        }
        let shared = self.outcome.shared.iter().map(|it| bare(it));
        for signature in BTreeSet::from_iter(shared) {
            report.findings.mark_as_shared(signature);
        }
        let counts = old
            .into_iter()
            .map(|(name, runs)| (name, runs.len() as u64));
        self.outcome.disappeared = counts.collect();
        // This signature names no cause, so one stuck run of the baseline does not explain another.
        let stuck = self.outcome.shared.extract_if(.., |signature| {
            signature == STUCK && !self.stuck_runs.is_empty()
        });
        self.outcome.untried.extend(stuck);
        self.outcome.unreached.retain(|_, parts| !parts.is_empty());
        if !self.outcome.untried.is_empty() || !self.outcome.unreached.is_empty() {
            self.outcome.exit = self.outcome.exit.worse(ExitStatus::Undecided);
        }
        Ok(self.outcome)
    }

    /// Returns the findings that the baseline has in the same runs.
    fn run_baseline<W: Write>(
        &mut self,
        work: &(dyn Fn(usize) -> RunSpec + Sync),
        report: &mut RunReporter<'_, W>,
        is_interrupted: &dyn Fn() -> bool,
    ) -> RunsByFinding {
        let mut runs = RunsByFinding::new();
        let mut add = |number: usize, findings: &[String]| {
            for finding in findings {
                runs.entry(finding.clone()).or_default().push(number);
            }
        };
        let mut cache = FindingCache::open(self.baseline).unwrap_or_default();
        let mut missing = Vec::new();
        for number in 0..self.runs {
            let key = FindingCache::key(&self.on_baseline(work(number)));
            match cache.get(key) {
                Some(findings) => add(number, findings),
                None => missing.push((number, key)),
            }
        }
        let (plans, cached) = (
            counted(missing.len() as u64, "plan"),
            self.runs - missing.len(),
        );
        let note = format!("running {plans} on the baseline ({cached} cached)");
        report.warn(&note, ExitStatus::Success);
        let on_baseline = |index: usize| self.on_baseline(work(missing[index].0));
        let (mut finished, mut stuck) = (missing.iter(), Vec::new());
        run_each(missing.len(), on_baseline, self.args.jobs, |run| {
            let (number, key) = finished.next().expect("each run has one result, in order");
            let findings = identities(&run);
            add(*number, &findings);
            let mut events = run.history.events.iter();
            if findings.iter().any(|it| it == STUCK)
                && events.any(|it| it.what == HistoryEventKind::Healed)
            {
                stuck.push(*number);
            }
            // A lack of memory or CPU time on this machine can end a run.
            if is_complete(&run) {
                cache.store(*key, &findings);
            }
            continue_unless(is_interrupted())
        });
        self.stuck_runs.retain(|number| !stuck.contains(number));
        runs
    }

    fn on_baseline(&self, mut spec: RunSpec) -> RunSpec {
        spec.options.etcd = Some(Arc::clone(self.baseline));
        if !self.baseline.has_range_stream() {
            remove_range_stream(Arc::make_mut(&mut spec.plan));
        }
        spec
    }

    /// Returns `spec` for the baseline, where its stalls may be on other lines.
    fn on_baseline_with_same_stalls(&self, spec: &RunSpec) -> RunSpec {
        let mut baseline = self.on_baseline(spec.clone());
        if !spec.plan.stalls.is_empty() {
            let (own, other) = (sites(spec), sites(&baseline));
            for stall in &mut Arc::make_mut(&mut baseline.plan).stalls {
                stall.translate_lines(&own, &other);
            }
        }
        baseline
    }

    /// Classifies a finding that the tested build has in `runs`, and the baseline in `old_runs`.
    fn classify<W: Write>(
        &mut self,
        (runs, old_runs): (&[usize], &[usize]),
        work: &(dyn Fn(usize) -> RunSpec + Sync),
        retries: &mut Retries<'_, '_, W>,
        shrinks: bool,
    ) -> Result<Classification, CommandError> {
        let signature = retries.signature;
        let bare = bare(signature);
        let plan_of = |number: &usize| plan_hash(&work(*number).plan);
        let mut compared: BTreeSet<_> = old_runs.iter().map(plan_of).collect();
        let mut result = Classification::Shared;
        if old_runs.is_empty() {
            result = self.compare_plan(&work(runs[0]), retries, shrinks)?;
            match result {
                Classification::New(_) => {
                    retries.report.findings.mark_as_new(bare);
                    return Ok(result);
                }
                Classification::Undecided => compared.extend([plan_of(&runs[0])]),
                // Shrinking may have turned a new bug into an old one, so this plan is compared again as it was.
                Classification::Shared => {}
            }
        }
        let others = Vec::from_iter(runs.iter().filter(|it| compared.insert(plan_of(it))));
        for (position, number) in (1..).zip(&others) {
            let (original, count) = (work(**number), others.len());
            let name = format!("{} {}", original.plan.name, original.seed);
            retries.note(&format!(
                "comparing {signature} in {name} (plan {position} of {count})"
            ));
            let spec = with_same_stalls(&original, &self.stalls[*number]);
            let own = retries.until(&spec, 1..RELIABLE_SEEDS, |it| {
                it.runs - it.failures > RELIABLE_PASSES_MAX
            });
            if (retries.is_interrupted)() {
                return Ok(Classification::Undecided);
            }
            if own.runs - own.failures > RELIABLE_PASSES_MAX {
                continue;
            }
            match self.compare_plan(&original, retries, false)? {
                Classification::Shared => {}
                Classification::Undecided => result = Classification::Undecided,
                new @ Classification::New(_) => {
                    retries.report.findings.mark_as_new_in(bare, &name);
                    return Ok(new);
                }
            }
        }
        Ok(result)
    }

    /// Tries the plan of `original`, a run that has the finding, on both builds.
    fn compare_plan<W: Write>(
        &mut self,
        original: &RunSpec,
        retries: &mut Retries<'_, '_, W>,
        shrinks: bool,
    ) -> Result<Classification, CommandError> {
        let (signature, is_interrupted) = (retries.signature, retries.is_interrupted);
        if is_interrupted() {
            return Ok(Classification::Undecided);
        }
        let mut failed = run(&original.plan, original.seed, &original.options);
        let bare = bare(signature);
        failed.focus_on(bare);
        let mut spec = with_same_stalls(original, &failed.notes.stalls);
        let mut baseline = self.on_baseline_with_same_stalls(&spec);
        retries.note(&format!(
            "trying {signature} with {SEEDS_MIN} to {SEEDS_MAX} seeds on each build"
        ));
        // These findings do not name a cause, so a smaller plan can fail on every etcd, for a reason of its own.
        if shrinks && bare != STUCK && !covers(PLAN, bare) {
            let old = retries.until_failure(&baseline, 0..SEEDS_BEFORE_SHRINKING);
            if old.failures > 0 {
                return Ok(Classification::Shared);
            }
            retries.note(&format!("shrinking {signature}"));
            if let Some(shrunk) =
                self.shrink(&original.plan, &failed, retries.report, is_interrupted)?
            {
                spec.seed = shrunk.seeds.first().copied().unwrap_or(spec.seed);
                spec.plan = Arc::new(shrunk);
                baseline = self.on_baseline_with_same_stalls(&spec);
            }
        }
        let first = retries.until_failure(&baseline, 0..SEEDS_MIN);
        // The baseline may lack the named sites, and have the same bug at others.
        let unnamed = self.on_baseline(original.clone());
        if first.failures > 0
            || !spec.plan.stalls.is_empty()
                && retries.until_failure(&unnamed, 0..SEEDS_MIN).failures > 0
        {
            return Ok(Classification::Shared);
        }
        let own = retries.until(&spec, 0..SEEDS_MAX, |it| it.failures >= FAILURES_WANTED);
        let rest = retries.until_failure(&baseline, SEEDS_MIN..own.decided.max(SEEDS_MIN));
        let baseline_seeds = first.decided + rest.decided;
        if rest.failures > 0 {
            return Ok(Classification::Shared);
        }
        if is_interrupted() || own.failures < FAILURES_MIN || baseline_seeds < own.decided / 2 {
            return Ok(Classification::Undecided);
        }
        self.outcome.exit = self.outcome.exit.worse(ExitStatus::of(failed.verdict.kind));
        Ok(Classification::New(NewFinding {
            signature: signature.to_owned(),
            scenario: original.plan.name.clone(),
            seed: original.seed,
            seeds: own.decided,
            failures: own.failures,
            baseline_seeds,
        }))
    }

    /// Shrinks and stores the plan of the run `failed`. Returns `None` if the failure does not repeat.
    fn shrink<W: Write>(
        &mut self,
        plan: &Plan,
        failed: &FinishedRun,
        report: &mut RunReporter<'_, W>,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<Option<Plan>, CommandError> {
        let is_timed_out = after(LONGEST);
        let should_stop = || is_timed_out() || is_interrupted();
        match shrink_and_save(plan, failed, self.args, &should_stop)? {
            MinimisationOutcome::Stored(stored) => {
                let example = stored.reproduction(failed, self.args);
                if let Some((failure, example)) = failed.notes.failures.first().zip(example) {
                    report.findings.set_reproduction(failure, example);
                }
                Ok(Some(plan::read(&stored.plan).map_err(io::Error::other)?))
            }
            MinimisationOutcome::NotReproduced(file) => {
                let name = run_name::of(&file, &failed.name());
                report.warn(&not_reproduced_message(&name, &file), ExitStatus::Success);
                self.outcome.exit = self.outcome.exit.worse(ExitStatus::Nondeterminism);
                Ok(None)
            }
        }
    }
}

/// Returns the signature with which one of the [`identities`] of a run begins.
fn bare(identity: &str) -> &str {
    identity.split(' ').next().unwrap_or_default()
}

/// Returns the sites that etcd passes in a run.
fn sites(spec: &RunSpec) -> Vec<String> {
    let mut plan = Plan::clone(&spec.plan);
    plan.stalls.push(Stall::new(RandomRange::default()));
    let stalls = run(&Arc::new(plan), spec.seed, &spec.options).notes.stalls;
    stalls.into_iter().map(|stall| stall.site).collect()
}

/// Returns `spec` with the sites at which its run stalled. Otherwise each seed and each build would select other sites.
fn with_same_stalls(spec: &RunSpec, stalls: &[InjectedStall]) -> RunSpec {
    RunSpec {
        plan: Arc::new(with_named_stalls(&spec.plan, stalls)),
        ..spec.clone()
    }
}
