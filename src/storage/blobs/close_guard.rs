//! Syncs the blob file before the store is closed. On close, redb makes all unsynced transactions durable, so the blobs
//! that they refer to must be durable first.

use super::BlobFile;
use crate::storage::panic_guard::StoreHealth;

/// Guard that syncs the blob file when it is dropped. Drop it after the last transaction has ended and before the
/// database is dropped.
pub(in crate::storage) struct BlobFileSyncGuard {
    pub(in crate::storage) blobs: BlobFile,
    pub(in crate::storage) health: StoreHealth,
}

impl Drop for BlobFileSyncGuard {
    fn drop(&mut self) {
        // A later sync does not recover the data that a failed sync has lost.
        if self.blobs.sync().is_err() || self.blobs.state().has_failed_sync {
            // Leave the store as a crash would, so that the next start replays the write-ahead log (journal).
            self.health.poison();
        }
    }
}
