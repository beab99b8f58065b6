//! I/O error injection for the simulated disk.

use std::io;

/// Linux error number for a device failure.
const EIO: i32 = 5;

/// A kind of disk operation that the simulated disk can be set to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskOperation {
    /// Writes and changes of the file length.
    Write,
    /// Syncs of a file.
    Sync,
}

/// Numbers of upcoming writes and of upcoming syncs that will fail on a simulated disk. `u64::MAX` means that all of
/// them fail.
#[derive(Debug, Default)]
pub(super) struct InjectedDiskErrors {
    writes: u64,
    syncs: u64,
}

impl InjectedDiskErrors {
    /// Makes the next `times` operations of this kind fail, or all of them if `times` is `None`.
    pub(super) fn set(&mut self, operation: DiskOperation, times: Option<u64>) {
        *self.remaining_mut(operation) = times.unwrap_or(u64::MAX);
    }

    /// Returns whether the next operation of this kind must fail. If so, one of the remaining injected failures is used
    /// up.
    pub(super) fn should_fail(&mut self, operation: DiskOperation) -> bool {
        let left = self.remaining_mut(operation);
        let fails = *left > 0;
        if fails && *left < u64::MAX {
            *left -= 1;
        }
        fails
    }

    fn remaining_mut(&mut self, operation: DiskOperation) -> &mut u64 {
        match operation {
            DiskOperation::Write => &mut self.writes,
            DiskOperation::Sync => &mut self.syncs,
        }
    }
}

pub(super) fn io_error() -> io::Error {
    io::Error::from_raw_os_error(EIO)
}
