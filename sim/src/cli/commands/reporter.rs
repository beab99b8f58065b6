//! Prints and stores the results of a batch of runs.

use super::batch_status::BatchStatus;
use super::plan_notes::PlanNotes;
use super::{CommandError, ExitStatus};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::options::OutputFormat;
use crate::cli::output::{ResultsTable, RunSummary, format_hash, json_run, print_wrapped};
use crate::cli::progress::{ProgressDisplay, print_stderr};
use crate::cli::report_directory::ReportDirectory;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_plans::findings::{FindingTable, Reproduction};
use gatehouse_plans::plural::counted;
use gatehouse_sim::description::RunDescription;
use gatehouse_sim::quoting::quoted;
use gatehouse_sim::run::{COMMIT, FinishedRun};
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

const OVERVIEW_NOTES_MAX: usize = 10;
const NOTES_MAX: usize = 40;

/// Prints and stores run results as they arrive, and summarises them at the end.
pub(crate) struct RunReporter<'r, W: Write> {
    args: &'r ValidatedArgs,
    out: &'r mut W,
    directory: ReportDirectory,
    pub(super) table: ResultsTable,
    progress: ProgressDisplay,
    jobs: u32,
    /// The most severe status of the warnings.
    exit: ExitStatus,
    status: BatchStatus,
    /// Whether some run has found it, for each bug that `--bug` or a plan has planted.
    pub(super) found_bugs: BTreeMap<&'static str, bool>,
    /// The failures of the runs on etcd, by cause.
    pub(super) findings: FindingTable,
    /// The failures of the last run that are better examples of their cause than those in `findings` were.
    pub(super) new_examples: Vec<Verdict>,
    runs: u128,
    pub(super) notes: PlanNotes,
    /// Whether the batch has all scenarios, whose notes may be too many to list.
    pub(super) is_overview: bool,
    /// Whether the batch was stopped before its end.
    pub(super) is_interrupted: bool,
    /// Whether this batch of runs is expected to reach all of the following:
    ///
    /// - every coverage point (a rare situation whose occurrences the simulator counts);
    /// - every delay window (a place in the server's code where the simulator can inject a delay).
    pub(crate) expects_full_coverage: bool,
}

impl<'r, W: Write> RunReporter<'r, W> {
    /// Creates a reporter for at most `runs` runs, with the optional time limit `time_limit`.
    pub(crate) fn new(
        args: &'r ValidatedArgs,
        runs: usize,
        time_limit: Option<Duration>,
        out: &'r mut W,
    ) -> Result<RunReporter<'r, W>, CommandError> {
        let directory = ReportDirectory::new(args.report.clone())?;
        let jobs = u32::try_from(args.jobs.min(runs).max(1)).unwrap_or(1);
        let mut findings = FindingTable::default();
        findings.etcd_version = args.simulated_etcd().map(|etcd| etcd.versions());
        Ok(RunReporter {
            args,
            out,
            directory,
            table: ResultsTable::default(),
            progress: ProgressDisplay::new(runs, time_limit, jobs, args.log.is_some()),
            jobs,
            exit: ExitStatus::Success,
            status: BatchStatus::default(),
            found_bugs: args.bugs.iter().map(|bug| (bug.slug(), false)).collect(),
            findings,
            new_examples: Vec::new(),
            runs: 0,
            notes: PlanNotes::default(),
            is_overview: false,
            is_interrupted: false,
            expects_full_coverage: false,
        })
    }

    /// Adds a finished run to the results, and prints it if the output settings require that. `name` is the run's
    /// name. Returns the path of the run's history
    /// file, if one was written.
    pub(crate) fn add_run(
        &mut self,
        run: &FinishedRun,
        name: &str,
    ) -> Result<Option<PathBuf>, CommandError> {
        let history = self.directory.store_if_needed(run)?;
        if let Some(bug) = run.bug {
            *self.found_bugs.entry(bug).or_default() |= run.found_bug();
        } else {
            self.status.add(&RunSummary::of(run));
        }
        self.table.add(&RunSummary::of(run), self.jobs);
        self.notes.add(run, self.expects_full_coverage);
        let is_known = self.add_findings(run, name, history.as_deref());
        // In a large batch, the table of findings replaces their verdicts.
        let is_in_table = is_known || self.expects_full_coverage && !run.notes.failures.is_empty();
        let is_shown = self.args.details || run.verdict.kind != VerdictKind::Ok && !is_in_table;
        match self.args.format {
            OutputFormat::Json => {
                json_run(
                    self.out,
                    run,
                    history.as_deref(),
                    self.args.baseline.is_some(),
                )?;
                self.out.flush()?;
            }
            OutputFormat::Text if is_shown => {
                self.progress.suspend(|| {
                    describe_run(
                        self.out,
                        run,
                        name,
                        history.as_deref(),
                        self.args,
                        self.args.details,
                    )?;
                    // Flush now, so that the text does not appear in the middle of the redrawn progress bar.
                    self.out.flush()
                })?;
            }
            OutputFormat::Text => {}
        }
        let (show_summary, table) = (self.expects_full_coverage, &self.table);
        let note = || {
            if show_summary {
                table.summary()
            } else {
                String::new()
            }
        };
        self.progress.advance(note);
        Ok(history)
    }

    /// Counts the failures of a run on etcd. Returns whether it has some, and earlier runs have had all their causes.
    fn add_findings(&mut self, run: &FinishedRun, name: &str, history: Option<&Path>) -> bool {
        let failures = &run.notes.failures;
        let mut is_known = !failures.is_empty();
        self.new_examples.clear();
        self.runs += 1;
        for failure in failures {
            let is_new = self.findings.count(failure, &run.history, self.runs);
            let key = format!("{} {}", run.scenario, run.seed);
            self.findings
                .run_names
                .entry(key)
                .or_insert_with(|| name.to_owned());
            is_known &= !is_new;
            if is_new && self.expects_full_coverage && self.args.format == OutputFormat::Text {
                // With a baseline, only the comparison can tell whether a finding is new.
                let new = self.args.baseline.as_ref().map_or("new ", |_| "");
                let note = format!("{new}finding {} in {name}", failure.signature);
                self.warn(&note, ExitStatus::Success);
            }
            if let Some(history) =
                history.filter(|_| self.findings.needs_reproduction(failure, &run.history))
            {
                let example = reproduction(self.args, name, history);
                self.findings.set_reproduction(failure, example);
                self.new_examples.push(failure.clone());
            }
        }
        is_known
    }

    /// Adds a run that an earlier `fuzz` command executed, and that `--resume` has read from the results file. The run
    /// appears in the results table, and its verdict affects the exit status.
    pub(crate) fn add_recorded_run(&mut self, run: &RunSummary<'_>) {
        self.status.add(run);
        self.table.add(run, self.jobs);
    }

    /// Prints a note about the last run to stdout. Does nothing in JSON format.
    pub(crate) fn print_text(&mut self, text: &str) -> io::Result<()> {
        if self.args.format == OutputFormat::Text {
            self.progress.suspend(|| {
                writeln!(self.out, "{text}")?;
                self.out.flush()
            })?;
        }
        Ok(())
    }

    /// Prints the warning `text` to stderr. Also raises the command's exit status to `exit`, unless the status is
    /// already more severe.
    pub(crate) fn warn(&mut self, text: &str, exit: ExitStatus) {
        self.exit = self.exit.worse(exit);
        self.progress.suspend(|| print_stderr(text));
    }

    /// Says that `runs` runs were made, and whether more were requested.
    pub(super) fn count_runs(&self, runs: usize) -> String {
        let start = if self.is_interrupted {
            "interrupted after "
        } else {
            ""
        };
        format!("{start}{}", counted(runs as u64, "run"))
    }

    pub(super) fn hides_notes(&self) -> bool {
        self.is_overview && self.notes.lines().len() > OVERVIEW_NOTES_MAX
    }

    /// Prints the summary and returns the command's exit status.
    pub(crate) fn finish(self) -> Result<ExitStatus, CommandError> {
        self.progress.clear();
        if self.args.format == OutputFormat::Text {
            self.table.print(self.out, self.expects_full_coverage)?;
            let mut notes = self.notes.lines();
            if self.hides_notes() {
                notes = vec![format!(
                    "{} notes on steps and faults are not shown; `run SCENARIO` prints them",
                    notes.len()
                )];
            } else if notes.len() > NOTES_MAX {
                let more = notes.split_off(NOTES_MAX).len();
                notes.push(format!("{} not shown", counted(more as u64, "more note")));
            }
            notes
                .iter()
                .try_for_each(|it| print_wrapped(self.out, it))?;
            if let Some(sentence) = self.status.empty_plans() {
                writeln!(self.out, "{sentence}")?;
            }
            if !self.args.details && !self.findings.ranked().is_empty() {
                writeln!(self.out, "\n{}", self.findings)?;
            }
            if let Some(etcd) = self.args.simulated_etcd() {
                writeln!(self.out, "etcd: {etcd}")?;
            }
            writeln!(self.out, "histories: {}", self.args.report.display())?;
            if let Some(commit) = COMMIT {
                writeln!(self.out, "commit: {commit}")?;
            }
        }
        let mut exit = self.exit.worse(self.status.exit_status());
        if self.is_interrupted && self.found_bugs.is_empty() {
            exit = exit.worse(ExitStatus::Undecided);
        }
        let missed = self.found_bugs.iter().filter(|(_, is_found)| !**is_found);
        let missed: Vec<&str> = missed.map(|(slug, _)| *slug).collect();
        if missed.is_empty() {
            return Ok(exit);
        }
        if self.args.format == OutputFormat::Text {
            let slugs = missed.join(", ");
            writeln!(self.out, "no run found the planted bug: {slugs}")?;
        }
        Ok(exit.worse(match self.is_interrupted {
            true => ExitStatus::Undecided,
            false => ExitStatus::Violation,
        }))
    }
}

/// Returns the commands that repeat and show a run on etcd, for the table of findings.
pub(super) fn reproduction(args: &ValidatedArgs, name: &str, history: &Path) -> Reproduction {
    Reproduction {
        repeat: format!(
            "{} replay {name}{}",
            args.program,
            args.replay_options(None)
        ),
        page: format!("{} report {}", args.program, quoted(history)),
        ..Reproduction::default()
    }
}

/// Prints the description of the run called `name`. The table of findings has the triage of a batch.
pub(super) fn describe_run(
    out: &mut impl Write,
    run: &FinishedRun,
    name: &str,
    history: Option<&Path>,
    args: &ValidatedArgs,
    with_triage: bool,
) -> io::Result<()> {
    let mut it = RunDescription::of_run(name, run, &args.program, &args.replay_options(run.bug));
    (it.file, it.with_proof, it.with_triage) = (history, args.verbose, with_triage);
    it.totals = args.details.then(|| {
        let (hash, seconds) = (format_hash(run.trace_hash), run.virtual_time.as_secs_f64());
        format!(
            "trace hash {hash}, {} calls, {seconds:.3} s of virtual time",
            run.ops
        )
    });
    it.print(out)
}
