//! Snapshots that the leader keeps for sending to followers that need truncated log entries. Such a snapshot is called
//! an offer.
//!
//! An offer is kept for a while after a failed transfer, so that the next transfer can resume. While an offer is kept,
//! the log retains the entries after it; otherwise the receiver would immediately need another snapshot.

use crate::pb::gatehousepb as pb;
use crate::storage::part::{CHECKSUM_START, checksum, rows_to_pb};
use crate::storage::{SnapshotCursor, Storage, StorageError, StoreSnapshot};
use raft::eraftpb;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Number of election timeouts for which the leader keeps a snapshot that is not being sent. The time is limited
/// because the snapshot keeps the store from freeing any data that has been overwritten since it was taken.
const IDLE_ELECTIONS_MAX: u32 = 10;

/// A snapshot that the leader keeps for sending to followers (an offer), with the start positions of the parts read so
/// far.
pub(in crate::node) struct SnapshotOffer {
    /// Id of the snapshot, unique on this member across restarts.
    pub(in crate::node) id: u64,
    snapshot: StoreSnapshot,
    part_bytes: usize,
    /// Start position of each part reached so far, with the checksum of all parts before it.
    parts: Mutex<Vec<(SnapshotCursor, u64)>>,
}

impl SnapshotOffer {
    fn new(id: u64, snapshot: StoreSnapshot, part_bytes: usize) -> SnapshotOffer {
        SnapshotOffer {
            id,
            snapshot,
            part_bytes,
            parts: Mutex::new(vec![(SnapshotCursor::START, CHECKSUM_START)]),
        }
    }

    /// Returns the snapshot's applied index.
    pub(in crate::node) fn index(&self) -> u64 {
        self.snapshot.index
    }

    /// Whether `member` is in the snapshot's configuration. A member that was added later cannot use the snapshot.
    fn includes_member(&self, member: u64) -> bool {
        let members = &self.snapshot.conf_state;
        members.voters.contains(&member) || members.learners.contains(&member)
    }

    /// Returns the snapshot in the form that raft handles: only the metadata, with the snapshot's id in place of the
    /// data.
    fn announcement(&self) -> eraftpb::Snapshot {
        let mut announcement = eraftpb::Snapshot::default();
        let metadata = announcement.mut_metadata();
        metadata.index = self.snapshot.index;
        metadata.term = self.snapshot.term;
        metadata.set_conf_state(self.snapshot.conf_state.clone());
        announcement.data = self.id.to_be_bytes().to_vec().into();
        announcement
    }

    /// Reads part `number` of the snapshot, counted from 1. The part's sender and cluster id fields are left unset.
    /// Returns `None` if the previous part has not been read yet or was the last.
    ///
    /// # Errors
    /// Returns a [`StorageError`] if the store cannot be read.
    pub(in crate::node) fn part(
        &self,
        number: u64,
    ) -> Result<Option<pb::SnapshotPart>, StorageError> {
        let at = number
            .checked_sub(1)
            .and_then(|at| usize::try_from(at).ok());
        let Some((at, (position, previous_checksum))) =
            at.and_then(|at| Some((at, self.parts().get(at)?.clone())))
        else {
            return Ok(None);
        };
        let (rows, next) = self.snapshot.rows(&position, self.part_bytes)?;
        let checksum = checksum(previous_checksum, &rows);
        let last = next.is_none();
        if let Some(next) = next {
            let mut parts = self.parts();
            if parts.len() == at + 1 {
                parts.push((next, checksum));
            }
        }
        Ok(Some(pb::SnapshotPart {
            snapshot_id: self.id,
            number,
            rows: rows_to_pb(rows),
            checksum,
            last,
            ..pb::SnapshotPart::default()
        }))
    }

    fn parts(&self) -> std::sync::MutexGuard<'_, Vec<(SnapshotCursor, u64)>> {
        // Poisoning is ignored: every update is a single push.
        self.parts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct FollowerSnapshotOffer {
    offer: Arc<SnapshotOffer>,
    /// Whether a transfer is under way.
    sending: bool,
    idle_ticks: u32,
}

/// The snapshots that the leader currently keeps for sending (offers), by receiving member. Several receivers may share
/// one snapshot.
pub(in crate::node) struct SnapshotOffers {
    next_id: u64,
    part_bytes: usize,
    held: BTreeMap<u64, FollowerSnapshotOffer>,
}

impl SnapshotOffers {
    /// Creates an empty set of snapshots for followers. `boot_nonce` is the first snapshot id, and must be a random
    /// number that differs for each start.
    pub(in crate::node) fn new(boot_nonce: u64, part_bytes: usize) -> SnapshotOffers {
        SnapshotOffers {
            next_id: boot_nonce,
            part_bytes,
            held: BTreeMap::new(),
        }
    }

    /// Returns the snapshot that raft should send to member `to`, as metadata without the data. Reuses a snapshot that
    /// is already kept if the log still has all entries after it, and takes a new one otherwise.
    ///
    /// # Errors
    /// Returns a [`StorageError`] if a new snapshot cannot be taken.
    pub(in crate::node) fn announce(
        &mut self,
        to: u64,
        storage: &Storage,
        first_index: u64,
    ) -> Result<eraftpb::Snapshot, StorageError> {
        let own = self.held.get(&to).into_iter();
        let mut held = own.chain(self.held.values()).map(|held| &held.offer);
        let offer = match held
            .find(|offer| offer.index() + 1 >= first_index && offer.includes_member(to))
        {
            Some(offer) => Arc::clone(offer),
            None => {
                let id = self.next_id;
                self.next_id = id.wrapping_add(1);
                Arc::new(SnapshotOffer::new(id, storage.snapshot()?, self.part_bytes))
            }
        };
        let announcement = offer.announcement();
        let held = FollowerSnapshotOffer {
            offer,
            sending: false,
            idle_ticks: 0,
        };
        self.held.insert(to, held);
        Ok(announcement)
    }

    /// Returns the snapshot that `announce` chose for member `to`, and marks it as being sent.
    pub(in crate::node) fn send(&mut self, to: u64) -> Option<Arc<SnapshotOffer>> {
        let held = self.held.get_mut(&to)?;
        held.sending = true;
        Some(Arc::clone(&held.offer))
    }

    /// Records the end of the transfer of snapshot `id` to member `to`. Returns the snapshot's index if the transfer is
    /// complete.
    pub(in crate::node) fn ended(&mut self, to: u64, id: u64, complete: bool) -> Option<u64> {
        let held = self.held.get_mut(&to).filter(|held| held.offer.id == id)?;
        held.sending = false;
        if !complete {
            return None;
        }
        let index = held.offer.index();
        self.held.remove(&to);
        Some(index)
    }

    /// Returns the lowest log index of any snapshot kept for a follower. The log must keep all entries after that
    /// index.
    pub(in crate::node) fn lowest_index(&self) -> Option<u64> {
        self.held.values().map(|held| held.offer.index()).min()
    }

    /// Advances the idle timers by one tick, and drops the snapshots that have not been in transfer for too long.
    pub(in crate::node) fn tick(&mut self, election_ticks: u32) {
        self.held.retain(|_, held| {
            held.idle_ticks += 1;
            if held.sending {
                held.idle_ticks = 0;
            }
            held.idle_ticks < election_ticks.saturating_mul(IDLE_ELECTIONS_MAX)
        });
    }

    /// Drops all snapshots kept for followers. Called when this member loses leadership.
    pub(in crate::node) fn withdraw(&mut self) {
        self.held.clear();
    }
}
