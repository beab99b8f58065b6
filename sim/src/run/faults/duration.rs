//! Helpers for faults that are either undone after a duration or stay in effect.

use crate::run::cluster::SimulatedCluster;
use std::time::Duration;
use tokio::time::sleep;

/// Injects a fault on `member` by calling `begin`. If the fault has a duration, waits that long and then undoes the
/// fault by calling `end`.
pub(super) async fn on_member(
    cluster: &SimulatedCluster,
    member: u64,
    duration: Option<Duration>,
    begin: impl FnOnce(&SimulatedCluster, u64),
    end: impl FnOnce(&SimulatedCluster, u64),
) {
    begin(cluster, member);
    if wait_for_end(duration).await {
        end(cluster, member);
    }
}

/// Waits until an injected fault is due to end, and returns whether the caller should undo the fault. If `duration` is
/// set, sleeps that long and returns `true`. If it is `None`, the fault stays in effect, so the function returns
/// `false` at once.
pub(super) async fn wait_for_end(duration: Option<Duration>) -> bool {
    match duration {
        Some(duration) => {
            sleep(duration).await;
            true
        }
        None => false,
    }
}
