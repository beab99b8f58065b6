//! Defragmentation, during which the event loop does nothing else.

use super::EventLoop;
use crate::node::apply::Done;
use crate::node::failure::MemberError;
use crate::platform::{blocking, charge_rows};

impl EventLoop {
    /// Builds the store anew if somebody has asked for that.
    pub(super) async fn defragment(&mut self) -> Result<(), MemberError> {
        let callers = std::mem::take(&mut self.later.defragment);
        if callers.is_empty() {
            return Ok(());
        }
        self.defragments.set(true);
        // Obsolete versions must not be copied into the new store.
        while self.is_sweeping() {
            self.sweep().await?;
        }
        let mut built = self.rebuild().await?;
        // A large value that fitted into no gap holds the file's end. It fits where the others have moved away.
        if built && self.applier.storage.has_large_gaps() {
            built = self.rebuild().await?;
        }
        self.defragments.set(false);
        for caller in callers {
            // The caller may have gone.
            let _ = caller.send(built);
        }
        Ok(())
    }

    /// The published view keeps the large values that it can read, so each step that frees some is followed by a new view.
    async fn rebuild(&mut self) -> Result<bool, MemberError> {
        self.applier.sync_store().await?;
        self.publish(Done::nothing_new()).await?;
        charge_rows(self.raft.raft.id, self.applier.state.key_count()).await;
        let built = self.applier.defragment().await?;
        self.publish(Done::nothing_new()).await?;
        blocking(|| self.applier.storage.shorten())?;
        Ok(built)
    }
}
