//! Handles each result of a fuzz session: prints it, stores it, and minimises the first few failing plans for each
//! property.

use super::run::Report;
use super::shrink::{Outcome, not_repeated, store};
use super::{Exit, Failure};
use crate::cli::args::Session;
use crate::cli::checked_args::CheckedArgs;
use crate::cli::report_directory::write_plan;
use crate::cli::results_file::ResultsFile;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::fuzz::{self, Profile};
use gatehouse_sim::run::Run;
use gatehouse_sim::shrink::{LONGEST, after, can_shrink};
use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;

/// Maximum number of failing plans per property that a fuzz session minimises. Further ones most likely show the same
/// bug.
const ALIKE_MAX: u32 = 3;

/// Handler for the results of a fuzz session.
pub(super) struct Finds<'s> {
    session: &'s Session,
    args: &'s CheckedArgs,
    results: Option<ResultsFile>,
    /// Returns whether the session should stop. Minimisation polls it too, so that the session stops promptly.
    is_over: &'s dyn Fn() -> bool,
    /// Number of failing plans seen so far for each property.
    alike: BTreeMap<Option<String>, u32>,
}

impl<'s> Finds<'s> {
    /// Creates a handler that has seen no results yet.
    pub(super) fn new(
        session: &'s Session,
        args: &'s CheckedArgs,
        results: Option<ResultsFile>,
        is_over: &'s dyn Fn() -> bool,
    ) -> Finds<'s> {
        Finds {
            session,
            args,
            results,
            is_over,
            alike: BTreeMap::new(),
        }
    }

    /// Prints and stores the result of `run`. Minimises its plan if it is one of the first failures of its property.
    ///
    /// # Errors
    /// Returns an error if stdout or the report directory cannot be written.
    pub(super) fn take<W: Write>(
        &mut self,
        report: &mut Report<'_, W>,
        run: &Run,
    ) -> Result<(), Failure> {
        let history = keep(report, run, self.session.profile)?;
        // Record the result before minimising, so that the failure is not lost and a resumed session skips this seed
        // even if minimisation goes wrong.
        if let Some(results) = &mut self.results {
            results.add(run, history.as_deref())?;
        }
        if self.session.no_shrink || run.bug.is_some() || !can_shrink(run) {
            return Ok(());
        }
        let alike = self.alike.entry(run.verdict.property.clone());
        let alike = alike.or_default();
        *alike += 1;
        if *alike > ALIKE_MAX {
            return Ok(());
        }
        let plan = fuzz::plan(self.session.profile, run.seed);
        let is_late = after(LONGEST);
        match store(&plan, run, self.args, &|| is_late() || (self.is_over)()) {
            Ok(Outcome::Stored(stored)) => report.tell(&stored.text(self.args))?,
            Ok(Outcome::NotRepeated(whole)) => {
                report.warn(&not_repeated(run, &whole), Exit::Nondeterminism);
            }
            Err(failure) => {
                let seed = run.seed;
                let note = format!("the smaller plan of seed {seed} could not be kept: {failure}");
                report.warn(&note, Exit::Expected);
            }
        }
        Ok(())
    }
}

/// Reports the result of `run` and, if it failed, writes its plan next to its history. Returns the path of the history
/// if it was stored.
///
/// # Errors
/// Returns an error if stdout or the report directory cannot be written.
pub(super) fn keep<W: Write>(
    report: &mut Report<'_, W>,
    run: &Run,
    profile: Profile,
) -> Result<Option<PathBuf>, Failure> {
    let again = format!("{} --profile {}", run.seed, profile.name());
    let history = report.take(run, &again)?;
    if run.verdict.kind != VerdictKind::Ok
        && let Some(history) = &history
    {
        write_plan(history, &fuzz::plan(profile, run.seed))?;
    }
    Ok(history)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::args::{Args, Command};
    use clap::Parser as _;
    use std::sync::Arc;

    #[test]
    fn a_find_that_does_not_repeat_is_known_and_kept_as_it_is() {
        let directory = tempfile::tempdir().unwrap();
        let line = "gatehouse-sim fuzz --seed 1 --profile disk --report";
        let line = line.split(' ').chain(directory.path().to_str());
        let args = Args::try_parse_from(line).unwrap();
        let checked = CheckedArgs::new(&args.options()).unwrap();
        let Some(Command::Fuzz(session)) = args.command else {
            panic!("a session was typed");
        };
        let plan = Arc::new(fuzz::plan(session.profile, 1));
        let mut run = gatehouse_sim::run::run(&plan, 1, &checked.options(None));
        assert_eq!(run.verdict.kind, VerdictKind::Ok, "{:?}", run.verdict);
        run.verdict.kind = VerdictKind::Violation;
        let results = directory.path().join("runs.jsonl");
        let (file, _) = ResultsFile::begin(&results).unwrap();
        let mut out = Vec::new();
        let mut report = Report::new(&checked, 1, None, &mut out).unwrap();
        let mut finds = Finds::new(&session, &checked, Some(file), &|| true);
        finds.take(&mut report, &run).unwrap();
        assert_eq!(report.finish().unwrap(), Exit::Nondeterminism);
        let past = ResultsFile::read(&results).unwrap();
        assert_eq!(past[0].verdict, VerdictKind::Violation);
        let kept = directory.path().join("fuzz-disk-1.toml");
        assert_eq!(gatehouse_sim::plan::read(&kept).unwrap(), *plan);
    }
}
