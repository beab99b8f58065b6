//! The `shrink` command: minimises a failing plan and saves it as a scenario.

use super::reporter::reproduction;
use super::selection::{select_run, single_bug};
use super::{CommandError, ExitStatus};
use crate::cli::args::PlanSelectionArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::found_plans::{self, PlanFileDestination};
use crate::cli::interrupt::InterruptFlag;
use crate::cli::options::OutputFormat;
use crate::cli::output::json_line;
use crate::cli::progress::print_stderr;
use crate::cli::report_directory::{ReportDirectory, bug_suffix, write_plan};
use gatehouse_judge::property::Property;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::findings::{Reproduction, ShrunkPlanStats};
use gatehouse_sim::plan::Plan;
use gatehouse_sim::quoting::quoted;
use gatehouse_sim::run::{FinishedRun, run};
use gatehouse_sim::shrink::{LONGEST, MinimisedPlan, after, can_shrink, removed_parts, shrink};
use serde::Serialize;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Summary of a minimised plan that was saved to a file. The `shrink` command prints it as text or as a JSON line.
#[derive(Serialize)]
pub(crate) struct MinimisationSummary {
    scenario: String,
    seed: u64,
    verdict: VerdictKind,
    property: Option<String>,
    bug: Option<&'static str>,
    /// Number of client steps in the plan before minimisation. A repeated step counts once per repetition.
    steps: u64,
    /// Number of calls that the clients make in the minimised plan, not counting retries.
    pub(crate) shrunk_ops: u64,
    shrunk_faults: usize,
    runs: u64,
    wall_ms: u128,
    pub(super) plan: PathBuf,
    sentence: String,
    /// The parts of the plan that the failure did not need.
    not_needed: Vec<String>,
    /// The headline of the original failure, if the minimised plan has another.
    #[serde(skip_serializing_if = "Option::is_none")]
    former_symptom: Option<String>,
    #[serde(skip)]
    history: Option<PathBuf>,
    /// The number of the failing step of a sequence, before and after.
    #[serde(skip)]
    sequence_steps: Option<(usize, usize)>,
}

pub(crate) enum MinimisationOutcome {
    /// The plan was minimised and saved.
    Stored(Box<MinimisationSummary>),
    /// The failure did not occur again when the plan was rerun. The plan was saved without minimisation, at this path.
    NotReproduced(PathBuf),
}

/// Minimises the plan that `plan_args` selects.
///
/// # Errors
/// Returns an error if the arguments are invalid, the run does not fail, or the output cannot be written.
pub(crate) fn execute(
    plan_args: &PlanSelectionArgs,
    time_limit: Option<Duration>,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let selected = select_run(plan_args, args)?;
    let bug = single_bug(args, "shrink")?;
    let interrupt = InterruptFlag::install()?;
    let run = run(&selected.plan, selected.seed, &args.options(bug));
    let (plan, name) = (&selected.plan, selected.name(&run.name()));
    if !can_shrink(&run) {
        let verdict = &run.verdict;
        let problem = format!("{name} does not fail, so there is nothing to minimise: {verdict}");
        return Err(CommandError::Usage(problem));
    }
    let is_timed_out = after(time_limit.unwrap_or(LONGEST));
    let saved = match shrink_and_save(plan, &run, args, &|| is_timed_out() || interrupt.is_set())? {
        MinimisationOutcome::Stored(saved) => saved,
        MinimisationOutcome::NotReproduced(plan_file) => {
            print_stderr(&not_reproduced_message(&name, &plan_file));
            return Ok(ExitStatus::Nondeterminism);
        }
    };
    if interrupt.is_set() || is_timed_out() {
        print_stderr("stopped early; the smallest plan so far is saved, and can be shrunk again");
    }
    if saved.property.as_deref() == Some(Property::Scenario.id()) {
        print_stderr(
            "only an `expect` of the plan fails, so all steps that may justify it are kept",
        );
    }
    match args.format {
        OutputFormat::Json => json_line(out, &saved)?,
        OutputFormat::Text => writeln!(out, "{}", saved.text(args))?,
    }
    Ok(ExitStatus::Success)
}

/// Minimises a failing `plan` and saves the result. `failed` is the run in which the plan failed. Minimisation ends
/// early if `should_stop` returns true.
///
/// The result is saved in `./scenarios/found`. If a planted bug was enabled, the server is etcd or `./scenarios` is not
/// writable, it is saved in the report directory instead.
pub(crate) fn shrink_and_save(
    plan: &Plan,
    failed: &FinishedRun,
    args: &ValidatedArgs,
    should_stop: &dyn Fn() -> bool,
) -> Result<MinimisationOutcome, CommandError> {
    let start = Instant::now();
    let mut directory = ReportDirectory::new(args.report.clone())?;
    let mut bugs = args.bugs.iter().copied();
    let bug = bugs.find(|planted| Some(planted.slug()) == failed.bug);
    let options = args.options(bug);
    let Some(shrunk) = shrink(plan, failed.clone(), &options, args.jobs, should_stop) else {
        let plan_file = directory.store_with_plan(failed, plan)?;
        return Ok(MinimisationOutcome::NotReproduced(plan_file));
    };
    let MinimisedPlan {
        plan: mut smaller,
        mut run,
        runs,
    } = shrunk;
    smaller.why = run.verdict.to_string();
    let origin = format!("Found with seed {} of \"{}\"", failed.name(), plan.name);
    let file = found_plans::save(&mut smaller, &origin, &destinations(plan, failed, args))?;
    // The history must name the minimised plan, since that is the plan that reproduces it.
    run.scenario.clone_from(&smaller.name);
    run.history.header.scenario.clone_from(&smaller.name);
    run.plan = smaller.clone().into();
    let history = directory.store_if_needed(&run)?;
    if let Some(history) = history.as_ref().filter(|_| args.etcd.is_some()) {
        // The page of the history then shows and names this plan.
        write_plan(history, &smaller)?;
    }
    let failed_step = |run: &FinishedRun| run.failed_step().map(|step| step.number);
    let symptom = |run: &FinishedRun| run.verdict.headline.replace(char::is_numeric, "");
    Ok(MinimisationOutcome::Stored(Box::new(MinimisationSummary {
        not_needed: removed_parts(plan, &smaller),
        former_symptom: (symptom(failed) != symptom(&run)).then(|| failed.verdict.headline.clone()),
        sequence_steps: failed_step(failed).zip(failed_step(&run)),
        scenario: run.scenario,
        seed: run.seed,
        verdict: run.verdict.kind,
        property: run.verdict.property,
        bug: failed.bug,
        steps: plan.calls(),
        shrunk_ops: smaller.calls(),
        shrunk_faults: smaller.faults.len()
            + smaller
                .mirror
                .as_ref()
                .map_or(0, |mirror| mirror.faults.len()),
        runs,
        wall_ms: start.elapsed().as_millis(),
        plan: file,
        sentence: smaller.why,
        history,
    })))
}

/// Returns the directories and file names under which the minimised plan may be saved, in order of preference.
fn destinations(
    plan: &Plan,
    failed: &FinishedRun,
    args: &ValidatedArgs,
) -> Vec<PlanFileDestination> {
    let name = format!("{}-{}", plan.name, failed.seed);
    let finding = failed
        .notes
        .failures
        .first()
        .map(|failure| failure.signature.as_str());
    let beside_history = PlanFileDestination {
        directory: args.report.clone(),
        name: format!("{name}{}-shrunk", bug_suffix(failed.bug.or(finding))),
    };
    if failed.bug.is_some() || args.etcd.is_some() {
        return vec![beside_history];
    }
    let directory = PathBuf::from("scenarios/found");
    vec![PlanFileDestination { directory, name }, beside_history]
}

/// Returns the message for a failure that did not recur with the same plan and seed. This means that the simulator is
/// nondeterministic, so its other results cannot be trusted either.
pub(crate) fn not_reproduced_message(name: &str, plan_file: &Path) -> String {
    format!(
        "{name}: the failure did not repeat with the same plan and seed, so the run is nondeterministic; the \
         original plan is saved as {}",
        plan_file.display()
    )
}

impl MinimisationSummary {
    pub(crate) fn text(&self, args: &ValidatedArgs) -> String {
        // The clients of a plan with [mirror] or [greedy] have no steps.
        let reduced = match (self.sequence_steps, self.steps) {
            (Some((before, after)), _) => {
                format!("a sequence of {before} steps reduced to {after} steps and")
            }
            (None, 0) => "reduced to".to_owned(),
            (None, steps) => format!("{steps} steps reduced to {} steps and", self.shrunk_ops),
        };
        let changed = self
            .former_symptom
            .as_ref()
            .map(|it| format!("\n    the symptom has changed; it was: {it}"));
        let not_needed = (!self.not_needed.is_empty())
            .then(|| format!("\n    not needed: {}", self.not_needed.join(", ")));
        let notes = String::from_iter(changed.into_iter().chain(not_needed));
        format!(
            "{}: {reduced} {} fault(s), in {} runs and {:.1} s\n    {}{notes}\n    again: {} replay {}{}",
            self.scenario,
            self.shrunk_faults,
            self.runs,
            std::time::Duration::from_millis(u64::try_from(self.wall_ms).unwrap_or(u64::MAX))
                .as_secs_f64(),
            self.sentence,
            args.program,
            quoted(&self.plan),
            args.replay_options(self.bug),
        )
    }

    /// Returns the minimised plan of `original` as the example of a finding.
    pub(super) fn reproduction(
        &self,
        original: &FinishedRun,
        args: &ValidatedArgs,
    ) -> Option<Reproduction> {
        let figures = ShrunkPlanStats {
            calls: self.shrunk_ops,
            faults: self.shrunk_faults,
            runs: 1,
            failures: 1,
            ..ShrunkPlanStats::default()
        };
        Some(Reproduction {
            from_plan: format!("{} {}", original.scenario, original.seed),
            shrunk_plan: Some(figures),
            ..reproduction(args, &quoted(&self.plan), self.history.as_deref()?)
        })
    }
}
