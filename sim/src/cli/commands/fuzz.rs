//! The `fuzz` command: generates a random test plan from each seed and runs it.

use super::baseline::BaselineComparison;
use super::campaign::{Campaign, print_page_path};
use super::reporter::RunReporter;
use super::result_handler::FuzzResultHandler;
use super::run::print_verdict;
use super::{CommandError, ExitStatus};
use crate::cli::args::FuzzArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::etcd;
use crate::cli::interrupt::InterruptFlag;
use crate::cli::progress::print_stderr;
use crate::cli::report_directory::bug_suffix;
use crate::cli::results_file::{
    RESULTS_SUFFIX, ResultsFile, SearchEnd, SearchEvent, SearchRequest,
};
use crate::cli::seed_args::{SEEDS_MAX, SeedSequence};
use crate::cli::stored_result::StoredRunResult;
use gatehouse_sim::run::{COMMIT, RunSpec, run_each};
use std::io::Write;
use std::ops::{ControlFlow, RangeInclusive};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

impl FuzzArgs {
    fn all_seeds(&self) -> RangeInclusive<u64> {
        self.seeds.given().unwrap_or(1..=SEEDS_MAX)
    }

    fn seed_sequence(&self) -> Result<SeedSequence, CommandError> {
        if self.seeds.given().is_none() && self.minutes.is_none() {
            let problem =
                "specify the seeds (--seeds A..B or --seed N) or a time limit (--minutes M)";
            return Err(CommandError::Usage(problem.to_owned()));
        }
        Ok(SeedSequence::of(&self.all_seeds(), self.shard))
    }

    fn results_path(&self, args: &ValidatedArgs) -> PathBuf {
        let shard = self.shard.map(|shard| format!("-{shard}"));
        let shard = shard.unwrap_or_default();
        let server = etcd::file_suffix(args.simulated_etcd().as_ref());
        let bug = bug_suffix(args.bugs.first().map(|bug| bug.slug()));
        let profile = self.profile.name();
        let name = format!("fuzz-{profile}{bug}{server}{shard}{RESULTS_SUFFIX}");
        args.report.join(name)
    }

    /// Opens the file in which this `fuzz` command stores the result of each run. With `--resume`, also returns the
    /// results that the file already contains.
    ///
    /// No file is opened if the seeds are run in reverse order.
    fn open_results<W: Write>(
        &self,
        seeds: SeedSequence,
        args: &ValidatedArgs,
        report: &mut RunReporter<'_, W>,
    ) -> Result<(Option<ResultsFile>, Vec<StoredRunResult>), CommandError> {
        if (!args.bugs.is_empty() || args.backwards) && self.resume {
            let problem = "--resume cannot be used with --bug";
            return Err(CommandError::Usage(problem.to_owned()));
        }
        if args.backwards {
            return Ok((None, Vec::new()));
        }
        let path = self.results_path(args);
        if !self.resume {
            let (file, backup) = match ResultsFile::create(&path) {
                // With a planted bug, the results only feed the summary, so several commands may share the directory.
                Err(_) if !args.bugs.is_empty() => return Ok((None, Vec::new())),
                created => created?,
            };
            if let Some(backup) = backup {
                let note = format!(
                    "backed up the results of an earlier `fuzz` command to {}",
                    backup.display()
                );
                report.warn(&note, ExitStatus::Success);
            }
            return Ok((Some(file), Vec::new()));
        }
        let (file, earlier) = ResultsFile::resume(&path)?;
        let mut runs = earlier.runs;
        // The user may request fewer seeds than the earlier session ran.
        runs.truncate(seeds.count);
        if let Some(other) = runs.iter().find(|run| run.commit() != COMMIT) {
            let problem = format!(
                "{} has the results of commit {}, but this build is from commit {}: start again without --resume",
                path.display(),
                other.commit().unwrap_or("unknown"),
                COMMIT.unwrap_or("unknown")
            );
            return Err(CommandError::Usage(problem));
        }
        let etcd = args.simulated_etcd();
        if runs.iter().any(|run| run.etcd != etcd) {
            let problem = format!(
                "{} has the results of another build of etcd, or of other flags: start again without --resume",
                path.display()
            );
            return Err(CommandError::Usage(problem));
        }
        let mut indexed = runs.iter().enumerate();
        if let Some((_, other)) = indexed.find(|(index, run)| run.seed != seeds.at(*index)) {
            let problem = format!(
                "{} has the results of other seeds, such as {}: use the same seeds, or start again without --resume",
                path.display(),
                other.seed
            );
            return Err(CommandError::Usage(problem));
        }
        Ok((Some(file), runs))
    }
}

/// Runs the `fuzz` command: generates a plan from each seed and runs it. With `--shard`, only a share of the seeds is
/// run.
pub(crate) fn execute(
    session: &FuzzArgs,
    args: &ValidatedArgs,
    out: &mut impl Write,
) -> Result<ExitStatus, CommandError> {
    let (seeds, generate) = (session.seed_sequence()?, args.generator(session.profile)?);
    if seeds.count == 0 {
        // An empty shard is not an error, so a script can start all shards without counting the seeds first.
        print_stderr(
            "nothing to run: this shard is empty, because there are fewer seeds than shards",
        );
        return Ok(ExitStatus::Success);
    }
    let bugs = args.bug_runs();
    let total = seeds.count.saturating_mul(bugs.len());
    let mut report = RunReporter::new(args, total, session.minutes, out)?;
    report.expects_full_coverage = true;
    let (mut results, recorded) = session.open_results(seeds, args, &mut report)?;
    if let Some(file) = &mut results {
        let request = SearchRequest::new(session.all_seeds(), !args.bugs.is_empty());
        file.add_event(&SearchEvent::Asked(request))?;
    }
    let (has_results, done) = (results.is_some(), recorded.len());
    recorded
        .iter()
        .for_each(|run| report.add_recorded_run(&run.summary()));
    let work = |number: usize| {
        let number = done + number;
        let index = number % seeds.count;
        let index = if args.backwards {
            seeds.count - 1 - index
        } else {
            index
        };
        let seed = seeds.at(index);
        RunSpec {
            plan: Arc::new(generate(seed)),
            seed,
            options: args.options(bugs[number / seeds.count]),
        }
    };
    let interrupt = InterruptFlag::install()?;
    let is_interrupted = || interrupt.is_set();
    let mut comparison = BaselineComparison::new(args, &work, !session.no_shrink, &is_interrupted);
    let start = Instant::now();
    let is_timed_out = || session.minutes.is_some_and(|it| start.elapsed() >= it);
    let should_stop = || is_timed_out() || interrupt.is_set();
    let mut handler = FuzzResultHandler::new(session, args, results, &should_stop);
    let (mut last, mut handled, mut runs, mut is_decided) = (None, Ok(()), done, false);
    run_each(total - done, work, args.jobs, |run| {
        (last, runs) = (Some(run.seed), runs + 1);
        handled = handler.handle(&mut report, &run);
        if let (Ok(()), Some(comparison)) = (&handled, &mut comparison) {
            handled = comparison.add(&run, &mut report);
            is_decided = comparison.is_decided();
        }
        match handled.is_err() || is_decided || should_stop() {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    });
    handled?;
    let is_finished = runs == total || is_decided || is_timed_out();
    end_search(handler.results, is_finished.then_some(runs), &mut report)?;
    let outcome = comparison.map(|it| it.finish(&mut report));
    let (made, failed) = (report.count_runs(runs), report.table.failed);
    let totals = format!("{made}, {failed} not ok");
    let (outcome, exit) = (outcome.transpose()?, report.finish()?);
    if has_results {
        write_summary(args, out)?;
    }
    if let Some(outcome) = outcome {
        return Ok(outcome.print(args, out)?);
    }
    let resumable = last.filter(|_| interrupt.is_set() && has_results && args.bugs.is_empty());
    explain_resume(&recorded, resumable);
    print_verdict(exit, !args.bugs.is_empty(), &totals, args, out)
}

/// Records that the search has reached its last seed or its time limit after `finished_runs`, or else was interrupted.
fn end_search(
    results: Option<ResultsFile>,
    finished_runs: Option<usize>,
    report: &mut RunReporter<'_, impl Write>,
) -> std::io::Result<()> {
    report.is_interrupted = finished_runs.is_none();
    let end = SearchEvent::Ended(SearchEnd {
        finished_runs,
        undecided: None,
    });
    results.map_or(Ok(()), |mut file| file.add_event(&end))
}

/// Says what a resumed search has left out, and how to resume one that has stopped after the seed `last`.
fn explain_resume(recorded: &[StoredRunResult], last: Option<u64>) {
    if recorded.iter().any(|run| !run.findings.is_empty()) {
        print_stderr(
            "the findings from before --resume are not listed above; the `report` command counts all",
        );
    }
    if let Some(last) = last {
        print_stderr(&format!(
            "stopped after seed {last}; run the same command with --resume to continue"
        ));
    }
}

/// Writes the summary of all results in the report directory.
fn write_summary(args: &ValidatedArgs, out: &mut impl Write) -> std::io::Result<()> {
    let campaign = Campaign::read(&args.report).map_err(CommandError::from);
    let page = campaign.and_then(|campaign| campaign.write_pages(args));
    print_page_path(page, args, out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::args::{SimulatorArgs, SimulatorCommand};
    use clap::Parser as _;

    #[test]
    fn fuzz_command_succeeds_on_an_empty_shard_of_seeds() {
        let directory = tempfile::tempdir().unwrap();
        let report = directory.path().join("report");
        let line = "gatehouse-sim fuzz --seeds 1..3 --shard 4/4 --report";
        let line = line.split(' ').chain(report.to_str());
        let args = SimulatorArgs::try_parse_from(line).unwrap();
        let checked = ValidatedArgs::new(&args.options()).unwrap();
        let Some(SimulatorCommand::Fuzz(session)) = args.command else {
            panic!("expected the fuzz command");
        };
        let mut out = Vec::new();
        assert_eq!(
            execute(&session, &checked, &mut out).unwrap(),
            ExitStatus::Success
        );
        assert!(out.is_empty());
    }
}
