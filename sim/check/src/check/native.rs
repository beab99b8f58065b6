//! Checks histories in Gatehouse's own JSON lines format.

use super::real_cluster;
use crate::delays::{self, Delays};
use crate::options::OutputFormat;
use crate::output::{json_line, print_explanation, print_wrapped, run_name};
use crate::{CheckError, ExitStatus, delay_text};
use gatehouse_judge::history_file::HistoryError;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::History;
use gatehouse_judge::summary::VerdictSummary;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::{Effort, calls, judge, workloads};
use serde::Serialize;
use std::io::Write;
use std::path::Path;

#[derive(Serialize)]
struct HistoryVerdictJsonLine<'c> {
    scenario: &'c str,
    seed: u64,
    verdict: VerdictKind,
    property: Option<&'c str>,
    ops: usize,
    bug: Option<&'c str>,
    commit: Option<&'c str>,
    staleness_ms: u64,
    staleness_entries: u64,
    sentence: &'c str,
    calls: &'c [u64],
    explanation: &'c [String],
    delays: Delays,
}

/// Whether a file appears to be a history in Gatehouse's own format, judging by its first bytes, `bytes`. This is true
/// if the file starts like a JSON object.
pub(super) fn matches_prefix(bytes: &[u8]) -> bool {
    // Some programs write a UTF-8 byte order mark.
    let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    let mut non_blank = bytes.iter().filter(|byte| !byte.is_ascii_whitespace());
    (non_blank.next(), non_blank.next()) == (Some(&b'{'), Some(&b'"'))
}

/// Returns the error for using `--model` with a Gatehouse history.
pub(super) fn model_not_allowed_error(file: &Path) -> HistoryError {
    HistoryError::Malformed {
        file: file.to_owned(),
        line: 1,
        column: 1,
        what: "--model cannot be used with a history in Gatehouse's own JSON lines format"
            .to_owned(),
    }
}

/// Checks `history`, which was read from `file`, and prints the verdict.
pub(super) fn check(
    file: &Path,
    history: &History,
    is_only_file: bool,
    output: OutputFormat,
    out: &mut impl Write,
) -> Result<(ExitStatus, VerdictKind), CheckError> {
    if let Some(rules) = history.header.rules {
        return real_cluster::check(file, is_only_file, history, rules, output, out);
    }
    let diagnosis = judge(history, Effort::Full);
    let (verdict, staleness) = (diagnosis.verdict, diagnosis.staleness);
    let ops = calls::read(history).len() + workloads::count_calls(history);
    let header = &history.header;
    match output {
        OutputFormat::Json => json_line(
            out,
            &HistoryVerdictJsonLine {
                scenario: &header.scenario,
                seed: header.seed,
                verdict: verdict.kind,
                property: verdict.property.as_deref(),
                ops,
                bug: header.bug.as_deref(),
                commit: header.commit.as_deref(),
                staleness_ms: staleness.max_ms,
                staleness_entries: staleness.max_entries,
                sentence: &verdict.sentence,
                calls: &verdict.calls,
                explanation: &verdict.explanation,
                delays: delays::measure(history),
            },
        )?,
        OutputFormat::Text => {
            let prefix = (!is_only_file).then(|| format!("{}: ", file.display()));
            print_wrapped(
                out,
                format_args!(
                    "{}{}, {ops} calls: {}",
                    prefix.unwrap_or_default(),
                    run_name(file, header),
                    VerdictSummary::new(&verdict, history)
                ),
            )?;
            print_explanation(out, &verdict)?;
            if let (Some(bug), VerdictKind::Ok) = (&header.bug, verdict.kind) {
                writeln!(out, "this history does not show the planted bug {bug}")?;
            }
            if verdict.kind == VerdictKind::Ok && is_only_file && history.end().is_none() {
                writeln!(
                    out,
                    "not checked: the scenario's expectations, and whether the cluster recovered after the faults"
                )?;
            }
            if staleness.calls > 0 {
                writeln!(
                    out,
                    "{} serializable reads succeeded after the caller's access had been revoked; such reads came \
                     at most {} ms and {} log entries after the revocation",
                    staleness.calls, staleness.max_ms, staleness.max_entries
                )?;
            }
            if is_only_file {
                delay_text::print(out, &delays::measure(history))?;
            }
            if let Some(commit) = &header.commit {
                writeln!(out, "commit: {commit}")?;
            }
        }
    }
    // For a history with a planted bug, a violation is the expected result. A panic does not show the bug.
    let is_panic = verdict.property.as_deref() == Some(Property::Panic.id());
    let exit = match (&header.bug, verdict.kind) {
        (Some(_), VerdictKind::Violation) if !is_panic => ExitStatus::Success,
        (Some(_), VerdictKind::Ok) => ExitStatus::Violation,
        (_, kind) => ExitStatus::of(kind),
    };
    if is_only_file && matches!(output, OutputFormat::Text) {
        let word = match (&header.bug, exit) {
            (Some(_), ExitStatus::Success) => "planted bug found",
            (Some(_), ExitStatus::Violation) if !is_panic => "planted bug not found",
            _ => verdict.kind.word(),
        };
        writeln!(out, "{word}: {}", run_name(file, header))?;
    }
    Ok((exit, verdict.kind))
}
