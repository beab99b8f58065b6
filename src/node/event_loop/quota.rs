//! The leader's check of the quota. Only the leader sees all writes that are on their way through the log.

use super::EventLoop;
use super::pending_growth::PendingEntry;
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
        growth: Growth,
        entry: &Bytes,
        index: u64,
    ) -> Option<ProposalAppendOutcome> {
        if growth.is_v2 && !self.applier.state.counts_all_data() {
            return None;
        }
        let (meta, term) = (self.applier.state.meta(), self.raft.raft.term);
        (self.deferred.growth).release_applied(term, meta.applied_index);
        // A new leader does not know what the entries of earlier terms add.
        let unknown = match meta.applied_term < term {
            true => self.raft.store().entries_and_bytes().1,
            false => 0,
        };
        let (copied, possibly_copied) = match growth.copied_values as u64 {
            0 => (0, 0),
            copies => {
                let (permitted, denied) = self.copied_bytes(entry);
                // An earlier entry may still grant the permission, or replace the values.
                let denied = if index > meta.applied_index + 1 {
                    denied
                } else {
                    0
                };
                let pending = self.deferred.growth.copied_bytes_max(copies);
                (permitted, denied + pending + unknown)
            }
        };
        let free = self.quota_bytes.saturating_sub(self.quota_used_bytes());
        let (needed, pending) = (growth.bytes as u64 + copied, self.deferred.growth.bytes());
        if needed >= free && !self.is_sweeping() && meta.applied_term == term {
            return Some(ProposalAppendOutcome::Rejected(ProposalRejection::NoSpace));
        }
        // A small request can book much space by copies that it never makes, so it leaves half of the room to others.
        let room = match copied + possibly_copied > 0 && pending > 0 {
            true => free / 2,
            false => free,
        };
        if needed + possibly_copied + pending + unknown >= room {
            return Some(ProposalAppendOutcome::Dropped);
        }
        self.deferred.growth.push(PendingEntry {
            index,
            bytes_max: needed + possibly_copied + growth.overhead as u64,
            len: entry.len() as u64,
        });
        None
    }

    /// Returns the size of the values that `entry` would copy now: as the first number if its caller is permitted, and
    /// otherwise as the second.
    fn copied_bytes(&self, entry: &Bytes) -> (u64, u64) {
        let command = decode(entry).expect("a proposed log entry can always be decoded");
        let view = self.view.watched().get();
        let bytes = view.state.copied_bytes(&command.op, &view.values) as u64;
        match view.state.permit(&command.caller, &command.op) {
            Ok(()) => (bytes, 0),
            Err(_) => (0, bytes),
        }
    }

    /// Releases the space of the entries that raft has dropped instead of appending them.
    pub(super) fn release_dropped_space(&mut self) {
        let last = self.raft.raft.raft_log.last_index();
        self.deferred.growth.release_after(last);
    }
}
