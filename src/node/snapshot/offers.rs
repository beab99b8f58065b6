//! Snapshots that the leader keeps for sending to followers that need truncated log entries. Such a snapshot is called
//! an offer.
//!
//! An offer is kept for a while after a failed transfer, so that the next transfer can resume. The log retains the
//! entries after an offer until the receiver has caught up; otherwise it would immediately need another snapshot.

use crate::pb::gatehousepb as pb;
use crate::storage::part::{CHECKSUM_START, checksum, rows_to_pb};
use crate::storage::{SnapshotCursor, Storage, StorageError, StoreSnapshot};
use raft::eraftpb;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Time for which the leader keeps a snapshot that is not being sent, measured in election timeouts. The time is
/// limited because a snapshot uses disk space: while it exists, the store cannot free any data that was overwritten
/// after the snapshot was taken.
const IDLE_ELECTION_TIMEOUTS_MAX: u32 = 10;

/// A snapshot that the leader holds in order to send it to followers.
///
/// The snapshot is read from the store and sent one part at a time. The start position of each part is remembered, so
/// that the part can be read again.
pub(in crate::node) struct OutgoingSnapshot {
    /// Id of the snapshot. No other snapshot taken by this member has the same id, not even after a restart.
    pub(in crate::node) id: u64,
    snapshot: StoreSnapshot,
    part_bytes: usize,
    /// Start of each part of the snapshot, as far as the parts have been read. Each element holds the part's starting
    /// position in the store, and the checksum of all earlier parts.
    parts: Mutex<Vec<(SnapshotCursor, u64)>>,
}

impl OutgoingSnapshot {
    fn new(id: u64, snapshot: StoreSnapshot, part_bytes: usize) -> OutgoingSnapshot {
        OutgoingSnapshot {
            id,
            snapshot,
            part_bytes,
            parts: Mutex::new(vec![(SnapshotCursor::START, CHECKSUM_START)]),
        }
    }

    /// Returns the index of the last log entry that the snapshot includes.
    pub(in crate::node) fn index(&self) -> u64 {
        self.snapshot.index
    }

    /// Returns whether `member` is part of the membership configuration stored in the snapshot. A member that joined
    /// the cluster after the snapshot was taken cannot use the snapshot.
    fn includes_member(&self, member: u64) -> bool {
        let members = &self.snapshot.conf_state;
        members.voters.contains(&member) || members.learners.contains(&member)
    }

    /// Returns the `Snapshot` message that represents this snapshot inside raft. The message has the real metadata. Its
    /// `data` field holds the snapshot's id instead of the data, which is sent separately in parts.
    fn announcement(&self) -> eraftpb::Snapshot {
        let mut announcement = eraftpb::Snapshot::default();
        let metadata = announcement.mut_metadata();
        metadata.index = self.snapshot.index;
        metadata.term = self.snapshot.term;
        metadata.set_conf_state(self.snapshot.conf_state.clone());
        announcement.data = self.id.to_be_bytes().to_vec().into();
        announcement
    }

    /// Reads the part of the snapshot with the given `number`. Parts are numbered from 1. The fields for the sender and
    /// for the cluster id are left unset in the returned part.
    ///
    /// Returns `None` if part `number - 1` has not been read yet, because the start of this part is then unknown. Also
    /// returns `None` if `number` is beyond the last part.
    ///
    /// # Errors
    /// Returns an error if the store cannot be read. The member then stops, because every later transfer would fail too.
    pub(in crate::node) fn part(&self, number: u64) -> std::io::Result<Option<pb::SnapshotPart>> {
        let at = number
            .checked_sub(1)
            .and_then(|at| usize::try_from(at).ok());
        let Some((at, (position, previous_checksum))) =
            at.and_then(|at| Some((at, self.parts().get(at)?.clone())))
        else {
            return Ok(None);
        };
        let rows = self.snapshot.rows(&position, self.part_bytes);
        let (rows, next) = rows.map_err(|failure| self.snapshot.report_failure(failure))?;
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

struct SnapshotHeldForFollower {
    offer: Arc<OutgoingSnapshot>,
    /// Whether the snapshot is currently being sent to the follower.
    sending: bool,
    idle_ticks: u32,
    sending_ticks: u32,
}

/// A follower that has received its snapshot, and still has to install it and to fetch the later entries.
struct CatchUp {
    /// The log retains the entries after this index.
    index: u64,
    /// Lowest number of committed entries that the follower has lacked since it received the snapshot.
    lowest_lag: u64,
    /// Ticks since `lowest_lag` has fallen.
    stalled_ticks: u32,
    /// Duration of the transfer. The installation may take as long.
    sending_ticks: u32,
}

/// The snapshots that the leader holds in order to send them to followers, by follower id. Several followers may share
/// one snapshot. The code also calls these snapshots offers.
pub(in crate::node) struct OutgoingSnapshots {
    next_id: u64,
    part_bytes: usize,
    held: BTreeMap<u64, SnapshotHeldForFollower>,
    catch_ups: BTreeMap<u64, CatchUp>,
}

impl OutgoingSnapshots {
    /// Creates an empty collection of snapshots for followers. `boot_nonce` becomes the id of the first snapshot. It
    /// must be a random number that is different each time the member starts, so that snapshot ids do not repeat after
    /// a restart.
    pub(in crate::node) fn new(boot_nonce: u64, part_bytes: usize) -> OutgoingSnapshots {
        OutgoingSnapshots {
            next_id: boot_nonce,
            part_bytes,
            held: BTreeMap::new(),
            catch_ups: BTreeMap::new(),
        }
    }

    /// Chooses the snapshot that raft should send to member `to`, and returns only its metadata, without the data. A
    /// snapshot that the leader already holds is reused if the log still contains all entries after that snapshot.
    /// Otherwise a new snapshot is taken.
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
                Arc::new(OutgoingSnapshot::new(
                    id,
                    storage.snapshot()?,
                    self.part_bytes,
                ))
            }
        };
        let announcement = offer.announcement();
        let resumed = self.held.get(&to).filter(|held| held.offer.id == offer.id);
        let held = SnapshotHeldForFollower {
            sending_ticks: resumed.map_or(0, |held| held.sending_ticks),
            offer,
            sending: false,
            idle_ticks: 0,
        };
        self.catch_ups.remove(&to);
        self.held.insert(to, held);
        Ok(announcement)
    }

    /// Returns the snapshot that an earlier call of `announce` chose for member `to`, and records that the transfer of
    /// this snapshot has started.
    pub(in crate::node) fn send(&mut self, to: u64) -> Option<Arc<OutgoingSnapshot>> {
        let held = self.held.get_mut(&to)?;
        held.sending = true;
        Some(Arc::clone(&held.offer))
    }

    /// Records that the transfer of snapshot `id` to member `to` has ended. If the transfer was `complete`, returns the
    /// log index of the snapshot. Otherwise returns `None`.
    pub(in crate::node) fn ended(&mut self, to: u64, id: u64, complete: bool) -> Option<u64> {
        let held = self.held.get_mut(&to).filter(|held| held.offer.id == id)?;
        held.sending = false;
        if !complete {
            return None;
        }
        let index = held.offer.index();
        let catch_up = CatchUp {
            index,
            lowest_lag: u64::MAX,
            stalled_ticks: 0,
            sending_ticks: held.sending_ticks,
        };
        self.catch_ups.insert(to, catch_up);
        self.held.remove(&to);
        Some(index)
    }

    /// Returns the index after which the log must keep all entries for the receivers of snapshots, if there are any.
    pub(in crate::node) fn lowest_index(&self) -> Option<u64> {
        let offered = self.held.values().map(|held| held.offer.index());
        offered
            .chain(self.catch_ups.values().map(|catch_up| catch_up.index))
            .min()
    }

    /// Adds one tick to the idle time of each snapshot that is not currently being sent. Drops the snapshots that have
    /// been idle for too long.
    pub(in crate::node) fn tick(&mut self, election_ticks: u32) {
        self.held.retain(|_, held| {
            held.idle_ticks += 1;
            if held.sending {
                held.idle_ticks = 0;
                held.sending_ticks = held.sending_ticks.saturating_add(1);
            }
            held.idle_ticks < election_ticks.saturating_mul(IDLE_ELECTION_TIMEOUTS_MAX)
        });
    }

    /// Stops retaining entries for the followers that have caught up with the commit index `committed`, and for those
    /// that come no closer to it, for which the log would grow without limit. Call it on every tick. `matched` returns
    /// the last index that a follower has acknowledged.
    pub(in crate::node) fn track_catch_ups(
        &mut self,
        matched: impl Fn(u64) -> Option<u64>,
        committed: u64,
        election_ticks: u32,
    ) {
        let idle_ticks_max = election_ticks.saturating_mul(IDLE_ELECTION_TIMEOUTS_MAX);
        self.catch_ups.retain(|id, catch_up| {
            let Some(matched) = matched(*id) else {
                return false;
            };
            let lag = committed.saturating_sub(matched);
            catch_up.stalled_ticks += 1;
            if matched >= catch_up.index && lag < catch_up.lowest_lag {
                (catch_up.lowest_lag, catch_up.stalled_ticks) = (lag, 0);
            }
            catch_up.index = catch_up.index.max(matched);
            lag > 0
                && catch_up.stalled_ticks < idle_ticks_max.saturating_add(catch_up.sending_ticks)
        });
        if cfg!(simulated) {
            self.assert_catch_ups_are_current(matched, committed);
        }
    }

    fn assert_catch_ups_are_current(&self, matched: impl Fn(u64) -> Option<u64>, committed: u64) {
        for (id, catch_up) in &self.catch_ups {
            let matched = matched(*id).expect("only members catch up");
            assert!(
                matched < committed && matched <= catch_up.index,
                "the log must not be retained for entries that the follower has"
            );
            assert!(
                matched < catch_up.index || catch_up.lowest_lag <= committed - matched,
                "the progress of a follower that has installed its snapshot must be recorded"
            );
            assert!(
                !self.held.contains_key(id),
                "a follower either waits for a snapshot or has received it"
            );
        }
    }

    /// Drops the snapshot kept for member `to`, and returns whether there was one.
    pub(in crate::node) fn withdraw_for(&mut self, to: u64) -> bool {
        self.held.remove(&to).is_some()
    }

    /// Drops all snapshots kept for followers. Called when this member loses leadership.
    pub(in crate::node) fn withdraw(&mut self) {
        self.held.clear();
        self.catch_ups.clear();
    }
}
