//! The open database file of the store.

use super::StorageError;
use super::panic_guard::{PanicGuard, StoreHealth};
use super::tracked_backend::{SizeTrackingBackend, TrackedFileSize};
use redb::{Database, StorageBackend};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// An open redb database, together with the size of its file. Defragmentation replaces the file with a new one. A read
/// that is still in progress at that time keeps the old file open.
pub(super) struct StoreFile {
    pub(super) database: PanicGuard<Database>,
    size: Arc<TrackedFileSize>,
}

impl StoreFile {
    pub(super) fn new(
        backend: impl StorageBackend,
        cache_bytes: usize,
        health: &StoreHealth,
    ) -> Result<StoreFile, StorageError> {
        let (backend, size) =
            SizeTrackingBackend::new(backend, health.clone()).map_err(redb::Error::Io)?;
        let database = Database::builder()
            .set_cache_size(cache_bytes)
            // By default, redb does not verify the pages of a file that was closed cleanly.
            .set_check_integrity_on_open(true)
            .create_with_backend(backend)?;
        let database = PanicGuard::new(database);
        Ok(StoreFile { database, size })
    }

    /// Returns the file size in bytes.
    pub(super) fn size_bytes(&self) -> u64 {
        self.size.length.load(Ordering::Relaxed)
    }

    /// Returns the file size in bytes, without the space at the end that is only reserved for growth.
    pub(super) fn occupied_bytes(&self) -> u64 {
        self.size.high_water_mark.load(Ordering::Relaxed)
    }
}
