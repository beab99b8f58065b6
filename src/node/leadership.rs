//! Moves the raft leadership to another member.

use super::event::EventLoopInput;
use super::{Node, NodeError};
use tokio::sync::oneshot;
use tokio::time::Instant;

impl Node {
    /// Checks that this member is the leader according to its own local status.
    ///
    /// # Errors
    /// Returns [`NodeError::NotLeader`] if the local status names another leader or no leader.
    pub fn check_leads(&self) -> Result<(), NodeError> {
        let leads = self.status().leader == self.member_id();
        leads.then_some(()).ok_or(NodeError::NotLeader)
    }

    /// Transfers the raft leadership to member `to`, and waits until this member sees `to` as the leader. Raft aborts a
    /// transfer that takes longer than one election timeout. New proposals are held back while the transfer is in
    /// progress.
    ///
    /// # Errors
    /// Returns [`NodeError::TransferTimeout`] at the deadline, [`NodeError::TooManyRequests`] on overload, and
    /// [`NodeError::Stopped`] if the member has stopped.
    pub async fn move_leader(&self, to: u64, deadline: Instant) -> Result<(), NodeError> {
        self.submit(EventLoopInput::MoveLeader(to))?;
        self.await_leader(|leader| leader == to, deadline).await
    }

    /// Hands the leadership over to another voter, in preparation for shutting this member down. Does nothing if this
    /// member is not the leader, or if there is no other voter. Waits at most one election timeout for the transfer.
    ///
    /// # Errors
    /// Returns the errors of [`Node::move_leader`].
    pub async fn hand_over(&self) -> Result<(), NodeError> {
        let (caller, successor) = oneshot::channel();
        self.submit(EventLoopInput::HandOver(caller))?;
        let has_successor = successor.await.map_err(|_| NodeError::Stopped)?;
        if !has_successor {
            return Ok(());
        }
        let deadline = Instant::now() + self.config().election;
        let is_other = |leader| leader != self.member_id();
        self.await_leader(is_other, deadline).await
    }

    /// Waits until `is_wanted` returns true. The closure is called repeatedly with the id of the member that the local
    /// member currently considers the leader.
    async fn await_leader(
        &self,
        is_wanted: impl Fn(u64) -> bool,
        deadline: Instant,
    ) -> Result<(), NodeError> {
        while !is_wanted(self.status().leader) {
            if Instant::now() >= deadline {
                return Err(NodeError::TransferTimeout);
            }
            tokio::time::sleep(self.config().heartbeat).await;
        }
        Ok(())
    }
}
