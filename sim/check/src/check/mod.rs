//! The `check` command: checks stored histories, recorded by the simulator or by Jepsen.

mod files;
mod input;
mod jepsen;
mod native;
mod real_cluster;

use crate::jepsen::JepsenHistory;
use crate::options::{JepsenOptions, OutputFormat};
use crate::{CheckError, ExitStatus};
pub(crate) use files::names;
pub use files::{RESULTS_SUFFIX, find_histories};
use gatehouse_judge::history_file::{HeaderCheck, HistoryError, load_history_from};
use gatehouse_judge::record::{FORMAT, History};
use gatehouse_judge::verdict::VerdictKind;
use input::Input;
pub(crate) use input::is_stdin;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Runs the `check` command on the histories in `paths`. Each path is a history file or a directory of such files.
///
/// # Errors
/// Returns an error if a directory contains no history, if stdout cannot be written, or if there is just one history
/// and it cannot be read. With several histories, unreadable ones are reported on stderr and the rest are still
/// checked.
pub fn execute(
    program: &str,
    paths: &[PathBuf],
    jepsen: &JepsenOptions,
    check_header: HeaderCheck<'_>,
    output: OutputFormat,
    out: &mut impl Write,
) -> Result<ExitStatus, CheckError> {
    let files = find_histories(paths)?;
    if jepsen.merge {
        let history = read_merged(&files, jepsen)?;
        return Ok(jepsen::check(&names(&files), &history, jepsen, output, out)?.0);
    }
    if files == paths && files.len() == 1 {
        let (exit, _) = check_file(&files[0], jepsen, check_header, true, output, out)?;
        return Ok(exit);
    }
    let mut worst = ExitStatus::Success;
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for file in &files {
        let (exit, label) = match check_file(file, jepsen, check_header, false, output, out) {
            Ok((exit, kind)) => (exit, kind.word()),
            Err(CheckError::History(error)) => {
                // Flush so that earlier results appear before the error. A failed write to stderr cannot be reported.
                out.flush()?;
                let _ = writeln!(io::stderr(), "{program}: {error}");
                match error {
                    HistoryError::Empty { .. } => (ExitStatus::Usage, "empty"),
                    _ => (ExitStatus::Usage, "unreadable"),
                }
            }
            Err(other) => return Err(other),
        };
        worst = worst.worse(exit);
        *counts.entry(label).or_default() += 1;
    }
    if matches!(output, OutputFormat::Text) {
        let counts: Vec<String> = counts
            .iter()
            .map(|(label, n)| format!("{n} {label}"))
            .collect();
        let noun = if files.len() == 1 {
            "history"
        } else {
            "histories"
        };
        writeln!(out, "{} {noun}: {}", files.len(), counts.join(", "))?;
    }
    Ok(worst)
}

/// Checks one history file, and returns the exit status and the verdict for it. `is_only_file` says whether the command
/// checks no other file. In that case the output has more detail and omits the file name.
fn check_file(
    file: &Path,
    jepsen: &JepsenOptions,
    check_header: HeaderCheck<'_>,
    is_only_file: bool,
    output: OutputFormat,
    out: &mut impl Write,
) -> Result<(ExitStatus, VerdictKind), CheckError> {
    match read_history(file, jepsen, check_header)? {
        AnyHistory::Native(history) => native::check(file, &history, is_only_file, output, out),
        AnyHistory::Jepsen(history) => {
            jepsen::check(&file.to_string_lossy(), &history, jepsen, output, out)
        }
    }
}

/// A history in Gatehouse's own format or in one of Jepsen's.
pub enum AnyHistory {
    /// Recorded by the simulator or by `gatehouse-live`.
    Native(Box<History>),
    /// Recorded by any other program.
    Jepsen(JepsenHistory),
}

pub(crate) fn read_merged(
    files: &[PathBuf],
    options: &JepsenOptions,
) -> Result<JepsenHistory, CheckError> {
    let mut inputs = Vec::new();
    for file in files {
        inputs.push((file.as_path(), Input::open(file)?.reader));
    }
    Ok(JepsenHistory::read_merged(
        inputs,
        &options.check_options(),
    )?)
}

/// Reads `file` in whichever format it has.
pub fn read_history(
    file: &Path,
    options: &JepsenOptions,
    check_header: HeaderCheck<'_>,
) -> Result<AnyHistory, CheckError> {
    if options.merge {
        let what = "--merge works with `check` and with `gatehouse-check report`";
        return Err(CheckError::Usage(what.to_owned()));
    }
    let Input {
        prefix,
        reader: input,
    } = Input::open(file)?;
    if prefix.is_empty() {
        let file = file.to_owned();
        return Err(HistoryError::Empty { file }.into());
    }
    let is_native = native::matches_prefix(&prefix) && !jepsen::is_json(&prefix);
    if is_native && files::is_robustness_file(file) {
        return Err(files::robustness_error(file).into());
    }
    // JSON that resembles a call, or is read with --model, gets an error that names the field that it lacks.
    let has = |text: &str| String::from_utf8_lossy(&prefix).contains(text);
    let has_header = has(FORMAT);
    let is_native = is_native && (has_header || !has("\"f\":") && !has("\"resource\":"));
    match (options.model, options.first_flag()) {
        (None, None) if is_native => Ok(AnyHistory::Native(Box::new(load_history_from(
            file,
            input,
            check_header,
        )?))),
        (Some(_), _) if is_native && has_header => {
            Err(native::model_not_allowed_error(file).into())
        }
        (None, Some(flag)) if is_native => Err(CheckError::Usage(format!(
            "{}: {flag} applies only to Jepsen histories",
            file.display()
        ))),
        _ => Ok(AnyHistory::Jepsen(JepsenHistory::read_with_options(
            file,
            input,
            &options.check_options(),
        )?)),
    }
}
