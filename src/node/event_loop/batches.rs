//! Applies committed entries in batches, and keeps sending heartbeats during a long one.

use super::EventLoop;
use crate::node::apply::{AppliedBatchResults, SLOW_APPLY};
use crate::node::failure::MemberError;
use crate::node::peer::background_heartbeats::BackgroundHeartbeats;
use crate::platform::charge_apply;
use crate::tuning;
use raft::eraftpb::Entry;
use std::sync::OnceLock;

/// Loaded bytes that take as long as one row in a simulation.
const BYTES_PER_ROW: usize = 64 << 10;

impl EventLoop {
    /// Applies the `committed` entries, and publishes their results.
    pub(super) async fn apply(&mut self, mut committed: &[Entry]) -> Result<(), MemberError> {
        // Entries that load much end their batches, so these heartbeats span all of them.
        let loading = OnceLock::new();
        loop {
            committed = &committed[self.apply_batch(committed, &loading).await?..];
            if committed.is_empty() {
                self.end_long_step(loading.into_inner());
                return Ok(());
            }
        }
    }

    /// Applies and publishes the first of the `committed` entries, and returns their number.
    async fn apply_batch(
        &mut self,
        committed: &[Entry],
        loading: &OnceLock<BackgroundHeartbeats>,
    ) -> Result<usize, MemberError> {
        let (term, leader) = (self.raft.raft.term, self.raft.raft.leader_id);
        let (log, proposals) = (self.raft.mut_store(), &mut self.proposals);
        let observer = self.observer.as_ref();
        let mut heartbeats = None;
        let announce = || {
            self.stall.stop();
            heartbeats = Some(self.peers.send_heartbeats_in_background(term, leader));
        };
        let keep_loading = || {
            self.stall.stop();
            loading.get_or_init(|| self.peers.send_heartbeats_in_background(term, leader));
        };
        let results =
            (self.applier).apply(committed, log, proposals, observer, announce, keep_loading)?;
        assert!(
            results.is_large_deletion == heartbeats.is_some(),
            "heartbeats must continue during a large deletion"
        );
        // A denied deletion must not postpone the expiry of leases.
        if (heartbeats.take_if(|_| results.keys_visited < tuning::large_deletion_keys())).is_some()
        {
            self.stall.start();
        }
        let rows = results.effects.iter().map(|entry| entry.writes.len()).sum();
        self.deferred
            .sweeper
            .count_written(&self.applier.state, rows);
        let rows_read = results.rows_read + results.loaded_bytes / BYTES_PER_ROW;
        charge_apply(self.raft.raft.id, rows + rows_read).await;
        // Only deleted keys take long to publish.
        if heartbeats.is_some() && !has_deleted_many_keys(&results) {
            self.end_long_step(heartbeats.take());
        }
        self.apply_conf_changes(&results.conf_changes)?;
        if !results.conf_changes.is_empty() && !self.applier.state.is_removed(self.raft.raft.id) {
            self.sync_commit_index().await?;
        }
        if cfg!(simulated) && results.includes_membership_change {
            self.check_raft_membership();
        }
        let count = results.effects.len();
        // Publish before responding, so that a caller sees its own write in every later view.
        self.publish(results).await?;
        self.end_long_step(heartbeats);
        Ok(count)
    }

    /// Stops the `heartbeats` that were sent during a long step of the event loop, if there were any. The lease renewals
    /// that have waited for the step get time to reach the log.
    pub(super) fn end_long_step(&mut self, heartbeats: Option<BackgroundHeartbeats>) {
        let Some(duration) = heartbeats.map(BackgroundHeartbeats::stop) else {
            return;
        };
        self.stall.start();
        self.lease_keeper.member_was_busy(duration);
        if duration > SLOW_APPLY {
            let ms = duration.as_millis();
            tracing::warn!(
                ms,
                "calls had to wait for a large deletion, a costly transaction or the end of a defragmentation"
            );
        }
    }
}

fn has_deleted_many_keys(results: &AppliedBatchResults) -> bool {
    let writes = results.effects.iter().flat_map(|entry| &entry.writes);
    let mut deletions = writes.filter(|write| write.deletes_key());
    deletions.nth(tuning::large_deletion_keys() - 1).is_some()
}
