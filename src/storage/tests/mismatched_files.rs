//! Tests that a member rejects a mix of files that were copied at different times.

use super::blobs::{append_put, apply, put, sync};
use super::entries;
use super::journal::{InMemoryMemberFiles, PowerCutTestFile, journaled};
use crate::storage::{CommitDurability, StorageError};
use raft::eraftpb::HardState;
use redb::StorageBackend as _;

/// Starts and stops a member's store three times, and returns a copy of the member's files after each stop, oldest
/// first. Each run writes two more entries to the write-ahead log (journal).
fn copies() -> [InMemoryMemberFiles; 3] {
    let mut files = InMemoryMemberFiles::default();
    [1, 3, 5].map(|first| {
        let (storage, loaded) = files.open();
        assert_eq!(loaded.last_index, first - 1);
        journaled(&storage, &entries(first..=first + 1, 1), 1);
        drop(storage);
        files = files.crashed();
        files.crashed()
    })
}

fn open_error(files: &InMemoryMemberFiles) -> String {
    files.try_open().map(drop).unwrap_err().to_string()
}

#[test]
fn journal_older_or_newer_than_the_store_is_rejected() {
    let [first, second, third] = copies();
    for (store, journal, relation) in [
        (&third, &second.journal, "is older than"),
        (&third, &first.journal, "is older than"),
        (&second, &first.journal, "is older than"),
        (&first, &second.journal, "is newer than"),
        (&first, &third.journal, "is newer than"),
        (&second, &third.journal, "is newer than"),
        (
            &second,
            &PowerCutTestFile::default(),
            "is missing or empty, and is needed by",
        ),
    ] {
        let mixed = InMemoryMemberFiles {
            journal: journal.clone(),
            ..store.crashed()
        };
        let text = open_error(&mixed);
        let files = format!("the journal, member.journal, {relation} the store, member.redb:");
        assert!(text.starts_with(&files), "{text}");
        assert!(text.contains(
            "Restore both files from the same point in time, or move the data directory aside"
        ));
    }
    for (files, last_index) in [(first, 2), (second, 4), (third, 6)] {
        assert_eq!(files.open().1.last_index, last_index);
    }
}

#[test]
fn outdated_journal_file_is_detected_even_when_it_has_no_records() {
    let mut files = InMemoryMemberFiles::default();
    let mut copies = Vec::new();
    for _ in 0..3 {
        drop(files.open());
        files = files.crashed();
        copies.push(files.crashed());
    }
    let older = InMemoryMemberFiles {
        journal: copies[0].journal.clone(),
        ..copies[2].crashed()
    };
    assert!(open_error(&older).contains("is older than"));
    copies.iter().for_each(|files| drop(files.open()));
}

#[test]
fn journal_older_than_a_cleanly_closed_store_is_rejected() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    journaled(&storage, &entries(1..=1, 1), 1);
    let early = files.crashed();
    journaled(&storage, &entries(2..=2, 1), 1);
    storage.flush_write_buffer().unwrap();
    journaled(&storage, &entries(3..=3, 1), 1);
    drop(storage);
    let mixed = InMemoryMemberFiles {
        journal: early.journal,
        ..files.crashed()
    };
    assert!(open_error(&mixed).contains("is older than"));
    assert_eq!(files.crashed().open().1.last_index, 3);
}

#[test]
fn blob_file_older_than_the_store_is_rejected() {
    let mut files = InMemoryMemberFiles::default();
    let mut copies = Vec::new();
    for index in 1..=3 {
        let (storage, _) = files.open();
        let write = append_put(&storage, index);
        apply(&storage, &[write], index);
        sync(&storage);
        drop(storage);
        files = files.crashed();
        copies.push(files.crashed());
    }
    for early in &copies[..2] {
        let mixed = InMemoryMemberFiles {
            blobs: early.blobs.clone(),
            ..files.crashed()
        };
        let rejected = mixed.try_open().map(drop).unwrap_err();
        assert!(matches!(rejected, StorageError::OtherBlobs), "{rejected}");
        let text = rejected.to_string();
        let files = "member.blobs, is missing, damaged or older than the store, member.redb";
        assert!(text.contains(files), "{text}");
    }
    drop(files.open());
}

#[test]
fn other_blob_file_is_rejected_by_a_store_that_has_no_witness_yet() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    // Only a sync chooses a witness, and the replay of a small entry writes no blob.
    journaled(&storage, &entries(1..=1, 1), 1);
    apply(&storage, &[put(1, 1).1], 1);
    storage.flush_write_buffer().unwrap();
    drop(storage);
    let files = files.crashed();
    let (storage, _) = files.open();
    let hard_state = HardState {
        term: 1,
        commit: 1,
        ..HardState::default()
    };
    storage.journal(&[put(2, 2).0], &hard_state).unwrap();
    let (intact, mixed) = (files.crashed(), files.crashed());
    mixed.blobs.write(100, &[0xee; 8]).unwrap();
    let text = open_error(&mixed);
    assert!(text.contains("does not match its checksum"), "{text}");
    assert_eq!(intact.open().1.last_index, 2);
}

/// Startup accepts a journal (write-ahead log) only if it can tell which store the journal belongs to. A marker in the
/// journal file says so. This test tears a record that is long enough to overwrite the marker. The store opens only if
/// the journal has moved the marker before writing that record.
#[test]
fn store_opens_when_a_long_record_at_the_start_of_the_journal_is_torn() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    let transaction = storage.begin(CommitDurability::Journaled).unwrap();
    let many = entries(1..=6_000, 1);
    transaction.tables().append(&many, 0).unwrap();
    let hard_state = HardState::default();
    transaction.tables().put_hard_state(&hard_state).unwrap();
    transaction.commit().unwrap();
    let (intact, torn) = (files.crashed(), files.crashed());
    assert_eq!(intact.open().1.last_index, 6_000);
    torn.journal.write(0, &[0xff; 12]).unwrap();
    assert_eq!(torn.open().1.last_index, 0);
}
