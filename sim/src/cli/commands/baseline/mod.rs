//! The option `--baseline`: tells the findings that a build of etcd has introduced from those that another build has too.
//!
//! Both builds run the same plans and seeds. A change of timing makes a seed another run, so a rare finding can be
//! missing from the baseline by chance. Its plan is therefore tried there with further seeds before it counts as new.
//! Two bugs can share a signature, so a finding that both builds have is also compared plan by plan.
//! It is new if one plan shows it in at least 7 of 10 seeds on the tested build, and in none of 30 on the baseline. A
//! finding that the baseline did not have is tried there with 30 to 400 seeds.
//!
//! A finding is classified when it appears, after the baseline has caught up with the tested build. A new finding is
//! final, and ends the command unless it has `--all-findings`. Later runs can change any other classification.

mod cache;
mod outcome;
mod retries;

use super::reporter::RunReporter;
use super::shrink::{MinimisationOutcome, not_reproduced_message, shrink_and_save};
use super::{CommandError, ExitStatus};
use crate::cli::checked_args::ValidatedArgs;
use cache::FindingCache;
use gatehouse_judge::black_box::covers;
use gatehouse_judge::black_box::{PLAN, STUCK};
use gatehouse_judge::record::HistoryEventKind;
use gatehouse_plans::plan::{InjectedStall, RandomRange, Stall};
use gatehouse_plans::plural::counted;
use gatehouse_plans::reduce::simplification::with_named_stalls;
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

/// Number of runs after which the baseline catches up even if no signature has appeared for the first time. Smaller batches
/// would leave processors idle. It is independent of `--jobs`, which must not affect a result.
const BATCH_RUNS: usize = 16;

/// The numbers of the runs with each finding.
type RunsByFinding = BTreeMap<String, Vec<usize>>;

#[derive(Clone, PartialEq)]
enum Classification {
    New(NewFinding),
    Shared,
    Undecided,
}

/// A comparison of one plan on both builds, with further seeds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Trial {
    /// The first plan with a finding that the baseline has not had. It is shrunk first.
    FirstPlan,
    /// The plan of the run with this number, if it fails reliably.
    ReliablePlan(usize),
}

/// Compares the findings of the tested build with the baseline's, while the tested build runs.
pub(super) struct BaselineComparison<'a> {
    args: &'a ValidatedArgs,
    baseline: &'a Arc<Etcd>,
    work: &'a (dyn Fn(usize) -> RunSpec + Sync),
    shrinks: bool,
    is_interrupted: &'a dyn Fn() -> bool,
    cache: FindingCache,
    runs: usize,
    /// The hash of the plan of each run up to which the baseline has caught up.
    plans: Vec<String>,
    findings: RunsByFinding,
    baseline_findings: RunsByFinding,
    /// The findings of the runs that the baseline is behind, in the order of their appearance.
    pending: Vec<String>,
    classified: BTreeMap<String, Classification>,
    /// The result of each trial of each finding, so that classifying it again repeats none.
    trials: BTreeMap<(String, Trial), Classification>,
    /// The stalls of each run that has a finding.
    stalls: BTreeMap<usize, Vec<InjectedStall>>,
    /// The stuck runs, less those in which the baseline ran the whole plan and was then stuck too.
    stuck_runs: BTreeSet<usize>,
    outcome: ComparisonOutcome,
}

impl<'a> BaselineComparison<'a> {
    /// Returns `None` if the command has no baseline. `work` returns the run with a number, in the order in which the runs
    /// are added. The plan of a new finding is shrunk if `shrinks` is set.
    pub(super) fn new(
        args: &'a ValidatedArgs,
        work: &'a (dyn Fn(usize) -> RunSpec + Sync),
        shrinks: bool,
        is_interrupted: &'a dyn Fn() -> bool,
    ) -> Option<BaselineComparison<'a>> {
        let baseline = args.baseline.as_ref()?;
        Some(BaselineComparison {
            args,
            baseline,
            work,
            shrinks,
            is_interrupted,
            cache: FindingCache::open(baseline).unwrap_or_default(),
            runs: 0,
            plans: Vec::new(),
            findings: BTreeMap::new(),
            baseline_findings: BTreeMap::new(),
            pending: Vec::new(),
            classified: BTreeMap::new(),
            trials: BTreeMap::new(),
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

    /// Adds the next run of the tested build, which `report` must have already, and classifies the findings that are due.
    pub(super) fn add<W: Write>(
        &mut self,
        run: &FinishedRun,
        report: &mut RunReporter<'_, W>,
    ) -> Result<(), CommandError> {
        let mut is_first = false;
        for finding in identities(run) {
            self.stuck_runs
                .extend((finding == STUCK).then_some(self.runs));
            is_first |= !self.findings.contains_key(&finding);
            self.pending.push(finding.clone());
            self.findings.entry(finding).or_default().push(self.runs);
            self.stalls.insert(self.runs, run.notes.stalls.clone());
        }
        // A failure of the simulator has no signature, and says nothing about the baseline.
        if let Some(other) = &run.notes.other_failure {
            self.outcome.undecided += 1;
            self.outcome.exit = self.outcome.exit.worse(ExitStatus::of(other.kind));
        }
        self.runs += 1;
        if is_first || self.runs - self.plans.len() >= BATCH_RUNS {
            self.run_baseline(report, is_first);
            self.classify_pending(report)?;
        }
        Ok(())
    }

    /// Whether a new finding has made further runs unnecessary.
    pub(super) fn is_decided(&self) -> bool {
        !self.args.all_findings && !self.outcome.new.is_empty()
    }

    /// Classifies the pending findings, and reports each change at once.
    fn classify_pending<W: Write>(
        &mut self,
        report: &mut RunReporter<'_, W>,
    ) -> Result<(), CommandError> {
        let mut pending = std::mem::take(&mut self.pending);
        // Those that the baseline has not had are most likely new.
        pending.sort_by_key(|it| self.baseline_findings.contains_key(it));
        for signature in pending {
            if let Some(Classification::New(_)) = self.classified.get(&signature) {
                continue;
            }
            let mut retries = Retries {
                signature: &signature,
                jobs: self.args.jobs,
                report,
                is_interrupted: self.is_interrupted,
            };
            let result = self.classify(&mut retries)?;
            if self.classified.get(&signature) != Some(&result) {
                retries.note(&match &result {
                    Classification::New(new) => format!("new: {new}: {}", new.headline),
                    Classification::Shared => format!("in both: {signature}"),
                    Classification::Undecided => format!("undecided so far: {signature}"),
                });
            }
            if let Classification::New(new) = &result {
                self.outcome.new.push(new.clone());
            }
            self.classified.insert(signature, result);
        }
        Ok(())
    }

    /// Runs the rest of the plans on the baseline, and classifies all findings with its results.
    pub(super) fn finish<W: Write>(
        mut self,
        report: &mut RunReporter<'_, W>,
    ) -> Result<ComparisonOutcome, CommandError> {
        if self.is_decided() {
            let runs = counted(self.runs as u64, "run");
            let note =
                format!("stopped at the first new finding, after {runs}; --all-findings continues");
            report.warn(&note, ExitStatus::Success);
        }
        self.run_baseline(report, true);
        self.pending = self.findings.keys().cloned().collect();
        self.classify_pending(report)?;
        for (signature, result) in std::mem::take(&mut self.classified) {
            let is_old = self.baseline_findings.remove(&signature).is_some();
            let first = self.trials.get(&(signature.clone(), Trial::FirstPlan));
            match &result {
                Classification::New(_) if !is_old && first == Some(&result) => {
                    report.findings.mark_as_new(bare(&signature));
                }
                Classification::New(new) => {
                    let plan = format!("{} {}", new.scenario, new.seed);
                    report.findings.mark_as_new_in(bare(&signature), &plan);
                }
                Classification::Shared => self.outcome.shared.push(signature),
                Classification::Undecided => self.outcome.untried.push(signature),
            }
        }
        let shared = self.outcome.shared.iter().map(|it| bare(it));
        for signature in BTreeSet::from_iter(shared) {
            report.findings.mark_as_shared(signature);
        }
        let only_old = self.baseline_findings.into_iter();
        let counts = only_old.map(|(name, runs)| (name, runs.len() as u64));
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

    /// Makes the runs on the baseline that it is behind the tested build.
    fn run_baseline<W: Write>(&mut self, report: &mut RunReporter<'_, W>, announces: bool) {
        let mut runs = std::mem::take(&mut self.baseline_findings);
        let mut add = |number: usize, findings: &[String]| {
            for finding in findings {
                runs.entry(finding.clone()).or_default().push(number);
            }
        };
        let (behind, mut missing) = (self.plans.len()..self.runs, Vec::new());
        for number in behind.clone() {
            let spec = (self.work)(number);
            self.plans.push(plan_hash(&spec.plan));
            let key = FindingCache::key(&on_baseline(self.baseline, spec));
            match self.cache.get(key) {
                Some(findings) => add(number, findings),
                None => missing.push((number, key)),
            }
        }
        if announces && !behind.is_empty() {
            let plans = counted(missing.len() as u64, "plan");
            let cached = behind.len() - missing.len();
            let note = format!("running {plans} on the baseline ({cached} cached)");
            report.warn(&note, ExitStatus::Success);
        }
        let work = |index: usize| on_baseline(self.baseline, (self.work)(missing[index].0));
        let (mut finished, mut stuck) = (missing.iter(), Vec::new());
        run_each(missing.len(), work, self.args.jobs, |run| {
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
                self.cache.store(*key, &findings);
            }
            continue_unless((self.is_interrupted)())
        });
        self.stuck_runs.retain(|number| !stuck.contains(number));
        self.baseline_findings = runs;
    }

    /// Returns `spec` for the baseline, where its stalls may be on other lines.
    fn on_baseline_with_same_stalls(&self, spec: &RunSpec) -> RunSpec {
        let mut baseline = on_baseline(self.baseline, spec.clone());
        if !spec.plan.stalls.is_empty() {
            let (own, other) = (sites(spec), sites(&baseline));
            for stall in &mut Arc::make_mut(&mut baseline.plan).stalls {
                stall.translate_lines(&own, &other);
            }
        }
        baseline
    }

    /// Classifies a finding by the runs so far.
    fn classify<W: Write>(
        &mut self,
        retries: &mut Retries<'_, '_, W>,
    ) -> Result<Classification, CommandError> {
        let runs = &self.findings[retries.signature];
        let old_runs = self.baseline_findings.get(retries.signature);
        let old_plans = old_runs.into_iter().flatten().map(|it| &self.plans[*it]);
        let (mut compared, first) = (BTreeSet::from_iter(old_plans), runs[0]);
        let others = runs.iter().filter(|it| compared.insert(&self.plans[**it]));
        let mut others = Vec::from_iter(others.copied());
        let mut result = Classification::Shared;
        if old_runs.is_none() {
            result = self.result_of(Trial::FirstPlan, retries)?;
            match result {
                Classification::New(_) => return Ok(result),
                Classification::Undecided => others.retain(|number| *number != first),
                // Shrinking may have turned a new bug into an old one, so this plan is compared again as it was.
                Classification::Shared => {}
            }
        }
        for number in others {
            match self.result_of(Trial::ReliablePlan(number), retries)? {
                Classification::Shared => {}
                Classification::Undecided => result = Classification::Undecided,
                new @ Classification::New(_) => return Ok(new),
            }
        }
        Ok(result)
    }

    /// Returns the result of `trial`, and makes that trial if it is still needed.
    fn result_of<W: Write>(
        &mut self,
        trial: Trial,
        retries: &mut Retries<'_, '_, W>,
    ) -> Result<Classification, CommandError> {
        let key = (retries.signature.to_owned(), trial);
        if let Some(result) = self.trials.get(&key) {
            return Ok(result.clone());
        }
        let result = match trial {
            Trial::FirstPlan if self.is_decided() => Classification::Undecided,
            Trial::FirstPlan => {
                let original = (self.work)(self.findings[retries.signature][0]);
                self.compare_plan(&original, retries, self.shrinks)?
            }
            Trial::ReliablePlan(_) if self.is_decided() => Classification::Shared,
            Trial::ReliablePlan(number) => self.compare_if_reliable(number, retries)?,
        };
        self.trials.insert(key, result.clone());
        Ok(result)
    }

    fn compare_if_reliable<W: Write>(
        &mut self,
        number: usize,
        retries: &mut Retries<'_, '_, W>,
    ) -> Result<Classification, CommandError> {
        if (self.is_interrupted)() {
            return Ok(Classification::Undecided);
        }
        let (original, signature) = ((self.work)(number), retries.signature);
        let name = format!("{} {}", original.plan.name, original.seed);
        retries.note(&format!("comparing {signature} in {name}"));
        let spec = with_same_stalls(&original, &self.stalls[&number]);
        let own = retries.until(&spec, 1..RELIABLE_SEEDS, |it| {
            it.runs - it.failures > RELIABLE_PASSES_MAX
        });
        match own.runs - own.failures > RELIABLE_PASSES_MAX {
            true => Ok(Classification::Shared),
            false => self.compare_plan(&original, retries, false),
        }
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
        let unnamed = on_baseline(self.baseline, original.clone());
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
            headline: (failed.notes.failures.first())
                .map_or_else(String::new, |it| it.cause_headline.clone()),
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

fn on_baseline(baseline: &Arc<Etcd>, mut spec: RunSpec) -> RunSpec {
    spec.options.etcd = Some(Arc::clone(baseline));
    if !baseline.has_range_stream() {
        remove_range_stream(Arc::make_mut(&mut spec.plan));
    }
    spec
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
