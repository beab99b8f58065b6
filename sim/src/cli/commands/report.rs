//! The `report` command. For a history file, it writes an HTML page. For the results of a fuzz session, it prints a
//! summary and writes a page for each kind of failure. For any other directory of histories, it prints a summary and
//! writes a page for each history.

use super::{CommandError, ExitStatus};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::etcd;
use crate::cli::file_error::with_path;
use crate::cli::options::OutputFormat;
use crate::cli::output::{ResultsTable, json_line};
use crate::cli::quoting::quoted;
use crate::cli::results_file::{FuzzResultsFile, StoredRunResult, deduplicate};
use gatehouse_judge::history_file::load_history;
use gatehouse_judge::record::History;
use gatehouse_judge::summary::VerdictSummary;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_judge::{assess, live};
use gatehouse_sim::plan::scenarios;
use gatehouse_sim::report;
use serde::Serialize;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// File name suffix of fuzz results files.
const RESULTS_SUFFIX: &str = ".runs.jsonl";

/// JSON output line for one HTML page.
#[derive(Serialize)]
struct ReportCommandJsonOutput<'p> {
    scenario: &'p str,
    seed: u64,
    verdict: VerdictKind,
    property: Option<&'p str>,
    bug: Option<&'p str>,
    sentence: &'p str,
    story: &'p [String],
    page: &'p Path,
}

/// Writes the HTML page for the history file at `path`. If `path` is a directory, summarises the results in it instead.
///
/// # Errors
/// Returns an error if the path holds neither a history nor fuzz results, or if the output cannot be written.
pub(crate) fn execute(
    path: &Path,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    if path.is_dir() {
        return summarise_directory(path, args, out);
    }
    let history = load_history(path)?;
    let verdict = assess(&history).verdict;
    report_history(path, &history, &verdict, args, out)?;
    Ok(ExitStatus::Success)
}

/// Writes the HTML report for a history, next to the history file. Then prints the verdict, the run's most important
/// events and the path of the report.
fn report_history(
    file: &Path,
    history: &History,
    verdict: &Verdict,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<(), CommandError> {
    let page = write_page(file, history, verdict, args)?;
    let (header, story) = (&history.header, report::story(history, verdict));
    match args.format {
        OutputFormat::Json => json_line(
            out,
            &ReportCommandJsonOutput {
                scenario: &header.scenario,
                seed: header.seed,
                verdict: verdict.kind,
                property: verdict.property.as_deref(),
                bug: header.bug.as_deref(),
                sentence: &verdict.sentence,
                story: &story,
                page: &page,
            },
        )?,
        OutputFormat::Text => {
            let summary = VerdictSummary::new(verdict, history);
            writeln!(
                out,
                "{} seed {}: {summary}",
                header.scenario,
                header.run_name()
            )?;
            for line in story {
                writeln!(out, "    {line}")?;
            }
            writeln!(out, "page: {}", page.display())?;
        }
    }
    Ok(())
}

fn write_page(
    file: &Path,
    history: &History,
    verdict: &Verdict,
    args: &ValidatedArgs,
) -> io::Result<PathBuf> {
    let page = file.with_extension("html");
    // `shrink` and `fuzz` save the plan next to the history or among the scenarios.
    let plan = std::fs::read_to_string(file.with_extension("toml")).ok();
    let plan = plan.or_else(|| scenarios::text_of(&history.header.scenario));
    let text = report::page_with_plan(
        history,
        verdict,
        &replay_commands(file, history, args),
        plan.as_deref(),
    );
    std::fs::write(&page, text).map_err(with_path(&page))?;
    Ok(page)
}

/// Returns the `replay` and `shrink` command lines for the run in `history`, which is stored in `file`.
fn replay_commands(file: &Path, history: &History, args: &ValidatedArgs) -> Vec<String> {
    let header = &history.header;
    let bug = header.bug.as_ref().map(|slug| format!(" --bug {slug}"));
    let options = bug.unwrap_or_default() + &etcd::arguments(header.etcd.as_ref());
    let plan = file.with_extension("toml");
    let plan_args = match header.scenario.strip_prefix("fuzz-") {
        Some(profile) if gatehouse_sim::fuzz::FuzzProfile::named(profile).is_some() => {
            format!("{} --profile {profile}", header.run_name())
        }
        _ if scenarios::named(&header.scenario).is_ok() => {
            format!("{} --scenario {}", header.run_name(), header.scenario)
        }
        _ if plan.is_file() => format!("{} --seed {}", quoted(&plan), header.run_name()),
        // The history records only the plan's name, so the path of any other plan is unknown.
        _ => format!("PLAN.toml --seed {}", header.run_name()),
    };
    ["replay", "shrink"]
        .map(|command| format!("{} {command} {plan_args}{options}", args.program))
        .into()
}

/// Summarises the histories in a directory that has no fuzz results, and writes a page for each.
fn summarise_histories(
    directory: &Path,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let files = files_with_suffix(directory, ".jsonl")?;
    if files.is_empty() {
        let problem = format!(
            "{}: the directory contains neither `fuzz` results nor history files",
            directory.display()
        );
        return Err(CommandError::Usage(problem));
    }
    let mut table = ResultsTable::with_cpu_time();
    let mut exit = ExitStatus::Success;
    for file in files {
        let history = load_history(&file)?;
        let verdict = assess(&history).verdict;
        if verdict.kind == VerdictKind::Ok && args.format == OutputFormat::Text {
            // The details of a passing run are only shown on its page.
            let page = write_page(&file, &history, &verdict, args)?;
            writeln!(out, "page: {}", page.display())?;
        } else {
            report_history(&file, &history, &verdict, args, out)?;
        }
        // With a planted bug, a violation is the expected result.
        if history.header.bug.is_none() {
            exit = exit.worse(ExitStatus::of(verdict.kind));
        }
        table.add(
            &StoredRunResult::from_history(&history, verdict, file).summary(),
            1,
        );
    }
    if args.format == OutputFormat::Text {
        table.print(out, false)?;
    }
    Ok(exit)
}

/// Summarises the fuzz results of all shards in `directory`, or its histories if it has no fuzz results.
fn summarise_directory(
    directory: &Path,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let mut runs = Vec::new();
    for file in files_with_suffix(directory, RESULTS_SUFFIX)? {
        runs.extend(FuzzResultsFile::read(&file)?);
    }
    if runs.is_empty() {
        return summarise_histories(directory, args, out);
    }
    // The same seeds may have been run both with and without sharding.
    deduplicate(&mut runs);
    let mut table = ResultsTable::with_cpu_time();
    let mut exit = ExitStatus::Success;
    let mut failures_by_kind: BTreeMap<String, Vec<&StoredRunResult>> = BTreeMap::new();
    for run in &runs {
        table.add(&run.summary(), 1);
        exit = exit.worse(ExitStatus::of(run.verdict));
        for signature in &run.findings {
            failures_by_kind
                .entry(signature.clone())
                .or_default()
                .push(run);
        }
        if run.verdict != VerdictKind::Ok && run.findings.is_empty() {
            let verdict = run.verdict();
            let kind = verdict.property.as_deref().unwrap_or_default();
            let kind = format!("{} {kind}", verdict.kind.word());
            failures_by_kind.entry(kind).or_default().push(run);
        }
    }
    for (kind, runs) in &failures_by_kind {
        if args.format == OutputFormat::Text {
            writeln!(out, "{kind}: {} run(s), the first:", runs.len())?;
        }
        report_first_stored(directory, kind, runs, args, out)?;
    }
    let missed = table.missed();
    match args.format {
        OutputFormat::Text => table.print(out, true)?,
        OutputFormat::Json => json_line(
            out,
            &serde_json::json!({ "runs": runs.len(), "never_seen": missed }),
        )?,
    }
    // Unreached coverage points do not indicate a server bug, only that too little was tested.
    if !missed.is_empty() && args.format == OutputFormat::Text {
        writeln!(
            out,
            "undecided: testing was incomplete, because no run reached the situations (coverage points) listed above"
        )?;
    }
    Ok(if missed.is_empty() {
        exit
    } else {
        exit.worse(ExitStatus::Undecided)
    })
}

/// Finds the first run in `runs` whose history file exists in `directory`, and writes the HTML report for that run.
/// On etcd, `kind` is the signature of the finding that the report shows.
fn report_first_stored(
    directory: &Path,
    kind: &str,
    runs: &[&StoredRunResult],
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<(), CommandError> {
    for run in runs {
        // Use only the file name, because the results may have been moved.
        let name = run.history.as_deref().and_then(Path::file_name);
        let Some(file) = name
            .map(|name| directory.join(name))
            .filter(|file| file.is_file())
        else {
            continue;
        };
        let history = load_history(&file)?;
        let findings = history
            .header
            .rules
            .map(|rules| live::check(&history, rules).findings);
        let finding = findings
            .into_iter()
            .flatten()
            .find(|finding| finding.signature == kind);
        let verdict = finding.map_or_else(|| run.verdict(), |finding| finding.verdict);
        return report_history(&file, &history, &verdict, args, out);
    }
    Ok(())
}

/// Returns the files in `directory` whose names end with `suffix`, sorted by name.
fn files_with_suffix(directory: &Path, suffix: &str) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let file = entry?.path();
        if file.to_string_lossy().ends_with(suffix) {
            files.push(file);
        }
    }
    files.sort();
    Ok(files)
}
