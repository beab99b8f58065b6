//! The `run` command: runs scenarios on the seeds that their files list, or on the given seeds.

use super::baseline::BaselineComparison;
use super::reporter::RunReporter;
use super::search_record::{SearchRecord, hashed_name};
use super::selection::{load, own_seeds, renamed_if_edited};
use super::{CommandError, ExitStatus};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::interrupt::InterruptFlag;
use crate::cli::options::OutputFormat;
use crate::cli::progress::print_stderr;
use crate::cli::seed_args::{SeedArgs, SeedSequence};
use gatehouse_plans::plural::counted;
use gatehouse_sim::plan::Plan;
use gatehouse_sim::plan::scenarios::{self, Scenario};
use gatehouse_sim::quoting::quoted;
use gatehouse_sim::run::{RunOptions, RunSpec, test_each};
use gatehouse_sim::run_name;
use std::io::Write;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The races that the README introduces. In a run of all scenarios, they run first and are listed last.
const RACES: [&str; 4] = [
    "race-login",
    "race-stale-follower",
    "race-token-lag",
    "race-revoked-write",
];

/// Loads the scenarios in `files`. If there are none, loads all scenarios that can run on the selected server.
pub(crate) fn scenarios(
    files: &[PathBuf],
    args: &ValidatedArgs,
) -> Result<Vec<Scenario>, CommandError> {
    let loaded = match files {
        [] => Vec::from_iter(scenarios::all()?.into_iter().map(renamed_if_edited)),
        _ => files
            .iter()
            .map(|file| load(file, args))
            .collect::<Result<_, _>>()?,
    };
    let mut usable = Vec::new();
    for mut scenario in loaded {
        match args.adapted(&scenario.plan) {
            Ok(plan) => {
                scenario.plan = plan;
                usable.push(scenario);
            }
            Err(problem) if files.is_empty() => print_stderr(&problem),
            Err(problem) => return Err(CommandError::Usage(problem)),
        }
    }
    Ok(usable)
}

/// Returns the seeds with which to run `scenario`. Seeds on the command line take precedence. Without them, the seeds
/// listed in the scenario's file are used. If the file lists none, seed 1 is used.
pub(crate) fn seeds(seed_args: &SeedArgs, scenario: &Scenario) -> Vec<u64> {
    match seed_args.given() {
        Some(range) => range.collect(),
        None if scenario.plan.seeds.is_empty() => vec![scenario.plan.first_seed()],
        None => scenario.plan.seeds.clone(),
    }
}

/// The runs of a command: one for each combination of planted bug, scenario and seed. They are numbered, and not listed,
/// because there can be millions.
pub(super) struct Work<'w> {
    /// The options and the scenario of each series of runs, with the number of the first run after it.
    series: Vec<(RunOptions, &'w Scenario, usize)>,
    seed_args: &'w SeedArgs,
    is_backwards: bool,
    pub(super) count: usize,
}

impl<'w> Work<'w> {
    pub(super) fn new(
        plans: impl Iterator<Item = (RunOptions, &'w Scenario)>,
        seed_args: &'w SeedArgs,
        is_backwards: bool,
    ) -> Work<'w> {
        let (mut series, mut count) = (Vec::new(), 0);
        let given = seed_args
            .given()
            .map(|it| SeedSequence::of(&it, None).count);
        for (options, scenario) in plans {
            count += given.unwrap_or(scenario.plan.seeds.len().max(1));
            series.push((options, scenario, count));
        }
        Work {
            series,
            seed_args,
            is_backwards,
            count,
        }
    }

    /// Returns the file and the run with `number`, and whether that is the last of its series.
    pub(super) fn get(&self, number: usize) -> (&'w Path, RunSpec, bool) {
        let number = if self.is_backwards {
            self.count - 1 - number
        } else {
            number
        };
        let at = self.series.partition_point(|(.., end)| *end <= number);
        let (options, scenario, end) = &self.series[at];
        let position = number - self.series[..at].last().map_or(0, |(.., end)| *end);
        let spec = RunSpec {
            plan: Arc::clone(&scenario.plan),
            seed: match self.seed_args.given() {
                Some(range) => SeedSequence::of(&range, None).at(position),
                None => seeds(self.seed_args, scenario)[position],
            },
            options: options.clone(),
        };
        let is_last = if self.is_backwards {
            position == 0
        } else {
            number + 1 == *end
        };
        (&scenario.file, spec, is_last)
    }

    /// Returns the seeds that the scenario's file lists, if the run with `number` is the last of its series.
    fn own_seeds(&self, number: usize) -> Option<Vec<u64>> {
        let (file, _, is_last) = self.get(number);
        is_last.then(|| own_seeds(file))
    }
}

/// Loads and runs the scenarios in `files`, or all scenarios if `files` is empty.
pub(crate) fn execute(
    files: &[PathBuf],
    seed_args: &SeedArgs,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let mut scenarios = scenarios(files, args)?;
    if files.is_empty() {
        scenarios.sort_by_key(|it| race_rank(it).unwrap_or(RACES.len()));
    }
    // A given file may have the name of a scenario, but another plan.
    let may_be_edited = !files.is_empty();
    let plans = (args.bug_runs().into_iter()).flat_map(|bug| {
        scenarios
            .iter()
            .map(move |it| (args.options_for(&it.file, bug), it))
    });
    let work = Work::new(plans, seed_args, args.backwards);
    let mut report = RunReporter::new(args, work.count, None, out)?;
    // A single scenario is not expected to reach every coverage point.
    report.expects_full_coverage = scenarios.len() > 1;
    report.is_overview = !may_be_edited;
    arrange_table(&mut report, &scenarios);
    let name = hashed_name("run", files.iter().map(PathBuf::as_path));
    let record = SearchRecord::begin(&name, None, args, args.bug_name.as_deref(), None)?;
    let interrupt = InterruptFlag::install()?;
    let (mut stored, mut runs, mut auth_decisions) = (Ok(()), 0, 0);
    let (spec_of, is_interrupted) = (|number: usize| work.get(number).1, || interrupt.is_set());
    let mut comparison = BaselineComparison::new(args, &spec_of, true, &is_interrupted);
    let mut is_decided = false;
    test_each(
        work.count,
        spec_of,
        |it| work.own_seeds(it),
        args.jobs,
        |run| {
            let (file, spec, _) = work.get(runs);
            runs += 1;
            if may_be_edited && let Some(comparison) = &mut comparison {
                comparison.require_whole_plan(&spec.plan, &run);
            }
            auth_decisions += run.auth_decisions();
            stored = report
                .add_run(&run, &run_name::of(file, &run.name()))
                .map(drop);
            if let (Ok(()), Some(comparison)) = (&stored, &mut comparison) {
                stored = comparison.add(&run, &mut report);
                is_decided = comparison.is_decided();
            }
            match stored.is_err() || is_decided || interrupt.is_set() {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        },
    );
    stored?;
    let mut least_exit = ExitStatus::Success;
    let interruption = (runs < work.count && !is_decided)
        .then(|| format!("interrupted after {runs} of {} runs", work.count));
    record.finish(interruption.as_ref())?;
    if let Some(sentence) = &interruption {
        (least_exit, report.is_interrupted) = (ExitStatus::Undecided, true);
        report.warn(sentence, least_exit);
    }
    if let Some(comparison) = comparison {
        let mut outcome = comparison.finish(&mut report)?;
        report.finish()?;
        outcome.exit = outcome.exit.worse(least_exit);
        return Ok(outcome.print(args, out)?);
    }
    let totals = totals(&report, runs, auth_decisions);
    let (has_bug, has_races) = (
        !report.found_bugs.is_empty(),
        !report.table.captions.is_empty(),
    );
    let has_missed_bug = has_bug && !report.found_bugs.values().any(|is_found| *is_found);
    let exit = report.finish()?;
    if has_missed_bug && exit != ExitStatus::Undecided {
        out.flush()?;
        suggest_explore(&scenarios, args);
    } else if has_races && !has_bug && exit == ExitStatus::Success {
        suggest_demo(args, out)?;
    }
    print_verdict(exit, has_bug, &totals, args, out)
}

fn race_rank(scenario: &Scenario) -> Option<usize> {
    RACES.iter().position(|race| *race == scenario.plan.name)
}

/// In an overview, gives each race a row with a caption, and each folder one row.
fn arrange_table(report: &mut RunReporter<'_, impl Write>, scenarios: &[Scenario]) {
    for scenario in scenarios.iter().filter(|_| report.is_overview) {
        let Plan { name, why, .. } = &*scenario.plan;
        if race_rank(scenario).is_some() {
            report.table.captions.insert(name.clone(), why.clone());
        } else if let Some(folder) = scenarios::topic_of(name) {
            report.table.folders.insert(name.clone(), folder);
        }
    }
}

fn totals(report: &RunReporter<'_, impl Write>, runs: usize, auth_decisions: u64) -> String {
    let failed = match report.table.failed {
        0 => String::new(),
        failed => format!("{failed} not ok, "),
    };
    // Notes that are not shown are about the built-in scenarios, or too many to act on.
    let notes = match report.hides_notes() {
        true => String::new(),
        false => report.notes.summary(),
    };
    let runs = report.count_runs(runs);
    let decisions = counted(auth_decisions, "auth decision");
    format!("{runs}, {failed}{decisions} checked{notes}")
}

/// Prints the last line of a command's text, which puts `exit` into words, and returns `exit`.
pub(super) fn print_verdict(
    exit: ExitStatus,
    has_bug: bool,
    subject: &str,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    if args.format == OutputFormat::Text {
        writeln!(out, "{}: {subject}", verdict_word(exit, has_bug))?;
    }
    Ok(exit)
}

pub(super) fn verdict_word(exit: ExitStatus, has_bug: bool) -> &'static str {
    match exit {
        ExitStatus::Success if has_bug => "planted bug found",
        ExitStatus::Success => "ok",
        ExitStatus::Violation if !has_bug => "violation",
        ExitStatus::Stuck => "stuck",
        ExitStatus::Undecided => "undecided",
        _ => "failed",
    }
}

fn suggest_demo(args: &ValidatedArgs, out: &mut impl Write) -> std::io::Result<()> {
    if args.etcd.is_some() || args.format != OutputFormat::Text {
        return Ok(());
    }
    let command = "explore race-login --bug authn-changepw-toctou/a";
    writeln!(out, "to see a race fail: {} {command}", args.program)
}

fn suggest_explore(scenarios: &[Scenario], args: &ValidatedArgs) {
    if let ([scenario], [bug, ..]) = (scenarios, &args.bugs[..])
        && scenario.plan.race.from.is_some()
    {
        let (program, file) = (&args.program, quoted(&scenario.file));
        let options = args.replay_options(Some(bug.slug()));
        print_stderr(&format!(
            "this race may need a delay or a crash; search for it with: {program} explore {file}{options} \
             (and then with --crashes 1)"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::args::{SimulatorArgs, SimulatorCommand};
    use clap::Parser as _;

    #[test]
    fn runs_of_many_seeds_are_not_listed_in_advance() {
        let line = "gatehouse-sim run --all --seeds 1..10000000".split(' ');
        let typed = SimulatorArgs::try_parse_from(line).unwrap();
        let args = ValidatedArgs::new(&typed.options()).unwrap();
        let Some(SimulatorCommand::Run { seeds, .. }) = typed.command else {
            panic!("expected the run command");
        };
        let all = scenarios::all().unwrap();
        let work = Work::new(all.iter().map(|it| (args.options(None), it)), &seeds, false);
        assert_eq!(work.count, all.len() * 10_000_000);
        for (number, at, seed) in [(9_999_999, 0, 10_000_000), (10_000_000, 1, 1)] {
            let (file, spec, is_last) = work.get(number);
            assert_eq!((file, spec.seed, is_last), (&*all[at].file, seed, at == 0));
        }
    }
}
