//! A redb backend wrapper that caches the file size, so that a status call never waits for the disk. It also rejects
//! all writes once the store is poisoned, including those that redb makes when it is dropped.

use super::panic_guard::StoreHealth;
use redb::{BackendError, StorageBackend};
use std::io;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug)]
pub(super) struct SizeTrackingBackend<B> {
    inner: B,
    size: Arc<AtomicU64>,
    health: StoreHealth,
}

impl<B: StorageBackend> SizeTrackingBackend<B> {
    /// Wraps the redb storage backend `inner`. Returns the wrapper, and a shared counter that always holds the current
    /// file size in bytes.
    pub(super) fn new(inner: B, health: StoreHealth) -> io::Result<(Self, Arc<AtomicU64>)> {
        let size = Arc::new(AtomicU64::new(inner.len()?));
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
    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.inner.read(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.writable()?.set_len(len)?;
        self.size.store(len, Ordering::Relaxed);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.writable()?.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.writable()?.write(offset, data)
    }

    fn close(&self) -> io::Result<()> {
        self.inner.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.inner.try_lock_range(start, end)
    }

    fn try_lock_shared_range(
        &self,
        start: Bound<u64>,
        end: Bound<u64>,
    ) -> Result<bool, BackendError> {
        self.inner.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.inner.query_lock_range(start, end)
    }
}
