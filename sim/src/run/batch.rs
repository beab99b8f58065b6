//! Executes a batch of runs in parallel and delivers the results in the requested order. Each run has its own thread,
//! so the degree of parallelism affects only the elapsed time, never a result.

use super::finished::FinishedRun;
use super::options::RunOptions;
use super::single_run::run;
use gatehouse_plans::plan::Plan;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};

/// Plan, seed and options of one run in a batch.
#[derive(Clone)]
pub struct RunSpec {
    /// Scenario or generated plan to run.
    pub plan: Arc<Plan>,
    /// Seed from which all random choices of the run are derived.
    pub seed: u64,
    /// Options of the run: the planted bug to enable, the logging, and the checks to make.
    pub options: RunOptions,
}

/// Executes the runs in `work`, with up to `jobs` of them in parallel. Calls `each` with every result, in the order of
/// `work`, and stops when `each` returns `Break`.
pub fn run_all(work: &[RunSpec], jobs: usize, each: impl FnMut(FinishedRun) -> ControlFlow<()>) {
    run_each(work.len(), |number| work[number].clone(), jobs, each);
}

/// Executes `count` simulation runs, up to `jobs` of them in parallel, and passes each result to `each`.
///
/// Unlike `run_all`, it takes no prepared list of runs. It calls `work` with an index from `0..count` whenever it needs
/// the next run.
pub fn run_each(
    count: usize,
    work: impl Fn(usize) -> RunSpec + Sync,
    jobs: usize,
    mut each: impl FnMut(FinishedRun) -> ControlFlow<()>,
) {
    let next = AtomicUsize::new(0);
    let stop = AtomicBool::new(false);
    // The channel is bounded so that workers cannot get far ahead of the consumer, since each result holds a whole
    // history.
    let (done, results) = mpsc::sync_channel(2 * jobs.max(1));
    std::thread::scope(|scope| {
        for _ in 0..jobs.clamp(1, count.max(1)) {
            let (next, stop, work, done) = (&next, &stop, &work, done.clone());
            scope.spawn(move || {
                while !stop.load(Ordering::Relaxed) {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= count {
                        break;
                    }
                    let spec = work(number);
                    let result = run(&spec.plan, spec.seed, &spec.options);
                    if done.send((number, result)).is_err() {
                        break;
                    }
                }
            });
        }
        drop(done);
        let mut waiting = BTreeMap::new();
        let mut next_to_deliver = 0;
        // The loop owns the receiver, so an early return drops it and unblocks workers that are waiting to send.
        for (number, result) in results {
            waiting.insert(number, result);
            while let Some(result) = waiting.remove(&next_to_deliver) {
                next_to_deliver += 1;
                if each(result).is_break() {
                    stop.store(true, Ordering::Relaxed);
                    return;
                }
            }
        }
    });
}
