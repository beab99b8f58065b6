//! The last phase of a run: ends the history with the simulator's own finding, and has the checker judge it. The verdict
//! follows from the history alone, so `check` and `report` repeat it.

use super::options::RunOptions;
use super::recorder::RecordedRun;
use super::{etcd_verdict, exercised, expectations};
use gatehouse_clients::plan::Plan;
use gatehouse_judge::finding::RunFinding;
use gatehouse_judge::marks::{self, CoverageCounts};
use gatehouse_judge::property::Property;
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::{RevokedAccessStats, diagnose, diagnose_briefly};
use std::thread;

/// Stack size of the checker thread. The checker's linearizability search recurses deeply.
const CHECKER_STACK: usize = 64 << 20;

/// Returns the finding that decides the run. Also completes `history`, the notes in `record` and `marks`.
pub(super) fn judge(
    plan: &Plan,
    options: &RunOptions,
    history: &mut History,
    record: &mut RecordedRun,
    marks: &mut CoverageCounts,
) -> (RunFinding, RevokedAccessStats) {
    let (notes, probed) = (&mut record.collector.notes, &record.finding);
    // A scenario's expectations describe a run without any other failure.
    let ending = |history: &History, marks: &CoverageCounts| {
        let failure = Some(probed.clone()).filter(|it| !it.is_ok());
        let step = record
            .unmet_expectation
            .clone()
            .filter(|_| !options.general);
        let of_run = || expectations::check(plan, options.general, history, marks);
        failure.or(step).or_else(of_run).unwrap_or_default()
    };
    if let Some(etcd) = &options.etcd {
        // The coverage points and delay windows are places in Gatehouse.
        marks.clear();
        history.finish(ending(history, marks));
        let check = || etcd_verdict::of_history(history, &etcd.settings.ignored);
        (notes.failures, notes.other_failure) =
            run_checker(check).unwrap_or_else(|failed| (Vec::new(), Some(failed.verdict)));
        let worst = notes.failures.first().map(|failure| &failure.verdict);
        let verdict = worst.or(notes.other_failure.as_ref()).cloned();
        return (
            verdict.map(RunFinding::from).unwrap_or_default(),
            RevokedAccessStats::default(),
        );
    }
    let length = history.events.len();
    history.finish(probed.clone());
    marks.extend(marks::count(history));
    notes.exercised = exercised::exercised(plan, history, marks);
    let check = if options.brief {
        diagnose_briefly
    } else {
        diagnose
    };
    let (mut finding, staleness) = run_checker(|| check(history))
        .unwrap_or_else(|failed| (failed, RevokedAccessStats::default()));
    if finding.verdict.kind != VerdictKind::Violation {
        let ending = ending(history, marks);
        history.events.truncate(length);
        history.finish(ending.clone());
        finding = finding.or(ending);
    }
    (finding, staleness)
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
