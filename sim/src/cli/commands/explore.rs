//! The `explore` command: repeats a run with every way to delay a few of its raft messages and server steps.

use super::reporter::describe_run;
use super::selection::{PlanSource, SelectedPlanAndSeed, select_run, single_bug};
use super::{CommandError, ExitStatus};
use crate::cli::args::ExploreArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::etcd;
use crate::cli::explore_log::ExploreProgressFile;
use crate::cli::interrupt::InterruptFlag;
use crate::cli::options::OutputFormat;
use crate::cli::output::{json_line, triage_of};
use crate::cli::progress::{ProgressDisplay, print_stderr};
use crate::cli::report_directory::{ReportDirectory, bug_suffix, keep_plan, write_plan};
use crate::cli::run_log;
use crate::cli::seed_args::SeedShard;
use gatehouse_clients::findings::Triage;
use gatehouse_clients::plural::counted;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::words::seconds;
use gatehouse_sim::explore::{
    DelaySearchCallbacks, DelaySearchResult, Schedule, explore_with_crash,
};
use gatehouse_sim::plan::{self, Plan};
use gatehouse_sim::report::race;
use gatehouse_sim::run::{COMMIT, FinishedRun, RunSpec, run};
use serde::Serialize;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Serialize)]
struct ExploreCommandJsonOutput<'e> {
    scenario: &'e str,
    seed: u64,
    bug: Option<&'e str>,
    delays: u8,
    crashes: u8,
    delay_ms: u64,
    delay_points: u64,
    stall_points: usize,
    schedules: usize,
    complete: bool,
    verdict: VerdictKind,
    property: Option<&'e str>,
    /// Value to pass to `replay --seed` to repeat the failing run. `None` if no run failed.
    run: Option<String>,
    history: Option<PathBuf>,
    /// The triage of each finding of the failing run, on etcd.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    triage: BTreeMap<&'e str, Triage>,
    /// The parts of the plan that every run lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    omitted: Vec<String>,
    /// The steps that tested nothing, and tolerated behaviour.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
}

struct ExploreCommandMonitor<'m> {
    args: &'m ValidatedArgs,
    shard: Option<SeedShard>,
    log: ExploreProgressFile,
    interrupt: InterruptFlag,
    progress: ProgressDisplay,
    delays: usize,
    write_result: io::Result<()>,
}

impl DelaySearchCallbacks for ExploreCommandMonitor<'_> {
    fn covers(&self, point: u64) -> bool {
        self.shard.is_none_or(|shard| shard.contains(point))
    }

    fn recorded(&self, schedule: &Schedule) -> Option<u64> {
        self.log.resumed.get(schedule).copied()
    }

    fn begin(&mut self, delays: usize, runs: usize) {
        self.progress.clear();
        let jobs = u32::try_from(self.args.jobs).unwrap_or(1);
        self.progress = ProgressDisplay::new(runs, None, jobs, self.args.log.is_some());
        self.delays = delays;
    }

    fn passed(&mut self, schedule: &Schedule, delay_points: u64) -> ControlFlow<()> {
        self.progress.advance(|| format!("; round {}", self.delays));
        self.write_result = self.log.add(schedule, delay_points);
        match self.write_result.is_err() || self.interrupt.is_set() {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }
}

/// Runs the `explore` command. It repeats the selected run with every combination of up to `--delays` injected delays,
/// until one fails.
pub(crate) fn execute(
    command: &ExploreArgs,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let mut selected = select_run(&command.what, args)?;
    let spec = selected.spec(args, single_bug(args, "explore")?);
    check_usage(command, &spec)?;
    let mut directory = ReportDirectory::new(args.report.clone())?;
    let bug = spec
        .options
        .bug
        .map(|bug| bug.slug())
        .or(spec.plan.bug.as_deref());
    let mut result = search(command, args, &spec, bug)?;
    if result.is_complete {
        repeat_logged_failures(&spec, bug, args, &mut directory)?;
    }
    // The search used the checker's fast mode, so repeat the failing run to get the full explanation.
    let failing = result.failing.take().map(Arc::new);
    let failed = (failing.as_ref()).map(|plan| run(plan, spec.seed, &spec.options));
    if failed
        .as_ref()
        .is_some_and(|run| run.verdict.kind == VerdictKind::Ok)
    {
        print_stderr(
            "a schedule failed but passed when it was repeated, so the simulation is nondeterministic",
        );
        return Ok(ExitStatus::Nondeterminism);
    }
    let history = failed.as_ref().map(|run| directory.store_if_needed(run));
    let history = history.transpose()?.flatten();
    if let Some((history, failing)) = history.as_ref().zip(failing) {
        store_plan(history, &failing, &mut selected)?;
    }
    let output = ExploreCommandJsonOutput {
        scenario: &spec.plan.name,
        seed: spec.seed,
        bug,
        delays: command.delays,
        crashes: command.crashes,
        delay_ms: spec.plan.race.delay_ms,
        delay_points: result.delay_points,
        stall_points: result.stall_points,
        schedules: result.passed + usize::from(failed.is_some()),
        complete: result.is_complete,
        verdict: verdict(&result, failed.as_ref()),
        property: failed
            .as_ref()
            .and_then(|run| run.verdict.property.as_deref()),
        run: failed.as_ref().map(FinishedRun::name),
        history,
        triage: failed.as_ref().map(triage_of).unwrap_or_default(),
        notes: result.caveats.lines().collect(),
        omitted: result.caveats.omitted,
    };
    print_result(out, &output, failed.as_ref(), &selected, (command, args))?;
    Ok(match (bug, &failed) {
        (Some(_), Some(run)) if run.found_bug() => ExitStatus::Success,
        (Some(_), None) if result.is_complete => ExitStatus::Violation,
        _ => ExitStatus::of(output.verdict),
    })
}

fn search(
    command: &ExploreArgs,
    args: &ValidatedArgs,
    spec: &RunSpec,
    bug: Option<&str>,
) -> io::Result<DelaySearchResult> {
    let mut monitor = ExploreCommandMonitor {
        args,
        shard: command.shard,
        log: open_log(command, args, spec, bug)?,
        interrupt: InterruptFlag::install()?,
        progress: ProgressDisplay::new(0, None, 1, true),
        delays: 0,
        write_result: Ok(()),
    };
    if command.resume && monitor.log.resumed.is_empty() {
        let directory = args.report.display();
        print_stderr(&format!(
            "nothing to resume in {directory}; starting from the beginning"
        ));
    }
    let bound = (command.delays.into(), command.crashes > 0);
    let mut result = explore_with_crash(spec, bound, args.jobs, &mut monitor);
    monitor.progress.clear();
    // The record of an earlier search lacks the outcomes of the steps.
    if command.resume {
        result
            .caveats
            .add(&run(&spec.plan, spec.seed, &spec.options));
    }
    monitor.write_result.map(|()| result)
}

/// Repeats the schedules with which earlier searches failed, so that `report` has their latest results.
fn repeat_logged_failures(
    spec: &RunSpec,
    bug: Option<&str>,
    args: &ValidatedArgs,
    directory: &mut ReportDirectory,
) -> Result<(), CommandError> {
    for old in run_log::read(&args.report)?.runs {
        if (&old.scenario, old.seed, old.bug.as_deref()) == (&spec.plan.name, spec.seed, bug)
            && old.verdict != VerdictKind::Ok
            && let Ok(variation) = old.variation.parse()
        {
            let plan = Plan {
                variation,
                ..Plan::clone(&spec.plan)
            };
            if let Some(history) =
                directory.store_if_needed(&run(&plan.into(), spec.seed, &spec.options))?
            {
                keep_plan(&history, &spec.plan)?;
            }
        }
    }
    Ok(())
}

/// Stores the plan of a failing run. The name of a run has its delays but not its stall, so a run with a stall is
/// replayed from that file.
fn store_plan(
    history: &Path,
    failing: &Plan,
    selected: &mut SelectedPlanAndSeed,
) -> Result<(), CommandError> {
    if failing.stalls == selected.plan.stalls {
        keep_plan(history, &selected.plan)?;
    } else {
        selected.source = PlanSource::File(write_plan(history, failing)?);
    }
    Ok(())
}

fn check_usage(command: &ExploreArgs, spec: &RunSpec) -> Result<(), CommandError> {
    if (command.delays, command.crashes) == (0, 0) {
        return Err(CommandError::Usage(
            "--delays 0 needs --crashes 1".to_owned(),
        ));
    }
    if spec.plan.variation.has_schedule() {
        let problem =
            "`explore` chooses the delays itself; give it a seed and a plan without delay points";
        return Err(CommandError::Usage(problem.to_owned()));
    }
    Ok(())
}

/// Returns the overall verdict of the `explore` command. If a run failed, this is that run's verdict. Otherwise it is
/// "ok", or "undecided" if the search was interrupted or found nothing to delay.
fn verdict(result: &DelaySearchResult, failed: Option<&FinishedRun>) -> VerdictKind {
    match failed {
        Some(run) => run.verdict.kind,
        None if result.is_complete && (result.delay_points, result.stall_points) != (0, 0) => {
            VerdictKind::Ok
        }
        None => VerdictKind::Undecided,
    }
}

fn open_log(
    command: &ExploreArgs,
    args: &ValidatedArgs,
    spec: &RunSpec,
    bug: Option<&str>,
) -> io::Result<ExploreProgressFile> {
    let bug = bug_suffix(bug);
    let shard = command
        .shard
        .map(|shard| format!("-{shard}"))
        .unwrap_or_default();
    let etcd = args.simulated_etcd();
    let server = etcd::file_suffix(etcd.as_ref());
    let name = format!(
        "{}-{}{bug}{server}{shard}.schedules",
        spec.plan.name, spec.seed
    );
    let plan_hash = xxhash_rust::xxh3::xxh3_64(plan::text(&spec.plan).as_bytes());
    let commit = COMMIT.unwrap_or("unknown");
    let identity = format!(
        "plan {plan_hash:016x}, commit {commit}, general {}{}",
        args.general,
        etcd::arguments(etcd.as_ref()).escape_debug()
    );
    ExploreProgressFile::open(&args.report.join(name), &identity, command.resume)
}

fn print_result(
    out: &mut impl Write,
    output: &ExploreCommandJsonOutput<'_>,
    failed: Option<&FinishedRun>,
    selected: &SelectedPlanAndSeed,
    (command, args): (&ExploreArgs, &ValidatedArgs),
) -> io::Result<()> {
    match (args.format, failed) {
        (OutputFormat::Json, _) => return json_line(out, output),
        (OutputFormat::Text, Some(run)) => print_failure(out, output, run, selected, args)?,
        (OutputFormat::Text, None) => print_bound(out, output, command.shard)?,
    }
    for note in output
        .notes
        .iter()
        .filter(|_| output.verdict != VerdictKind::Violation)
    {
        writeln!(out, "{}: {note}", output.scenario)?;
    }
    let mut omitted = output.omitted.iter();
    omitted.try_for_each(|part| writeln!(out, "{}: left out of all runs: {part}", output.scenario))
}

fn print_failure(
    out: &mut impl Write,
    output: &ExploreCommandJsonOutput<'_>,
    run: &FinishedRun,
    selected: &SelectedPlanAndSeed,
    args: &ValidatedArgs,
) -> io::Result<()> {
    describe_run(
        out,
        run,
        &selected.replay_args(run),
        output.history.as_deref(),
        args,
        true,
    )?;
    if output.stall_points > 0 {
        return writeln!(out, "schedule {} fails, with 1 stall", output.schedules);
    }
    let delays = counted(run.notes.variation.delays.len() as u64, "delay");
    let crash = run.notes.variation.crash.map_or("", |_| " and a crash");
    writeln!(
        out,
        "schedule {} fails, with {delays}{crash}",
        output.schedules
    )?;
    let shown = race(&run.history, &run.finding()).concat();
    let scheduled = run.notes.delays.iter().filter(|delay| delay.is_scheduled);
    for delay in scheduled.filter(|delay| !shown.contains(&delay.description)) {
        writeln!(
            out,
            "    at {}, {}",
            seconds(delay.at_us),
            delay.description
        )?;
    }
    Ok(())
}

fn print_bound(
    out: &mut impl Write,
    output: &ExploreCommandJsonOutput<'_>,
    shard: Option<SeedShard>,
) -> io::Result<()> {
    let ExploreCommandJsonOutput {
        scenario,
        seed,
        schedules,
        delay_ms,
        delay_points,
        ..
    } = output;
    write!(out, "{scenario} seed {seed}: ")?;
    if !output.complete {
        return writeln!(
            out,
            "undecided: interrupted after {schedules} schedules; --resume continues the search"
        );
    }
    if output.verdict == VerdictKind::Undecided {
        return writeln!(
            out,
            "undecided: the race has no message or delay window; check the labels in [race]. A plan with [mirror] or \
             [greedy] cannot be explored"
        );
    }
    let shard = shard
        .map(|shard| format!(" of shard {shard}"))
        .unwrap_or_default();
    let delays = counted(output.delays.into(), "delay");
    let schedules = match schedules {
        1 => "the only schedule".to_owned(),
        _ => format!("all {schedules} schedules"),
    };
    let crash = if output.crashes > 0 {
        " and 1 crash"
    } else {
        ""
    };
    let stalls = match output.stall_points {
        0 => String::new(),
        points => format!(", or with 1 stall ({points} stall points)"),
    };
    let but = if output.notes.is_empty() && output.omitted.is_empty() {
        ""
    } else {
        ", but:"
    };
    writeln!(
        out,
        "no violation in {schedules}{shard} with up to {delays} of {delay_ms} ms{crash} ({delay_points} delay points){stalls}{but}"
    )?;
    match output.bug {
        Some(bug) => writeln!(out, "no schedule found the planted bug: {bug}"),
        None => Ok(()),
    }
}
