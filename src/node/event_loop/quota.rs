//! The leader's check of the quota. Only the leader sees all writes that are on their way through the log.

use super::EventLoop;
use super::pending_growth::PendingGrowth;
use crate::node::conf_change::{ProposalAppendOutcome, ProposalRejection};
use crate::state::Growth;
use crate::wire::entry::decode;
use bytes::Bytes;

impl EventLoop {
    /// Returns the space that counts towards the quota.
    pub(super) fn quota_used_bytes(&self) -> u64 {
        self.applier.storage.kv_bytes() + self.applier.state.other_quota_bytes() as u64
    }

    /// Counts `growth` for the entry that will have `index`. If the quota may lack room for it, returns the proposal's
    /// outcome instead: it is rejected if that is certain, and proposed again later otherwise.
    pub(super) fn reserve_space(
        &mut self,
        mut growth: Growth,
        entry: &Bytes,
        index: u64,
    ) -> Option<ProposalAppendOutcome> {
        if growth.is_v2 && !self.applier.state.counts_all_data() {
            return None;
        }
        if growth.copied_values > 0 {
            let command = decode(entry).expect("a proposed log entry can always be decoded");
            let view = self.view.watched().get();
            growth = (view.state).growth_with_copies(&command.caller, &command.op, &view.values)?;
        }
        let (meta, term) = (self.applier.state.meta(), self.raft.raft.term);
        let needed = self.quota_used_bytes() + growth.bytes as u64;
        // A new leader does not know what the entries of earlier terms add.
        let unknown = match meta.applied_term < term {
            true => self.raft.store().entries_and_bytes().1,
            false => 0,
        };
        let may_shrink = self.is_sweeping();
        let pending = &mut self.deferred.growth;
        if pending.term != term {
            *pending = PendingGrowth {
                term,
                ..PendingGrowth::default()
            };
        }
        while let Some((_, bytes)) = pending
            .entries
            .pop_front_if(|(at, _)| *at <= meta.applied_index)
        {
            pending.bytes -= bytes;
        }
        if needed + pending.bytes + unknown >= self.quota_bytes {
            let is_certain = needed >= self.quota_bytes && !may_shrink && meta.applied_term == term;
            return Some(match is_certain {
                true => ProposalAppendOutcome::Rejected(ProposalRejection::NoSpace),
                false => ProposalAppendOutcome::Dropped,
            });
        }
        if pending.entries.is_empty() {
            pending.largest = 0;
        }
        let bytes = growth.bytes_max(pending.largest) as u64;
        pending.largest = pending.largest.max(entry.len());
        pending.entries.push_back((index, bytes));
        pending.bytes += bytes;
        None
    }

    /// Releases the space of the entries that raft has dropped instead of appending them.
    pub(super) fn release_dropped_space(&mut self) {
        let (last, pending) = (
            self.raft.raft.raft_log.last_index(),
            &mut self.deferred.growth,
        );
        while let Some((_, bytes)) = pending.entries.pop_back_if(|(at, _)| *at > last) {
            pending.bytes -= bytes;
        }
    }
}
