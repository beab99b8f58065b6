//! Handles the result of each `fuzz` run: prints it, stores it, and minimises the first few failing plans for each
//! violated property.

use super::campaign::minimised_plan_path;
use super::reporter::RunReporter;
use super::shrink::{
    MinimisationOutcome, MinimisationSummary, not_reproduced_message, shrink_and_save,
};
use super::{CommandError, ExitStatus};
use crate::cli::args::FuzzArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::report_directory::write_plan;
use crate::cli::results_file::ResultsFile;
use gatehouse_check::file_error::with_path;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::plan::Plan;
use gatehouse_sim::run::FinishedRun;
use gatehouse_sim::run_name;
use gatehouse_sim::shrink::{LONGEST, after, can_shrink};
use std::collections::BTreeMap;
use std::io::Write;

/// Maximum number of failing plans that the `fuzz` command minimises per correctness property. If more plans violate
/// the same property, they most likely show the same bug.
const SHRINKS_PER_PROPERTY_MAX: u32 = 3;

/// Handles the result of each run of one `fuzz` command: prints it, stores it, and minimises some of the failing plans.
pub(super) struct FuzzResultHandler<'s> {
    session: &'s FuzzArgs,
    args: &'s ValidatedArgs,
    pub(super) results: Option<ResultsFile>,
    /// Returns whether fuzzing should stop. The minimiser also polls this function, so that fuzzing can stop promptly
    /// even while a failing plan is being minimised.
    should_stop: &'s dyn Fn() -> bool,
    /// Number of failing plans seen so far, by the id of the violated property.
    failures_by_property: BTreeMap<Option<String>, u32>,
}

impl<'s> FuzzResultHandler<'s> {
    /// Creates a handler that has seen no results yet.
    pub(super) fn new(
        session: &'s FuzzArgs,
        args: &'s ValidatedArgs,
        results: Option<ResultsFile>,
        should_stop: &'s dyn Fn() -> bool,
    ) -> FuzzResultHandler<'s> {
        FuzzResultHandler {
            session,
            args,
            results,
            should_stop,
            failures_by_property: BTreeMap::new(),
        }
    }

    /// Prints and stores the result of `run`. If the run failed, also minimises its plan, unless enough plans that
    /// violate the same property have been minimised already.
    pub(super) fn handle<W: Write>(
        &mut self,
        report: &mut RunReporter<'_, W>,
        run: &FinishedRun,
    ) -> Result<(), CommandError> {
        let (profile, generate) = (
            self.session.profile,
            self.args.generator(self.session.profile)?,
        );
        let name = run_name::generated(profile, run.seed);
        let history = report.add_run(run, &name)?;
        if let Some(history) = history
            .as_ref()
            .filter(|_| run.verdict.kind != VerdictKind::Ok)
        {
            write_plan(history, &generate(run.seed))?;
        }
        // Record the result before minimising, so that the failure is not lost and a resumed session skips this seed
        // even if minimisation goes wrong.
        if let Some(results) = &mut self.results {
            results.add(run, history.as_deref())?;
        }
        // With a baseline, only the new findings are shrunk, once they are known.
        if self.session.no_shrink
            || self.args.baseline.is_some()
            || run.bug.is_some()
            || !can_shrink(run)
        {
            return Ok(());
        }
        if !run.notes.failures.is_empty() {
            for failure in std::mem::take(&mut report.new_examples) {
                if (self.should_stop)() {
                    break;
                }
                let note = format!("shrinking {name} for {}", failure.signature);
                report.warn(&note, ExitStatus::Success);
                let mut run = run.clone();
                run.focus_on(&failure.signature);
                let stored = self.minimise(report, &generate(run.seed), &run)?;
                if let Some(example) =
                    stored.and_then(|stored| stored.reproduction(&run, self.args))
                {
                    report.findings.set_reproduction(&failure, example);
                }
            }
            return Ok(());
        }
        let failures = self
            .failures_by_property
            .entry(run.verdict.property.clone());
        let failures = failures.or_default();
        *failures += 1;
        if *failures <= SHRINKS_PER_PROPERTY_MAX {
            self.minimise(report, &generate(run.seed), run)?;
        }
        Ok(())
    }

    /// Minimises and saves `plan`, which has failed in `run`, and reports the outcome.
    fn minimise<W: Write>(
        &self,
        report: &mut RunReporter<'_, W>,
        plan: &Plan,
        run: &FinishedRun,
    ) -> Result<Option<MinimisationSummary>, CommandError> {
        let (name, is_timed_out) = (
            run_name::generated(self.session.profile, run.seed),
            after(LONGEST),
        );
        match shrink_and_save(plan, run, self.args, &|| {
            is_timed_out() || (self.should_stop)()
        }) {
            Ok(MinimisationOutcome::Stored(stored)) => {
                // On etcd, the table of findings names the plan.
                if run.notes.failures.is_empty() {
                    report.print_text(&stored.text(self.args))?;
                }
                let finding = run
                    .notes
                    .failures
                    .first()
                    .map(|failure| failure.signature.as_str());
                let copy =
                    minimised_plan_path(&self.args.report, (&run.scenario, run.seed), finding);
                std::fs::copy(&stored.plan, &copy).map_err(with_path(&copy))?;
                return Ok(Some(*stored));
            }
            Ok(MinimisationOutcome::NotReproduced(plan_file)) => {
                report.warn(
                    &not_reproduced_message(&name, &plan_file),
                    ExitStatus::Nondeterminism,
                );
            }
            Err(failure) => {
                let note = format!("cannot save the minimised plan of {name}: {failure}");
                report.warn(&note, ExitStatus::Success);
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::args::{SimulatorArgs, SimulatorCommand};
    use clap::Parser as _;
    use std::sync::Arc;

    #[test]
    fn fuzzer_saves_the_original_plan_if_a_failure_does_not_reproduce() {
        let directory = tempfile::tempdir().unwrap();
        let line = "gatehouse-sim fuzz --seed 1 --profile disk --report";
        let line = line.split(' ').chain(directory.path().to_str());
        let args = SimulatorArgs::try_parse_from(line).unwrap();
        let checked = ValidatedArgs::new(&args.options()).unwrap();
        let Some(SimulatorCommand::Fuzz(session)) = args.command else {
            panic!("expected the fuzz command");
        };
        let plan = Arc::new(gatehouse_sim::fuzz::plan(session.profile, 1));
        let mut run = gatehouse_sim::run::run(&plan, 1, &checked.options(None));
        assert_eq!(run.verdict.kind, VerdictKind::Ok, "{:?}", run.verdict);
        run.verdict.kind = VerdictKind::Violation;
        let results = directory.path().join("runs.jsonl");
        let (file, _) = ResultsFile::create(&results).unwrap();
        let mut out = Vec::new();
        let mut report = RunReporter::new(&checked, 1, None, &mut out).unwrap();
        let mut handler = FuzzResultHandler::new(&session, &checked, Some(file), &|| true);
        handler.handle(&mut report, &run).unwrap();
        assert_eq!(report.finish().unwrap(), ExitStatus::Nondeterminism);
        let recorded = ResultsFile::read(&results).unwrap().runs;
        assert_eq!(recorded[0].verdict, VerdictKind::Violation);
        let plan_file = directory.path().join("fuzz-disk-1.toml");
        assert_eq!(gatehouse_sim::plan::read(&plan_file).unwrap(), *plan);
    }
}
