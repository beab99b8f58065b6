//! Disk faults of the simulated cluster.
//!
//! A member stops on its own after a disk error and is rebooted when the fault ends. Its unsynced writes are lost, as
//! in a power cut, because the state of a device is unknown after an error. A member whose store is corrupted beyond
//! use is *out of service*: it stays down and is exempt from the liveness check.

use super::SimulatedCluster;
use gatehouse::platform::{Disk, DiskOperation};
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

impl SimulatedCluster {
    /// Cuts a member's power after `operations` more disk operations. Returns once the power is cut.
    pub(crate) async fn cut_power_after(&self, member: u64, operations: u64) {
        let server = self.server(member);
        let disk = server.machine.disk();
        self.recorder.fault(format!(
            "power cut scheduled on n{member} after {operations} more disk operations"
        ));
        server.power_cut_armed.store(true, Ordering::Relaxed);
        disk.set_fuse(Some(operations));
        disk.power_cut().await;
        let moment = if disk.has_unsynced() {
            "inside a commit"
        } else {
            "between two commits"
        };
        self.recorder
            .fault(format!("power of n{member} failed {moment}"));
        self.kill_if_power_was_cut(member);
    }

    /// Kills a member if its simulated disk has lost power through a scheduled power cut. Does nothing if no power cut
    /// was scheduled, or if it has not happened yet.
    pub(super) fn kill_if_power_was_cut(&self, member: u64) {
        let server = self.server(member);
        if server.power_cut_armed.swap(false, Ordering::Relaxed)
            && server.machine.disk().has_no_power()
        {
            self.kill(member);
        }
    }

    /// Tells a member's simulated disk that the next power cut will be followed by data corruption (bit rot).
    ///
    /// The power cut then loses no write to the file in which the member counts its database commits. The member
    /// compares that count with its database to detect destroyed commits. Without the latest count, even a correct
    /// member could miss the corruption. See `SimDisk::expect_rot`.
    pub(crate) fn expect_rot(&self, member: u64) {
        self.machine(member).disk().expect_rot();
    }

    /// Corrupts up to `bytes` bytes on a member's disk (bit rot).
    pub(crate) fn rot(&self, member: u64, bytes: u64) {
        let changed = self.machine(member).disk().rot(bytes);
        self.recorder.fault(format!(
            "bit rot corrupts {changed} bytes on the disk of n{member}"
        ));
    }

    /// Whether bit rot has ever hit a member's disk.
    pub(crate) fn has_damaged_disk(&self, member: u64) -> bool {
        self.machine(member).disk().is_rotten()
    }

    /// Kills a member and wipes its disk. The member takes no further part in the run, because its peers correctly
    /// reject a member that has lost its data.
    pub(crate) fn lose_disk(&self, member: u64) {
        self.kill(member);
        let server = self.server(member);
        server.out_of_service.store(true, Ordering::Relaxed);
        server.machine.disk().wipe();
        self.recorder
            .fault(format!("the disk of n{member} is wiped"));
    }

    /// Boots a member whose disk was wiped by [`SimulatedCluster::lose_disk`].
    pub(crate) fn boot_with_empty_disk(&self, member: u64) {
        self.recorder
            .fault(format!("restart n{member}, without data"));
        self.machine(member).start();
    }

    /// Cuts the power of a member at the end of a run, and returns its disk. The history does not record this.
    pub(crate) fn stop_for_good(&self, member: u64) -> Disk {
        self.server(member)
            .out_of_service
            .store(true, Ordering::Relaxed);
        let machine = self.machine(member);
        machine.cut_power();
        Disk::simulated(machine.disk().clone())
    }

    /// Makes one kind of operation, either writes or syncs, fail on a member's disk. If `next` is `Some(n)`, the next
    /// `n` such operations fail. If it is `None`, all of them fail.
    pub(crate) fn fail_disk(&self, member: u64, operation: DiskOperation, next: Option<u64>) {
        let count = next.map_or_else(|| "all".to_owned(), |next| format!("the next {next}"));
        let kind = match operation {
            DiskOperation::Write => "writes",
            DiskOperation::Sync => "syncs",
        };
        self.recorder
            .fault(format!("disk of n{member} fails: {kind}, {count}"));
        self.machine(member).disk().set_failing(operation, next);
    }

    /// Ends the disk errors that [`SimulatedCluster::fail_disk`] injected. Reboots the member if one of its disk
    /// operations has failed.
    pub(crate) fn clear_disk_errors(&self, member: u64, operation: DiskOperation) {
        self.recorder.fault(format!("disk of n{member} mended"));
        self.machine(member).disk().set_failing(operation, Some(0));
        self.boot_if_failed(member);
    }

    /// Limits the free space on a member's disk to `free_bytes`.
    pub(crate) fn fill_disk(&self, member: u64, free_bytes: u64) {
        self.recorder
            .fault(format!("disk of n{member} full but for {free_bytes} bytes"));
        let free_bytes = usize::try_from(free_bytes)
            .expect("a validated plan sets a disk's free space to at most 1 GiB");
        self.machine(member).disk().set_room(Some(free_bytes));
    }

    /// Undoes [`SimulatedCluster::fill_disk`], and reboots the member if a write failed.
    pub(crate) fn restore_disk_space(&self, member: u64) {
        self.recorder
            .fault(format!("disk of n{member} has room again"));
        self.machine(member).disk().set_room(None);
        self.boot_if_failed(member);
    }

    /// Blocks every sync on a member's disk until [`SimulatedCluster::unstall_disk`] is called.
    pub(crate) fn stall_disk(&self, member: u64) {
        self.recorder.fault(format!("disk of n{member} stalls"));
        self.machine(member).disk().set_stalled(true);
    }

    /// Undoes [`SimulatedCluster::stall_disk`], so that syncs complete again.
    pub(crate) fn unstall_disk(&self, member: u64) {
        self.recorder.fault(format!("disk of n{member} goes on"));
        self.machine(member).disk().set_stalled(false);
    }

    /// Sets the latency of every sync on a member's disk.
    pub(crate) fn slow_disk(&self, member: u64, range: Range<Duration>) {
        self.recorder.fault(format!(
            "disk of n{member} syncs in {} ms and more",
            range.start.as_millis()
        ));
        self.machine(member).disk().set_latency(range);
    }

    /// Undoes [`SimulatedCluster::slow_disk`] by restoring the normal sync latency.
    pub(crate) fn restore_disk_latency(&self, member: u64) {
        self.recorder
            .fault(format!("disk of n{member} as fast as before"));
        self.machine(member).disk().reset_latency();
    }

    /// Whether a member takes no part in the run. This is the case if its data is corrupt or lost, or if it was removed
    /// from the cluster. It is also the case for a spare machine that has not been started.
    pub(crate) fn is_out_of_service(&self, member: u64) -> bool {
        self.server(member).out_of_service.load(Ordering::Relaxed)
    }

    /// Reboots a member whose disk has returned an error, even if its server has not exited yet.
    pub(super) fn boot_if_failed(&self, member: u64) {
        let disk = self.machine(member).disk();
        if disk.has_failed() && !disk.has_no_power() {
            self.restart(member);
        }
    }
}
