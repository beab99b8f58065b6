//! Tests of the database file that a defragmentation leaves.

use super::journal::{InMemoryMemberFiles, PowerCutTestFile, journaled};
use super::{append, entries};
use crate::storage::StorageError;
use redb::StorageBackend as _;

/// Offsets of a byte in each of the two commit slots in the header of a redb file.
const COMMIT_SLOTS: [u64; 2] = [100, 228];

#[test]
fn damaged_last_commit_of_a_defragmentation_does_not_bring_back_an_unfinished_copy() {
    // The last step copies one changed entry. Two thousand need a further round, and leave nothing for that step.
    for changed in [1, 2_000] {
        let (files, new) = (InMemoryMemberFiles::default(), PowerCutTestFile::default());
        let (storage, _) = files.open();
        append(&storage, &entries(1..=5, 1), 0, 0);
        let mut copy = storage.begin_copy(new.clone()).unwrap();
        copy.step().unwrap();
        journaled(&storage, &entries(6..=6, 1), 1);
        storage
            .write_deferred(|tables| tables.append(&entries(7..=6 + changed, 1), 6).map(drop))
            .unwrap();
        while !copy.is_caught_up() {
            copy.step().unwrap();
        }
        storage.sync_blobs().unwrap();
        let _defragmented = copy.finish().unwrap();

        let open_with_damage = |at| {
            let mut files = files.crashed();
            files.store = new.crashed();
            files.store.write(at, &[0x5a; 8]).unwrap();
            match files.try_open() {
                Ok((_, loaded)) => Some(loaded.last_index),
                Err(StorageError::Corrupt { .. }) => None,
                Err(other) => panic!("{other}"),
            }
        };
        let last_indexes = COMMIT_SLOTS.map(open_with_damage);
        assert_eq!(last_indexes, [Some(6 + changed); 2], "{changed} entries");
    }
}
