//! Faults of the simulated disk other than power cuts. All of them except corruption (bit rot) can be undone.

use super::activity::DiskActivity;
use super::injected_errors::DiskOperation;
use super::sim_disk::SimDisk;
use super::space::BLOCK;
use std::time::Duration;
use tokio::time::Instant;

impl SimDisk {
    /// Makes the next `times` disk operations of the kind `operation` fail with `EIO`. If `times` is `None`, all future
    /// operations of that kind fail. `Some(0)` ends the fault.
    ///
    /// When a sync fails, only some of the sectors that it should have written become durable. No later sync writes the
    /// remaining sectors. Linux behaves in the same way: once it has reported a write error for a page, it marks the
    /// page as clean.
    pub fn set_failing(&self, operation: DiskOperation, times: Option<u64>) {
        self.state().injected_errors.set(operation, times);
    }

    /// Limits the free space of the disk to `bytes`, rounded down to whole blocks. A write that needs more space fails
    /// with `StorageFull`. `None` removes the limit.
    pub fn set_room(&self, bytes: Option<usize>) {
        let blocks = bytes.map(|bytes| bytes / BLOCK);
        self.state().set_free_blocks(blocks);
    }

    /// Stalls or resumes the disk. While it is stalled, no sync becomes durable, so `Disk::barrier` keeps waiting.
    /// Reads and writes continue, as they would in the page cache.
    pub fn set_stalled(&self, stalled: bool) {
        let mut state = self.state();
        state.stalled = stalled;
        state.changed.notify_waiters();
    }

    /// Announces that [`SimDisk::rot`] will corrupt the disk after a coming power cut. Call this before that power cut.
    ///
    /// Power cuts then lose no write to the file that counts the store's database commits. A member needs the latest
    /// count to notice that the corruption has destroyed commits.
    pub fn expect_rot(&self) {
        self.state().expects_corruption = true;
    }

    /// Corrupts up to `count` random bytes of written data (bit rot). Returns how many bytes were changed.
    pub fn rot(&self, count: u64) -> usize {
        let mut state = self.state();
        let changed = state.corrupt_bytes(count);
        state.expects_corruption = true;
        state.is_corrupted |= changed > 0;
        changed
    }

    /// Returns whether this disk has suffered bit rot, that is, whether [`SimDisk::rot`] has ever changed one of its
    /// bytes.
    pub fn is_rotten(&self) -> bool {
        self.state().is_corrupted
    }

    /// Returns whether an injected fault has caused a disk operation to fail since the disk was last opened.
    pub fn has_failed(&self) -> bool {
        self.state().failed
    }

    #[doc(hidden)]
    pub fn activity(&self) -> DiskActivity {
        let state = self.state();
        DiskActivity {
            used_bytes: state.used_blocks() * BLOCK,
            ..state.activity
        }
    }

    /// Returns the time that the running syncs still need, unless the disk stalls.
    #[doc(hidden)]
    pub fn sync_time_left(&self) -> Duration {
        let until = self.state().syncing_until;
        until.map_or(Duration::ZERO, |it| {
            it.saturating_duration_since(Instant::now())
        })
    }

    /// Ends all injected disk faults that can be undone: failing writes and syncs, the limit on free space, a stall and
    /// extra latency. Also cancels a power cut that was scheduled with [`SimDisk::set_fuse`].
    pub fn heal(&self) {
        for operation in [DiskOperation::Write, DiskOperation::Sync] {
            self.set_failing(operation, Some(0));
        }
        self.set_room(None);
        self.set_stalled(false);
        self.set_fuse(None);
        self.reset_latency();
    }

    /// Returns whether the power has been cut since the member last opened its database on this disk.
    pub fn has_no_power(&self) -> bool {
        self.state().is_powered_off()
    }

    /// Returns whether there has been a write since the last sync, so that a power cut now would interrupt a commit.
    pub fn has_unsynced(&self) -> bool {
        self.state().is_in_commit()
    }

    /// Waits for the next power cut, whether it is triggered by [`SimDisk::set_fuse`] or directly.
    pub async fn power_cut(&self) {
        let epoch = self.state().current_epoch();
        self.wait_until(|state| state.current_epoch() != epoch)
            .await;
    }
}
