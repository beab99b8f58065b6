//! The leader's check of the quota. Only the leader sees all writes that are on their way through the log.

use super::EventLoop;
use super::pending_growth::PendingEntry;
use crate::node::conf_change::{ProposalAppendOutcome, ProposalRejection};
use crate::state::{Growth, Op};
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
                let (bytes, is_permitted) = self.copied_bytes(entry);
                // An earlier entry may still replace the values, or grant the permission.
                let replaced = self.deferred.growth.copied_bytes_max(copies) + unknown;
                match is_permitted {
                    true => (bytes, replaced),
                    false if index > meta.applied_index + 1 => (0, bytes + replaced),
                    false => (0, replaced),
                }
            }
        };
        let free = self.quota_bytes.saturating_sub(self.quota_used_bytes());
        let (needed, pending) = (growth.bytes as u64 + copied, self.deferred.growth.bytes());
        if growth.is_v2 && needed >= free && self.adds_no_v2_data(entry) {
            return None;
        }
        if needed >= free && !self.is_sweeping() && meta.applied_term == term {
            return Some(ProposalAppendOutcome::Rejected(ProposalRejection::NoSpace));
        }
        // Small requests can reserve much space for copies that they never make, so copies wait for each other. The
        // size of this one does not matter, because a large one would never get its turn.
        let copied_max = copied + possibly_copied;
        let must_wait = copied_max > 0 && self.deferred.growth.copied() > free / 4;
        if must_wait || needed + possibly_copied + pending + unknown >= free {
            return Some(ProposalAppendOutcome::Dropped);
        }
        self.deferred.growth.push(PendingEntry {
            index,
            bytes_max: needed + possibly_copied + growth.overhead as u64,
            copied_max,
            len: entry.len() as u64,
        });
        None
    }

    /// Whether `entry` fits into the space of the v2 data that it replaces. If an earlier entry deletes that data, this one takes
    /// no more than was freed.
    fn adds_no_v2_data(&self, entry: &Bytes) -> bool {
        let command = decode(entry).expect("a proposed log entry can always be decoded");
        matches!(&command.op, Op::V2(it) if self.applier.state.v2().has_room_for(&it.op))
    }

    /// Returns the size of the values that `entry` would copy now, and whether its caller is permitted now.
    fn copied_bytes(&self, entry: &Bytes) -> (u64, bool) {
        let command = decode(entry).expect("a proposed log entry can always be decoded");
        let view = self.view.watched().get();
        let bytes = view.state.copied_bytes(&command.op, &view.values) as u64;
        let is_permitted = view.state.permit(&command.caller, &command.op).is_ok();
        (bytes, is_permitted)
    }

    /// Releases the space of the entries that raft has dropped instead of appending them.
    pub(super) fn release_dropped_space(&mut self) {
        let last = self.raft.raft.raft_log.last_index();
        self.deferred.growth.release_after(last);
    }
}
