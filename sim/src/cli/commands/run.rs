//! The `run` command: runs scenarios on the seeds that their files list, or on the given seeds.

use super::baseline::BaselineComparison;
use super::reporter::RunReporter;
use super::{CommandError, ExitStatus};
use crate::cli::args::SeedArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::interrupt::InterruptFlag;
use crate::cli::progress::print_stderr;
use crate::cli::quoting::quoted;
use crate::cli::report_directory::keep_plan;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::plan::scenarios::{self, Scenario};
use gatehouse_sim::run::{RunSpec, run_all};
use std::io::Write;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;

/// Loads the scenarios in `files`. If there are none, loads all scenarios that can run on the selected server.
pub(crate) fn scenarios(
    files: &[PathBuf],
    args: &ValidatedArgs,
) -> Result<Vec<Scenario>, CommandError> {
    let loaded = match files {
        [] => scenarios::all()?,
        _ => scenarios::from_files(files)?,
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
        None if scenario.plan.seeds.is_empty() => vec![1],
        None => scenario.plan.seeds.clone(),
    }
}

/// Returns the runs to execute: one for each combination of scenario, seed and selected planted bug, if any. Each run
/// is paired with the path of its scenario file.
fn run_specs(
    scenarios: &[Scenario],
    seed_args: &SeedArgs,
    args: &ValidatedArgs,
) -> Vec<(PathBuf, RunSpec)> {
    let mut work = Vec::new();
    for bug in args.bug_runs() {
        let options = args.options(bug);
        for scenario in scenarios {
            for seed in seeds(seed_args, scenario) {
                let spec = RunSpec {
                    plan: Arc::clone(&scenario.plan),
                    seed,
                    options: options.clone(),
                };
                work.push((scenario.file.clone(), spec));
            }
        }
    }
    work
}

/// Loads and runs the scenarios in `files`, or all scenarios if `files` is empty.
pub(crate) fn execute(
    files: &[PathBuf],
    seed_args: &SeedArgs,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let scenarios = scenarios(files, args)?;
    // A given file may have the name of a scenario, but another plan.
    let may_be_edited = !files.is_empty();
    let mut work = run_specs(&scenarios, seed_args, args);
    if args.backwards {
        work.reverse();
    }
    let (files, work): (Vec<PathBuf>, Vec<RunSpec>) = work.into_iter().unzip();
    let mut report = RunReporter::new(args, work.len(), None, out)?;
    // A single scenario is not expected to reach every coverage point.
    report.expects_full_coverage = scenarios.len() > 1;
    let mut files = files.iter().zip(&work);
    let mut failure = None;
    let mut comparison = BaselineComparison::new(args);
    run_all(&work, args.jobs, |run| {
        comparison.iter_mut().for_each(|it| it.add(&run));
        let (file, spec) = files
            .next()
            .expect("`run_all` yields one result per requested run, in order");
        if may_be_edited && let Some(comparison) = &mut comparison {
            comparison.require_whole_plan(&spec.plan, &run);
        }
        let replay_args = format!("{} --seed {}", quoted(file), run.name());
        let stored = report
            .add_run(&run, &replay_args)
            .and_then(|history| match history {
                Some(history) if may_be_edited || run.verdict.kind != VerdictKind::Ok => {
                    Ok(keep_plan(&history, &spec.plan)?)
                }
                _ => Ok(()),
            });
        match stored {
            Ok(()) => ControlFlow::Continue(()),
            Err(error) => {
                failure = Some(error);
                ControlFlow::Break(())
            }
        }
    });
    if let Some(failure) = failure {
        return Err(failure);
    }
    if let Some(comparison) = comparison {
        let (work, interrupt) = (
            |number: usize| work[number].clone(),
            InterruptFlag::install()?,
        );
        let outcome = comparison.finish(&work, &mut report, true, &|| interrupt.is_set())?;
        report.finish()?;
        return Ok(outcome.print(args, out)?);
    }
    let has_missed_bug = !report.found_bugs.values().any(|is_found| *is_found);
    let exit = report.finish()?;
    if let ([scenario], [bug, ..]) = (&scenarios[..], &args.bugs[..])
        && has_missed_bug
        && scenario.plan.race.from.is_some()
    {
        let (program, file) = (&args.program, quoted(&scenario.file));
        let options = args.replay_options(Some(bug.slug()));
        print_stderr(&format!(
            "this race may need a delay or a crash; search for it with: {program} explore {file}{options} \
             (and then with --crashes 1)"
        ));
    }
    Ok(exit)
}
