//! Removes compacted key versions from the store (sweeping). The event loop does this in small steps, one between two
//! raft batches.

use super::EventLoop;
use crate::node::apply::AppliedBatchResults;
use crate::node::failure::MemberError;
use crate::platform::charge_rows;

impl EventLoop {
    /// Whether a compaction has left old key versions that still have to be removed from the store.
    pub(super) fn is_sweeping(&self) -> bool {
        self.deferred.sweeper.has_work(&self.applier.state)
    }

    /// Removes the next batch of old key versions from the store. These are the versions that a compaction has made
    /// obsolete. Does nothing if none are left.
    pub(super) async fn sweep(&mut self) -> Result<(), MemberError> {
        if self.is_sweeping() {
            let step = self.deferred.sweeper.step(&mut self.applier.state);
            charge_rows(self.raft.raft.id, step.rows).await;
            self.applier
                .remove_versions(&step.writes, step.sync)
                .await?;
            if step.removes_data {
                // The published view pins the removed data. Release it after each step, because freeing it all at once
                // would stall the loop.
                self.publish(AppliedBatchResults::republish()).await?;
            }
        }
        let completed = self.deferred.sweeper.completed();
        if self.swept_revision.watched().get() != completed {
            // The quota check that follows the wait must see the freed space.
            self.publish_status();
            self.swept_revision.set(completed);
        }
        Ok(())
    }
}
