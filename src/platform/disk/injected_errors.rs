//! I/O error injection for the simulated disk.

use std::io;

/// Linux error number for a device failure.
const EIO: i32 = 5;

/// A kind of disk operation that the simulated disk can be set to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskOperation {
    /// A write to a file, or a change of a file's length.
    Write,
    /// Syncs of a file.
    Sync,
}

/// Two counters of a simulated disk: how many of the next writes will fail, and how many of the next syncs will fail. A
/// count of `u64::MAX` means that all operations of that kind fail.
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

    /// Returns whether the next disk operation of the kind `operation` must fail. If so, the number of failures that
    /// remain to be injected goes down by one.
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
