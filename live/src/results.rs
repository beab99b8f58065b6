//! Counts and prints the results of plans, and saves their histories and the table of findings.

use crate::args::{Args, OutputFormat};
use crate::earlier_results::{self, DETAILS_FILE, FINDINGS_FILE};
use crate::error::LiveError;
use crate::runner::PlanResult;
use gatehouse_judge::black_box::{RuleSet, ToleratedServerBehaviour};
use gatehouse_judge::history_file::{HistoryError, save_history};
use gatehouse_judge::record::{Header, History};
use gatehouse_judge::summary::VerdictSummary;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_plans::findings::{FindingRow, FindingTable, Reproduction, Triage, triage_all};
use gatehouse_plans::plural::counted;
use indicatif::{ProgressBar, ProgressStyle};
use serde::Serialize;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

const PROGRESS_REFRESH_INTERVAL: Duration = Duration::from_millis(200);

/// Minimum time between two progress lines if stderr is not a terminal.
const PROGRESS_LINE_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Serialize)]
struct PlanResultJson<'a> {
    scenario: &'a str,
    seed: u64,
    verdict: VerdictKind,
    property: Option<&'a str>,
    ops: u64,
    wall_ms: u128,
    sentence: &'a str,
    calls: &'a [u64],
    explanation: &'a [String],
    history: Option<String>,
    /// Signatures of the plan's findings.
    findings: Vec<&'a str>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    triage: BTreeMap<&'a str, Triage>,
    tolerated: &'a BTreeMap<ToleratedServerBehaviour, u64>,
}

/// Contents of [`FINDINGS_FILE`].
#[derive(Serialize)]
struct JsonSummary<'a> {
    rules: Option<RuleSet>,
    #[serde(skip_serializing_if = "Option::is_none")]
    etcd_version: Option<&'a str>,
    plans: u64,
    calls: u64,
    /// Time spent on running plans, without the time for shrinking.
    wall_ms: u128,
    undecided: u64,
    tolerated: &'a BTreeMap<ToleratedServerBehaviour, u64>,
    findings: Vec<&'a FindingRow>,
}

/// Accumulated results of the plans that have run so far.
pub(crate) struct AccumulatedPlanResults {
    format: OutputFormat,
    is_verbose: bool,
    directory: PathBuf,
    progress: ProgressBar,
    /// The time of the last progress line that was printed because stderr is not a terminal.
    last_progress_line: Cell<Instant>,
    /// Whether the program runs the cluster itself.
    has_server: bool,
    /// The time at which testing started, moved forward by the time spent on shrinking failed plans. As a result,
    /// `start.elapsed()` does not include the shrinking.
    start: Instant,
    plans: u64,
    calls: u64,
    /// Numbers of plans that have failed so far. The three elements count the verdicts `violation`, `stuck` and
    /// `undecided`, in that order.
    failed: [u64; 3],
    /// The rule set by which the plans were checked, or `None` before the first plan.
    rules: Option<RuleSet>,
    /// Number of calls that showed each behaviour which the rule set tolerates.
    tolerated: BTreeMap<ToleratedServerBehaviour, u64>,
    findings: FindingTable,
}

impl AccumulatedPlanResults {
    /// Creates empty results. Creates the report directory immediately, so that a bad path fails before any plan runs,
    /// and keeps the findings that an earlier run left there.
    pub(crate) fn new(args: &Args) -> Result<AccumulatedPlanResults, LiveError> {
        let (format, directory) = (args.format, args.report.as_path());
        if directory.exists() && !directory.is_dir() {
            let file = directory.display();
            return Err(LiveError::Usage(format!(
                "--report {file}: expected a directory, but this is a file"
            )));
        }
        let failed = |cause| HistoryError::Io {
            file: directory.to_owned(),
            cause,
        };
        fs::create_dir_all(directory).map_err(failed)?;
        if !args.clean
            && let Some(kept) = earlier_results::keep(directory)?
        {
            eprintln!(
                "the findings of an earlier run are kept in {}",
                kept.display()
            );
        }
        if !args.clean {
            write_file(&directory.join(DETAILS_FILE), "")?;
        }
        let progress = ProgressBar::new_spinner();
        progress.set_style(
            ProgressStyle::with_template("{spinner} {msg}").expect("the template is valid"),
        );
        progress.enable_steady_tick(PROGRESS_REFRESH_INTERVAL);
        Ok(AccumulatedPlanResults {
            format,
            is_verbose: args.verbose,
            directory: directory.to_owned(),
            progress,
            last_progress_line: Cell::new(Instant::now()),
            has_server: args.has_server(),
            start: Instant::now(),
            plans: 0,
            calls: 0,
            failed: [0; 3],
            rules: None,
            tolerated: BTreeMap::new(),
            findings: FindingTable::default(),
        })
    }

    /// Sets the version of etcd by which findings are triaged. `None` turns the triage off.
    pub(crate) fn set_etcd_version(&mut self, version: Option<String>) {
        self.findings.etcd_version = version;
    }

    /// Returns the time that the session has spent on running plans, without the time for shrinking.
    pub(crate) fn elapsed(&self) -> Duration {
        self.start.elapsed()
    }

    pub(crate) fn has_findings(&self) -> bool {
        !self.findings.ranked().is_empty()
    }

    /// Shows the current activity on the progress line. Without a terminal, prints it about once a minute in text
    /// format.
    pub(crate) fn show_progress(&self, activity: &str) {
        let message = format!("{activity}; {}", self.summary());
        let is_due = self.last_progress_line.get().elapsed() >= PROGRESS_LINE_INTERVAL;
        if is_due && self.format == OutputFormat::Text && !io::stderr().is_terminal() {
            self.last_progress_line.set(Instant::now());
            // A closed stderr is no reason to end the run.
            let _ = writeln!(io::stderr(), "{message}");
        }
        self.progress.set_message(message);
    }

    /// Returns the file in which [`AccumulatedPlanResults::add`] saves the history with this header.
    pub(crate) fn history_file(&self, header: &Header) -> PathBuf {
        let name = format!("{}-{}.jsonl", header.scenario, header.seed);
        self.directory.join(name)
    }

    /// Counts and prints the result of a finished plan, whose failures are `failures`. Saves the plan's history if the
    /// plan failed or was the first one to run. Returns the failures for which the plan should be saved and shrunk.
    pub(crate) fn add<'f>(
        &mut self,
        result: &PlanResult,
        failures: &'f [Verdict],
    ) -> Result<Vec<&'f Verdict>, LiveError> {
        let (verdict, header) = (&result.verdict, &result.history.header);
        let is_saved = self.plans == 0 || verdict.kind != VerdictKind::Ok;
        self.count(result);
        let (history, at_ms) = (&result.history, self.elapsed().as_millis());
        let is_new = |failure: &&Verdict| self.findings.count(failure, history, at_ms);
        let new: Vec<&Verdict> = failures.iter().filter(is_new).collect();
        let file = self.history_file(header);
        if is_saved {
            save_history(&file, &result.history)?;
        }
        if self.format == OutputFormat::Json {
            let line = PlanResultJson {
                scenario: &header.scenario,
                seed: header.seed,
                verdict: verdict.kind,
                property: verdict.property.as_deref(),
                ops: result.calls,
                wall_ms: result.elapsed.as_millis(),
                sentence: &verdict.sentence,
                calls: &verdict.calls,
                explanation: &verdict.explanation,
                history: is_saved.then(|| file.display().to_string()),
                findings: failures.iter().map(|each| &*each.signature).collect(),
                triage: triage_all(failures, history, self.findings.etcd_version.as_deref()),
                tolerated: &result.tolerated,
            };
            let mut out = io::stdout().lock();
            serde_json::to_writer(&mut out, &line).map_err(io::Error::from)?;
            writeln!(out)?;
            out.flush()?;
        }
        for failure in &new {
            let label = format!("new finding {} in ", failure.signature);
            self.print_verdict(&label, failure, &result.history)?;
        }
        if failures.is_empty() && verdict.kind != VerdictKind::Ok {
            self.print_verdict("", verdict, &result.history)?;
        }
        let is_needed = |failure: &&Verdict| self.findings.needs_reproduction(failure, history);
        Ok(failures.iter().filter(is_needed).collect())
    }

    /// Stores the files and commands that reproduce `failure`, and removes the files of the example that the table
    /// no longer needs. `took` is the time spent on shrinking the failing plan.
    pub(crate) fn add_reproduction(
        &mut self,
        failure: &Verdict,
        reproduction: Reproduction,
        took: Duration,
    ) -> Result<(), LiveError> {
        self.start += took;
        let superseded = self.findings.set_reproduction(failure, reproduction);
        self.save_findings()?;
        for file in superseded.own_files {
            // A file that stays behind does no harm.
            let _ = fs::remove_file(file);
        }
        Ok(())
    }

    /// Appends `details` to [`DETAILS_FILE`]. Prints them with `--verbose`, and otherwise only `brief`.
    pub(crate) fn add_details(&self, brief: &str, details: &str) -> Result<(), LiveError> {
        let file = self.directory.join(DETAILS_FILE);
        let opened = fs::File::options().create(true).append(true).open(&file);
        let appended = opened.and_then(|mut opened| opened.write_all(details.as_bytes()));
        appended.map_err(|cause| LiveError::Report { file, cause })?;
        self.print_text(if self.is_verbose { details } else { brief })
    }

    /// Prints `text` above the progress line. Does nothing if the output format is JSON.
    fn print_text(&self, text: &str) -> Result<(), LiveError> {
        if self.format == OutputFormat::Text {
            let write = || io::stdout().write_all(text.as_bytes());
            self.progress.suspend(write)?;
        }
        Ok(())
    }

    /// Clears the progress line and saves the findings as JSON. In text format, prints the summary and the findings.
    pub(crate) fn finish(&self) -> Result<(), LiveError> {
        self.progress.finish_and_clear();
        self.save_findings()?;
        if self.plans == 0 {
            eprintln!(
                "gatehouse-live: interrupted before the first plan ended, so nothing was checked"
            );
        }
        let mut lines = Vec::new();
        if let Some(version) = &self.findings.etcd_version {
            lines.push(format!("etcd version: {}", version.escape_debug()));
        }
        if let Some(rules) = self.rules {
            lines.push(format!("checked by the rules of {rules}"));
        }
        let tolerated = self.tolerated.iter();
        lines.extend(
            tolerated.map(|(what, count)| {
                format!("    tolerated in {}: {what}", counted(*count, "call"))
            }),
        );
        lines.push(self.summary());
        self.print_text(&(lines.join("\n") + "\n"))?;
        if self.has_findings() {
            self.print_text(&format!("\n{}", self.findings))?;
        }
        if self.failed != [0; 3] {
            let file = self.directory.join(DETAILS_FILE);
            self.print_text(&format!("\nverdicts: {}\n", file.display()))?;
        }
        Ok(())
    }

    /// Writes the summary and the findings so far to [`FINDINGS_FILE`].
    fn save_findings(&self) -> Result<(), LiveError> {
        let summary = JsonSummary {
            rules: self.rules,
            etcd_version: self.findings.etcd_version.as_deref(),
            plans: self.plans,
            calls: self.calls,
            wall_ms: self.elapsed().as_millis(),
            undecided: self.failed[2],
            tolerated: &self.tolerated,
            findings: self.findings.ranked(),
        };
        let json = serde_json::to_string_pretty(&summary).map_err(io::Error::from)?;
        write_file(&self.directory.join(FINDINGS_FILE), &(json + "\n"))
    }

    fn count(&mut self, result: &PlanResult) {
        self.plans += 1;
        self.calls += result.calls;
        self.rules = result.history.header.rules;
        for (behaviour, count) in &result.tolerated {
            *self.tolerated.entry(*behaviour).or_default() += count;
        }
        match result.verdict.kind {
            VerdictKind::Ok => {}
            VerdictKind::Violation => self.failed[0] += 1,
            VerdictKind::Stuck => self.failed[1] += 1,
            VerdictKind::Undecided | VerdictKind::Nondeterminism => self.failed[2] += 1,
        }
    }

    /// Prints `label` and the plan's name and seed. The details add `verdict` with its calls.
    fn print_verdict(
        &self,
        label: &str,
        verdict: &Verdict,
        history: &History,
    ) -> Result<(), LiveError> {
        let (header, summary) = (&history.header, VerdictSummary::new(verdict, history));
        let plan = format!("{label}{} {}", header.scenario, header.seed);
        let mut text = format!("{plan}: {summary}\n");
        let file = format!("history: {}", self.history_file(header).display());
        let details = verdict.explanation.iter().chain([&file]);
        text.extend(details.map(|line| format!("    {line}\n")));
        self.add_details(&format!("{plan}: {}\n", verdict.kind.word()), &text)
    }

    fn summary(&self) -> String {
        let [violations, stuck, undecided] = self.failed;
        let ok = self.plans - violations - stuck - undecided;
        let mut summary = format!(
            "{}, {} in {} s: {ok} ok",
            counted(self.plans, "plan"),
            counted(self.calls, "call"),
            self.elapsed().as_secs()
        );
        for (count, what) in [
            (violations, "violation"),
            (stuck, "stuck"),
            (undecided, "undecided"),
        ] {
            if count > 0 {
                summary.push_str(&format!(", {count} {what}"));
            }
        }
        summary
    }

    /// Returns the exit code for the most severe verdict so far.
    pub(crate) fn exit_code(&self) -> ExitCode {
        match self.failed {
            // With `--endpoints`, scripts may rely on the exit code 0 after an early interrupt.
            _ if self.plans == 0 && self.has_server => ExitCode::from(5),
            [0, 0, 0] => ExitCode::SUCCESS,
            [0, 0, _] => ExitCode::from(5),
            [0, ..] => ExitCode::from(3),
            _ => ExitCode::from(1),
        }
    }
}

/// Writes `text` to a file in the report directory.
pub(crate) fn write_file(file: &Path, text: &str) -> Result<(), LiveError> {
    fs::write(file, text).map_err(|cause| LiveError::Report {
        file: file.to_owned(),
        cause,
    })
}
