//! When redb closes a store, it makes the deferred transactions durable. The blobs that they refer to must be durable before.

use super::Blobs;
use crate::storage::guarded::Health;

/// To be dropped after the last transaction and before the database.
pub(in crate::storage) struct Closing {
    pub(in crate::storage) blobs: Blobs,
    pub(in crate::storage) health: Health,
}

impl Drop for Closing {
    fn drop(&mut self) {
        // What a failed sync has lost, a later one does not bring back.
        if self.blobs.sync().is_err() || self.blobs.state().has_failed_sync {
            // The store stays as a crash would leave it, and the next start replays the journal.
            self.health.give_up();
        }
    }
}
