//! The `check` command: checks stored histories, recorded by this simulator or by Jepsen.

mod files;
mod jepsen;
mod native;
mod real_cluster;

use super::{CommandError, ExitStatus};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::options::OutputFormat;
use files::{FORMAT_PREFIX_BYTES, find_histories};
use gatehouse_judge::history_file::HistoryError;
use gatehouse_judge::input_file;
use gatehouse_judge::jepsen::DataModel;
use gatehouse_judge::verdict::VerdictKind;
use std::collections::BTreeMap;
use std::io::{self, BufReader, Read as _, Write};
use std::path::{Path, PathBuf};

/// Runs the `check` command on the histories in `paths`. Each path is a history file or a directory of such files.
///
/// `object` applies only to Jepsen histories. It selects the data model to check against, such as a register. If it is
/// `None`, the model is inferred from the calls in the history.
///
/// # Errors
/// Returns an error if a directory contains no history, if stdout cannot be written, or if there is just one history
/// and it cannot be read. With several histories, unreadable ones are reported on stderr and the rest are still
/// checked.
pub(crate) fn execute(
    paths: &[PathBuf],
    object: Option<DataModel>,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let files = find_histories(paths)?;
    if files == paths && files.len() == 1 {
        let (exit, _) = check_file(&files[0], object, true, args, out)?;
        return Ok(exit);
    }
    let mut worst = ExitStatus::Success;
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for file in &files {
        let (exit, label) = match check_file(file, object, false, args, out) {
            Ok((exit, kind)) => (exit, kind.word()),
            Err(CommandError::History(error)) => {
                // Flush so that earlier results appear before the error. A failed write to stderr cannot be reported.
                out.flush()?;
                let _ = writeln!(io::stderr(), "gatehouse-sim: {error}");
                (ExitStatus::Usage, "unreadable")
            }
            Err(other) => return Err(other),
        };
        worst = worst.worse(exit);
        *counts.entry(label).or_default() += 1;
    }
    if matches!(args.format, OutputFormat::Text) {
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
    object: Option<DataModel>,
    is_only_file: bool,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<(ExitStatus, VerdictKind), CommandError> {
    let io_error = |cause| HistoryError::Io {
        file: file.to_owned(),
        cause,
    };
    let input = input_file::open(file).map_err(io_error)?;
    // The input may be a pipe, which can be read only once, so the prefix is chained back in front of the rest.
    let mut prefix = Vec::new();
    let mut limited = (&input).take(FORMAT_PREFIX_BYTES);
    limited.read_to_end(&mut prefix).map_err(io_error)?;
    let is_native = native::matches_prefix(&prefix) && !jepsen::is_json(&prefix);
    let input = prefix.as_slice().chain(BufReader::new(input));
    match object {
        None if is_native => native::check(file, input, is_only_file, args, out),
        Some(_) if is_native && !prefix.is_empty() => {
            Err(CommandError::History(native::model_not_allowed_error(file)))
        }
        _ => jepsen::check(file, input, object, args, out),
    }
}
