//! The `report` command. For a history file, it writes an HTML page. For the results of a fuzz session, it prints a
//! summary and writes a page for each kind of failure. For any other directory of histories, it prints a summary and
//! writes a page for each history.

use super::campaign::{Campaign, StoredFailure, files_with_suffix};
use super::check::{self, AnyHistory, find_histories, read_history};
use super::history_page::{write_jepsen_page, write_page};
use super::{CommandError, ExitStatus};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::options::{JepsenOptions, OutputFormat};
use crate::cli::output::{ResultsTable, json_line, print_explanation, print_race};
use crate::cli::progress::print_stderr;
use crate::cli::results_file::{RESULTS_SUFFIX, StoredRunResult};
use gatehouse_judge::assess;
use gatehouse_judge::history_file::load_history;
use gatehouse_judge::record::History;
use gatehouse_judge::summary::VerdictSummary;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_sim::report;
use serde::Serialize;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io::Write;
use std::path::Path;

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
    race: &'p [String],
    page: &'p Path,
}

/// Writes the HTML page for the history file at `path`. If `path` is a directory, summarises the results in it instead.
///
/// # Errors
/// Returns an error if the path holds neither a history nor fuzz results, or if the output cannot be written.
pub(crate) fn execute(
    path: &Path,
    jepsen: &JepsenOptions,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    if !path.is_dir() {
        report_file(path, jepsen, args, out)?;
        return Ok(ExitStatus::Success);
    }
    if !files_with_suffix(path, ".jsonl")?.is_empty() && jepsen.model.is_none() {
        return summarise_directory(path, args, out);
    }
    let files = find_histories(&[path.to_owned()]).map_err(|_| nothing_to_report(path))?;
    files.iter().try_fold(ExitStatus::Success, |exit, file| {
        Ok(exit.worse(report_file(file, jepsen, args, out)?))
    })
}

fn nothing_to_report(directory: &Path) -> CommandError {
    CommandError::Usage(format!(
        "{}: the directory contains neither `fuzz` results nor history files",
        directory.display()
    ))
}

/// Writes the page of the history in `file`, and returns the status of its verdict.
fn report_file(
    file: &Path,
    jepsen: &JepsenOptions,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    match read_history(file, jepsen)? {
        AnyHistory::Native(history) => {
            let verdict = assess(&history).verdict;
            report_history(file, &history, &verdict, args, out)?;
            // With a planted bug, a violation is the expected result.
            Ok(history
                .header
                .bug
                .map_or(ExitStatus::of(verdict.kind), |_| ExitStatus::Success))
        }
        AnyHistory::Jepsen(history) => {
            let verdict = history.judge();
            let page = write_jepsen_page(file, &history, &verdict)?;
            match args.format {
                OutputFormat::Json => json_line(
                    out,
                    &serde_json::json!({
                        "history": file.to_string_lossy(), "verdict": verdict.kind, "property": verdict.property,
                        "sentence": verdict.sentence, "page": page.to_string_lossy(),
                    }),
                )?,
                OutputFormat::Text => {
                    writeln!(
                        out,
                        "{}: {}",
                        file.display(),
                        check::jepsen::summary(&verdict)
                    )?;
                    print_explanation(out, &verdict)?;
                    writeln!(out, "page: {}", page.display())?;
                }
            }
            Ok(ExitStatus::of(verdict.kind))
        }
    }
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
    let race = report::race(history, verdict);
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
                race: &race,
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
            print_race(out, &race)?;
            if !race.is_empty() {
                writeln!(out, "    calls and faults in brief:")?;
            }
            for line in story {
                writeln!(out, "    {line}")?;
            }
            writeln!(out, "page: {}", page.display())?;
        }
    }
    Ok(())
}

/// Writes the page of each history in `directory`, and adds the runs that `campaign` lacks.
fn add_histories(
    directory: &Path,
    campaign: &mut Campaign,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<(), CommandError> {
    let known = campaign
        .runs
        .iter()
        .filter_map(|run| run.history.as_deref()?.file_name());
    let known = BTreeSet::from_iter(known.map(OsStr::to_owned));
    for file in files_with_suffix(directory, ".jsonl")? {
        if file.to_string_lossy().ends_with(RESULTS_SUFFIX) {
            continue;
        }
        let history = load_history(&file)?;
        let verdict = assess(&history).verdict;
        if verdict.kind == VerdictKind::Ok && args.format == OutputFormat::Text {
            // The details of a passing run are only shown on its page.
            let page = write_page(&file, &history, &verdict, args)?;
            writeln!(out, "page: {}", page.display())?;
        } else {
            report_history(&file, &history, &verdict, args, out)?;
        }
        if !file.file_name().is_some_and(|name| known.contains(name)) {
            let mut run = StoredRunResult::from_history(&history, verdict, file);
            // Stored histories are a sample of the runs, so their coverage says nothing.
            run.marks.clear();
            campaign.runs.push(run);
        }
    }
    Ok(())
}

/// Prints the first stored run of each group of failures.
fn report_failures(
    campaign: &Campaign,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<(), CommandError> {
    for group in campaign.failure_groups() {
        if args.format == OutputFormat::Text {
            writeln!(
                out,
                "{}: {} run(s), the first:",
                group.name,
                group.runs.len()
            )?;
        }
        if let Some(StoredFailure {
            file,
            history,
            verdict,
        }) = campaign.first_stored(&group)?
        {
            report_history(&file, &history, &verdict, args, out)?;
        }
    }
    Ok(())
}

/// Summarises the fuzz results of all shards in `directory`. If these have no run without a planted bug, it also reports
/// each stored history.
fn summarise_directory(
    directory: &Path,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let mut campaign = Campaign::read(directory)?;
    let has_clean_results = campaign.clean_runs().next().is_some();
    match has_clean_results {
        true => report_failures(&campaign, args, out)?,
        false => add_histories(directory, &mut campaign, args, out)?,
    }
    if campaign.runs.is_empty() {
        return Err(nothing_to_report(directory));
    }
    let page = campaign.write_pages(args);
    let coverage = campaign.coverage();
    let missed = coverage.iter().filter(|(_, runs)| **runs == 0);
    let missed = Vec::from_iter(missed.map(|(name, _)| name.as_str()));
    if args.format == OutputFormat::Text {
        let mut table = ResultsTable::with_cpu_time();
        campaign
            .runs
            .iter()
            .for_each(|run| table.add(&run.summary(), 1));
        table.print(out, false)?;
        if let Some(sentence) = campaign.status().empty_plans() {
            writeln!(out, "{sentence}")?;
        }
        // Unreached coverage points do not indicate a server bug, only that too little was tested.
        if !missed.is_empty() {
            writeln!(
                out,
                "coverage points that no run reached: {}\nundecided: testing was incomplete, because no run reached \
                 the situations (coverage points) listed above",
                missed.join(", ")
            )?;
        }
    } else if has_clean_results {
        json_line(
            out,
            &serde_json::json!({ "runs": campaign.runs.len(), "never_seen": missed }),
        )?;
    }
    match page {
        Ok(page) if args.format == OutputFormat::Text => {
            writeln!(out, "summary: {}", page.display())?
        }
        Ok(_) => {}
        // The results may be in a read-only directory.
        Err(error) => print_stderr(&format!("cannot write the summary page: {error}")),
    }
    Ok(match missed.is_empty() {
        true => campaign.status().exit_status(),
        false => campaign.status().exit_status().worse(ExitStatus::Undecided),
    })
}
