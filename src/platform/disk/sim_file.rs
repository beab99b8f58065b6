//! A handle to a file on a simulated disk, valid until the next power cut.

use super::SimDisk;
use super::sim_disk::{BLOBS, JOURNAL, SimFileId};
use redb::{BackendError, StorageBackend};

/// A handle to a simulated file. After a power cut, every operation on it fails.
#[derive(Debug)]
pub(super) struct SimFile {
    disk: SimDisk,
    file: SimFileId,
    epoch: u64,
}

impl SimFile {
    /// Opens the database file. The simulated disk treats this call as a new start of the member.
    pub(super) fn store(disk: &SimDisk) -> SimFile {
        let (epoch, file) = disk.boot();
        SimFile {
            disk: disk.clone(),
            file,
            epoch,
        }
    }

    /// Opens the write-ahead log (journal). The handle belongs to the member's current run, so it stops working once
    /// the power is cut.
    pub(super) fn journal(disk: &SimDisk) -> SimFile {
        SimFile::open_in_current_boot(disk, JOURNAL)
    }

    /// Opens the blob file, which holds large values. The handle belongs to the member's current run, so it stops
    /// working once the power is cut.
    pub(super) fn blobs(disk: &SimDisk) -> SimFile {
        SimFile::open_in_current_boot(disk, BLOBS)
    }

    /// Creates and opens a temporary file that has no name. The handle belongs to the member's current run, so it stops
    /// working once the power is cut.
    pub(super) fn unnamed(disk: &SimDisk) -> SimFile {
        SimFile::open_in_current_boot(disk, disk.create())
    }

    fn open_in_current_boot(disk: &SimDisk, file: SimFileId) -> SimFile {
        SimFile {
            disk: disk.clone(),
            file,
            epoch: disk.opened_epoch(),
        }
    }
}

impl StorageBackend for SimFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.disk.len(self.file, self.epoch)?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.disk.read(self.file, self.epoch, offset, out)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.disk.set_len(self.file, self.epoch, len)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.disk.sync(self.file, self.epoch)?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.disk.write(self.file, self.epoch, offset, data)?)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.disk.close(self.file, self.epoch);
        Ok(())
    }
}
