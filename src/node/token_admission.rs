//! Keeps a member from accepting a simple token that may have been idle for two lifetimes. That the member's state has the
//! token does not rule this out, because the state may be stale, or the expiry late.

use super::handle::timeout_at;
use super::{Node, NodeError, ReadView};
use crate::state::SimpleTokenId;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

impl Node {
    /// Records that a client has used the valid auth token that `key` identifies. The member later proposes a raft log
    /// entry that reports the use. That entry extends the token's lifetime.
    pub fn token_used(&self, key: SimpleTokenId) {
        let shared = self.shared();
        shared.token_uses.record(key, shared.clock.mono());
    }

    /// Records that this member has issued `key`, with an entry that it proposed at the monotonic time `proposed`.
    pub(crate) fn token_issued(&self, key: SimpleTokenId, proposed: Duration) {
        self.shared().token_uses.issued(key, proposed);
    }

    /// Records a use of `key` if this member has itself seen a recent one, and returns whether it has.
    pub(crate) fn use_recent_token(&self, key: SimpleTokenId) -> bool {
        let shared = self.shared();
        let (now, idle_max) = (shared.clock.mono(), shared.entry_ages.overdue_age());
        shared.token_uses.record_if_recent(key, now, idle_max)
    }

    /// Waits for a view in which the token `key` has ended, or has been used recently at some member. In the second case,
    /// records a use.
    ///
    /// # Errors
    /// Returns the errors of [`Node::barrier`] if the member cannot find out by the deadline.
    pub(crate) async fn confirm_token(
        &self,
        key: SimpleTokenId,
        deadline: Instant,
    ) -> Result<Arc<ReadView>, NodeError> {
        // A token expires within one and a half lifetimes, which leaves half a lifetime for a stale view.
        self.recent_view(self.config().token_ttl / 2, deadline)
            .await?;
        let ages = &self.shared().entry_ages;
        let overdue = ages.older_than(ages.overdue_age());
        let is_decided = |view: &ReadView| {
            view.state
                .token(&key)
                .is_none_or(|it| it.refresh_index > overdue)
        };
        let view = timeout_at(deadline, self.wait_for_view(is_decided)).await;
        let view = view.ok_or(NodeError::Timeout)?.ok_or(NodeError::Stopped)?;
        if view.state.token(&key).is_some() {
            self.token_used(key);
        }
        Ok(view)
    }
}
