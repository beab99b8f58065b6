//! Checks histories of other systems that were recorded by Jepsen.

use crate::options::{JepsenOptions, OutputFormat};
use crate::output::{json_line, print_explanation};
use crate::{CheckError, ExitStatus};
use gatehouse_judge::abbreviate::abbreviated;
use gatehouse_judge::jepsen::JepsenHistory;
use gatehouse_judge::record::{Header, History};
use gatehouse_judge::summary::VerdictSummary;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use serde::Serialize;
use std::io::Write;
use std::path::Path;

#[derive(Serialize)]
struct JepsenVerdictJsonLine<'l> {
    history: &'l str,
    format: &'l str,
    model: &'l str,
    verdict: VerdictKind,
    property: Option<&'l str>,
    ops: usize,
    sentence: &'l str,
    calls: &'l [u64],
    explanation: &'l [String],
}

/// Whether a file that begins with `prefix` holds Jepsen's events as JSON.
pub(super) fn is_json(prefix: &[u8]) -> bool {
    let prefix = String::from_utf8_lossy(prefix);
    let first_line = prefix.trim_start().lines().next().unwrap_or_default();
    !first_line.contains("gatehouse-history")
        && prefix.contains("\"process\"")
        && prefix.contains("\"type\"")
}

/// Returns the summary of a verdict. Its explanation lists the calls, so the summary needs no history to describe them.
pub(crate) fn summary(verdict: &Verdict) -> String {
    let no_calls = History {
        header: Header::new("", 0),
        events: Vec::new(),
    };
    abbreviated(&VerdictSummary::new(verdict, &no_calls).to_string())
}

/// Checks `recording`, which was read from `file`, and prints the verdict.
pub(super) fn check(
    file: &Path,
    recording: &JepsenHistory,
    options: &JepsenOptions,
    output: OutputFormat,
    out: &mut impl Write,
) -> Result<(ExitStatus, VerdictKind), CheckError> {
    let verdict = recording.judge();
    let (format, model) = (recording.format.name(), recording.model.name());
    let (file, ops) = (file.display().to_string(), recording.len());
    match output {
        OutputFormat::Json => json_line(
            out,
            &JepsenVerdictJsonLine {
                history: &file,
                format,
                model,
                verdict: verdict.kind,
                property: verdict.property.as_deref(),
                ops,
                sentence: &verdict.sentence,
                calls: &verdict.calls,
                explanation: &verdict.explanation,
            },
        )?,
        OutputFormat::Text => {
            let guessed = if options.model.is_none() {
                "detected as"
            } else {
                "as"
            };
            let (level, summary) = (options.level(), summary(&verdict));
            writeln!(
                out,
                "{file}: {format}, {guessed} {model}{level}, {ops} calls: {summary}"
            )?;
            print_explanation(out, &verdict)?;
        }
    }
    Ok((ExitStatus::of(verdict.kind), verdict.kind))
}
