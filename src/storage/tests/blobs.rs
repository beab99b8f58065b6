//! Tests of the blob file: large values and log entries are stored once, and their space is reused.

use super::journal::InMemoryMemberFiles;
use super::{append, entries};
use crate::state::{KvRecord, KvRevision, KvValueSource as _, StateMeta, StoreWrite};
use crate::storage::row_checksum::append_checksum;
use crate::storage::snapshot::{EncodedSnapshotRow, SnapshotRowKey as _, SnapshotRowTable};
use crate::storage::tables::KV;
use crate::storage::{CommitDurability, SnapshotCursor as SnapshotPlace, Storage, StorageError};
use crate::tuning;
use bytes::Bytes;
use raft::eraftpb::{Entry, HardState};
use redb::StorageBackend as _;

fn large_bytes() -> usize {
    tuning::blob_bytes() * 4
}

fn at(main: i64) -> KvRevision {
    KvRevision { main, sub: 0 }
}

/// Builds a log entry that imitates the put of a large value. The value consists of `fill` bytes, and starts at byte 10
/// of the entry's data. Returns the entry, and the store write that applying it would produce.
pub(super) fn put(index: u64, fill: u8) -> (Entry, StoreWrite) {
    let mut data = vec![fill; large_bytes() + 20];
    data[..10].fill(0);
    let data = Bytes::from(data);
    let version = KvRecord {
        key: Bytes::from_static(b"key"),
        value: data.slice(10..10 + large_bytes()),
        ..KvRecord::default()
    };
    let entry = Entry {
        index,
        term: 1,
        data,
        ..Entry::default()
    };
    let main = i64::try_from(index).unwrap() + 1;
    (entry, StoreWrite::Kv(at(main), version))
}

/// Appends a log entry for the put of a large value at `index`. Returns the store write that applying this entry would
/// produce.
pub(super) fn append_put(storage: &Storage, index: u64) -> StoreWrite {
    let (entry, write) = put(index, u8::try_from(index).unwrap());
    append(storage, &[entry], index - 1, index - 1);
    write
}

pub(super) fn apply(storage: &Storage, writes: &[StoreWrite], index: u64) {
    let meta = StateMeta {
        applied_index: index,
        applied_term: 1,
        kv_revision: i64::try_from(index).unwrap() + 1,
        ..StateMeta::default()
    };
    storage.buffer_writes(writes);
    let hard_state = HardState {
        commit: index,
        ..HardState::default()
    };
    storage.buffer_applied_state(meta, &hard_state).unwrap();
}

pub(super) fn sync(storage: &Storage) {
    storage
        .begin(CommitDurability::Synced)
        .unwrap()
        .commit()
        .unwrap();
}

/// Moves large values into the gaps of the blob file and truncates the file, as a defragmentation does.
fn pack_blobs(storage: &Storage) {
    let mut mover = storage.begin_moving_blobs().unwrap().unwrap();
    while !mover.is_done() {
        mover.step(storage).unwrap();
    }
    drop(mover);
    sync(storage);
    while storage.truncate_blob_file().unwrap() {}
}

fn used(files: &InMemoryMemberFiles) -> usize {
    let mut bytes = vec![0; usize::try_from(files.blobs.len().unwrap()).unwrap()];
    files.blobs.read(0, &mut bytes).unwrap();
    bytes.iter().filter(|byte| **byte != 0).count()
}

#[test]
fn applying_a_large_put_does_not_write_the_value_a_second_time() {
    for stored_between in [false, true] {
        let files = InMemoryMemberFiles::default();
        let (storage, _) = files.open();
        let (entry, write) = put(1, 7);
        append(&storage, std::slice::from_ref(&entry), 0, 0);
        if stored_between {
            storage.flush_write_buffer().unwrap();
        }
        apply(&storage, &[write], 1);
        sync(&storage);
        assert_eq!(used(&files), large_bytes() + 10, "stored once");
        drop(storage);
        let (storage, _) = files.crashed().open();
        let value = storage.reader().unwrap().value(at(2)).unwrap();
        assert_eq!(value, vec![7; large_bytes()]);
        assert_eq!(storage.entries(1, 2, u64::MAX).unwrap(), [entry]);
    }
}

#[test]
fn open_reader_prevents_reuse_of_the_space_of_a_removed_blob() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    let mut early = None;
    for index in 1..=200 {
        let (entry, write) = put(index, 1 + u8::try_from(index % 250).unwrap());
        append(&storage, &[entry], index - 1, index - 1);
        let mut writes = vec![write];
        if index > 1 {
            writes.push(StoreWrite::KvGone(at(i64::try_from(index).unwrap())));
        }
        apply(&storage, &writes, index);
        if index == 20 {
            sync(&storage);
            early = Some((storage.reader().unwrap(), storage.snapshot().unwrap()));
        }
        if index > 5 {
            let transaction = storage.begin(CommitDurability::Synced).unwrap();
            let removed = index - 5..index - 4;
            transaction.tables().truncate(removed, 1).unwrap();
            transaction.commit().unwrap();
        }
    }
    let (reader, snapshot) = early.unwrap();
    assert_eq!(reader.value(at(21)).unwrap(), vec![21; large_bytes()]);
    let (rows, _) = snapshot.rows(&SnapshotPlace::START, usize::MAX).unwrap();
    assert!(rows.iter().any(|row| row.value.len() > large_bytes()));
    drop((reader, snapshot));
    let before = files.blobs.len().unwrap();
    for index in 201..=400 {
        let (entry, write) = put(index, 3);
        append(&storage, &[entry], index - 1, index - 1);
        let removed = StoreWrite::KvGone(at(i64::try_from(index).unwrap()));
        apply(&storage, &[write, removed], index);
        let transaction = storage.begin(CommitDurability::Synced).unwrap();
        let removed = index - 5..index - 4;
        transaction.tables().truncate(removed, 1).unwrap();
        transaction.commit().unwrap();
    }
    let after = files.blobs.len().unwrap();
    assert!(
        after <= before.max(large_bytes() as u64 * 40),
        "{before} {after}"
    );
    let newest = storage.reader().unwrap().value(at(401)).unwrap();
    assert_eq!(newest, vec![3; large_bytes()]);
}

#[test]
fn transaction_rollback_frees_newly_written_blobs() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    for _ in 0..500 {
        let transaction = storage.begin(CommitDurability::Synced).unwrap();
        let (entry, _) = put(1, 9);
        transaction.tables().append(&[entry], 0).unwrap();
        drop(transaction);
    }
    let (entry, write) = put(1, 9);
    append(&storage, &[entry], 0, 1);
    apply(&storage, &[write], 1);
    sync(&storage);
    assert!(files.blobs.len().unwrap() < large_bytes() as u64 * 20 + (1 << 20));
    let value = storage.reader().unwrap().value(at(2)).unwrap();
    assert_eq!(value, vec![9; large_bytes()]);
}

#[test]
fn corrupt_blob_and_missing_blob_file_are_both_detected() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    let (entry, write) = put(1, 7);
    append(&storage, &[entry], 0, 0);
    apply(&storage, &[write], 1);
    sync(&storage);
    files.blobs.write(12, &[6]).unwrap();
    // The length is in the row, so finding it does not read the blob.
    let len = storage.reader().unwrap().value_len(at(2)).unwrap();
    assert_eq!(len, large_bytes());
    let error = storage.reader().unwrap().value(at(2)).unwrap_err();
    let reported = storage.take_failure();
    assert!(matches!(reported, Some(StorageError::Corrupt { .. })));
    assert!(error.to_string().contains("checksum"), "{error}");
    drop(storage);
    let mut files = files.crashed();
    files.blobs = super::journal::PowerCutTestFile::default();
    let rejected = files.try_open().map(drop).unwrap_err().to_string();
    assert!(rejected.contains("the file of large values"), "{rejected}");
}

#[test]
fn overwritten_log_entries_free_their_blobs() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    append(&storage, &entries(1..=50, 1), 0, 0);
    let before = files.blobs.len().unwrap();
    for term in 2..200 {
        append(&storage, &entries(1..=50, term), 50, 0);
    }
    let after = files.blobs.len().unwrap();
    assert!(after <= before.max(1 << 14) * 3, "{before} {after}");
    assert_eq!(storage.entries(1, 51, u64::MAX).unwrap()[49].term, 199);
}

#[test]
fn defragmentation_shrinks_the_blob_file() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    for index in 1..=100 {
        let (entry, write) = put(index, 1 + u8::try_from(index).unwrap());
        append(&storage, &[entry], index - 1, index - 1);
        apply(&storage, &[write], index);
    }
    // Remove all versions except every tenth, and all log entries except the last two.
    let main = |index: u64| i64::try_from(index).unwrap() + 1;
    let removed = (1..=100).filter(|index| index % 10 != 0);
    let removed: Vec<_> = removed
        .map(|index| StoreWrite::KvGone(at(main(index))))
        .collect();
    apply(&storage, &removed, 100);
    let transaction = storage.begin(CommitDurability::Synced).unwrap();
    transaction.tables().truncate(1..99, 1).unwrap();
    transaction.commit().unwrap();
    let before = files.blobs.len().unwrap();
    pack_blobs(&storage);
    let after = files.blobs.len().unwrap();
    assert!(after < before / 5, "{before} {after}");
    let kept = |storage: &Storage| {
        let reader = storage.reader().unwrap();
        for index in (10..=100).step_by(10) {
            let value = reader.value(at(main(index))).unwrap();
            assert_eq!(value, vec![1 + u8::try_from(index).unwrap(); large_bytes()]);
        }
        assert_eq!(storage.entries(99, 101, u64::MAX).unwrap().len(), 2);
    };
    kept(&storage);
    let (entry, write) = put(101, 200);
    append(&storage, &[entry], 100, 100);
    apply(&storage, &[write], 101);
    kept(&storage);
}

/// The value of a large put is stored only once: it points into the put's log entry in the blob file. Here,
/// defragmentation moves the entry before it is applied. The value must then point to the entry's new location.
#[test]
fn large_put_survives_a_defragmentation_between_append_and_apply() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    let mut writes = Vec::new();
    for index in 1..=20 {
        let (entry, write) = put(index, 1 + u8::try_from(index).unwrap());
        append(&storage, &[entry], index - 1, index - 1);
        writes.push(write);
    }
    let last = writes.pop().unwrap();
    apply(&storage, &writes, 19);
    let removed: Vec<_> = (2..=20).map(|main| StoreWrite::KvGone(at(main))).collect();
    apply(&storage, &removed, 19);
    let transaction = storage.begin(CommitDurability::Synced).unwrap();
    transaction.tables().truncate(1..20, 1).unwrap();
    transaction.commit().unwrap();
    pack_blobs(&storage);
    apply(&storage, &[last], 20);
    for index in 21..=60 {
        let (entry, write) = put(index, 200);
        append(&storage, &[entry], index - 1, index - 1);
        apply(&storage, &[write], index);
        sync(&storage);
    }
    let value = storage.reader().unwrap().value(at(21)).unwrap();
    assert_eq!(value, vec![21; large_bytes()]);
}

#[test]
fn journal_replay_does_not_double_free_blobs_of_overwritten_log_entries() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    append(&storage, &entries(1..=6, 1), 0, 0);
    let transaction = storage.begin(CommitDurability::Journaled).unwrap();
    transaction.tables().append(&entries(3..=4, 2), 6).unwrap();
    let hard_state = HardState::default();
    transaction.tables().put_hard_state(&hard_state).unwrap();
    transaction.commit().unwrap();
    let files = files.crashed();
    drop(storage);
    let (storage, loaded) = files.open();
    assert_eq!(loaded.last_index, 4);
    append(&storage, &entries(5..=9, 2), 4, 0);
    sync(&storage);
    assert_eq!(storage.entries(1, 10, u64::MAX).unwrap().len(), 9);
}

#[test]
fn journal_stores_large_entry_batches_as_references_into_the_blob_file() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    let count = (tuning::blob_reference_bytes() / large_bytes() + 1) as u64;
    let (entries, writes): (Vec<_>, Vec<_>) = (1..=count).map(|index| put(index, 7)).unzip();
    let hard_state = HardState {
        commit: count,
        ..HardState::default()
    };
    storage.journal(&entries, &hard_state).unwrap().unwrap();
    let mut journal = vec![0; usize::try_from(files.journal.len().unwrap()).unwrap()];
    files.journal.read(0, &mut journal).unwrap();
    assert!(
        !journal
            .windows(large_bytes())
            .any(|bytes| bytes == vec![7; large_bytes()])
    );
    let killed = files.crashed();
    // Let the member continue, then cut the power.
    apply(&storage, &writes, count);
    sync(&storage);
    assert_eq!(
        used(&files),
        (large_bytes() + 10) * entries.len(),
        "stored once"
    );
    drop(storage);
    for files in [killed, files.crashed()] {
        let (storage, loaded) = files.open();
        assert_eq!(loaded.last_index, count);
        assert_eq!(storage.entries(1, count + 1, u64::MAX).unwrap(), entries);
        assert_eq!(used(&files), (large_bytes() + 10) * entries.len());
    }
}

#[test]
fn blob_file_from_before_a_replayed_reference_is_rejected() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    append_put(&storage, 1);
    sync(&storage);
    let older = files.crashed().blobs;
    let count = (tuning::blob_reference_bytes() / large_bytes() + 1) as u64;
    let entries: Vec<_> = (2..2 + count).map(|index| put(index, 7).0).collect();
    let journaled = storage.journal(&entries, &HardState::default());
    journaled.unwrap().unwrap();
    let replayed = files.crashed();
    let _running = replayed.open();
    let mut files = replayed.crashed();
    older.set_len(files.blobs.len().unwrap()).unwrap();
    files.blobs = older;
    assert!(matches!(files.try_open(), Err(StorageError::OtherBlobs)));
}

#[test]
fn entry_that_is_appended_again_does_not_refer_to_its_freed_blob() {
    let files = InMemoryMemberFiles::default();
    let (storage, _) = files.open();
    let (first, _) = put(1, 7);
    append(&storage, std::slice::from_ref(&first), 0, 0);
    append(&storage, &[put(1, 8).0], 1, 0);
    sync(&storage);
    files.blobs.write(0, &vec![9; large_bytes()]).unwrap();
    let again = [Entry { index: 2, ..first }];
    append(&storage, &again, 1, 0);
    assert_eq!(storage.entries(2, 3, u64::MAX).unwrap(), again);
}

#[test]
fn snapshot_row_with_a_blob_reference_is_refused() {
    #[cfg(simulated)]
    crate::tuning::set("blob_bytes", 1 << 10);
    let (storage, _) = super::backup::new_store();
    // The tag of a reference is 0, and its fields take 20 bytes.
    let reference = vec![0; 21];
    let row = EncodedSnapshotRow {
        table: SnapshotRowTable::Kv,
        key: <(i64, i64)>::pack(&(2, 0)),
        value: append_checksum(KV, &(2, 0), reference).into(),
    };
    let staged = storage.write_deferred(|tables| {
        tables.begin_staging()?;
        tables.stage(&[row])
    });
    assert!(matches!(staged, Err(StorageError::NotARow)), "{staged:?}");
}
