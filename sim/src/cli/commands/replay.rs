//! The `replay` command: repeats one run, optionally with a log that has virtual timestamps.

use super::selected::{Selected, selected};
use super::{Exit, Failure, fuzz, run};
use crate::cli::args::{Seeds, Selection};
use crate::cli::checked_args::CheckedArgs;
use std::io::Write;

/// Log filter for `replay --verbose`, used if no log level is set.
const VERBOSE: &str = "warn,gatehouse=debug,gatehouse_sim=debug";

/// Repeats the selected run and prints its details.
///
/// # Errors
/// Returns an error if the arguments are invalid or the output cannot be written.
pub(crate) fn execute(
    what: &Selection,
    verbose: bool,
    mut args: CheckedArgs,
    out: &mut impl Write,
) -> Result<Exit, Failure> {
    if verbose && args.log.is_none() {
        args.log = Some(VERBOSE.to_owned());
    }
    args.details = true;
    // The logs of parallel runs would interleave on stderr.
    args.jobs = 1;
    match selected(what)? {
        Selected::Scenarios(scenarios, seed) => {
            let asked = Seeds { seed, seeds: None };
            run::execute_on(&scenarios, &asked, &args, out)
        }
        Selected::Drawn(profile, seed) => fuzz::once(profile, seed, &args, out),
    }
}
