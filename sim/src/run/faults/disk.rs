//! Injects disk faults. When a fault ends, it is undone and a member that stopped because of it is rebooted.

use super::duration::{on_member, wait_for_end};
use crate::run::cluster::{SimulatedCluster, latency_range};
use gatehouse::platform;
use gatehouse_clients::plan::{DiskOperation, FaultKind};
use gatehouse_clients::rng::Rng;
use std::time::Duration;

/// Injects the disk fault `kind` on `member`, waits for `duration`, then undoes the fault. Does nothing if `kind` is
/// not a disk fault.
pub(super) async fn inject(
    cluster: &SimulatedCluster,
    kind: &FaultKind,
    member: u64,
    duration: Option<Duration>,
    rng: &mut Rng,
    on_power_cut: impl FnOnce(),
) {
    match kind {
        FaultKind::PowerCut { operations, .. } => {
            let operations = rng.between(operations.low, operations.high);
            cluster.cut_power_after(member, operations).await;
            on_power_cut();
            if wait_for_end(duration).await {
                cluster.restart(member);
            }
        }
        FaultKind::DiskRot { bytes, running, .. } => {
            if *running {
                cluster.rot(member, *bytes);
                return;
            }
            cluster.expect_rot(member);
            cluster.kill(member);
            cluster.rot(member, *bytes);
            if wait_for_end(duration).await {
                cluster.restart(member);
            }
        }
        FaultKind::DiskLoss { .. } => {
            let (begin, end) = (
                SimulatedCluster::lose_disk,
                SimulatedCluster::boot_with_empty_disk,
            );
            on_member(cluster, member, duration, begin, end).await;
        }
        FaultKind::DiskError {
            operation, next, ..
        } => {
            let operation = match operation {
                DiskOperation::Write => platform::DiskOperation::Write,
                DiskOperation::Sync => platform::DiskOperation::Sync,
            };
            let begin =
                |cluster: &SimulatedCluster, member| cluster.fail_disk(member, operation, *next);
            let end =
                |cluster: &SimulatedCluster, member| cluster.clear_disk_errors(member, operation);
            on_member(cluster, member, duration, begin, end).await;
        }
        FaultKind::DiskFull { room, .. } => {
            let room = rng.between(room.low, room.high);
            let begin = |cluster: &SimulatedCluster, member| cluster.fill_disk(member, room);
            on_member(
                cluster,
                member,
                duration,
                begin,
                SimulatedCluster::restore_disk_space,
            )
            .await;
        }
        FaultKind::DiskStall { .. } => {
            let (begin, end) = (SimulatedCluster::stall_disk, SimulatedCluster::unstall_disk);
            on_member(cluster, member, duration, begin, end).await;
        }
        FaultKind::DiskSlow { ms, .. } => {
            let begin =
                |cluster: &SimulatedCluster, member| cluster.slow_disk(member, latency_range(*ms));
            on_member(
                cluster,
                member,
                duration,
                begin,
                SimulatedCluster::restore_disk_latency,
            )
            .await;
        }
        _ => {}
    }
}
