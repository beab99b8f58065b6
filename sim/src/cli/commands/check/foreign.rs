//! Checks histories of other systems that were recorded by Jepsen.

use crate::cli::checked_args::CheckedArgs;
use crate::cli::commands::{Exit, Failure};
use crate::cli::options::Format;
use crate::cli::output::{explain, json_line};
use gatehouse_judge::jepsen::{Object, Recording};
use gatehouse_judge::verdict::VerdictKind;
use serde::Serialize;
use std::io::{Read, Write};
use std::path::Path;

/// JSON output line for one checked Jepsen history.
#[derive(Serialize)]
struct Line<'l> {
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

/// Checks the Jepsen history in `input`, which was opened from `file`, and prints the verdict.
pub(super) fn judge(
    file: &Path,
    input: impl Read,
    object: Option<Object>,
    args: &CheckedArgs,
    out: &mut impl Write,
) -> Result<(Exit, VerdictKind), Failure> {
    let recording = Recording::read(file, input, object)?;
    let verdict = recording.judge();
    let (format, model) = (recording.format.name(), recording.object.name());
    let (file, ops) = (file.display().to_string(), recording.len());
    match args.format {
        Format::Json => json_line(
            out,
            &Line {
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
        Format::Text => {
            let guessed = if object.is_none() { "taken for" } else { "as" };
            let verdict_line = verdict.to_string();
            writeln!(
                out,
                "{file}: {format}, {guessed} {model}, {ops} calls: {verdict_line}"
            )?;
            explain(out, &verdict)?;
        }
    }
    Ok((Exit::of(verdict.kind), verdict.kind))
}
