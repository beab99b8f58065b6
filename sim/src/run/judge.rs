//! The last phase of a run: the checker judges the complete history. It reads nothing else, so `check` and `report` repeat
//! the verdict.

use super::options::RunOptions;
use super::recorder::RunDiagnostics;
use gatehouse_judge::verdict::Verdict;

use gatehouse_judge::property::Property;
use gatehouse_judge::record::History;
use gatehouse_judge::{Diagnosis, Effort, RevokedAccessStats};
use std::thread;

/// Stack size of the checker thread. The checker's linearizability search recurses deeply.
const CHECKER_STACK: usize = 64 << 20;

/// Returns the finding that decides the run. If a run on etcd has failed, also lists all its failures in `notes`.
pub(super) fn judge(
    history: &History,
    options: &RunOptions,
    notes: &mut RunDiagnostics,
) -> (Verdict, RevokedAccessStats) {
    let effort = if options.brief {
        Effort::Brief
    } else {
        Effort::Full
    };
    let found = run_checker(|| gatehouse_judge::judge(history, effort));
    (notes.failures, notes.other_failure) = (found.findings, found.other_failure);
    (notes.tolerated, notes.rules) = (found.tolerated, found.coverage);
    (found.verdict, found.staleness)
}

/// Runs `check` on a thread whose stack is large enough for the linearizability search. If it panics, the result is the
/// verdict "undecided".
fn run_checker(check: impl FnOnce() -> Diagnosis + Send) -> Diagnosis {
    let failed = |sentence: String| {
        let verdict = Verdict::undecided(Property::Judge, sentence);
        Diagnosis {
            other_failure: Some(verdict.clone()),
            verdict,
            ..Diagnosis::default()
        }
    };
    thread::scope(|scope| {
        let thread = thread::Builder::new()
            .name("judge".to_owned())
            .stack_size(CHECKER_STACK);
        match thread
            .spawn_scoped(scope, check)
            .map(|handle| handle.join())
        {
            Ok(Ok(found)) => found,
            Ok(Err(_)) => failed("the checker panicked; see stderr".to_owned()),
            Err(error) => failed(format!("cannot start the checker thread: {error}")),
        }
    })
}
