//! `cargo mutate`: measures how many mechanical mutants of the server the simulator's generated plans detect.
//!
//! A *mutant* disables a condition, skips a statement, moves the boundary of a comparison, or drops an operand or a
//! `+ 1`. The score is the share of harmful mutants that make a generated plan fail. Scenarios and unit tests do not
//! count.
//!
//! A mutant *survived* if its change took effect in some plans but none of them failed. It was *never executed* if its
//! change took effect in no plan, for example because the disabled condition was never true. Both count as misses in
//! the score.
//!
//! No simulation runs the code that reads etcd's data directories. `--unsimulated N` tests its mutants on generated
//! directories instead.
//!
//! ```text
//! $ cargo mutate --only src/state/auth/login.rs --plans 200 # one file or folder, or the ids of mutants
//! $ cargo mutate with ID replay auth:113          # any command of the simulator, with one mutant
//! $ cargo mutate report [FILE]                              # stored results
//! ```
//!
//! `cargo mutate` works on a copy of the source in `target/mutants`. It compiles the server once, with a run-time
//! switch for every mutant, whereas `cargo-mutants` would compile it once per mutant. To save time, it switches on
//! several surviving mutants in the same run. One mutant can hide another's effect, so the score is a lower bound.
//! `--group 1` tests each mutant alone.
//!
//! If a mutant survives, find the promise of the manual that it breaks, and add a workload or a check for that promise.
//! A plan written only for that mutant would not find similar bugs.
//!
//! `cargo mutate sim` builds a simulator with the planted bugs of [`bugs`] instead.
//!
//! # Equivalent mutants
//!
//! A mutant is equivalent if the mutated real server still keeps every promise of the manual, for every input. For
//! example, the mutant may remove a redundant check, or disable a cache at a bounded cost. `sim/mutants/equivalent/`
//! lists each with its reason. A mutant is harmful if it changes a response, stored data, the audit log, a metric or a
//! startup error, or causes an unbounded leak. This holds even if the simulator cannot reach or observe the mutant.

mod args;
mod bugs;
mod build;
mod catalogue;
mod directory_test;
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
use directory_test::DirectoryTest;
use error::MutantsError;
use outcome::{ETCD_DIRECTORY, MutantResult, PlanSequence};
use report::SearchReport;
use search::{MutantSearch, PlanRunner};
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
    let load = || catalogue::load(&root);
    match args.command {
        None => return measure(&root, &load()?, &args.search, out),
        Some(MutantsCommand::Sim { arguments }) => {
            let simulator = build::build_with_bugs(&root)?;
            if !arguments.is_empty() {
                // The simulator prints the commands that repeat a run with this name.
                let mut command = Command::new(simulator);
                command
                    .arg0("cargo mutate sim")
                    .env_remove("CARGO_MANIFEST_DIR");
                return Err(MutantsError::program(
                    "the simulator",
                    command.args(arguments).exec(),
                ));
            }
            writeln!(out, "{}", simulator.display())?;
        }
        Some(MutantsCommand::Test { arguments }) => {
            let error = build::tests_with_bugs(&root)?.args(arguments).exec();
            return Err(MutantsError::program("cargo", error));
        }
        Some(MutantsCommand::List { mut patterns }) => {
            if patterns.is_empty() {
                patterns.push("src/".to_owned());
            }
            for mutant in selection::matching(&load()?, &patterns)? {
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
            return run_simulator(&root, &load()?, &id, &arguments);
        }
        Some(MutantsCommand::Report { file }) => {
            SearchReport::read(&file)?.print(&equivalents::load(&root, &load()?)?, out)?;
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
    if mutant.area == CodeArea::Unsimulated {
        return Err(MutantsError::Usage(format!(
            "no simulation runs the mutant `{id}`; test it with `cargo mutate --only {id} --seed SEED --directories 1`"
        )));
    }
    let simulator = build::build(root, &build::SIMULATOR, mutants)?;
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
    let named = selection::matching(mutants, &args.only)?;
    let is_wanted = |area| {
        let is_sampled = args.only.is_empty() && sample_size(area, args) > 0;
        is_sampled || named.iter().any(|mutant| mutant.area == area)
    };
    let choose = |areas: &[CodeArea], invalid: &BTreeSet<String>| {
        let pool = if args.only.is_empty() {
            mutants.iter().collect()
        } else {
            named.clone()
        };
        let valid = Vec::from_iter(
            pool.into_iter()
                .filter(|mutant| !invalid.contains(&mutant.name)),
        );
        let sample = |area: &CodeArea| {
            selection::sample(&valid, *area, sample_size(*area, args), args.sample_seed)
        };
        let results = areas.iter().flat_map(sample).map(MutantResult::new);
        results.partition::<Vec<_>, _>(|result| {
            args.only.is_empty() && equivalents.contains(&result.name)
        })
    };
    let cores = || std::thread::available_parallelism().map_or(1, usize::from);
    let jobs = 0..args.jobs.map_or_else(cores, usize::from);
    let mut report = SearchReport {
        first_seed: args.seed,
        ..SearchReport::default()
    };
    if is_wanted(CodeArea::Unsimulated) {
        directory_test::require_etcd()?;
    }
    if is_wanted(CodeArea::Auth) || is_wanted(CodeArea::Other) {
        let built = build::build(root, &build::SIMULATOR, mutants)?;
        let (untested, tested) = choose(&[CodeArea::Auth, CodeArea::Other], &built.invalid);
        report.mutants.extend(untested);
        let timeout = Duration::from_secs(args.timeout.get());
        let workers = jobs
            .clone()
            .map(|_| SimulatorWorker::new(built.program.clone(), timeout));
        let sequence = PlanSequence::new(args.seed, args.profile.as_deref());
        report = run_search(&report, tested, sequence, workers.collect(), args)?;
    }
    if is_wanted(CodeArea::Unsimulated) {
        let mut unsimulated = mutants.to_vec();
        unsimulated.retain(|mutant| mutant.area == CodeArea::Unsimulated);
        let built = build::build(root, &build::REAL_TESTS, &unsimulated)?;
        let (untested, tested) = choose(&[CodeArea::Unsimulated], &built.invalid);
        report.mutants.extend(untested);
        let tests = jobs.map(|_| DirectoryTest::new(built.program.clone()));
        let sequence = PlanSequence {
            first_seed: args.seed,
            profiles: &[ETCD_DIRECTORY],
        };
        report = run_search(&report, tested, sequence, tests.collect(), args)?;
    }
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

/// Returns the number of mutants of `area` to test. Mutants that are named on the command line are all tested.
fn sample_size(area: CodeArea, args: &SearchArgs) -> usize {
    match area {
        _ if !args.only.is_empty() => usize::MAX,
        CodeArea::Auth => args.auth.unwrap_or(usize::MAX),
        CodeArea::Other => args.other,
        CodeArea::Unsimulated => args.unsimulated,
    }
}

/// Searches for the mutants in `tested`, and returns `earlier` with their results. Stores it after each batch of plans.
fn run_search(
    earlier: &SearchReport,
    tested: Vec<MutantResult>,
    sequence: PlanSequence,
    mut runners: Vec<impl PlanRunner>,
    args: &SearchArgs,
) -> Result<SearchReport, MutantsError> {
    let mut search = MutantSearch::new(tested, sequence, args.group.get());
    let mut last_progress = Instant::now();
    loop {
        let mut report = earlier.clone();
        let (done, limit, unit) = match sequence.profiles {
            [ETCD_DIRECTORY] => (
                &mut report.directories,
                args.directories.get(),
                "directories",
            ),
            _ => (&mut report.plans, args.plans.get(), "plans"),
        };
        *done = search.plans;
        report.mutants.extend_from_slice(&search.results);
        report.mutants.sort_by_key(|result| result.number);
        report
            .failures_without_mutants
            .extend_from_slice(&search.failures_without_mutants);
        report.write(&args.results)?;
        let (done, left) = (search.plans, search.open_count());
        if done == limit || left == 0 {
            return Ok(report);
        }
        if last_progress.elapsed() >= PROGRESS_INTERVAL {
            eprintln!("{done} of {limit} {unit}, {left} mutants left");
            last_progress = Instant::now();
        }
        search.run_batch(&mut runners, limit)?;
    }
}
