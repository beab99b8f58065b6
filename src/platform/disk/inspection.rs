//! Access to a simulated disk for the member's self-checks. It takes no time, draws no randomness and triggers no
//! fault. A real disk offers none of it.

use super::{DataFile, Disk, RealOrSimulatedDisk};
use std::ops::Range;

#[cfg_attr(
    not(simulated),
    expect(unused_variables, reason = "only a simulated disk is inspected")
)]
impl Disk {
    /// Runs `check`, whose reads do not count towards a scheduled power cut. Returns `None` without running it if the
    /// disk is real, has no power, or has suffered bit rot.
    pub(crate) fn inspect<T>(&self, check: impl FnOnce() -> T) -> Option<T> {
        match &self.0 {
            RealOrSimulatedDisk::File(_) => None,
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(disk) if disk.has_no_power() || disk.is_rotten() => None,
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(disk) => {
                let countdown = disk.state().cut_countdown.take();
                let result = check();
                disk.set_fuse(countdown);
                Some(result)
            }
        }
    }

    /// Returns the offset of a write to `bytes` of `file` that a power cut could still lose, if there is one.
    pub(crate) fn unsynced_write(&self, file: DataFile, bytes: Range<u64>) -> Option<u64> {
        match &self.0 {
            RealOrSimulatedDisk::File(_) => None,
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(disk) => disk.state().unsynced_write(file, &bytes),
        }
    }
}
