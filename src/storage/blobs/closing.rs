//! Syncs the blob file before the store is closed. On close, redb makes deferred transactions durable, so the blobs
//! that they refer to must be durable first.

use super::Blobs;
use crate::storage::guarded::Health;

/// Guard that syncs the blob file when it is dropped. Drop it after the last transaction and before the database.
pub(in crate::storage) struct Closing {
    pub(in crate::storage) blobs: Blobs,
    pub(in crate::storage) health: Health,
}

impl Drop for Closing {
    fn drop(&mut self) {
        // A later sync does not recover the data that a failed sync has lost.
        if self.blobs.sync().is_err() || self.blobs.state().has_failed_sync {
            // Leave the store as a crash would, so that the next start replays the write-ahead log (journal).
            self.health.give_up();
        }
    }
}
