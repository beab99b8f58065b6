//! Tests of the write-ahead log (journal): replay recovers what the store loses in a crash.

use super::{IDENTITY, SharedMemoryBackend, append, entries};
use crate::storage::commit_counter::{
    DatabaseCommitCounterReadResult, DatabaseCommitCounterRecord,
};
use crate::storage::{
    CommitDurability, LoadedStore, Storage, StorageError, StoreOpenOrCreateOptions,
};
use raft::eraftpb::{Entry, HardState};
use redb::StorageBackend as _;

/// The three files of one member, held in memory: the store, the journal and the blob file.
#[derive(Clone, Debug, Default)]
pub(super) struct InMemoryMemberFiles {
    pub(super) store: PowerCutTestFile,
    pub(super) journal: PowerCutTestFile,
    pub(super) blobs: PowerCutTestFile,
}

impl InMemoryMemberFiles {
    pub(super) fn open(&self) -> (Storage, LoadedStore) {
        self.try_open().unwrap()
    }

    pub(super) fn try_open(&self) -> Result<(Storage, LoadedStore), StorageError> {
        let (store, journal) = (self.store.clone(), self.journal.clone());
        Storage::open(store, journal, self.blobs.clone(), &IDENTITY, 0)
    }

    /// Simulates a power cut. Returns a copy of the member's files that contains only the data that has been synced.
    pub(super) fn crashed(&self) -> InMemoryMemberFiles {
        InMemoryMemberFiles {
            store: self.store.crashed(),
            journal: self.journal.crashed(),
            blobs: self.blobs.crashed(),
        }
    }
}

/// An in-memory file for tests that simulate a power cut. The power cut discards all data that has not been synced.
#[derive(Clone, Debug, Default)]
pub(super) struct PowerCutTestFile {
    visible: SharedMemoryBackend,
    synced: std::sync::Arc<std::sync::Mutex<Vec<u8>>>,
}

impl PowerCutTestFile {
    fn bytes(&self) -> Vec<u8> {
        let mut bytes = vec![0; usize::try_from(self.visible.len().unwrap()).unwrap()];
        self.visible.read(0, &mut bytes).unwrap();
        bytes
    }

    /// Simulates a power cut. Returns a copy of this file that contains only the data that has been synced.
    pub(super) fn crashed(&self) -> PowerCutTestFile {
        let synced = self.synced.lock().unwrap().clone();
        let view = SharedMemoryBackend::default();
        view.set_len(synced.len() as u64).unwrap();
        view.write(0, &synced).unwrap();
        PowerCutTestFile {
            visible: view,
            synced: std::sync::Arc::new(std::sync::Mutex::new(synced)),
        }
    }
}

impl redb::StorageBackend for PowerCutTestFile {
    fn len(&self) -> Result<u64, redb::BackendError> {
        self.visible.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), redb::BackendError> {
        self.visible.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), redb::BackendError> {
        self.visible.set_len(len)
    }

    fn sync_data(&self) -> Result<(), redb::BackendError> {
        *self.synced.lock().unwrap() = self.bytes();
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), redb::BackendError> {
        self.visible.write(offset, data)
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
fn journaled_entries_are_replayed_in_order_after_a_crash() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    journaled(&storage, &entries(1..=6, 1), 1);
    // Overwrite the tail of the journaled entries, in a transaction that does not sync the store either.
    let transaction = storage.begin(CommitDurability::Journaled).unwrap();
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
        assert!(
            loaded.commit > newest,
            "the commit number must exceed that of the last journal record"
        );
        drop(storage);
    }
}

#[test]
fn journaled_log_entries_survive_a_clean_shutdown() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    append(&storage, &entries(1..=2, 1), 0, 0);
    let transaction = storage.begin(CommitDurability::Journaled).unwrap();
    transaction.tables().append(&entries(3..=3, 1), 2).unwrap();
    let hard_state = HardState::default();
    transaction.tables().put_hard_state(&hard_state).unwrap();
    transaction.commit().unwrap();
    journaled(&storage, &entries(4..=5, 1), 1);
    drop(storage);
    assert_eq!(files.open().1.last_index, 5);
}

#[test]
fn journal_replay_stops_at_the_first_damaged_or_outdated_record() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    for index in 1..=4 {
        journaled(&storage, &entries(index..=index, 1), 1);
    }
    // Sync the store, so that the next record overwrites the first one and the older records remain after it.
    append(&storage, &entries(5..=5, 1), 4, 0);
    journaled(&storage, &entries(6..=6, 1), 1);
    let intact = files.crashed();
    drop(storage);
    assert_eq!(intact.open().1.last_index, 6);
    for byte in [0, 5, 20, 100] {
        let torn = files.crashed();
        let mut original = [0];
        torn.journal.read(byte, &mut original).unwrap();
        torn.journal.write(byte, &[original[0] ^ 1]).unwrap();
        let opened = torn.open().1;
        assert_eq!(opened.last_index, 5, "byte {byte}");
    }
}

#[test]
fn journal_accepts_no_entries_beyond_the_capacity_of_the_write_buffer() {
    let (storage, _) = InMemoryMemberFiles::default().open();
    let many = entries(1..=513, 1);
    assert_eq!(
        storage.journal(&many, &HardState::default()).unwrap(),
        None,
        "the entries exceed the write buffer"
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
fn startup_transaction_is_not_counted_as_recovered_from_disk() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    let newest = journaled(&storage, &entries(1..=1, 1), 1);
    let corrupt = files.crashed();
    drop(storage);
    corrupt.journal.write(20, &[0xff]).unwrap();
    let counted = DatabaseCommitCounterRecord {
        store_id: IDENTITY.new_store_id,
        number: newest,
    };
    let identity = StoreOpenOrCreateOptions {
        counter: Some(DatabaseCommitCounterReadResult::Intact(counted)),
        ..IDENTITY
    };
    let opened = Storage::open(corrupt.store, corrupt.journal, corrupt.blobs, &identity, 0);
    assert!(matches!(
        opened,
        Err(StorageError::LostCommits { missing: 1, .. })
    ));
}

#[test]
fn damage_before_the_last_journal_record_is_reported_as_corruption() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    for index in 1..=4 {
        journaled(&storage, &entries(index..=index, 1), 1);
    }
    // Damage the length, checksum and message of the first record in turn.
    for byte in [0, 3, 5, 12, 40] {
        let corrupt = files.crashed();
        let mut original = [0];
        corrupt.journal.read(byte, &mut original).unwrap();
        corrupt.journal.write(byte, &[original[0] ^ 0x11]).unwrap();
        let rejected = corrupt.try_open().map(drop);
        let text = rejected.unwrap_err().to_string();
        assert!(
            text.contains("damaged at byte 0, and valid records follow"),
            "byte {byte}: {text}"
        );
    }
}
