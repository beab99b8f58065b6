//! The `check` command. It is that of `gatehouse-check`, and also validates the names of planted bugs.

use super::{CommandError, ExitStatus};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::options::JepsenOptions;
use gatehouse_check::check;
use gatehouse_judge::record::Header;
use gatehouse_sim::plan::check_bug_name;
use std::io::Write;
use std::path::PathBuf;

pub(crate) fn execute(
    paths: &[PathBuf],
    jepsen: &JepsenOptions,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    Ok(check::execute(
        "gatehouse-sim",
        paths,
        jepsen,
        &unknown_bug_error,
        args.format,
        out,
    )?)
}

/// Returns an error if a history's `header` names a planted bug that does not exist. The error consists of the name of
/// the header field and a message. Returns `None` if the header names a known bug or no bug.
fn unknown_bug_error(header: &Header) -> Option<(&'static str, String)> {
    Some(("bug", check_bug_name(header.bug.as_deref()?).err()?))
}
