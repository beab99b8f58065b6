//! Disk faults of the simulated cluster.
//!
//! A member stops on its own after a disk error and is rebooted when the fault ends. Its unsynced writes are lost, as
//! in a power cut, because the state of a device is unknown after an error. A member whose store is corrupted beyond
//! use is *out of service*: it stays down and is exempt from the liveness check.

use super::SimulatedCluster;
use super::disk_effect::DiskEffect;
use super::effect::Effect;
use gatehouse::platform::{Disk, DiskActivity};
use gatehouse_judge::record::FaultEvent;
use std::mem::discriminant;
use std::sync::atomic::Ordering;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

/// Longest rest of a sync for which the liveness check has room.
const COVERED_SYNC_MAX: Duration = Duration::from_secs(1);

impl SimulatedCluster {
    pub(crate) fn disk_activity(&self, member: u64) -> DiskActivity {
        self.machine(member).disk().activity()
    }

    pub(super) fn disk_activity_at_boot(&self, member: u64) -> MutexGuard<'_, DiskActivity> {
        let activity = self.server(member).disk_activity_at_boot.lock();
        activity.unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets a member's disk lose power after `operations` more operations, and waits for that. Returns false if the
    /// fault was undone first. Otherwise the caller must cut the power of the machine.
    pub(crate) async fn wait_for_power_cut(&self, member: u64, operations: u64) -> bool {
        let disk = self.machine(member).disk();
        let (effect, start) = (DiskEffect::PowerCut(operations), disk.activity());
        let id = self.begin(None, Effect::Disk(member, effect, start));
        while !effect.has_hit(start, disk.activity()) {
            disk.power_cut().await;
        }
        let has_failed = self.end(id);
        // Several faults can be due at the same operation.
        if has_failed && self.power_outage(member).is_none() {
            self.record(match disk.has_unsynced() {
                true => FaultEvent::PowerFailedInCommit { member },
                false => FaultEvent::PowerFailedBetweenCommits { member },
            });
        }
        has_failed
    }

    /// Completes the end of `ended`. A member that disk errors have stopped boots when the last of their faults ends.
    pub(super) fn end_disk_effect(&self, member: u64, ended: DiskEffect, start: DiskActivity) {
        self.update_disk(member);
        let (others, now) = (self.disk_effects(member), self.disk_activity(member));
        let mut kinds = others.iter().map(|(other, _)| *other);
        let event = match kinds.rfind(|other| discriminant(other) == discriminant(&ended)) {
            None => ended.end_event(member),
            Some(slow @ DiskEffect::Slow(_)) => Some(slow.start_event(member)),
            Some(_) => None,
        };
        event.into_iter().for_each(|event| self.record(event));
        let boot = *self.disk_activity_at_boot(member);
        let is_cause = |(effect, start): (DiskEffect, DiskActivity)| {
            let can_stop_this_process = match effect {
                DiskEffect::Errors(kind, Some(next)) => {
                    boot.errors(kind).saturating_sub(start.errors(kind)) < next
                }
                _ => matches!(effect, DiskEffect::Errors(..) | DiskEffect::Full(_)),
            };
            can_stop_this_process && effect.has_hit(start, now) && effect.has_hit(boot, now)
        };
        if self.has_failed_disk(member)
            && is_cause((ended, start))
            && !others.into_iter().any(is_cause)
        {
            self.boot_unless_held(member);
        }
    }

    /// Waits for the syncs that `disk-slow` has prolonged, unless the margin of the liveness check covers them.
    pub(crate) async fn wait_for_slow_syncs(&self) {
        let left = (1..=self.size()).map(|member| self.machine(member).disk().sync_time_left());
        if let Some(left) = left.max().filter(|left| *left > COVERED_SYNC_MAX) {
            tokio::time::sleep(left).await;
        }
    }

    /// Corrupts up to `bytes` bytes on a member's disk (bit rot). Returns whether it changed any.
    pub(crate) fn rot(&self, member: u64, bytes: u64) -> bool {
        let bytes = self.machine(member).disk().rot(bytes) as u64;
        self.record(FaultEvent::DiskRot { bytes, member });
        bytes > 0
    }

    /// Whether bit rot has ever hit a member's disk.
    pub(crate) fn has_damaged_disk(&self, member: u64) -> bool {
        self.machine(member).disk().is_rotten()
    }

    /// Wipes the disk of a member without power. The member takes no further part in the run, because its peers correctly
    /// reject a member that has lost its data. A machine of etcd becomes a spare, which can be added again.
    pub(crate) fn lose_disk(&self, member: u64) {
        let server = self.server(member);
        server.out_of_service.store(true, Ordering::Relaxed);
        server.machine.disk().wipe();
        if let Some(etcd) = self.etcd() {
            etcd.wipe(member);
            server.spare.store(true, Ordering::Relaxed);
        }
        self.record(FaultEvent::DiskWiped { member });
    }

    /// Stops a member at the end of a run, and returns its disk as a power cut leaves it. The history does not record this.
    pub(crate) fn stop_for_good(&self, member: u64) -> Disk {
        self.server(member)
            .out_of_service
            .store(true, Ordering::Relaxed);
        let machine = self.machine(member);
        machine.cut_power();
        Disk::simulated(machine.disk().clone())
    }

    /// Whether a member takes no part in the run. This is the case if its data is corrupt or lost, or if it was removed
    /// from the cluster. It is also the case for a spare machine that has not been started.
    pub(crate) fn is_out_of_service(&self, member: u64) -> bool {
        self.server(member).out_of_service.load(Ordering::Relaxed)
    }

    /// Whether the disk has returned an error to the member's current process, which may not have exited yet.
    pub(super) fn has_failed_disk(&self, member: u64) -> bool {
        let disk = self.machine(member).disk();
        disk.has_failed() && !disk.has_no_power()
    }
}
