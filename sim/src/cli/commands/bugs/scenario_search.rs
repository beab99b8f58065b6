//! Searches for a planted bug with the scenarios written for it. All requested seeds are run, to distinguish a bug that
//! the first seed detects by luck from one that most seeds detect.

use super::row::{BugDetectionResult, is_detected_by_expected_property};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::commands::run::Work;
use crate::cli::interrupt::InterruptFlag;
use crate::cli::seed_args::SeedArgs;
use gatehouse::planted::Bug;
use gatehouse_sim::plan::scenarios::Scenario;
use gatehouse_sim::run::{FinishedRun, run_each};
use gatehouse_sim::run_name;
use std::time::Instant;

/// Tries to detect `bug` with the scenarios that were written for it. It runs each scenario with all of its seeds, and
/// continues after the first detection.
pub(super) fn search(
    bug: Bug,
    scenarios: &[Scenario],
    seed_args: &SeedArgs,
    args: &ValidatedArgs,
    interrupt: &InterruptFlag,
) -> BugDetectionResult {
    let start = Instant::now();
    let options = args.brief_options(Some(bug));
    let showing = scenarios
        .iter()
        .filter(|it| it.plan.is_expected_to_show(bug));
    let work = Work::new(showing.map(|it| (options.clone(), it)), seed_args, false);
    let mut detected = Vec::new();
    let mut false_shows = Vec::new();
    let mut found: Option<(FinishedRun, f64)> = None;
    run_each(
        work.count,
        |number| work.get(number).1,
        args.jobs,
        |run| {
            let is_detected = is_detected_by_expected_property(bug, &run);
            let (file, spec, _) = work.get(detected.len());
            let mut promised = spec
                .plan
                .shows
                .iter()
                .filter(|it| Bug::named(&it.bug).contains(&bug));
            // `shows` is a promise about the plan's first seed on Gatehouse.
            if (run.seed, args.etcd.is_none()) == (spec.plan.first_seed(), true)
                && promised.any(|it| !run.shows(bug, &it.by))
            {
                false_shows.push(run_name::of(file, &run.name()));
            }
            detected.push(is_detected);
            if found.is_none() && is_detected {
                found = Some((run, start.elapsed().as_secs_f64()));
            }
            interrupt.flow()
        },
    );
    let (found, seconds) = found.unzip();
    BugDetectionResult {
        seeds_to_find: runs_to_find(&detected),
        runs: detected.len(),
        runs_found: detected.iter().filter(|detected| **detected).count(),
        median_runs_to_find: median_runs_to_find(&detected),
        seconds_to_find: seconds,
        false_shows,
        ..BugDetectionResult::new(bug, found)
    }
}

/// Returns how many runs it took to detect a planted bug, including the run that detected it. `detected` says for each
/// run, in order, whether it detected the bug. Returns `None` if no run did.
fn runs_to_find(detected: &[bool]) -> Option<usize> {
    detected
        .iter()
        .position(|detected| *detected)
        .map(|at| at + 1)
}

fn median_runs_to_find(detected: &[bool]) -> Option<usize> {
    let from_each = (0..detected.len()).map(|from| runs_to_find(&detected[from..]));
    // A starting point with no later detection counts as infinitely long.
    let mut runs: Vec<usize> = from_each.map(|runs| runs.unwrap_or(usize::MAX)).collect();
    runs.sort_unstable();
    let median = runs.get(runs.len() / 2).copied()?;
    (median != usize::MAX).then_some(median)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_needed_to_detect_a_bug_are_reported_as_a_median() {
        assert_eq!(median_runs_to_find(&[true, true, true]), Some(1));
        // The five starting points need 3, 2, 1, 2 and 1 runs.
        assert_eq!(
            median_runs_to_find(&[false, false, true, false, true]),
            Some(2)
        );
        assert_eq!(median_runs_to_find(&[true, false, false, false]), None);
        assert_eq!(median_runs_to_find(&[]), None);
        assert_eq!(runs_to_find(&[false, true]), Some(2));
    }
}
