//! The `run` command: runs scenarios on their pinned seeds or on the given seeds.

use super::{Exit, Failure};
use crate::cli::args::Seeds;
use crate::cli::checked_args::CheckedArgs;
use crate::cli::options::Format;
use crate::cli::output::{Outline, Table, explain, hash, json_run};
use crate::cli::progress::{Progress, say};
use crate::cli::report_directory::ReportDirectory;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::plan::scenarios::{self, Scenario};
use gatehouse_sim::run::{COMMIT, Run, Work, run_all};
use std::io::{self, Write};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Loads the scenarios in `files`, or all scenarios if `files` is empty.
pub(crate) fn scenarios(files: &[PathBuf]) -> Result<Vec<Scenario>, Failure> {
    Ok(if files.is_empty() {
        scenarios::all()?
    } else {
        scenarios::from_files(files)?
    })
}

/// Returns the seeds to run for `scenario`: those on the command line, otherwise its pinned seeds, otherwise seed 1.
pub(crate) fn seeds(asked: &Seeds, scenario: &Scenario) -> Vec<u64> {
    match asked.given() {
        Some(range) => range.collect(),
        None if scenario.plan.seeds.is_empty() => vec![1],
        None => scenario.plan.seeds.clone(),
    }
}

/// Returns every requested run, each with the file of its scenario.
fn work(scenarios: &[Scenario], asked: &Seeds, args: &CheckedArgs) -> Vec<(PathBuf, Work)> {
    let mut work = Vec::new();
    for bug in args.bug_runs() {
        let options = args.options(bug);
        for scenario in scenarios {
            for seed in seeds(asked, scenario) {
                let one = Work {
                    plan: Arc::clone(&scenario.plan),
                    seed,
                    options: options.clone(),
                };
                work.push((scenario.file.clone(), one));
            }
        }
    }
    work
}

/// Loads and runs the scenarios in `files`, or all scenarios if `files` is empty.
///
/// # Errors
/// Returns an error if a scenario cannot be loaded or the output cannot be written.
pub(crate) fn execute(
    files: &[PathBuf],
    asked: &Seeds,
    args: &CheckedArgs,
    out: &mut impl Write,
) -> Result<Exit, Failure> {
    execute_on(&scenarios(files)?, asked, args, out)
}

/// Runs scenarios that are already loaded.
///
/// # Errors
/// Returns an error if stdout or the report directory cannot be written.
pub(crate) fn execute_on(
    scenarios: &[Scenario],
    asked: &Seeds,
    args: &CheckedArgs,
    out: &mut impl Write,
) -> Result<Exit, Failure> {
    let mut work = work(scenarios, asked, args);
    if args.backwards {
        work.reverse();
    }
    let (files, work): (Vec<PathBuf>, Vec<Work>) = work.into_iter().unzip();
    let mut report = Report::new(args, work.len(), None, out)?;
    // A single scenario is not expected to reach every coverage point.
    report.wide = scenarios.len() > 1;
    let mut files = files.iter();
    let mut failure = None;
    run_all(&work, args.jobs, |run| {
        let file = files
            .next()
            .expect("one result for each piece of work, in order");
        let again = format!("{} --seed {}", file.display(), run.seed);
        match report.take(&run, &again) {
            Ok(_) => ControlFlow::Continue(()),
            Err(error) => {
                failure = Some(error);
                ControlFlow::Break(())
            }
        }
    });
    match failure {
        Some(failure) => Err(failure),
        None => report.finish(),
    }
}

/// Prints and stores run results as they arrive, and summarises them at the end.
pub(crate) struct Report<'r, W: Write> {
    args: &'r CheckedArgs,
    out: &'r mut W,
    directory: ReportDirectory,
    table: Table,
    progress: Progress,
    jobs: u32,
    exit: Exit,
    found: Vec<&'static str>,
    with_bug: bool,
    /// Whether the runs together are expected to reach every delay window and coverage point.
    pub(crate) wide: bool,
}

impl<'r, W: Write> Report<'r, W> {
    /// Creates a reporter for at most `runs` runs, with the optional time limit `longest`.
    ///
    /// # Errors
    /// Returns an error if the report directory cannot be written.
    pub(crate) fn new(
        args: &'r CheckedArgs,
        runs: usize,
        longest: Option<Duration>,
        out: &'r mut W,
    ) -> Result<Report<'r, W>, Failure> {
        let directory = ReportDirectory::new(args.report.clone())?;
        let jobs = u32::try_from(args.jobs.min(runs).max(1)).unwrap_or(1);
        Ok(Report {
            args,
            out,
            directory,
            table: Table::default(),
            progress: Progress::new(runs, longest, jobs, args.log.is_some()),
            jobs,
            exit: Exit::Expected,
            found: Vec::new(),
            with_bug: false,
            wide: false,
        })
    }

    /// Reports the next result. `again` holds the arguments with which `replay` repeats the run. Returns the path of
    /// the history if it was stored.
    ///
    /// # Errors
    /// Returns an error if stdout or the report directory cannot be written.
    pub(crate) fn take(&mut self, run: &Run, again: &str) -> Result<Option<PathBuf>, Failure> {
        let history = self.directory.offer(run)?;
        if run.bug.is_some() {
            self.with_bug = true;
            if run.found_bug() {
                self.found.extend(run.bug);
            }
        } else {
            self.exit = self.exit.worse(Exit::of(run.verdict.kind));
        }
        self.table.add(&Outline::of(run), self.jobs);
        match self.args.format {
            Format::Json => json_run(self.out, run, history.as_deref())?,
            Format::Text if self.args.details || run.verdict.kind != VerdictKind::Ok => {
                self.progress.aside(|| {
                    describe_run(self.out, run, again, history.as_deref(), self.args)?;
                    // Flush now, so that the text does not appear in the middle of the redrawn progress bar.
                    self.out.flush()
                })?;
            }
            Format::Text => {}
        }
        let (wide, table) = (self.wide, &self.table);
        let note = || if wide { table.summary() } else { String::new() };
        self.progress.advance(note);
        Ok(history)
    }

    /// Adds a run from an earlier session to the table and the exit status.
    pub(crate) fn recall(&mut self, run: &Outline<'_>) {
        self.exit = self.exit.worse(Exit::of(run.verdict));
        self.table.add(run, self.jobs);
    }

    /// Prints a note about the last run to stdout. Does nothing in JSON format.
    ///
    /// # Errors
    /// Returns an error if stdout cannot be written.
    pub(crate) fn tell(&mut self, text: &str) -> io::Result<()> {
        if self.args.format == Format::Text {
            self.progress.aside(|| {
                writeln!(self.out, "{text}")?;
                self.out.flush()
            })?;
        }
        Ok(())
    }

    /// Prints a warning to stderr and raises the command's exit status to at least `exit`.
    pub(crate) fn warn(&mut self, text: &str, exit: Exit) {
        self.exit = self.exit.worse(exit);
        self.progress.aside(|| say(text));
    }

    /// Prints the summary and returns the command's exit status.
    ///
    /// # Errors
    /// Returns an error if stdout cannot be written.
    pub(crate) fn finish(self) -> Result<Exit, Failure> {
        self.progress.clear();
        if self.args.format == Format::Text {
            self.table.print(self.out, self.wide)?;
            writeln!(self.out, "histories: {}", self.args.report.display())?;
            if let Some(commit) = COMMIT {
                writeln!(self.out, "commit: {commit}")?;
            }
        }
        if !self.with_bug {
            return Ok(self.exit);
        }
        // A slug that selects several variants counts as found only if every variant was found.
        let all = self
            .args
            .bugs
            .iter()
            .all(|bug| self.found.contains(&bug.slug()));
        if all && !self.found.is_empty() {
            return Ok(Exit::Expected);
        }
        if self.args.format == Format::Text {
            let missed = self.args.bugs.iter().map(|bug| bug.slug());
            let missed: Vec<&str> = missed.filter(|slug| !self.found.contains(slug)).collect();
            // The list is empty if the bug came from the plan instead of `--bug`.
            let which = if missed.is_empty() {
                String::new()
            } else {
                format!(": {}", missed.join(", "))
            };
            writeln!(self.out, "no run found the planted bug{which}")?;
        }
        Ok(Exit::Violation)
    }
}

/// Prints a run's verdict and the command that replays it.
fn describe_run(
    out: &mut impl Write,
    run: &Run,
    again: &str,
    history: Option<&Path>,
    args: &CheckedArgs,
) -> io::Result<()> {
    writeln!(out, "{} seed {}: {}", run.scenario, run.seed, run.verdict)?;
    explain(out, &run.verdict)?;
    if args.details {
        let seconds = run.virtual_time.as_secs_f64();
        writeln!(
            out,
            "    trace hash {}, {} calls, {seconds:.3} s of virtual time",
            hash(run.trace_hash),
            run.ops
        )?;
    }
    let bug = run
        .bug
        .map(|slug| format!(" --bug {slug}"))
        .unwrap_or_default();
    let general = if args.general { " --general" } else { "" };
    writeln!(
        out,
        "    again: {} replay {again}{bug}{general} --verbose",
        args.program
    )?;
    if let Some(history) = history {
        writeln!(out, "    history: {}", history.display())?;
    }
    Ok(())
}
