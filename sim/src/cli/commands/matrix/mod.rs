//! The `matrix` command: runs cells of the matrix, and says what the failing ones have in common.

mod common;
mod page;
mod results;

use super::history_page::write_page;
use super::reporter::describe_run;
use super::search_record::SearchRecord;
use super::selection::{describe_axes, single_bug};
use super::{CommandError, ExitStatus};
use crate::cli::args::MatrixArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::interrupt::InterruptFlag;
use crate::cli::options::OutputFormat;
use crate::cli::output::{json_line, json_run, print_wrapped};
use crate::cli::progress::ProgressDisplay;
use crate::cli::report_directory::{ReportDirectory, write_plan};
use crate::cli::run_log;
use gatehouse_check::file_error::with_path;
use gatehouse_plans::matrix::{self, Cell, State};
use gatehouse_sim::run::{FinishedRun, RunOptions, RunSpec, run, run_each};
use results::{CellResult, Results};
use serde_json::json;
use std::io::Write;
use std::ops::ControlFlow;
use std::path::PathBuf;

/// Number of untested cells that are named.
const UNTESTED_SHOWN_MAX: usize = 10;

/// Number of failing cells that are stored with a page. One bug can fail thousands.
const STORED_MAX: usize = 50;

pub(crate) fn execute(
    command: &MatrixArgs,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let cells = select(command, args)?;
    if command.list {
        cells.iter().try_for_each(|cell| match args.format {
            OutputFormat::Text => writeln!(out, "{}", cell.name()),
            OutputFormat::Json => json_line(out, &json!({ "scenario": cell.name() })),
        })?;
        return Ok(ExitStatus::Success);
    }
    let options = args.options(single_bug(args, "matrix")?);
    let spec = |cell: &Cell, seed, brief| RunSpec {
        plan: args.plan_of(cell).into(),
        seed,
        options: RunOptions {
            brief,
            ..options.clone()
        },
    };
    let mut results = Results {
        planned: cells.len(),
        cells: Vec::new(),
        bug: options.bug.map(|bug| (bug.slug(), false)),
    };
    ReportDirectory::new(args.report.clone())?;
    let bug = options.bug.map(|bug| bug.slug());
    let record = SearchRecord::begin(&selection_name(command), command.shard, args, bug, None)?;
    run_cells(&cells, command.seed, &spec, &mut results, args, out)?;
    let (exit, verdict) = (results.exit_status(), results.verdict(command.seed));
    record.finish((exit == ExitStatus::Undecided).then_some(&verdict))?;
    let shard = command.shard.map(|it| format!("-{it}")).unwrap_or_default();
    let page = args.report.join(format!("matrix{shard}.html"));
    let has_passed = exit == ExitStatus::Success && results.example().is_none();
    std::fs::write(&page, page::html(&results, has_passed, &verdict)).map_err(with_path(&page))?;
    if args.format == OutputFormat::Json {
        return Ok(exit);
    }
    if let Some((example, common)) = results.example().zip(results.common()) {
        let (run, history) = store(&spec(&example.cell, example.seed, false), args)?;
        print_wrapped(out, common)?;
        let replay = format!("{}:{}", run.scenario, run.seed);
        describe_run(out, &run, &replay, history.as_deref(), args, false)?;
    }
    let passed = results.cells.iter().filter(|it| !it.has_failed());
    let untested = passed.filter_map(|it| Some((it, it.answer.as_ref().err()?)));
    for (it, reason) in untested.take(UNTESTED_SHOWN_MAX) {
        print_wrapped(
            out,
            format_args!("{}:{}: {reason}", it.cell.name(), it.seed),
        )?;
    }
    writeln!(out, "page: {}\n{verdict}", page.display())?;
    Ok(exit)
}

/// Names the cells that `command` selects in all its shards, and their seed.
fn selection_name(command: &MatrixArgs) -> String {
    let selection = match (&command.filter[..], command.all) {
        ([], true) => "all".to_owned(),
        ([], false) => "slice".to_owned(),
        ([value], _) => value.clone(),
        // All values together could be too long for a file name.
        (values @ [first, ..], _) => {
            let hash = xxhash_rust::xxh3::xxh3_64(values.join(",").as_bytes());
            format!("{first}-{hash:016x}")
        }
    };
    format!("matrix-{selection}-{}", command.seed)
}

/// Runs `cells` until they are done or the command is interrupted. A cell that `seed` leaves untested gets the next seed too.
/// `spec` returns the run of a cell with a seed, brief or not.
fn run_cells(
    cells: &[Cell],
    seed: u64,
    spec: &(impl Fn(&Cell, u64, bool) -> RunSpec + Sync),
    results: &mut Results,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<(), CommandError> {
    let (interrupt, jobs) = (
        InterruptFlag::install()?,
        u32::try_from(args.jobs).unwrap_or(1),
    );
    let mut progress = ProgressDisplay::new(cells.len(), None, jobs, args.log.is_some());
    let (mut failed, mut written) = (0, Ok(()));
    let mut add = |mut run: FinishedRun| -> Result<(), CommandError> {
        let cell = cells[results.cells.len()];
        // A planted bug can keep many cells from being tested.
        if results.bug.is_none() && CellResult::of(cell, &run).word() == "untested" {
            let again = spec(&cell, seed.wrapping_add(1), true);
            run = gatehouse_sim::run::run(&again.plan, again.seed, &again.options);
        }
        let mut result = CellResult::of(cell, &run);
        let mut history = None;
        failed += usize::from(result.has_failed());
        if result.has_failed() && failed <= STORED_MAX || results.cells.is_empty() {
            history = store(&spec(&cell, run.seed, false), args)?.1;
        } else {
            run_log::append(&args.report, &run, None)?;
        }
        let page = history.as_ref().map(|it| it.with_extension("html"));
        result.page = page.and_then(|it| Some(it.file_name()?.to_str()?.to_owned()));
        results.cells.push(result);
        if let Some((_, is_found)) = &mut results.bug {
            *is_found |= run.found_bug();
        }
        progress.advance(|| format!("; {failed} failed"));
        if args.format == OutputFormat::Json {
            json_run(out, &run, history.as_deref(), false)?;
        }
        Ok(())
    };
    run_each(
        cells.len(),
        |it| spec(&cells[it], seed, true),
        args.jobs,
        |run| {
            written = add(run);
            match written.is_err() || interrupt.is_set() {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        },
    );
    progress.clear();
    written
}

/// Makes a run with its raft messages and the checker's full explanation, and stores it with its plan and its page.
fn store(
    spec: &RunSpec,
    args: &ValidatedArgs,
) -> Result<(FinishedRun, Option<PathBuf>), CommandError> {
    let run = run(&spec.plan, spec.seed, &spec.options);
    let history = ReportDirectory::new(args.report.clone())?.store_if_needed(&run)?;
    if let Some(history) = &history {
        write_plan(history, &spec.plan)?;
        write_page(history, &run.history, &run.verdict, &[], args)?;
    }
    Ok((run, history))
}

fn select(command: &MatrixArgs, args: &ValidatedArgs) -> Result<Vec<Cell>, CommandError> {
    let values = matrix::values();
    if let Some(unknown) = command
        .filter
        .iter()
        .find(|it| !values.concat().contains(&it.as_str()))
    {
        let problem = format!(
            "no axis of the matrix has the value \"{unknown}\"; the values are:{}",
            describe_axes()
        );
        return Err(CommandError::Usage(problem));
    }
    let can_run = |cell: &Cell| {
        // Only some releases have RangeStream.
        let is_adapted = || args.adapted(&cell.plan_for_etcd().into()).is_ok();
        args.etcd.as_ref().is_none_or(|etcd| {
            // etcd 3.5 sends a snapshot only to a member that lacks 5,000 entries.
            let has_state =
                cell.state != State::CaughtUp || !etcd.description().version.starts_with("3.5.");
            cell.suits_etcd() && has_state && (cell.call.rpc != "RangeStream" || is_adapted())
        })
    };
    let cells = match command.all || !command.filter.is_empty() {
        true => matrix::select(command.seed, &command.filter, can_run),
        false => matrix::slice_that(command.seed, can_run),
    };
    let is_used = |value: &&String| cells.iter().any(|it| it.values().contains(&value.as_str()));
    let unused = Vec::from_iter(command.filter.iter().filter(|it| !is_used(it)).cloned());
    if !unused.is_empty() {
        let (unused, others) = (
            unused.join(" "),
            if cells.is_empty() {
                ""
            } else {
                " beside the others"
            },
        );
        let problem = format!(
            "no cell has the values {unused}{others}. `run` with the full name of a cell says why it cannot occur"
        );
        return Err(CommandError::Usage(problem));
    }
    let shard = (1..)
        .zip(cells)
        .filter(|(number, _)| command.shard.is_none_or(|it| it.contains(*number)));
    Ok(shard.map(|(_, cell)| cell).collect())
}
