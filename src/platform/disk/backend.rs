//! The storage backend that is passed to redb. One type covers both real files and files on a simulated disk.

use redb::{BackendError, StorageBackend};

/// An open file on a real or simulated disk. Dropping it releases the file lock.
#[derive(Debug)]
pub struct DiskFile(Box<dyn StorageBackend>);

impl DiskFile {
    pub(super) fn new(backend: impl StorageBackend) -> DiskFile {
        DiskFile(Box::new(backend))
    }
}

// The methods for locks are not forwarded. To take its own locks, redb would release the one that keeps another member
// from touching the data directory.
impl StorageBackend for DiskFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.0.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.0.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.0.write(offset, data)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.0.close()
    }
}
