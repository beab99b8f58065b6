//! The event loop's checks of itself in a simulation.

use super::EventLoop;

impl EventLoop {
    /// Asserts what holds between two iterations, when raft has no `Ready` in progress.
    pub(super) fn assert_consistent(&self) {
        let (log, applied) = (
            &self.raft.raft.raft_log,
            self.applier.state.meta().applied_index,
        );
        assert_eq!(
            log.applied, applied,
            "raft and the state must agree on the applied index"
        );
        assert!(
            applied <= log.committed,
            "only committed entries may be applied"
        );
        assert!(
            self.deferred.unreachable.is_empty(),
            "deferred calls must follow their batch"
        );
        assert!(
            self.deferred.snapshot_lost.is_empty(),
            "raft must learn of every lost snapshot"
        );
        self.lease_keeper.assert_tracks(&self.applier.state);
        self.watches.assert_consistent();
    }

    /// Names a part that holds work or data of a client. Some time after the last client has left, there must be none.
    pub(super) fn first_busy_part(&self) -> Option<&'static str> {
        let (raft, deferred) = (&self.raft.raft, &self.deferred);
        let parts = [
            ("the pending proposals", self.proposals.is_idle()),
            ("the pending reads", self.barriers.is_idle()),
            ("raft's pending reads", raft.pending_read_count() == 0),
            (
                "the unapplied log entries",
                raft.raft_log.applied == raft.raft_log.last_index(),
            ),
            ("the incoming snapshot", self.inbox.began().is_none()),
            ("the outgoing snapshots", !self.raft.store().has_offers()),
            ("the compaction", deferred.sweeper.is_idle()),
            ("the defragmentation", deferred.defragmentation.is_idle()),
            ("the registry of watches", self.watches.is_idle()),
            ("the expiry of leases", self.lease_keeper.is_idle()),
            (
                "the refresh and expiry of tokens",
                self.token_keeper.is_idle(),
            ),
        ];
        Some(parts.into_iter().find(|(_, is_idle)| !is_idle)?.0)
    }
}
