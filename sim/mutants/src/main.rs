//! `cargo mutate`: measures how many mechanical mutants of the server the simulator's generated plans detect
//! (`docs/mutation-testing.md`).

mod args;
mod build;
mod catalogue;
mod equivalents;
mod error;
mod outcome;
mod report;
mod search;
mod selection;
mod sites;
mod worker;

use args::{MutantsArgs, MutantsCommand, SearchArgs};
use catalogue::{CodeArea, Mutant, id_of};
use clap::Parser as _;
use error::MutantsError;
use outcome::{MutantResult, PlanSequence};
use report::SearchReport;
use search::MutantSearch;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};
use worker::SimulatorWorker;

/// Shortest time between two progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);

fn main() -> ExitCode {
    execute(MutantsArgs::parse(), &mut io::stdout().lock()).unwrap_or_else(|error| {
        if !matches!(&error, MutantsError::Output(cause) if cause.kind() == io::ErrorKind::BrokenPipe) {
            eprintln!("cargo mutate: {error}");
        }
        ExitCode::from(2)
    })
}

fn execute(args: MutantsArgs, out: &mut impl Write) -> Result<ExitCode, MutantsError> {
    let root = catalogue::repository_root();
    let mutants = catalogue::load(&root)?;
    match args.command {
        None => return measure(&root, &mutants, &args.search, out),
        Some(MutantsCommand::List { mut patterns }) => {
            if patterns.is_empty() {
                patterns.push("src/".to_owned());
            }
            for mutant in selection::matching(&mutants, &patterns)? {
                writeln!(
                    out,
                    "{}  {} (line {})",
                    id_of(&mutant.name),
                    mutant.name,
                    mutant.site.line
                )?;
            }
        }
        Some(MutantsCommand::With { id, arguments }) => {
            return run_simulator(&root, &mutants, &id, &arguments);
        }
        Some(MutantsCommand::Report { file }) => {
            SearchReport::read(&file)?.print(&equivalents::load(&root, &mutants)?, out)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Replaces this process with the simulator, in which the mutant `id` is switched on. Returns only on failure.
fn run_simulator(
    root: &Path,
    mutants: &[Mutant],
    id: &str,
    arguments: &[OsString],
) -> Result<ExitCode, MutantsError> {
    let [mutant] = selection::matching(mutants, &[id.to_owned()])?[..] else {
        return Err(MutantsError::Usage(format!(
            "`{id}` matches several mutants; give the id of one"
        )));
    };
    let simulator = build::build(root, mutants)?;
    if simulator.invalid.contains(&mutant.name) {
        return Err(MutantsError::Usage(format!(
            "the mutant `{id}` does not compile"
        )));
    }
    let mut command = Command::new(&simulator.program);
    let error = command
        .args(arguments)
        .env("GATEHOUSE_MUTANT", mutant.number.to_string())
        .exec();
    Err(MutantsError::program("the simulator", error))
}

/// Builds the mutants, tests those that `args` selects, and prints the results.
fn measure(
    root: &Path,
    mutants: &[Mutant],
    args: &SearchArgs,
    out: &mut impl Write,
) -> Result<ExitCode, MutantsError> {
    let equivalents = equivalents::load(root, mutants)?;
    let mut chosen = selection::matching(mutants, &args.only)?;
    let simulator = build::build(root, mutants)?;
    let is_valid = |mutant: &&Mutant| !simulator.invalid.contains(&mutant.name);
    chosen.retain(is_valid);
    let mut untested = BTreeSet::new();
    if args.only.is_empty() {
        let valid: Vec<_> = mutants.iter().filter(is_valid).collect();
        chosen = selection::sample(
            &valid,
            CodeArea::Auth,
            args.auth.unwrap_or(usize::MAX),
            args.sample_seed,
        );
        chosen.extend(selection::sample(
            &valid,
            CodeArea::Other,
            args.other,
            args.sample_seed,
        ));
        untested.clone_from(&equivalents);
    }
    let results = chosen.into_iter().map(MutantResult::new);
    let (untested, tested): (Vec<_>, _) =
        results.partition(|result| untested.contains(&result.name));
    let report = run_search(&simulator.program, tested, &untested, args)?;
    report.print(&equivalents, out)?;
    let mut has_passed = report.failures_without_mutants.is_empty();
    for (area, minimum) in [
        (CodeArea::Auth, args.min_auth),
        (CodeArea::Other, args.min_other),
    ] {
        if let Some(score) = report
            .score(area, &equivalents)
            .filter(|score| *score < f64::from(minimum))
        {
            writeln!(
                out,
                "the score of {score:.1} % is below the minimum of {minimum} %"
            )?;
            has_passed = false;
        }
    }
    Ok(if has_passed {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Searches for the mutants in `tested`, and stores the results after each batch of plans. The report also lists the
/// mutants in `untested`.
fn run_search(
    program: &Path,
    tested: Vec<MutantResult>,
    untested: &[MutantResult],
    args: &SearchArgs,
) -> Result<SearchReport, MutantsError> {
    let cores = || std::thread::available_parallelism().map_or(1, usize::from);
    let new_worker =
        |_| SimulatorWorker::new(program.to_owned(), Duration::from_secs(args.timeout.get()));
    let mut workers: Vec<_> = (0..args.jobs.map_or_else(cores, usize::from))
        .map(new_worker)
        .collect();
    let mut search = MutantSearch::new(
        tested,
        PlanSequence::new(args.seed, args.profile.as_deref()),
        args.group.get(),
    );
    let mut last_progress = Instant::now();
    loop {
        let mut mutants = [search.results.as_slice(), untested].concat();
        mutants.sort_by_key(|result| result.number);
        let failures_without_mutants = search.failures_without_mutants.clone();
        let report = SearchReport {
            first_seed: args.seed,
            plans: search.plans,
            failures_without_mutants,
            mutants,
        };
        report.write(&args.results)?;
        if search.plans == args.plans.get() || search.open_count() == 0 {
            return Ok(report);
        }
        if last_progress.elapsed() >= PROGRESS_INTERVAL {
            eprintln!(
                "{} of {} plans, {} mutants left",
                search.plans,
                args.plans,
                search.open_count()
            );
            last_progress = Instant::now();
        }
        search.run_batch(&mut workers, args.plans.get())?;
    }
}
