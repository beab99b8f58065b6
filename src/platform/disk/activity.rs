//! Counters from which the simulator tells whether a fault has hit a disk.

use super::injected_errors::DiskOperation;

/// Counts since the creation of a simulated disk, and its used space.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct DiskActivity {
    /// Reads, writes and syncs, including one at which the power failed.
    pub operations: u64,
    /// Writes that failed because the disk was full.
    pub writes_without_space: u64,
    /// Waits for syncs to become durable.
    pub barriers: u64,
    /// Such waits that found the disk stalled.
    pub stalls_begun: u64,
    /// The value of `stalls_begun` when the disk last made progress or lost its process.
    pub stalls_ended: u64,
    /// Size of the allocated blocks.
    pub used_bytes: usize,
    pub(super) errors: [u64; 2],
}

impl DiskActivity {
    /// Returns the number of injected errors of `operation`.
    pub fn errors(&self, operation: DiskOperation) -> u64 {
        self.errors[operation as usize]
    }
}
