//! The `report` command. For a history file, it writes an HTML page. For a directory, it summarises the fuzz results and
//! the other histories in it, and writes a page for each kind of failure and for each of those histories.

use super::campaign::{
    Campaign, StoredFailure, files_with_suffix, print_page_path, result_folders,
};
use super::history_page::{StoredRun, write_page};
use super::{CommandError, ExitStatus};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::options::{JepsenOptions, OutputFormat};
use crate::cli::output::{ResultsTable, json_line, print_wrapped};
use crate::cli::progress::print_stderr;
use crate::cli::results_file::RESULTS_SUFFIX;
use crate::cli::run_log;
use crate::cli::stored_result::StoredRunResult;
use gatehouse_check::check::{AnyHistory, find_histories, read_history};
use gatehouse_check::report::report_jepsen;
use gatehouse_judge::abbreviate::abbreviated;

use gatehouse_judge::history_file::load_history;
use gatehouse_judge::record::{Header, History};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::{Diagnosis, Effort, judge, verdict_of};
use gatehouse_sim::report;
use serde::Serialize;
use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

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
    if path.is_dir() {
        return summarise_directory(path, jepsen, args, out);
    }
    match read_history(path, jepsen, &|_| None)? {
        AnyHistory::Native(history) => {
            report_history(path, &history, &judge(&history, Effort::Full), args, out)?
        }
        AnyHistory::Jepsen(history) => {
            drop(report_jepsen(path, &history, jepsen, args.format, out)?)
        }
    }
    Ok(ExitStatus::Success)
}

/// Writes the HTML report for a history, next to the history file. Then prints the verdict, the run's most important
/// events and the path of the report.
fn report_history(
    file: &Path,
    history: &History,
    checked: &Diagnosis,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<(), CommandError> {
    let verdict = &checked.verdict;
    let page = write_page(file, history, verdict, &checked.findings, args)?;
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
            StoredRun::find(file, history)
                .description(verdict, args)
                .print(out)?;
            if !race.is_empty() {
                writeln!(out, "    calls and faults in brief:")?;
            }
            for line in story {
                print_wrapped(out, format_args!("    {line}"))?;
            }
            writeln!(out, "page: {}", page.display())?;
        }
    }
    Ok(())
}

/// Writes the pages of the histories in `directory`, and adds the runs that `campaign` lacks. Beside the results of a
/// search without a planted bug, it leaves out that search's histories, of which there may be thousands.
fn add_histories(
    (directory, folders): (&Path, &[PathBuf]),
    jepsen: &JepsenOptions,
    campaign: &mut Campaign,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<(), CommandError> {
    let own = || campaign.runs.iter().filter(|run| run.folder == directory);
    let has_search = own().any(|run| run.bug.is_none());
    let has_search_passed = campaign.status().exit_status() == ExitStatus::Success;
    let known = BTreeSet::from_iter(own().filter_map(|run| run.history.clone()));
    let passed = own().filter(|run| run.bug.is_none() && run.verdict == VerdictKind::Ok);
    let passed = BTreeSet::from_iter(passed.filter_map(|run| run.history.clone()));
    let (files, has_own_files) = history_files(directory, folders)?;
    let mut latest = read_log(directory)?;
    for file in files {
        let name = file.file_name().unwrap_or_default();
        // The failing run of an edited plan may have replaced the history of a run that passed.
        let has_failed = |history| verdict_of(&history).kind != VerdictKind::Ok;
        let is_replaced = passed.contains(&file) && load_history(&file).is_ok_and(has_failed);
        let is_known = known.contains(&file) && !is_replaced;
        if name.to_string_lossy().ends_with(RESULTS_SUFFIX) || has_search && is_known {
            continue;
        }
        // This is a replay or a minimised plan of the search, or is left from an earlier search. Only a failure that
        // would otherwise go unnoticed counts.
        if has_search
            && !is_replaced
            && name.to_string_lossy().starts_with("fuzz-")
            && !(has_search_passed
                && load_history(&file).is_ok_and(|it| is_unnoticed(&it, campaign)))
        {
            if has_search_passed {
                let file = file.display();
                print_stderr(&format!("skipping {file}: the fuzz results do not list it"));
            }
            continue;
        }
        if latest.outdated.contains(name) {
            print_stderr(&format!(
                "skipping {}: its run has a later result",
                file.display()
            ));
            continue;
        }
        let mut run = match read_history(&file, jepsen, &|_| None) {
            Ok(AnyHistory::Native(history)) => {
                let checked = judge(&history, Effort::Full);
                if checked.verdict.is_ok() && args.format == OutputFormat::Text {
                    // The details of a passing run are only shown on its page.
                    let page = write_page(&file, &history, &checked.verdict, &[], args)?;
                    writeln!(out, "page: {}", page.display())?;
                } else {
                    report_history(&file, &history, &checked, args, out)?;
                }
                StoredRunResult::from_history(&history, checked.verdict, Some(file))
            }
            Ok(AnyHistory::Jepsen(history)) => {
                let verdict = report_jepsen(&file, &history, jepsen, args.format, out)?;
                let header = Header::new(file.to_string_lossy(), 0);
                let events = Vec::new();
                StoredRunResult::from_history(&History { header, events }, verdict, None)
            }
            // A report directory may also hold logs and notes.
            Err(error)
                if has_search || has_own_files && file.extension() != Some("jsonl".as_ref()) =>
            {
                print_stderr(&format!("skipping {}", abbreviated(&error.to_string())));
                // The log still has the verdict of a run whose history is damaged.
                let logged = latest.runs.iter_mut();
                logged
                    .filter(|it| it.history_name() == Some(name))
                    .for_each(|it| it.history = None);
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        // Stored histories are a sample of the runs, so their coverage says nothing.
        run.marks.clear();
        latest.complete(&mut run);
        campaign.runs.extend((!is_known).then_some(run));
    }
    latest.runs.retain(|run| run.history.is_none());
    campaign.runs.append(&mut latest.runs);
    Ok(())
}

fn read_log(directory: &Path) -> std::io::Result<run_log::LatestRuns> {
    let latest = run_log::read(directory)?;
    for (failed, later) in &latest.replaced_elsewhere {
        print_stderr(&format!(
            "a run of {later} has replaced the failure of {failed}"
        ));
    }
    Ok(latest)
}

/// Whether `history` has a failure without a planted bug, and `campaign` has no result of its run.
fn is_unnoticed(history: &History, campaign: &Campaign) -> bool {
    let header = &history.header;
    let is_listed = header.variation.is_empty()
        && (campaign.clean_runs())
            .any(|it| (&it.scenario, it.seed) == (&header.scenario, header.seed));
    !is_listed && header.bug.is_none() && verdict_of(history).is_failure()
}

/// Returns the files that may be histories, and whether `directory` itself has `.jsonl` files. The files of the other result
/// `folders` are left out.
fn history_files(directory: &Path, folders: &[PathBuf]) -> std::io::Result<(Vec<PathBuf>, bool)> {
    let mut files = files_with_suffix(directory, ".jsonl")?;
    let has_own_files = !files.is_empty();
    let owner = |file: &Path| folders.iter().rfind(|it| file.starts_with(it));
    let others = find_histories(&[directory.to_owned()]).unwrap_or_default();
    files.extend(others.into_iter().filter(|file| {
        // A folder with a run log that is none of `folders` has the canaries of the nightly run.
        let has_log = file.with_file_name(run_log::FILE).is_file();
        let is_listed = file.parent() == Some(directory) || has_log;
        owner(file).is_some_and(|it| it == directory)
            && !(is_listed && file.extension() == Some("jsonl".as_ref()))
    }));
    Ok((files, has_own_files))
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
            checked,
        }) = Campaign::first_stored(&group)?
        {
            report_history(&file, &history, &checked, args, out)?;
        }
    }
    Ok(())
}

/// Summarises the fuzz results of all shards in `directory`, and its other histories.
fn summarise_directory(
    directory: &Path,
    jepsen: &JepsenOptions,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let mut campaign = Campaign::read(directory)?;
    let has_clean_results = campaign.clean_runs().next().is_some();
    if has_clean_results {
        report_failures(&campaign, args, out)?;
    }
    let folders = result_folders(directory)?;
    for folder in &folders {
        add_histories((folder, &folders), jepsen, &mut campaign, args, out)?;
    }
    if campaign.runs.is_empty() && campaign.gaps().is_empty() {
        let problem = "the directory contains neither `fuzz` results nor history files";
        return Err(CommandError::Usage(format!(
            "{}: {problem}",
            directory.display()
        )));
    }
    let page = campaign.write_pages(args);
    let (coverage, gaps) = (campaign.coverage(), campaign.gaps());
    let missed = coverage.iter().filter(|(_, runs)| **runs == 0);
    let missed = Vec::from_iter(missed.map(|(name, _)| name.as_str()));
    if args.format == OutputFormat::Text {
        let mut table = ResultsTable::with_cpu_time();
        for run in &campaign.runs {
            let mut summary = run.summary();
            summary.wall_time = Duration::from_millis(run.cpu_ms);
            table.add(&summary, 1);
        }
        table.print(out, false)?;
        if let Some(sentence) = campaign.status().empty_plans() {
            writeln!(out, "{sentence}")?;
        }
        gaps.iter().try_for_each(|gap| writeln!(out, "{gap}"))?;
        if campaign
            .clean_runs()
            .any(|run| run.verdict != VerdictKind::Ok)
        {
            let remedy = "a failure counts until its plan, at the same path in any checkout, passes with its seed; to start \
                          afresh, delete this directory";
            print_wrapped(out, remedy)?;
        }
        if !missed.is_empty() {
            writeln!(
                out,
                "coverage points that no run reached: {}",
                missed.join(", ")
            )?;
        }
    } else if has_clean_results {
        json_line(
            out,
            &serde_json::json!({ "runs": campaign.runs.len(), "never_seen": missed, "incomplete": gaps }),
        )?;
    }
    print_page_path(page, args, out)?;
    if args.format == OutputFormat::Text {
        let is_ignored = campaign.clean_runs().next().is_none() && gaps.is_empty();
        let start = if is_ignored {
            "ok: no run without a planted bug; "
        } else {
            ""
        };
        writeln!(out, "{start}{}", campaign.verdict().1)?;
    }
    // Unreached coverage points do not indicate a server bug, only that too little was tested.
    Ok(match missed.is_empty() && gaps.is_empty() {
        true => campaign.status().exit_status(),
        false => campaign.status().exit_status().worse(ExitStatus::Undecided),
    })
}
