//! The `check` command: checks stored histories, recorded by this simulator or by Jepsen.

mod files;
mod foreign;
mod own;

use super::{Exit, Failure};
use crate::cli::checked_args::CheckedArgs;
use crate::cli::options::Format;
use files::histories;
use gatehouse_judge::history_file::HistoryError;
use gatehouse_judge::input_file;
use gatehouse_judge::jepsen::Object;
use gatehouse_judge::verdict::VerdictKind;
use std::collections::BTreeMap;
use std::io::{self, BufReader, Read as _, Write};
use std::path::{Path, PathBuf};

/// Number of leading bytes that are read to detect a history's format.
const BEGINNING: u64 = 1 << 10;

/// Checks the histories in `paths`, which are files and directories. Jepsen histories are checked against the model
/// `object`, or against the model inferred from their calls.
///
/// # Errors
/// Returns an error if the only history cannot be read, a directory contains no history, or stdout cannot be written.
/// With several histories, unreadable ones are reported on stderr and the rest are still checked.
pub(crate) fn execute(
    paths: &[PathBuf],
    object: Option<Object>,
    args: &CheckedArgs,
    out: &mut impl Write,
) -> Result<Exit, Failure> {
    let files = histories(paths)?;
    if files == paths && files.len() == 1 {
        let (exit, _) = judge(&files[0], object, true, args, out)?;
        return Ok(exit);
    }
    let mut worst = Exit::Expected;
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for file in &files {
        let (exit, said) = match judge(file, object, false, args, out) {
            Ok((exit, kind)) => (exit, kind.word()),
            Err(Failure::History(error)) => {
                // Flush so that earlier results appear before the error. A failed write to stderr cannot be reported.
                out.flush()?;
                let _ = writeln!(io::stderr(), "gatehouse-sim: {error}");
                (Exit::Usage, "unreadable")
            }
            Err(other) => return Err(other),
        };
        worst = worst.worse(exit);
        *counts.entry(said).or_default() += 1;
    }
    if matches!(args.format, Format::Text) {
        let counts: Vec<String> = counts
            .iter()
            .map(|(said, n)| format!("{n} {said}"))
            .collect();
        writeln!(out, "{} histories: {}", files.len(), counts.join(", "))?;
    }
    Ok(worst)
}

/// Checks one history and returns its exit status and verdict. If it is the only history (`is_alone`), the output has
/// more detail and omits the file name.
fn judge(
    file: &Path,
    object: Option<Object>,
    is_alone: bool,
    args: &CheckedArgs,
    out: &mut impl Write,
) -> Result<(Exit, VerdictKind), Failure> {
    let failed = |cause| HistoryError::Io {
        file: file.to_owned(),
        cause,
    };
    let input = input_file::open(file).map_err(failed)?;
    // The input may be a pipe, which can be read only once, so the prefix is chained back in front of the rest.
    let mut beginning = Vec::new();
    let mut most = (&input).take(BEGINNING);
    most.read_to_end(&mut beginning).map_err(failed)?;
    let is_own = own::begins(&beginning);
    let input = beginning.as_slice().chain(BufReader::new(input));
    match object {
        None if is_own => own::judge(file, input, is_alone, args, out),
        Some(_) if is_own && !beginning.is_empty() => Err(Failure::History(own::no_model(file))),
        _ => foreign::judge(file, input, object, args, out),
    }
}
