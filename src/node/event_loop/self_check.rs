//! The event loop's checks of itself in a simulation.

use super::EventLoop;
use raft::StateRole;
use std::sync::atomic::Ordering;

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
        let (raft, state) = (&self.raft.raft, &self.applier.state);
        if raft.state != StateRole::Leader {
            assert!(
                self.leader_term.is_some()
                    || !(self.raft.store().has_offers() || self.peers.has_started_transfers()),
                "only a leader may keep or send snapshots"
            );
        } else if state.meta().applied_term == raft.term
            && state.members().map(|(id, _)| id).eq([raft.id])
        {
            assert_eq!(
                self.sole_index.load(Ordering::Acquire),
                applied,
                "the reads of a sole member must not wait for its event loop"
            );
        }
        self.lease_keeper.assert_tracks(&self.applier.state);
        self.watches.assert_consistent();
    }

    /// Names a part that holds work or data of a client. Some time after the last client has left, there must be none.
    pub(super) fn first_busy_part(&self) -> Option<&'static str> {
        let (raft, deferred) = (&self.raft.raft, &self.deferred);
        let (state, storage) = (&self.applier.state, &self.applier.storage);
        let has_staged_tables = self.applier.disk.inspect(|| storage.has_staged_tables());
        let parts = [
            ("the pending proposals", self.proposals.is_idle()),
            ("the pending reads", self.barriers.is_idle()),
            ("raft's pending reads", raft.pending_read_count() == 0),
            (
                "the unapplied log entries",
                raft.raft_log.applied == raft.raft_log.last_index(),
            ),
            ("the incoming snapshot", self.inbox.began().is_none()),
            (
                "the staged tables",
                !matches!(has_staged_tables, Some(Ok(true))),
            ),
            ("the outgoing snapshots", !self.raft.store().has_offers()),
            ("the compaction", deferred.sweeper.is_idle()),
            ("the compacted versions", !state.has_obsolete_versions()),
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
