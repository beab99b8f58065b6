//! The event loop's checks of itself in a simulation.

use super::EventLoop;
use raft::{INVALID_ID, StateRole};
use std::sync::atomic::Ordering;

/// The values at the end of one iteration with which the next one is compared.
#[derive(Clone, Copy)]
pub(super) struct EventLoopProgress {
    leader: u64,
    leader_changes: u64,
    stored_index: u64,
    /// Number of samples in the histograms of the disk.
    timed_writes: u64,
}

impl EventLoop {
    pub(super) fn progress(&self) -> EventLoopProgress {
        let metrics = &self.metrics;
        EventLoopProgress {
            leader: self.status.borrow().leader,
            leader_changes: metrics.leader_changes.get(),
            stored_index: self.raft.store().stored_last_index(),
            timed_writes: metrics.journal_syncs.count() + metrics.store_commits.count(),
        }
    }

    /// Asserts what holds between two iterations, when raft has no `Ready` in progress. `progress` is that of
    /// the previous iteration, and is updated.
    pub(super) fn assert_consistent(&self, progress: &mut EventLoopProgress) {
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
        self.assert_in_step(std::mem::replace(progress, self.progress()));
    }

    /// Asserts that the log, the view and the metrics have followed raft and the state, and that no work is forgotten.
    fn assert_in_step(&self, before: EventLoopProgress) {
        let (raft, log, state) = (&self.raft.raft, self.raft.store(), &self.applier.state);
        let (meta, hard_state, now) = (state.meta(), log.hard_state(), self.progress());
        assert!(
            (hard_state.term, hard_state.vote) == (raft.term, raft.vote)
                && (meta.applied_index..=raft.raft_log.committed).contains(&hard_state.commit)
                && raft.raft_log.first_index() + log.entries_and_bytes().0 == now.stored_index + 1,
            "the stored log must agree with raft"
        );
        let view = self.view.watched().get();
        assert!(
            view.applied_index() == meta.applied_index
                && view.state.version_count() == state.version_count()
                && self.applier.digests.at(meta.applied_index) == Some(meta.digest),
            "readers must get the newest state and its digest"
        );
        let has_new_leader = ![INVALID_ID, before.leader].contains(&raft.leader_id);
        assert!(
            now.leader_changes == before.leader_changes + u64::from(has_new_leader)
                && self.metrics.committed.get() == raft.raft_log.committed
                && (now.stored_index <= before.stored_index
                    || now.timed_writes > before.timed_writes),
            "the metrics must count each new leader, commit and write of the log"
        );
        assert_eq!(
            self.leader_term,
            (raft.state == StateRole::Leader).then_some(raft.term),
            "a change of role must be noticed in its iteration"
        );
        let waited = self.barriers.ticks_waited();
        assert!(
            waited.is_some() || self.barriers.is_idle(),
            "a read may wait only for an outstanding request"
        );
        assert!(
            !has_new_leader || waited.is_none_or(|ticks| ticks == 0),
            "a new leader must get the outstanding read at once"
        );
        assert!(
            waited.is_none()
                || self.leader_term != Some(meta.applied_term)
                || raft.pending_read_count() + raft.ready_read_count() > 0,
            "a leader that can answer reads must be working on the outstanding one"
        );
        let (defragmentation, sweeper) = (&self.deferred.defragmentation, &self.deferred.sweeper);
        assert_eq!(
            self.is_defragmenting.watched().get(),
            defragmentation.phase.is_some(),
            "a defragmentation must be reported exactly while it runs"
        );
        assert!(
            self.deferred.truncate_up_to.is_none() && !self.deferred.retry_read_index,
            "deferred work must be done in its iteration"
        );
        assert_eq!(
            self.proposals.forgotten(),
            0,
            "an unsent proposal must be queued"
        );
        sweeper.assert_consistent(state);
    }

    /// Asserts that the snapshot that has just been installed has ended all work on the previous state.
    pub(super) fn assert_started_afresh(&self) {
        let sweeper = &self.deferred.sweeper;
        assert!(
            !sweeper.is_running()
                && !sweeper.has_completed(1)
                && self.deferred.defragmentation.phase.is_none(),
            "maintenance must start again after a snapshot"
        );
        assert_eq!(
            self.raft.store().entries_and_bytes(),
            (0, 0),
            "a snapshot must replace the whole log"
        );
        assert_eq!(
            (
                self.proposals.in_flight(),
                self.proposals.ticks_since_catch_up()
            ),
            (0, 0),
            "a sent proposal may be part of the snapshot, and gets a whole election timeout to follow it"
        );
        assert!(
            self.metrics.snapshots.count() > 0,
            "the metrics must count a received snapshot"
        );
    }

    /// Names a part that holds work or data of a client. Some time after the last client has left, there must be none.
    pub(super) fn first_busy_part(&self) -> Option<&'static str> {
        let (raft, deferred) = (&self.raft.raft, &self.deferred);
        let (state, storage) = (&self.applier.state, &self.applier.storage);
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
        let busy = parts.into_iter().find(|(_, is_idle)| !is_idle);
        // These two read the store and every key, so they come last.
        let staged = || {
            let found = self.applier.disk.inspect(|| storage.has_staged_tables());
            matches!(found, Some(Ok(true))).then_some("the staged tables")
        };
        let compacted = || {
            state
                .has_obsolete_versions()
                .then_some("the compacted versions")
        };
        busy.map(|(part, _)| part)
            .or_else(staged)
            .or_else(compacted)
    }
}
