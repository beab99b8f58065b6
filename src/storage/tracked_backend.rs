//! A redb backend wrapper that caches the file size, so that a status call never waits for the disk. It also rejects
//! all writes once the store is poisoned, including those that redb makes when it is dropped.

use super::panic_guard::StoreHealth;
use redb::{BackendError, StorageBackend};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug)]
pub(super) struct SizeTrackingBackend<B> {
    inner: B,
    size: Arc<TrackedFileSize>,
    health: StoreHealth,
}

/// The length of a database file and the length of its used part, both in bytes.
#[derive(Debug, Default)]
pub(super) struct TrackedFileSize {
    pub(super) length: AtomicU64,
    /// Offset in the database file at which the data ends. It is the end of the highest page that has been read or
    /// written. No page in use is missed, because opening a store reads all of them. The file can be much longer,
    /// because redb doubles its length whenever it is full.
    pub(super) high_water_mark: AtomicU64,
}

impl TrackedFileSize {
    fn accessed(&self, offset: u64, bytes: usize) {
        let end = offset.saturating_add(bytes as u64);
        self.high_water_mark.fetch_max(end, Ordering::Relaxed);
    }
}

impl<B: StorageBackend> SizeTrackingBackend<B> {
    /// Wraps the redb storage backend `inner`. Returns the wrapper, and shared counters that always hold the current
    /// file size.
    pub(super) fn new(inner: B, health: StoreHealth) -> io::Result<(Self, Arc<TrackedFileSize>)> {
        let size = Arc::<TrackedFileSize>::default();
        size.length.store(inner.len()?, Ordering::Relaxed);
        Ok((
            SizeTrackingBackend {
                inner,
                size: Arc::clone(&size),
                health,
            },
            size,
        ))
    }

    fn writable(&self) -> io::Result<&B> {
        if self.health.is_poisoned() {
            return Err(io::Error::other("the store is corrupt"));
        }
        Ok(&self.inner)
    }
}

impl<B: StorageBackend> StorageBackend for SizeTrackingBackend<B> {
    fn len(&self) -> Result<u64, BackendError> {
        self.inner.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.inner.read(offset, out)?;
        self.size.accessed(offset, out.len());
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.writable()?.set_len(len)?;
        self.size.length.store(len, Ordering::Relaxed);
        self.size.high_water_mark.fetch_min(len, Ordering::Relaxed);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.writable()?.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.size.accessed(offset, data.len());
        self.writable()?.write(offset, data)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.inner.close()
    }
}
