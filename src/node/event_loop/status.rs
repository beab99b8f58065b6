//! Publishes the member's status, and the metrics that follow from it.

use super::EventLoop;
use crate::node::NodeStatus;
use crate::storage::StoreSpaceEstimateInputs;
use raft::INVALID_ID;
use std::sync::atomic::Ordering;

impl EventLoop {
    pub(super) fn space_inputs(&self) -> StoreSpaceEstimateInputs {
        let (log_entries, log_bytes) = self.raft.store().entries_and_bytes();
        StoreSpaceEstimateInputs {
            versions: self.applier.state.version_count() as u64,
            log_entries,
            log_bytes,
            unreclaimable_bytes: self.deferred.unreclaimable_bytes,
        }
    }

    pub(super) fn publish_status(&self) {
        let raft = &self.raft.raft;
        let (db_size, db_size_in_use) = self.applier.storage.size_and_use(self.space_inputs());
        let now = NodeStatus {
            leader: raft.leader_id,
            term: raft.term,
            last_index: raft.raft_log.last_index(),
            applied_index: self.applier.state.meta().applied_index,
            db_size,
            db_size_in_use,
            kv_bytes: self.quota_used_bytes(),
        };
        self.metrics.committed.raise_to(raft.raft_log.committed);
        let leader_before = self.status.borrow().leader;
        if now.leader == INVALID_ID && leader_before != INVALID_ID {
            tracing::warn!(term = now.term, "lost the leader {leader_before:x}");
        } else if now.leader != leader_before {
            self.metrics.leader_changes.add(1);
            let since = self.peers.clock().unix_nanos();
            self.metrics.leader_since.store(since, Ordering::Relaxed);
            tracing::info!(term = now.term, "the leader is {:x}", now.leader);
        }
        self.status.send_if_modified(|status| {
            let changed = *status != now;
            *status = now;
            changed
        });
    }
}
