//! Searches for a planted bug in the slice of the matrix, until a cell detects it.

use super::row::{BugDetectionResult, is_detected_by_expected_property};
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::interrupt::InterruptFlag;
use gatehouse::planted::Bug;
use gatehouse_sim::matrix::Cell;
use gatehouse_sim::run::{RunSpec, run_each};
use std::ops::ControlFlow;
use std::time::Instant;

pub(super) fn search(
    bug: Bug,
    (cells, seed): (&[Cell], u64),
    args: &ValidatedArgs,
    interrupt: &InterruptFlag,
) -> BugDetectionResult {
    let (start, mut runs, mut found) = (Instant::now(), 0, None);
    let work = |number: usize| RunSpec {
        plan: cells[number].plan().into(),
        seed,
        options: args.brief_options(Some(bug)),
    };
    run_each(cells.len(), work, args.jobs, |run| {
        runs += 1;
        if is_detected_by_expected_property(bug, &run) {
            found = Some(run);
            return ControlFlow::Break(());
        }
        interrupt.flow()
    });
    BugDetectionResult {
        runs,
        runs_found: usize::from(found.is_some()),
        seeds_to_find: found.is_some().then_some(runs),
        seconds_to_find: found.is_some().then(|| start.elapsed().as_secs_f64()),
        again: found.as_ref().map(|run| format!("{}:{seed}", run.scenario)),
        ..BugDetectionResult::new(bug, found)
    }
}
