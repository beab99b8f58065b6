//! Injects disk faults. When a fault ends, it is undone and a member that stopped because of it is rebooted.

use super::lasting::{on_member, waited};
use crate::run::cluster::{Cluster, travel};
use gatehouse::platform;
use gatehouse_clients::chance::Rng;
use gatehouse_clients::plan::{DiskOperation, FaultKind};
use std::time::Duration;

/// Injects a disk fault on `member`, waits for `duration`, then undoes the fault. Other kinds of fault are ignored.
pub(super) async fn strike(
    cluster: &Cluster,
    kind: &FaultKind,
    member: u64,
    lasts: Option<Duration>,
    rng: &mut Rng,
) {
    match kind {
        FaultKind::PowerCut { operations, .. } => {
            let operations = rng.between(operations.low, operations.high);
            cluster.cut_power_after(member, operations).await;
            if waited(lasts).await {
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
            if waited(lasts).await {
                cluster.restart(member);
            }
        }
        FaultKind::DiskLoss { .. } => {
            let (begin, end) = (Cluster::lose_disk, Cluster::boot_blank);
            on_member(cluster, member, lasts, begin, end).await;
        }
        FaultKind::DiskError {
            operation, next, ..
        } => {
            let operation = match operation {
                DiskOperation::Write => platform::DiskOperation::Write,
                DiskOperation::Sync => platform::DiskOperation::Sync,
            };
            let begin = |cluster: &Cluster, member| cluster.fail_disk(member, operation, *next);
            let end = |cluster: &Cluster, member| cluster.mend_disk(member, operation);
            on_member(cluster, member, lasts, begin, end).await;
        }
        FaultKind::DiskFull { room, .. } => {
            let room = rng.between(room.low, room.high);
            let begin = |cluster: &Cluster, member| cluster.fill_disk(member, room);
            on_member(cluster, member, lasts, begin, Cluster::empty_disk).await;
        }
        FaultKind::DiskStall { .. } => {
            let (begin, end) = (Cluster::stall_disk, Cluster::unstall_disk);
            on_member(cluster, member, lasts, begin, end).await;
        }
        FaultKind::DiskSlow { ms, .. } => {
            let begin = |cluster: &Cluster, member| cluster.slow_disk(member, travel(*ms));
            on_member(cluster, member, lasts, begin, Cluster::quicken_disk).await;
        }
        _ => {}
    }
}
