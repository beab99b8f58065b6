//! The last phase of a run: the checker judges the complete history. It reads nothing else, so `check` and `report` repeat
//! the verdict.

use super::options::RunOptions;
use super::recorder::RunDiagnostics;
use gatehouse_clients::findings::PlanFailure;
use gatehouse_judge::finding::RunFinding;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::History;
use gatehouse_judge::{Diagnosis, RevokedAccessStats};
use std::thread;

/// Stack size of the checker thread. The checker's linearizability search recurses deeply.
const CHECKER_STACK: usize = 64 << 20;

/// Returns the finding that decides the run. If a run on etcd has failed, also lists all its failures in `notes`.
pub(super) fn judge(
    history: &History,
    options: &RunOptions,
    notes: &mut RunDiagnostics,
) -> (RunFinding, RevokedAccessStats) {
    let checked = run_checker(|| {
        let found = match options.brief {
            true => Diagnosis::briefly(history),
            false => Diagnosis::of(history),
        };
        notes
            .tolerated
            .extend(found.report.iter().flat_map(|it| &it.tolerated));
        if let Some(report) = found.report.filter(|_| !found.finding.is_ok()) {
            let report = notes.report.insert(report);
            (notes.failures, notes.other_failure) = PlanFailure::of_simulated_etcd(history, report);
        }
        notes.rules = found.coverage;
        (found.finding, found.staleness)
    });
    checked.unwrap_or_else(|failed| {
        notes.other_failure = options.etcd.as_ref().map(|_| failed.verdict.clone());
        (failed, RevokedAccessStats::default())
    })
}

/// Runs `check` on a thread whose stack is large enough for the linearizability search. If it panics, the result is the
/// verdict "undecided".
fn run_checker<T: Send>(check: impl FnOnce() -> T + Send) -> Result<T, RunFinding> {
    let failed = |sentence: String| RunFinding::undecided(Property::Judge, sentence);
    thread::scope(|scope| {
        let thread = thread::Builder::new()
            .name("judge".to_owned())
            .stack_size(CHECKER_STACK);
        let handle = thread.spawn_scoped(scope, check);
        let handle =
            handle.map_err(|error| failed(format!("cannot start the checker thread: {error}")))?;
        handle
            .join()
            .map_err(|_| failed("the checker panicked; see stderr".to_owned()))
    })
}
