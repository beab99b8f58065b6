//! Receives a snapshot in parts. Each part is verified and written to a staging area in the store, exactly once and in
//! order. Raft gets the snapshot message only after the last part, so the data is complete when raft requests the
//! install.

use crate::pb::gatehousepb as pb;
use crate::platform::blocking;
use crate::storage::part::{CHECKSUM_START, checksum, rows_from_pb};
use crate::storage::{Storage, StorageError, TransactionTables};
use protobuf::Message as _;
use raft::INVALID_ID;
use raft::eraftpb::{ConfState, Message, MessageType, SnapshotMetadata};
use std::collections::BTreeSet;
use std::time::Duration;

/// Number of ticks after which a partly received snapshot is discarded if no further part has arrived. A snapshot from
/// the current leader is not discarded for this reason.
const IDLE_TICKS_MAX: u32 = 100;

/// State of the receiving member at the time a snapshot part arrives.
#[derive(Clone, Copy, Debug)]
pub(in crate::node) struct SnapshotReceiverState {
    pub(in crate::node) term: u64,
    /// Index of the last log entry that the receiving member has applied.
    pub(in crate::node) applied: u64,
    /// Whether raft has already accepted an earlier snapshot and is waiting for this member to install it.
    pub(in crate::node) installing: bool,
    /// Current time on the member's monotonic clock.
    pub(in crate::node) now: Duration,
}

#[derive(Debug, PartialEq)]
pub(in crate::node) struct SnapshotPartReceiveResult {
    /// The response to send back to the member that sent the snapshot part.
    pub(in crate::node) progress: pb::SnapshotProgress,
    /// The `MsgSnapshot` to pass to raft. It is set once all parts have been received and stored.
    pub(in crate::node) complete: Option<Message>,
}

impl SnapshotPartReceiveResult {
    fn next(next: u64) -> SnapshotPartReceiveResult {
        let progress = pb::SnapshotProgress {
            next,
            ..pb::SnapshotProgress::default()
        };
        SnapshotPartReceiveResult {
            progress,
            complete: None,
        }
    }

    fn not_needed() -> SnapshotPartReceiveResult {
        let progress = pb::SnapshotProgress {
            complete: true,
            ..pb::SnapshotProgress::default()
        };
        SnapshotPartReceiveResult {
            progress,
            complete: None,
        }
    }

    fn refused() -> SnapshotPartReceiveResult {
        let progress = pb::SnapshotProgress {
            refused: true,
            ..pb::SnapshotProgress::default()
        };
        SnapshotPartReceiveResult {
            progress,
            complete: None,
        }
    }
}

struct IncomingSnapshot {
    sender: u64,
    id: u64,
    /// The `MsgSnapshot` to pass to raft once all parts have been received and stored.
    message: Message,
    /// Number of the next expected part.
    next: u64,
    /// Checksum of all snapshot parts that have been received so far.
    checksum: u64,
    idle_ticks: u32,
    /// Time at which the transfer of the snapshot began, on this member's monotonic clock.
    began: Duration,
}

/// Receives snapshots, at most one at a time, and keeps their parts in the store's staging area until they are
/// installed.
pub(in crate::node) struct SnapshotInbox {
    member_id: u64,
    staged: Option<IncomingSnapshot>,
}

impl SnapshotInbox {
    /// Creates the inbox in which member `member_id` receives snapshots. It holds no snapshot at first.
    pub(in crate::node) fn new(member_id: u64) -> SnapshotInbox {
        SnapshotInbox {
            member_id,
            staged: None,
        }
    }

    /// Verifies one snapshot part and writes it to the store's staging area.
    ///
    /// # Errors
    /// Returns a [`StorageError`] if this member's store fails. An invalid part is reported in the response instead.
    pub(in crate::node) fn receive(
        &mut self,
        part: pb::SnapshotPart,
        receiver: SnapshotReceiverState,
        storage: &Storage,
    ) -> Result<SnapshotPartReceiveResult, StorageError> {
        if receiver.installing {
            return Ok(SnapshotPartReceiveResult::refused());
        }
        if part.number == 0 {
            return self.receive_announcement(&part, receiver, storage);
        }
        let staged = self.staged.as_mut();
        let Some(staged) = staged.filter(|staged| {
            (staged.sender, staged.id) == (part.sender, part.snapshot_id)
                && staged.message.term >= receiver.term
        }) else {
            return Ok(SnapshotPartReceiveResult::refused());
        };
        staged.idle_ticks = 0;
        if part.number != staged.next {
            return Ok(SnapshotPartReceiveResult::next(staged.next));
        }
        let (last, sum) = (part.last, part.checksum);
        let Some(rows) = rows_from_pb(part.rows) else {
            return Ok(SnapshotPartReceiveResult::refused());
        };
        if checksum(staged.checksum, &rows) != sum {
            return Ok(SnapshotPartReceiveResult::next(staged.next));
        }
        match change(storage, |tables| tables.stage(&rows)) {
            Ok(()) => {}
            // The sender sent an invalid row; this store is intact.
            Err(refused @ StorageError::NotARow) => {
                tracing::warn!(reason = %refused, "rejected an invalid snapshot");
                self.discard(storage)?;
                return Ok(SnapshotPartReceiveResult::refused());
            }
            Err(failure) => return Err(failure),
        }
        staged.next += 1;
        staged.checksum = sum;
        if !last {
            return Ok(SnapshotPartReceiveResult::next(staged.next));
        }
        Ok(SnapshotPartReceiveResult {
            complete: Some(staged.message.clone()),
            ..SnapshotPartReceiveResult::not_needed()
        })
    }

    fn receive_announcement(
        &mut self,
        part: &pb::SnapshotPart,
        receiver: SnapshotReceiverState,
        storage: &Storage,
    ) -> Result<SnapshotPartReceiveResult, StorageError> {
        let Some(message) = self.decode_message(part) else {
            return Ok(SnapshotPartReceiveResult::refused());
        };
        let index = message.get_snapshot().get_metadata().index;
        if message.term < receiver.term {
            return Ok(SnapshotPartReceiveResult::refused());
        }
        if index <= receiver.applied {
            return Ok(SnapshotPartReceiveResult::not_needed());
        }
        let same = |staged: &&mut IncomingSnapshot| {
            (staged.sender, staged.id) == (part.sender, part.snapshot_id)
        };
        if let Some(staged) = self.staged.as_mut().filter(same) {
            staged.message = message;
            staged.idle_ticks = 0;
            return Ok(SnapshotPartReceiveResult::next(staged.next));
        }
        change(storage, |tables| tables.begin_staging())?;
        self.staged = Some(IncomingSnapshot {
            sender: part.sender,
            id: part.snapshot_id,
            message,
            next: 1,
            checksum: CHECKSUM_START,
            idle_ticks: 0,
            began: receiver.now,
        });
        Ok(SnapshotPartReceiveResult::next(1))
    }

    /// Decodes and validates the raft `MsgSnapshot` that `part` carries. `part` must be part 0, the first message of a
    /// snapshot transfer.
    fn decode_message(&self, part: &pb::SnapshotPart) -> Option<Message> {
        let message = Message::parse_from_carllerche_bytes(&part.message).ok()?;
        let snapshot = message.get_snapshot();
        let members = snapshot.get_metadata().get_conf_state();
        let ids: BTreeSet<_> = members.voters.iter().chain(&members.learners).collect();
        // Raft panics on a membership that it cannot restore exactly. Members never use a joint one.
        let is_restorable = !members.voters.is_empty()
            && !ids.contains(&INVALID_ID)
            && ids.len() == members.voters.len() + members.learners.len()
            && *members == ConfState::from((members.voters.clone(), members.learners.clone()));
        let is_valid = message.get_msg_type() == MessageType::MsgSnapshot
            && message.to == self.member_id
            && message.from == part.sender
            && message.from != self.member_id
            && snapshot.data == part.snapshot_id.to_be_bytes()[..]
            && (1..=message.term).contains(&snapshot.get_metadata().term)
            && is_restorable
            && ids.contains(&self.member_id);
        is_valid.then_some(message)
    }

    /// Whether the snapshot in the staging area is the one that `snapshot` describes.
    pub(in crate::node) fn holds(&self, snapshot: &SnapshotMetadata) -> bool {
        self.staged
            .as_ref()
            .is_some_and(|staged| staged.message.get_snapshot().get_metadata() == snapshot)
    }

    /// Returns the time at which the transfer of the incoming snapshot began, or `None` if there is no such snapshot.
    pub(in crate::node) fn began(&self) -> Option<Duration> {
        self.staged.as_ref().map(|staged| staged.began)
    }

    /// Forgets the received snapshot, because it is now being installed. This function does not touch the store. The
    /// installation itself removes the snapshot's parts from the store's staging area.
    pub(in crate::node) fn installed(&mut self) {
        self.staged = None;
    }

    /// Discards the partly or fully received snapshot, if there is one.
    pub(in crate::node) fn discard(&mut self, storage: &Storage) -> Result<(), StorageError> {
        match self.staged.take() {
            Some(_) => change(storage, |tables| tables.clear_staging()),
            None => Ok(()),
        }
    }

    /// Resets the idle timer of the incoming snapshot if the current leader, `leader`, is its sender. Such a snapshot
    /// is therefore never discarded as idle. The leader keeps sending until this member has caught up, so the received
    /// parts stay useful even if the transfer is slow.
    pub(in crate::node) fn keep_if_sent_by(&mut self, leader: u64) {
        if let Some(staged) = self
            .staged
            .as_mut()
            .filter(|staged| staged.sender == leader)
        {
            staged.idle_ticks = 0;
        }
    }

    /// Adds one tick to the time for which the incoming snapshot has been idle. Discards that snapshot if it has been
    /// idle for too long, or if this member has already applied the log up to the snapshot's index.
    pub(in crate::node) fn tick(
        &mut self,
        receiver: SnapshotReceiverState,
        storage: &Storage,
    ) -> Result<(), StorageError> {
        let Some(staged) = &mut self.staged else {
            return Ok(());
        };
        staged.idle_ticks += 1;
        let index = staged.message.get_snapshot().get_metadata().index;
        let is_idle = staged.idle_ticks > IDLE_TICKS_MAX || index <= receiver.applied;
        if is_idle && !receiver.installing {
            self.discard(storage)?;
        }
        Ok(())
    }
}

fn change(
    storage: &Storage,
    change: impl FnOnce(&mut TransactionTables<'_>) -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    blocking(|| storage.write_deferred(change))
}
