//! Tests of snapshot transfer between two stores, without a network. They cover parts that are lost, repeated,
//! corrupted or from another snapshot.

use crate::node::snapshot::inbox::{
    SnapshotInbox, SnapshotPartReceiveResult, SnapshotReceiverState,
};
use crate::node::snapshot::offers::{OutgoingSnapshot, OutgoingSnapshots};
use crate::pb::gatehousepb as pb;
use crate::state::{
    Caller, Command, MemberRecord, Op, PasswordHash, PersistedStateRecords, Put, State, UserAdd,
    Version, v2,
};
use crate::storage::{CommitDurability, LoadedStore, Storage, StoreOpenOrCreateOptions};
use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::{Entry, HardState, Message, MessageType, SnapshotMetadata};
use redb::backends::InMemoryBackend;
use std::sync::Arc;
use std::time::Duration;

const SENDER: u64 = 1;
const RECEIVER: u64 = 2;
const KEYS: u64 = 60;

fn open(member_id: u64) -> (Storage, LoadedStore) {
    let identity = StoreOpenOrCreateOptions {
        version: Version::OLDEST,
        cluster_id: 1,
        member_id,
        members: &[
            (SENDER, MemberRecord::UNKNOWN),
            (RECEIVER, MemberRecord::UNKNOWN),
        ],
        may_create: true,
        new_store_id: member_id,
        counter: None,
    };
    Storage::open(
        InMemoryBackend::new(),
        InMemoryBackend::new(),
        InMemoryBackend::new(),
        &identity,
        1 << 20,
    )
    .unwrap()
}

/// Returns the store from which the tests send a snapshot. It contains users, a role, one key of etcd's v2 API and
/// several ordinary keys.
pub(super) fn populated_store() -> Storage {
    let (storage, loaded) = open(SENDER);
    let mut state = State::restore(loaded.image);
    let put = |number: u64| {
        Op::Put(Put {
            key: Bytes::from(format!("key-{}", number % 7)),
            value: Bytes::from(vec![7; 50]),
            ..Put::default()
        })
    };
    let user = |name: &str| {
        Op::UserAdd(UserAdd {
            name: name.into(),
            password: PasswordHash(Bytes::from_static(b"$2b$04$hash")),
            no_password: false,
        })
    };
    let mut ops = vec![user("root"), user("alice"), Op::RoleAdd("writer".into())];
    ops.push(Op::UserGrantRole("alice".into(), "writer".into()));
    let path = v2::Path::new("/a/b").unwrap();
    ops.push(Op::V2(Box::new(v2::Command {
        caller: v2::Caller::Guest,
        op: v2::Op::Write(v2::KeyWrite::new(v2::V2WriteMethod::Put, path)),
    })));
    ops.extend((0..KEYS).map(put));
    for (index, op) in (1..).zip(ops) {
        let command = Command {
            request_id: index,
            caller: Caller::ANONYMOUS,
            op,
        };
        let values = storage.reader().unwrap();
        let applied = state.apply(index, 3, Some(command), &values).unwrap();
        assert!(applied.result.is_ok(), "{:?}", applied.result);
        storage.buffer_writes(&applied.writes);
        let hard_state = HardState::default();
        storage
            .buffer_applied_state(state.meta(), &hard_state)
            .unwrap();
    }
    storage
}

/// Prepares a snapshot transfer on the sending side. Returns part 0, which is the message that opens the transfer, and
/// the snapshot that will be sent.
fn announce(
    offers: &mut OutgoingSnapshots,
    storage: &Storage,
    term: u64,
) -> (pb::SnapshotPart, Arc<OutgoingSnapshot>) {
    let mut message = Message {
        from: SENDER,
        to: RECEIVER,
        term,
        ..Message::default()
    };
    message.set_msg_type(MessageType::MsgSnapshot);
    message.set_snapshot(offers.announce(RECEIVER, storage, 1).unwrap());
    let offer = offers.send(RECEIVER).unwrap();
    let part = pb::SnapshotPart {
        sender: SENDER,
        snapshot_id: offer.id,
        message: message.write_to_bytes().unwrap().into(),
        ..pb::SnapshotPart::default()
    };
    (part, offer)
}

fn part(offer: &OutgoingSnapshot, number: u64) -> pb::SnapshotPart {
    pb::SnapshotPart {
        sender: SENDER,
        ..offer.part(number).unwrap().unwrap()
    }
}

const RECEIVER_STATE: SnapshotReceiverState = SnapshotReceiverState {
    term: 5,
    applied: 0,
    installing: false,
    now: Duration::ZERO,
};

fn requested_part(result: &SnapshotPartReceiveResult) -> u64 {
    assert!(
        !result.progress.refused && !result.progress.complete,
        "{result:?}"
    );
    result.progress.next
}

struct SnapshotTransferFixture {
    from: Storage,
    to: Storage,
    offers: OutgoingSnapshots,
    inbox: SnapshotInbox,
}

impl SnapshotTransferFixture {
    fn new() -> SnapshotTransferFixture {
        SnapshotTransferFixture {
            from: populated_store(),
            to: open(RECEIVER).0,
            offers: OutgoingSnapshots::new(70, 300),
            inbox: SnapshotInbox::new(RECEIVER),
        }
    }

    fn receive(&mut self, part: pb::SnapshotPart) -> SnapshotPartReceiveResult {
        self.inbox.receive(part, RECEIVER_STATE, &self.to).unwrap()
    }

    /// Sends all snapshot parts from part `number` on. Returns the resulting `MsgSnapshot` for raft and the number of
    /// the last part.
    fn finish(&mut self, offer: &OutgoingSnapshot, mut number: u64) -> (Message, u64) {
        loop {
            let result = self.receive(part(offer, number));
            if let Some(message) = result.complete {
                assert!(result.progress.complete);
                return (message, number);
            }
            assert_eq!(requested_part(&result), number + 1);
            number += 1;
        }
    }

    fn install(&mut self, message: &Message) -> PersistedStateRecords {
        let metadata = message.get_snapshot().get_metadata();
        assert!(self.inbox.holds(metadata));
        let transaction = self.to.begin(CommitDurability::Synced).unwrap();
        let image = transaction.tables().install(metadata).unwrap();
        transaction.commit().unwrap();
        image
    }
}

#[test]
fn installed_snapshot_equals_the_senders_state() {
    let mut pair = SnapshotTransferFixture::new();
    // The install must remove the receiver's existing data, including its log.
    let transaction = pair.to.begin(CommitDurability::Synced).unwrap();
    let mut tables = transaction.tables();
    let entry = Entry {
        index: 1,
        term: 1,
        ..Entry::default()
    };
    tables.append(&[entry], 0).unwrap();
    tables.put_hard_state(&HardState::default()).unwrap();
    drop(tables);
    transaction.commit().unwrap();
    let (announcement, offer) = announce(&mut pair.offers, &pair.from, 5);
    assert_eq!(requested_part(&pair.receive(announcement)), 1);
    let before = pair.to.image().unwrap();
    let (message, parts) = pair.finish(&offer, 1);
    assert!(
        parts > 10,
        "only {parts} parts; the test needs more than 10"
    );
    assert_eq!(
        pair.to.image().unwrap(),
        before,
        "staging must not change the state"
    );
    let image = pair.install(&message);
    assert_eq!(image, pair.from.image().unwrap());
    assert_eq!(image, pair.to.image().unwrap());
    assert!(pair.to.entries(1, 2, u64::MAX).is_err(), "the log is empty");
}

#[test]
fn snapshot_excludes_writes_made_during_the_transfer() {
    let mut pair = SnapshotTransferFixture::new();
    let (announcement, offer) = announce(&mut pair.offers, &pair.from, 5);
    pair.receive(announcement);
    let at_announcement = pair.from.image().unwrap();
    let transaction = pair.from.begin(CommitDurability::Synced).unwrap();
    let later = crate::state::StateMeta {
        applied_index: 1_000,
        ..at_announcement.meta
    };
    transaction.tables().put_state(&later).unwrap();
    transaction.commit().unwrap();
    let (message, _) = pair.finish(&offer, 1);
    assert_eq!(pair.install(&message), at_announcement);
}

#[test]
fn repeated_snapshot_parts_are_ignored() {
    let mut pair = SnapshotTransferFixture::new();
    let (announcement, offer) = announce(&mut pair.offers, &pair.from, 5);
    pair.receive(announcement);
    for number in [1, 1, 2, 1, 2] {
        pair.receive(part(&offer, number));
    }
    let (message, _) = pair.finish(&offer, 3);
    assert_eq!(pair.install(&message), pair.from.image().unwrap());
}

#[test]
fn interrupted_snapshot_transfer_resumes_at_the_next_part() {
    let mut pair = SnapshotTransferFixture::new();
    let (announcement, offer) = announce(&mut pair.offers, &pair.from, 5);
    pair.receive(announcement);
    for number in 1..=4 {
        pair.receive(part(&offer, number));
    }
    assert_eq!(pair.offers.ended(RECEIVER, offer.id, false), None);
    // The same member is now the leader of a later term.
    let (announcement, again) = announce(&mut pair.offers, &pair.from, 6);
    assert_eq!(again.id, offer.id);
    assert_eq!(requested_part(&pair.receive(announcement)), 5);
    let (message, _) = pair.finish(&again, 5);
    assert_eq!(message.term, 6);
    assert_eq!(pair.install(&message), pair.from.image().unwrap());
    let index = pair.from.image().unwrap().meta.applied_index;
    assert_eq!(pair.offers.ended(RECEIVER, offer.id, true), Some(index));
}

#[test]
fn snapshot_transfer_restarts_when_a_different_snapshot_arrives() {
    let mut pair = SnapshotTransferFixture::new();
    let (announcement, offer) = announce(&mut pair.offers, &pair.from, 5);
    pair.receive(announcement);
    pair.receive(part(&offer, 1));
    let mut others = OutgoingSnapshots::new(90, 300);
    let (announcement, other) = announce(&mut others, &pair.from, 5);
    assert_eq!(requested_part(&pair.receive(announcement)), 1);
    assert!(pair.receive(part(&offer, 2)).progress.refused);
    let (message, _) = pair.finish(&other, 1);
    assert_eq!(pair.install(&message), pair.from.image().unwrap());
}

#[test]
fn corrupted_snapshot_part_is_requested_again() {
    let mut pair = SnapshotTransferFixture::new();
    let (announcement, offer) = announce(&mut pair.offers, &pair.from, 5);
    pair.receive(announcement);
    pair.receive(part(&offer, 1));
    let intact = part(&offer, 2);
    let mut changed = intact.clone();
    changed.rows[0].value = Bytes::from_static(b"other");
    let mut missing = intact.clone();
    missing.rows.remove(0);
    for broken in [changed, missing] {
        assert_eq!(requested_part(&pair.receive(broken)), 2);
    }
    let (message, _) = pair.finish(&offer, 2);
    assert_eq!(pair.install(&message), pair.from.image().unwrap());
}

#[test]
fn receiver_rejects_invalid_snapshot_parts() {
    let mut pair = SnapshotTransferFixture::new();
    let (announcement, offer) = announce(&mut pair.offers, &pair.from, 5);
    assert!(
        pair.receive(part(&offer, 1)).progress.refused,
        "not announced"
    );
    let malformed = pb::SnapshotPart {
        message: Bytes::from_static(&[0xff; 9]),
        ..announcement.clone()
    };
    let foreign = pb::SnapshotPart {
        snapshot_id: 1,
        ..announcement.clone()
    };
    let (old, _) = announce(&mut pair.offers, &pair.from, 4);
    for refused in [malformed, foreign, old] {
        assert!(pair.receive(refused).progress.refused);
    }
    let up_to_date = SnapshotReceiverState {
        applied: 1_000,
        ..RECEIVER_STATE
    };
    let busy = SnapshotReceiverState {
        installing: true,
        ..RECEIVER_STATE
    };
    let take = |inbox: &mut SnapshotInbox, receiver_state| {
        inbox
            .receive(announcement.clone(), receiver_state, &pair.to)
            .unwrap()
            .progress
    };
    assert!(take(&mut pair.inbox, up_to_date).complete);
    assert!(take(&mut pair.inbox, busy).refused);
}

#[test]
fn snapshot_metadata_that_would_make_raft_panic_is_refused() {
    let mut pair = SnapshotTransferFixture::new();
    let (announcement, _) = announce(&mut pair.offers, &pair.from, 5);
    let changes: [fn(&mut SnapshotMetadata); 6] = [
        |metadata| metadata.term = 0,
        |metadata| metadata.mut_conf_state().learners.push(SENDER),
        |metadata| metadata.mut_conf_state().voters.push(0),
        |metadata| metadata.mut_conf_state().auto_leave = true,
        |metadata| metadata.mut_conf_state().learners_next.push(9),
        |metadata| metadata.set_conf_state(([], [RECEIVER]).into()),
    ];
    for change in changes {
        let mut message = Message::parse_from_bytes(&announcement.message).unwrap();
        change(message.mut_snapshot().mut_metadata());
        let changed = pb::SnapshotPart {
            message: message.write_to_bytes().unwrap().into(),
            ..announcement.clone()
        };
        assert!(pair.receive(changed).progress.refused, "{message:?}");
    }
}

#[test]
fn entries_are_retained_only_for_a_follower_that_gets_closer() {
    for (step, is_retained) in [(2, true), (1, false), (0, false)] {
        let mut pair = SnapshotTransferFixture::new();
        let (_, offer) = announce(&mut pair.offers, &pair.from, 5);
        pair.offers.ended(RECEIVER, offer.id, true);
        let mut matched = offer.index();
        for committed in 1_000..1_150 {
            matched += step;
            pair.offers
                .track_catch_ups(|_| Some(matched), committed, 10);
        }
        assert_eq!(pair.offers.lowest_index(), is_retained.then_some(matched));
    }
}

#[test]
fn snapshot_with_an_invalid_row_is_rejected_and_discarded() {
    let mut pair = SnapshotTransferFixture::new();
    let (announcement, offer) = announce(&mut pair.offers, &pair.from, 5);
    pair.receive(announcement.clone());
    let rows = vec![crate::storage::part::EncodedSnapshotRow {
        table: crate::storage::part::SnapshotRowTable::Kv,
        key: Bytes::from_static(b"short"),
        value: Bytes::new(),
    }];
    let invalid = pb::SnapshotPart {
        checksum: crate::storage::part::checksum(0, &rows),
        rows: crate::storage::part::rows_to_pb(rows),
        ..part(&offer, 1)
    };
    assert!(pair.receive(invalid).progress.refused);
    assert_eq!(requested_part(&pair.receive(announcement)), 1);
}

#[test]
fn idle_snapshot_transfer_is_dropped_by_sender_and_receiver() {
    let mut pair = SnapshotTransferFixture::new();
    let (announcement, offer) = announce(&mut pair.offers, &pair.from, 5);
    pair.receive(announcement);
    pair.receive(part(&offer, 1));
    for _ in 0..150 {
        pair.offers.tick(10);
        pair.inbox.tick(RECEIVER_STATE, &pair.to).unwrap();
    }
    assert!(
        pair.offers.lowest_index().is_some(),
        "an offer is kept while it is being sent"
    );
    assert!(pair.receive(part(&offer, 2)).progress.refused);
    pair.offers.ended(RECEIVER, offer.id, false);
    for _ in 0..150 {
        pair.offers.tick(10);
    }
    assert_eq!(pair.offers.lowest_index(), None);
}
