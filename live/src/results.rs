//! Prints the results of plans and saves their histories.

use crate::args::OutputFormat;
use crate::error::LiveError;
use crate::runner::PlanResult;
use gatehouse_judge::history_file::{HistoryError, save_history};
use gatehouse_judge::summary::Summary;
use gatehouse_judge::verdict::VerdictKind;
use indicatif::{ProgressBar, ProgressStyle};
use serde::Serialize;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Refresh interval of the progress line on a terminal.
const PROGRESS_REFRESH_INTERVAL: Duration = Duration::from_millis(200);

/// Result of one plan in the JSON output.
#[derive(Serialize)]
struct JsonResult<'a> {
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
}

/// Accumulated results of the plans that have run so far.
pub(crate) struct SessionResults {
    format: OutputFormat,
    directory: PathBuf,
    progress: ProgressBar,
    start: Instant,
    plans: u64,
    calls: u64,
    /// Numbers of plans that have failed so far. The three elements count the verdicts `violation`, `stuck` and
    /// `undecided`, in that order.
    failed: [u64; 3],
}

impl SessionResults {
    /// Creates empty results. Creates `directory` immediately, so that a bad path fails before any plan runs.
    pub(crate) fn new(format: OutputFormat, directory: &Path) -> Result<SessionResults, LiveError> {
        let failed = |cause| HistoryError::Io {
            file: directory.to_owned(),
            cause,
        };
        fs::create_dir_all(directory).map_err(failed)?;
        let progress = ProgressBar::new_spinner();
        progress.set_style(
            ProgressStyle::with_template("{spinner} {msg}").expect("the template is valid"),
        );
        progress.enable_steady_tick(PROGRESS_REFRESH_INTERVAL);
        Ok(SessionResults {
            format,
            directory: directory.to_owned(),
            progress,
            start: Instant::now(),
            plans: 0,
            calls: 0,
            failed: [0; 3],
        })
    }

    /// Shows on the progress line that a plan has started.
    pub(crate) fn begin(&self, name: &str, seed: u64) {
        let message = format!("{name} {seed}; {}", self.summary());
        self.progress.set_message(message);
    }

    /// Counts and prints the result of a finished plan. Saves the plan's history if the plan failed or was the first
    /// one to run.
    pub(crate) fn add(&mut self, result: &PlanResult) -> Result<(), LiveError> {
        let (verdict, header) = (&result.verdict, &result.history.header);
        let is_saved = self.plans == 0 || verdict.kind != VerdictKind::Ok;
        self.plans += 1;
        self.calls += result.calls;
        match verdict.kind {
            VerdictKind::Ok => {}
            VerdictKind::Violation => self.failed[0] += 1,
            VerdictKind::Stuck => self.failed[1] += 1,
            VerdictKind::Undecided | VerdictKind::Nondeterminism => self.failed[2] += 1,
        }
        let file = self
            .directory
            .join(format!("{}-{}.jsonl", header.scenario, header.seed));
        if is_saved {
            save_history(&file, &result.history)?;
        }
        let mut out = io::stdout().lock();
        if self.format == OutputFormat::Json {
            let line = JsonResult {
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
            };
            serde_json::to_writer(&mut out, &line).map_err(io::Error::from)?;
            writeln!(out)?;
        } else if verdict.kind != VerdictKind::Ok {
            self.progress.suspend(|| -> io::Result<()> {
                let summary = Summary::new(verdict, &result.history);
                writeln!(out, "{} {}: {summary}", header.scenario, header.seed)?;
                for line in &verdict.explanation {
                    writeln!(out, "    {line}")?;
                }
                writeln!(out, "    history: {}", file.display())
            })?;
        }
        out.flush()?;
        Ok(())
    }

    /// Clears the progress line and, in text format, prints the summary.
    pub(crate) fn finish(&self) -> Result<(), LiveError> {
        self.progress.finish_and_clear();
        if self.format == OutputFormat::Text {
            writeln!(io::stdout(), "{}", self.summary())?;
        }
        Ok(())
    }

    fn summary(&self) -> String {
        let [violations, stuck, undecided] = self.failed;
        let ok = self.plans - violations - stuck - undecided;
        let mut summary = format!(
            "{} plans, {} calls in {} s: {ok} ok",
            self.plans,
            self.calls,
            self.start.elapsed().as_secs()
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
            [0, 0, 0] => ExitCode::SUCCESS,
            [0, 0, _] => ExitCode::from(5),
            [0, ..] => ExitCode::from(3),
            _ => ExitCode::from(1),
        }
    }
}
