//! Defragments the store. The event loop does nothing else until the defragmentation has finished.

use super::EventLoop;
use crate::node::apply::AppliedBatchResults;
use crate::node::failure::MemberError;
use crate::platform::{blocking, charge_rows};

impl EventLoop {
    /// Defragments the store if any caller has requested it.
    pub(super) async fn defragment(&mut self) -> Result<(), MemberError> {
        let callers = std::mem::take(&mut self.deferred.defragment);
        if callers.is_empty() {
            return Ok(());
        }
        self.is_defragmenting.set(true);
        // Obsolete versions must not be copied into the new store.
        while self.is_sweeping() {
            self.sweep().await?;
        }
        let mut succeeded = self.defragment_once().await?;
        // A large value that fitted into no gap keeps the file long. A second pass moves it into the space that other
        // values have vacated.
        if succeeded && self.applier.storage.has_large_gaps() {
            succeeded = self.defragment_once().await?;
        }
        self.is_defragmenting.set(false);
        for caller in callers {
            // The caller may have been dropped.
            let _ = caller.send(succeeded);
        }
        Ok(())
    }

    /// Defragments the store once and returns whether that succeeded.
    ///
    /// A read view is the immutable snapshot of the data from which reads are served. The store cannot free a large
    /// value while the current read view still refers to it. This function therefore publishes a new read view after
    /// each step that makes large values unnecessary.
    async fn defragment_once(&mut self) -> Result<bool, MemberError> {
        self.applier.sync_store().await?;
        self.publish(AppliedBatchResults::republish()).await?;
        charge_rows(self.raft.raft.id, self.applier.state.key_count()).await;
        let succeeded = self.applier.defragment().await?;
        self.publish(AppliedBatchResults::republish()).await?;
        blocking(|| self.applier.storage.truncate_blob_file())?;
        Ok(succeeded)
    }
}
