//! Checks histories of other systems that were recorded by Jepsen.

use crate::jepsen::{AuthReport, JepsenHistory};
use crate::jepsen_result::JepsenResult;
use crate::options::{JepsenOptions, OutputFormat};
use crate::output::json_line;
use crate::{CheckError, ExitStatus};
use gatehouse_judge::verdict::VerdictKind;
use serde::Serialize;
use std::io::Write;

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
    #[serde(flatten)]
    auth: Option<&'l AuthReport>,
}

/// Whether a file that begins with `prefix` holds Jepsen's events, or one line for each call, as JSON.
pub(super) fn is_json(prefix: &[u8]) -> bool {
    let prefix = String::from_utf8_lossy(prefix);
    let first_line = prefix.trim_start().lines().next().unwrap_or_default();
    let has = |field: &str| prefix.contains(&format!("\"{field}\""));
    !first_line.contains("gatehouse-history")
        && (has("process") && has("type") || has("f") && has("start"))
}

/// Checks `recording`, which was read from `file`, and prints the verdict.
pub(super) fn check(
    file: &str,
    recording: &JepsenHistory,
    options: &JepsenOptions,
    output: OutputFormat,
    out: &mut impl Write,
) -> Result<(ExitStatus, VerdictKind), CheckError> {
    let result = JepsenResult::of(recording);
    let verdict = &result.verdict;
    let (format, model) = (recording.format.name(), recording.model.name());
    let ops = recording.len();
    match output {
        OutputFormat::Json => json_line(
            out,
            &JepsenVerdictJsonLine {
                history: file,
                format,
                model,
                verdict: verdict.kind,
                property: verdict.property.as_deref(),
                ops,
                sentence: &verdict.sentence,
                calls: &verdict.calls,
                explanation: &verdict.explanation,
                auth: result.auth.as_ref(),
            },
        )?,
        OutputFormat::Text => {
            let guessed = if options.model.is_none() {
                "detected as"
            } else {
                "as"
            };
            let level = options.level();
            write!(
                out,
                "{file}: {format}, {guessed} {model}{level}, {ops} calls: "
            )?;
            result.print(out)?;
        }
    }
    Ok((ExitStatus::of(verdict.kind), verdict.kind))
}
