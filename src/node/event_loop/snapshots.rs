//! Snapshot handling in the event loop: receives snapshots from the leader and sends those that raft requests.

use super::EventLoop;
use crate::node::failure::MemberError;
use crate::node::peer::guard::TERM_MAX;
use crate::node::snapshot::inbox::SnapshotReceiverState;
use crate::observer::ObservedEvent;
use crate::pb::gatehousepb as pb;
use raft::SnapshotStatus;
use raft::eraftpb::{Message, MessageType, Snapshot, SnapshotMetadata};
use tokio::sync::oneshot;

impl EventLoop {
    /// Writes a received snapshot part to the store's staging area. After the last part, passes the snapshot message to
    /// raft.
    pub(super) fn receive_snapshot_part(
        &mut self,
        part: pb::SnapshotPart,
        answer: oneshot::Sender<pb::SnapshotProgress>,
    ) -> Result<(), MemberError> {
        let receiver_state = self.receiver_state();
        let result = self
            .inbox
            .receive(part, receiver_state, &self.applier.storage)?;
        if let Some(message) = result.complete {
            if let Some(began) = self.inbox.began() {
                let time = receiver_state.now.saturating_sub(began);
                self.metrics.snapshots.observe(time);
            }
            if message.term <= TERM_MAX
                && let Err(reason) = self.raft.step(message)
            {
                tracing::debug!(%reason, "raft rejected a snapshot");
            }
            self.check_log()?;
            if self.raft.snap().is_none() {
                // The snapshot was stale, or the log has caught up. Raft has already responded to the leader.
                self.inbox.discard(&self.applier.storage)?;
            }
        }
        // If the sender has disconnected, it will retry.
        let _ = answer.send(result.progress);
        Ok(())
    }

    fn receiver_state(&self) -> SnapshotReceiverState {
        SnapshotReceiverState {
            term: self.raft.raft.term,
            applied: self.applier.state.meta().applied_index,
            installing: self.raft.snap().is_some(),
            now: self.applier.clock.mono(),
        }
    }

    /// Returns the metadata of the snapshot that a `Ready` asks to install, or `None` if there is none.
    ///
    /// # Errors
    /// Returns [`MemberError::NotStaged`] if the data of that snapshot is not in the store's staging area.
    pub(super) fn snapshot_to_install(
        &mut self,
        snapshot: &Snapshot,
    ) -> Result<Option<SnapshotMetadata>, MemberError> {
        let metadata = snapshot.get_metadata();
        if metadata.index == 0 {
            return Ok(None);
        }
        if !self.inbox.holds(metadata) {
            let index = metadata.index;
            return Err(MemberError::NotStaged { index });
        }
        self.inbox.installed();
        Ok(Some(metadata.clone()))
    }

    /// Starts a transfer for each snapshot among `messages`, and returns the other messages.
    pub(super) fn send_snapshots(&mut self, messages: Vec<Message>) -> Vec<Message> {
        let is_snapshot = |message: &Message| message.get_msg_type() == MessageType::MsgSnapshot;
        let (snapshots, others): (Vec<_>, Vec<_>) = messages.into_iter().partition(is_snapshot);
        for message in snapshots {
            let offer = self.raft.store().offers().send(message.to);
            let is_sent = offer.is_some_and(|offer| self.peers.send_snapshot(&message, offer));
            if !is_sent {
                // Raft waits for a status report on every snapshot.
                self.deferred.snapshot_lost.insert(message.to);
            }
        }
        others
    }

    /// Tells raft that the transfer of a snapshot to member `to` has ended. If the transfer was `complete`, raft
    /// resumes normal replication to that member. Otherwise raft tries again.
    pub(super) fn snapshot_sent(&mut self, to: u64, id: u64, complete: bool) {
        if let Some(index) = self.raft.store().offers().ended(to, id, complete) {
            self.observer
                .observe(ObservedEvent::SnapshotSent { to, index });
        }
        let status = if complete {
            SnapshotStatus::Finish
        } else {
            SnapshotStatus::Failure
        };
        self.raft.report_snapshot(to, status);
    }

    pub(super) fn tick_snapshots(&mut self) -> Result<(), MemberError> {
        let (raft, election_ticks) = (&self.raft.raft, self.peers.election_ticks());
        let matched = |id| raft.prs().get(id).map(|peer| peer.matched);
        let (log, committed) = (raft.store(), raft.raft_log.committed);
        log.offers().tick(election_ticks);
        log.offers()
            .track_catch_ups(matched, committed, election_ticks);
        self.inbox.keep_if_sent_by(self.raft.raft.leader_id);
        let receiver_state = self.receiver_state();
        Ok(self.inbox.tick(receiver_state, &self.applier.storage)?)
    }

    /// Drops the snapshots kept for `peers`, whose connections have been closed, and lets raft try again.
    pub(super) fn withdraw_snapshots_for(&mut self, peers: Vec<u64>) {
        for peer in peers {
            if self.raft.store().offers().withdraw_for(peer) {
                self.deferred.snapshot_lost.insert(peer);
            }
        }
    }

    /// Aborts all snapshot transfers and drops the snapshots kept for followers. Called when this member loses
    /// leadership.
    pub(super) fn withdraw_snapshots(&mut self) {
        self.peers.end_transfers();
        self.raft.store().offers().withdraw();
    }
}
