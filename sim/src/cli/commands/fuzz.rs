//! The `fuzz` command: runs plans that are generated from seeds.

use super::finds::{Finds, keep};
use super::run::Report;
use super::{Exit, Failure};
use crate::cli::args::{SEEDS_MAX, Session, Share};
use crate::cli::checked_args::CheckedArgs;
use crate::cli::interrupt::Interrupt;
use crate::cli::progress::say;
use crate::cli::results_file::{PastRun, ResultsFile};
use gatehouse::planted::Bug;
use gatehouse_sim::fuzz::{self, Profile};
use gatehouse_sim::run::{COMMIT, Work, run_each};
use std::io::Write;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

impl Session {
    /// Returns the seeds that this session runs.
    fn share(&self) -> Result<Share, Failure> {
        let seeds = match (self.seeds.given(), self.minutes) {
            (Some(seeds), _) => seeds,
            (None, Some(_)) => 1..=SEEDS_MAX,
            (None, None) => {
                let problem =
                    "say which seeds (--seeds A..B or --seed N), or for how long (--minutes M)";
                return Err(Failure::Usage(problem.to_owned()));
            }
        };
        Ok(Share::of(&seeds, self.shard))
    }

    /// Returns the path of this session's results file.
    fn results(&self, args: &CheckedArgs) -> PathBuf {
        let shard = self.shard.map(|shard| format!("-{shard}"));
        let shard = shard.unwrap_or_default();
        let name = format!("fuzz-{}{shard}.runs.jsonl", self.profile.name());
        args.report.join(name)
    }

    /// Opens the session's results file and, with `--resume`, returns the runs already in it. Sessions with a planted
    /// bug or in reverse order have no results file.
    fn begin<W: Write>(
        &self,
        share: Share,
        args: &CheckedArgs,
        report: &mut Report<'_, W>,
    ) -> Result<(Option<ResultsFile>, Vec<PastRun>), Failure> {
        if !args.bugs.is_empty() || args.backwards {
            if self.resume {
                let problem = "--resume goes on with what the server does, not with a planted bug";
                return Err(Failure::Usage(problem.to_owned()));
            }
            return Ok((None, Vec::new()));
        }
        let path = self.results(args);
        if !self.resume {
            let (file, older) = ResultsFile::begin(&path)?;
            if let Some(older) = older {
                let note = format!(
                    "the results of an earlier session are now {}",
                    older.display()
                );
                report.warn(&note, Exit::Expected);
            }
            return Ok((Some(file), Vec::new()));
        }
        let (file, mut runs) = ResultsFile::go_on(&path)?;
        // The user may request fewer seeds than the earlier session ran.
        runs.truncate(share.count);
        if let Some(other) = runs.iter().find(|run| run.commit() != COMMIT) {
            let problem = format!(
                "{} has the results of commit {}, and this is {}: begin anew without --resume",
                path.display(),
                other.commit().unwrap_or("unknown"),
                COMMIT.unwrap_or("unknown")
            );
            return Err(Failure::Usage(problem));
        }
        let mut places = runs.iter().enumerate();
        if let Some((_, other)) = places.find(|(place, run)| run.seed != share.at(*place)) {
            let problem = format!(
                "{} has the results of other seeds, such as {}: ask for the same seeds, or begin anew without --resume",
                path.display(),
                other.seed
            );
            return Err(Failure::Usage(problem));
        }
        Ok((Some(file), runs))
    }
}

/// Runs the generated plans for the given profile and seeds, or for one shard of the seeds.
///
/// # Errors
/// Returns an error if the arguments are invalid, or if stdout or the report directory cannot be written.
pub(crate) fn execute(
    session: &Session,
    args: &CheckedArgs,
    out: &mut impl Write,
) -> Result<Exit, Failure> {
    let share = session.share()?;
    if share.count == 0 {
        // An empty shard is not an error, so a script can start all shards without counting the seeds first.
        say("there are fewer seeds than shares, and none for this one: nothing to run");
        return Ok(Exit::Expected);
    }
    let bugs = args.bug_runs();
    let all = share.count.saturating_mul(bugs.len());
    let mut report = Report::new(args, all, session.minutes, out)?;
    report.wide = true;
    let (results, past) = session.begin(share, args, &mut report)?;
    let has_results = results.is_some();
    past.iter().for_each(|run| report.recall(&run.outline()));
    let done = past.len();
    let work = |number: usize| {
        let number = done + number;
        let place = number % share.count;
        let place = if args.backwards {
            share.count - 1 - place
        } else {
            place
        };
        piece(
            session.profile,
            share.at(place),
            bugs[number / share.count],
            args,
        )
    };
    let interrupt = Interrupt::watch()?;
    let start = Instant::now();
    let is_late = || {
        session
            .minutes
            .is_some_and(|longest| start.elapsed() >= longest)
    };
    let is_over = || is_late() || interrupt.came();
    let mut finds = Finds::new(session, args, results, &is_over);
    let mut last = None;
    let mut failure = None;
    run_each(all - done, work, args.jobs, |run| {
        last = Some(run.seed);
        match finds.take(&mut report, &run) {
            Ok(()) if !is_over() => ControlFlow::Continue(()),
            Ok(()) => ControlFlow::Break(()),
            Err(error) => {
                failure = Some(error);
                ControlFlow::Break(())
            }
        }
    });
    if let Some(failure) = failure {
        return Err(failure);
    }
    let exit = report.finish()?;
    if let Some(last) = last.filter(|_| interrupt.came() && has_results) {
        say(&format!(
            "ended after seed {last}; the same command with --resume goes on"
        ));
    }
    Ok(exit)
}

/// Runs the generated plan of a single seed, without a results file and without minimising it.
///
/// # Errors
/// Returns an error if stdout or the report directory cannot be written.
pub(crate) fn once(
    profile: Profile,
    seed: u64,
    args: &CheckedArgs,
    out: &mut impl Write,
) -> Result<Exit, Failure> {
    let bugs = args.bug_runs();
    let mut report = Report::new(args, bugs.len(), None, out)?;
    let mut taken = Ok(());
    let work = |number: usize| piece(profile, seed, bugs[number], args);
    run_each(bugs.len(), work, args.jobs, |run| {
        taken = keep(&mut report, &run, profile).map(|_| ());
        if taken.is_ok() {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    });
    taken?;
    report.finish()
}

fn piece(profile: Profile, seed: u64, bug: Option<Bug>, args: &CheckedArgs) -> Work {
    Work {
        plan: Arc::new(fuzz::plan(profile, seed)),
        seed,
        options: args.options(bug),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::args::{Args, Command};
    use clap::Parser as _;

    #[test]
    fn a_share_without_seeds_is_done_at_once() {
        let directory = tempfile::tempdir().unwrap();
        let report = directory.path().join("report");
        let line = "gatehouse-sim fuzz --seeds 1..3 --shard 4/4 --report";
        let line = line.split(' ').chain(report.to_str());
        let args = Args::try_parse_from(line).unwrap();
        let checked = CheckedArgs::new(&args.options()).unwrap();
        let Some(Command::Fuzz(session)) = args.command else {
            panic!("a session was typed");
        };
        let mut out = Vec::new();
        assert_eq!(
            execute(&session, &checked, &mut out).unwrap(),
            Exit::Expected
        );
        assert!(out.is_empty());
    }
}
