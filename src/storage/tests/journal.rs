//! Tests of the write-ahead log (journal): replay recovers what the store loses in a crash.

use super::{IDENTITY, Memory, append, entries};
use crate::storage::{Durability, Loaded, Storage, StorageError};
use raft::eraftpb::{Entry, HardState};
use redb::StorageBackend as _;

/// In-memory store, journal and blob file of one member.
#[derive(Clone, Debug, Default)]
pub(super) struct Files {
    pub(super) store: Durable,
    pub(super) journal: Durable,
    pub(super) blobs: Durable,
}

impl Files {
    pub(super) fn open(&self) -> (Storage, Loaded) {
        self.try_open().unwrap()
    }

    pub(super) fn try_open(&self) -> Result<(Storage, Loaded), StorageError> {
        let (store, journal) = (self.store.clone(), self.journal.clone());
        Storage::open(store, journal, self.blobs.clone(), &IDENTITY, 0)
    }

    /// Returns a copy with only the synced contents, as after a power cut.
    pub(super) fn crashed(&self) -> Files {
        Files {
            store: self.store.crashed(),
            journal: self.journal.crashed(),
            blobs: self.blobs.crashed(),
        }
    }
}

/// An in-memory file that keeps only its synced contents in a crash.
#[derive(Clone, Debug, Default)]
pub(super) struct Durable {
    view: Memory,
    synced: std::sync::Arc<std::sync::Mutex<Vec<u8>>>,
}

impl Durable {
    fn bytes(&self) -> Vec<u8> {
        let mut bytes = vec![0; usize::try_from(self.view.len().unwrap()).unwrap()];
        self.view.read(0, &mut bytes).unwrap();
        bytes
    }

    /// Returns a copy with only the synced contents, as after a power cut.
    fn crashed(&self) -> Durable {
        let synced = self.synced.lock().unwrap().clone();
        let view = Memory::default();
        view.set_len(synced.len() as u64).unwrap();
        view.write(0, &synced).unwrap();
        Durable {
            view,
            synced: std::sync::Arc::new(std::sync::Mutex::new(synced)),
        }
    }
}

impl redb::StorageBackend for Durable {
    fn len(&self) -> std::io::Result<u64> {
        self.view.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> std::io::Result<()> {
        self.view.read(offset, out)
    }

    fn set_len(&self, len: u64) -> std::io::Result<()> {
        self.view.set_len(len)
    }

    fn sync_data(&self) -> std::io::Result<()> {
        *self.synced.lock().unwrap() = self.bytes();
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> std::io::Result<()> {
        self.view.write(offset, data)
    }
}

pub(super) fn journaled(storage: &Storage, new: &[Entry], term: u64) -> u64 {
    let hard_state = HardState {
        term,
        ..HardState::default()
    };
    storage.journal(new, &hard_state).unwrap().unwrap()
}

#[test]
fn what_only_the_journal_has_is_there_after_a_crash_in_its_order() {
    let files = Files::default();
    let (storage, _) = files.open();
    journaled(&storage, &entries(1..=6, 1), 1);
    // Overwrite the tail of the journaled entries, in a transaction that does not sync the store either.
    let transaction = storage.begin(Durability::Journaled).unwrap();
    transaction.tables().append(&entries(5..=5, 2), 6).unwrap();
    let hard_state = HardState {
        term: 2,
        ..HardState::default()
    };
    transaction.tables().put_hard_state(&hard_state).unwrap();
    transaction.commit().unwrap();
    let newest = journaled(&storage, &entries(6..=7, 2), 2);
    let files = files.crashed();
    drop(storage);
    // Open twice. The first start replays the journal into the store, and the second must find the same state.
    for _ in 0..2 {
        let (storage, loaded) = files.open();
        assert_eq!((loaded.last_index, loaded.hard_state.term), (7, 2));
        assert_eq!(loaded.terms, [(1, 1), (5, 2)]);
        assert!(loaded.commit > newest, "the counter of commits knows it");
        drop(storage);
    }
}

#[test]
fn a_store_that_is_closed_in_good_order_still_needs_what_only_the_journal_has() {
    let files = Files::default();
    let (storage, _) = files.open();
    append(&storage, &entries(1..=2, 1), 0, 0);
    let transaction = storage.begin(Durability::Journaled).unwrap();
    transaction.tables().append(&entries(3..=3, 1), 2).unwrap();
    let hard_state = HardState::default();
    transaction.tables().put_hard_state(&hard_state).unwrap();
    transaction.commit().unwrap();
    journaled(&storage, &entries(4..=5, 1), 1);
    drop(storage);
    assert_eq!(files.open().1.last_index, 5);
}

#[test]
fn a_journal_ends_where_a_record_is_torn_or_of_an_earlier_generation() {
    let files = Files::default();
    let (storage, _) = files.open();
    for index in 1..=4 {
        journaled(&storage, &entries(index..=index, 1), 1);
    }
    // Sync the store, so that the next record overwrites the first one and the older records remain after it.
    append(&storage, &entries(5..=5, 1), 4, 0);
    journaled(&storage, &entries(6..=6, 1), 1);
    let sound = files.crashed();
    drop(storage);
    assert_eq!(sound.open().1.last_index, 6);
    for byte in [0, 5, 20, 100] {
        let torn = files.crashed();
        let mut was = [0];
        torn.journal.read(byte, &mut was).unwrap();
        torn.journal.write(byte, &[was[0] ^ 1]).unwrap();
        let opened = torn.open().1;
        assert_eq!(opened.last_index, 5, "byte {byte}");
    }
}

#[test]
fn a_full_journal_or_too_much_ahead_asks_for_a_transaction() {
    let (storage, _) = Files::default().open();
    let many = entries(1..=513, 1);
    assert_eq!(
        storage.journal(&many, &HardState::default()).unwrap(),
        None,
        "more than may be ahead"
    );
    journaled(&storage, &many[..500], 1);
    assert!(
        storage
            .journal(&many[500..], &HardState::default())
            .unwrap()
            .is_none()
    );
    append(&storage, &many[500..], 500, 0);
    assert_eq!(storage.entries(1, 514, u64::MAX).unwrap().len(), 513);
}

#[test]
fn the_transaction_of_a_start_does_not_stand_for_one_that_is_lost() {
    let files = Files::default();
    let (storage, _) = files.open();
    let newest = journaled(&storage, &entries(1..=1, 1), 1);
    let rotten = files.crashed();
    drop(storage);
    rotten.journal.write(20, &[0xff]).unwrap();
    let (_, loaded) = rotten.open();
    assert_eq!((loaded.found, loaded.commit), (newest - 1, newest));
}

#[test]
fn a_damaged_record_that_others_follow_is_no_torn_one() {
    let files = Files::default();
    let (storage, _) = files.open();
    for index in 1..=4 {
        journaled(&storage, &entries(index..=index, 1), 1);
    }
    // Damage the length, checksum and message of the first record in turn.
    for byte in [0, 3, 5, 12, 40] {
        let rotten = files.crashed();
        let mut was = [0];
        rotten.journal.read(byte, &mut was).unwrap();
        rotten.journal.write(byte, &[was[0] ^ 0x11]).unwrap();
        let refused = rotten.try_open().map(drop);
        let text = refused.unwrap_err().to_string();
        assert!(
            text.contains("damaged at byte 0, and goes on"),
            "byte {byte}: {text}"
        );
    }
}
