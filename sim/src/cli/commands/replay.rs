//! The `replay` command: repeats one run, optionally with a log that has virtual timestamps, or with the state of each
//! member at a chosen time.

use super::reporter::RunReporter;
use super::run::print_verdict;
use super::selection::select_run;
use super::{CommandError, ExitStatus};
use crate::cli::args::PlanSelectionArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::member_states;
use gatehouse_judge::verdict::Verdict;
use gatehouse_sim::run::{Goal, test};
use std::io::Write;
use std::time::Duration;

/// Log filter for `replay --verbose`, used if no log level is set.
const VERBOSE_LOG_FILTER: &str = "warn,gatehouse=debug,gatehouse_sim=debug";

/// Repeats the selected run and prints its details. With `until`, also prints each member's state at that time.
pub(crate) fn execute(
    plan_args: &PlanSelectionArgs,
    verbose: bool,
    until: Option<Duration>,
    stored_failure: Option<&Verdict>,
    mut args: ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    if verbose && args.log.is_none() {
        args.log = Some(VERBOSE_LOG_FILTER.to_owned());
    }
    if until.is_some() && args.etcd.is_some() {
        return Err(CommandError::Usage(
            "--until cannot be used with a run on etcd".to_owned(),
        ));
    }
    (args.details, args.verbose) = (true, verbose);
    args.jobs = 1;
    let selected = select_run(plan_args, &args)?;
    let bugs = args.bug_runs();
    let mut report = RunReporter::new(&args, bugs.len(), None, out)?;
    let mut name = String::new();
    for bug in bugs {
        let mut spec = selected.spec(&args, bug);
        spec.options.inspect_at = until;
        let mut run = test(&spec, &selected.own_seeds());
        let mismatch = args.plan_mismatch.as_deref();
        run.set_undecided(Goal::verdict(mismatch.map(|it| (Goal::RequestedRuns, it))));
        name = selected.name(&run.name());
        report.add_run(&run, &name)?;
        if let Some(stored) = stored_failure {
            let is_same = |it: &Verdict| (it.kind, &it.property) == (stored.kind, &stored.property);
            let result = match is_same(&run.verdict) || run.notes.failures.iter().any(is_same) {
                true => "repeated",
                false => {
                    "did not repeat; its history is kept. One run does not confirm a fix, so try other seeds too"
                }
            };
            let (kind, property) = (
                stored.kind.word(),
                stored.property.as_deref().unwrap_or_default(),
            );
            report.warn(
                &format!("the stored failure ({kind} {property}) {result}"),
                ExitStatus::Success,
            );
        }
        if let Some(until) = until {
            report.print_text(&member_states::text(&spec.plan, &run, until))?;
        }
    }
    let has_bug = !report.found_bugs.is_empty();
    print_verdict(report.finish()?, has_bug, &name, &args, out)
}
