//! Minimises a failing list of steps. Chunks of earlier steps are removed, and the rest is replayed on fresh servers. A
//! removal is kept if the servers still respond differently to the last step. The search ends when its time budget is
//! used up.

use super::run::DifferentialTestRun;
use super::step::DifferentialStep;
use crate::client::block_on;
use crate::etcd::EtcdVersion;
use std::time::{Duration, Instant};

/// Maximum time spent on shrinking a failing sequence of calls to a shorter one that still fails.
const TIME_BUDGET: Duration = Duration::from_secs(60);

/// Shrinks a failing test case by removing steps, and returns the remaining steps. The shorter test case still fails:
/// etcd and Gatehouse respond differently to its last step, and `docs/differences.md` does not list that difference.
pub(super) fn shrink(
    version: EtcdVersion,
    mut steps: Vec<DifferentialStep>,
) -> Vec<DifferentialStep> {
    let start = Instant::now();
    let mut chunk = steps.len().div_ceil(2).max(1);
    loop {
        let mut from = 0;
        // The last step is the one that differs.
        while from + 1 < steps.len() {
            if start.elapsed() > TIME_BUDGET {
                return steps;
            }
            let to = (from + chunk).min(steps.len() - 1);
            let mut candidate = steps[..from].to_vec();
            candidate.extend_from_slice(&steps[to..]);
            if last_step_differs(version, &candidate) {
                steps = candidate;
            } else {
                from = to;
            }
        }
        if chunk == 1 {
            return steps;
        }
        chunk = chunk.div_ceil(2);
    }
}

fn last_step_differs(version: EtcdVersion, steps: &[DifferentialStep]) -> bool {
    let mut run = DifferentialTestRun::start(version);
    let (last, before) = steps.split_last().expect("the list of steps is not empty");
    block_on(async {
        for step in before {
            if run.execute(step).await.is_err() {
                return false;
            }
        }
        run.execute(last).await.is_err()
    })
}
