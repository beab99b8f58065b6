//! The `replay` command: repeats one run, optionally with a log that has virtual timestamps.

use super::selection::{SelectedPlan, select_plan};
use super::{CommandError, ExitStatus, fuzz, run};
use crate::cli::args::{PlanSelectionArgs, SeedArgs};
use crate::cli::checked_args::ValidatedArgs;
use std::io::Write;

/// Log filter for `replay --verbose`, used if no log level is set.
const VERBOSE_LOG_FILTER: &str = "warn,gatehouse=debug,gatehouse_sim=debug";

/// Repeats the selected run and prints its details.
///
/// # Errors
/// Returns an error if the arguments are invalid or the output cannot be written.
pub(crate) fn execute(
    plan_args: &PlanSelectionArgs,
    verbose: bool,
    mut args: ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    if verbose && args.log.is_none() {
        args.log = Some(VERBOSE_LOG_FILTER.to_owned());
    }
    args.details = true;
    // The logs of parallel runs would interleave on stderr.
    args.jobs = 1;
    match select_plan(plan_args)? {
        SelectedPlan::Scenarios(scenarios, seed) => {
            let seed_args = SeedArgs { seed, seeds: None };
            run::execute_on(&scenarios, &seed_args, &args, out)
        }
        SelectedPlan::Generated(profile, seed) => fuzz::run_seed(profile, seed, &args, out),
    }
}
