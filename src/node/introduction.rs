//! The entries that a member proposes when it has started.

use super::{Node, NodeError};
use crate::state::{
    Caller, Command, HistoryId, MemberOp, MemberPublish, Op, State, revision_floor,
};
use tokio::time::Instant;

impl Node {
    /// Announces this member to the cluster. The method first waits until the member has caught up with a quorum. It
    /// then proposes a log entry with the member's name and client URLs, unless the replicated state already contains
    /// both.
    ///
    /// # Errors
    /// Returns the errors of [`Node::barrier`] and [`Node::propose`].
    pub async fn introduce(&self, deadline: Instant) -> Result<(), NodeError> {
        let view = self.barrier(deadline).await?;
        let config = self.config();
        let own = MemberPublish {
            id: config.member_id,
            name: config.name.clone(),
            client_urls: config.advertise_client.clone(),
        };
        let is_known = view.state.member(own.id).is_some_and(|known| {
            (&known.name, &known.client_urls) == (&own.name, &own.client_urls)
        });
        let first = self.first_operation(&view.state);
        let publish = (!is_known).then_some(Op::Member(MemberOp::Publish(own)));
        for op in first.into_iter().chain(publish) {
            let command = Command {
                request_id: self.next_request_id(),
                caller: Caller::INTERNAL,
                op,
            };
            self.propose(command, deadline).await?;
        }
        if !self.has_caught_up() {
            // The barrier preceded the first entry of a restored cluster.
            self.wait_until_caught_up(deadline).await?;
        }
        Ok(())
    }

    /// Returns the operation that a new or restored cluster must apply first. A restored cluster serves no client before
    /// that, and a member must have the id of its history before it publishes client URLs (see `histories.rs`).
    fn first_operation(&self, state: &State) -> Option<Op> {
        if state.skips_revisions() {
            let floor = revision_floor(self.shared().clock.unix_nanos());
            return Some(Op::SkipRevisions(floor));
        }
        let needs_id =
            state.history().id == HistoryId::Pending && !self.config().advertise_client.is_empty();
        // Every release can apply this entry, and it changes nothing else.
        (needs_id || state.is_newly_restored()).then(|| Op::TokenRefresh(Vec::new()))
    }
}
