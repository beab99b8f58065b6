//! The last phase of a run: the checker judges the complete history. It reads nothing else, so `check` and `report` repeat
//! the verdict.

use super::etcd_verdict;
use super::options::RunOptions;
use super::recorder::RunDiagnostics;
use gatehouse_judge::finding::RunFinding;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::History;
use gatehouse_judge::{RevokedAccessStats, diagnose, diagnose_briefly};
use std::thread;

/// Stack size of the checker thread. The checker's linearizability search recurses deeply.
const CHECKER_STACK: usize = 64 << 20;

/// Returns the finding that decides the run. A run on etcd can have several, which are added to `notes`.
pub(super) fn judge(
    history: &History,
    options: &RunOptions,
    notes: &mut RunDiagnostics,
) -> (RunFinding, RevokedAccessStats) {
    let checked = run_checker(|| match &options.etcd {
        Some(etcd) => (
            etcd_verdict::of_history(history, &etcd.settings.ignored, notes),
            RevokedAccessStats::default(),
        ),
        None if options.brief => diagnose_briefly(history),
        None => diagnose(history),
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
