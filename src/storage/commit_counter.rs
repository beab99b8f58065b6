//! The commit counter: the number of the store's latest durable transaction, recorded in a separate file
//! (`member.commits`). It lets a member detect that its store has rolled back, either because the latest commit is
//! corrupt and redb fell back to the previous one, or because an operator restored an older copy of the store.
//!
//! The file has two slots, each of which holds one copy of the counter. A transaction's number is written there only
//! once the transaction is durable, so the counter never runs ahead of the store. It can lag behind, by at most the
//! transactions committed during the last two syncs of the counter file.
//!
//! Layout of the slots:
//!
//! | offset | contents |
//! |---|---|
//! | 0 and 4096 | `GHCOMMIT` |
//! | + 8 | 4 bytes, big-endian: the format version of the slot, 1 |
//! | + 12 | 8 bytes: `store_id` |
//! | + 20 | 8 bytes: a commit number |
//! | + 28 | 8 bytes: XXH3 of the preceding 28 bytes |

use super::StorageError;
use crate::platform::{CommitRegisterSlot, DatabaseCommitCounterFileHandle, REGISTER_BYTES};
use std::io;
use xxhash_rust::xxh3::xxh3_64;

/// Magic bytes at the start of each record in the file that counts the store's database commits.
const MAGIC: [u8; 8] = *b"GHCOMMIT";

/// Format version of the records in the file that counts the store's database commits.
const FORMAT: u32 = 1;

/// Byte offset of the checksum within a record of the commit counter file. The checksum comes after the magic bytes,
/// the format version, the store id and the commit number.
const CHECKSUM_OFFSET: usize = 28;

/// A counter that records the number of the store's latest durable transaction. It is kept in a file separate from the
/// store, so that the server can detect a store that has rolled back to an older state.
#[derive(Debug)]
pub(crate) struct DatabaseCommitCounter {
    register: DatabaseCommitCounterFileHandle,
    store_id: u64,
}

/// The decoded contents of one intact record in the file that counts the store's database commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DatabaseCommitCounterRecord {
    pub(super) store_id: u64,
    pub(super) number: u64,
}

/// The result of reading the commit counter file, which records the number of the store's latest durable transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DatabaseCommitCounterReadResult {
    Missing,
    Intact(DatabaseCommitCounterRecord),
    /// The commit counter file is damaged: it holds two records, and neither of them is intact.
    Damaged,
    /// A record in the commit counter file has a newer format than this server supports. The field is the record's
    /// format version.
    NewerFormat(u32),
}

/// The identity and latest transaction of a store, as read before the journal is replayed.
#[derive(Clone, Copy)]
pub(super) struct RecoveredStore {
    pub(super) store_id: u64,
    /// Number of the latest transaction in the store or the journal.
    pub(super) commit: u64,
    /// Whether the store is new.
    pub(super) created: bool,
    /// Whether a used journal lies beside a new store, which means that the previous store was lost.
    pub(super) has_orphaned_journal: bool,
}

impl DatabaseCommitCounter {
    /// Reads the counter file, against which `Storage::open` checks the store.
    pub(crate) fn read(
        register: &DatabaseCommitCounterFileHandle,
    ) -> io::Result<DatabaseCommitCounterReadResult> {
        register.read().map(decode_slots)
    }

    /// Begins to count the durable transactions of a store in the file `register`, starting at `commit`.
    ///
    /// Opening the store writes to it, and those writes must be durable before this call. A new store file must get its
    /// final name only after this call.
    pub(crate) fn open(
        register: DatabaseCommitCounterFileHandle,
        store_id: u64,
        commit: u64,
    ) -> Result<DatabaseCommitCounter, StorageError> {
        let commits = DatabaseCommitCounter { register, store_id };
        let content = commits.encode(commit);
        commits.register.replace(content).map_err(redb::Error::Io)?;
        Ok(commits)
    }

    /// Records in the counter file that the database transaction with this `number` is durable. The counter file is
    /// synced to disk in the background.
    ///
    /// # Errors
    /// Returns an error if writing the counter file fails, or if the background sync of an earlier write has failed.
    pub(crate) fn record(&self, number: u64) -> io::Result<()> {
        self.register.set(self.encode(number))
    }

    fn encode(&self, number: u64) -> CommitRegisterSlot {
        DatabaseCommitCounterRecord {
            store_id: self.store_id,
            number,
        }
        .encode()
    }
}

impl DatabaseCommitCounterRecord {
    fn encode(self) -> CommitRegisterSlot {
        let mut slot = [0; REGISTER_BYTES];
        slot[..8].copy_from_slice(&MAGIC);
        slot[8..12].copy_from_slice(&FORMAT.to_be_bytes());
        slot[12..20].copy_from_slice(&self.store_id.to_be_bytes());
        slot[20..CHECKSUM_OFFSET].copy_from_slice(&self.number.to_be_bytes());
        let checksum = xxh3_64(&slot[..CHECKSUM_OFFSET]);
        slot[CHECKSUM_OFFSET..CHECKSUM_OFFSET + 8].copy_from_slice(&checksum.to_be_bytes());
        slot
    }
}

fn decode(slot: &CommitRegisterSlot) -> DatabaseCommitCounterReadResult {
    let number = |at: usize| {
        let bytes = slot[at..]
            .first_chunk()
            .expect("the field lies within the commit counter record");
        u64::from_be_bytes(*bytes)
    };
    if slot[..8] != MAGIC || number(CHECKSUM_OFFSET) != xxh3_64(&slot[..CHECKSUM_OFFSET]) {
        return DatabaseCommitCounterReadResult::Damaged;
    }
    let format = u32::from_be_bytes(
        *slot[8..]
            .first_chunk()
            .expect("the field lies within the commit counter record"),
    );
    if format > FORMAT {
        return DatabaseCommitCounterReadResult::NewerFormat(format);
    }
    DatabaseCommitCounterReadResult::Intact(DatabaseCommitCounterRecord {
        store_id: number(12),
        number: number(20),
    })
}

/// Decodes the file that counts the store's database commits. The file has two slots with one record each. Returns the
/// record with the higher count. A partly written or corrupt record is ignored.
fn decode_slots(slots: Option<[CommitRegisterSlot; 2]>) -> DatabaseCommitCounterReadResult {
    let Some([first, second]) = slots else {
        return DatabaseCommitCounterReadResult::Missing;
    };
    match (decode(&first), decode(&second)) {
        (
            DatabaseCommitCounterReadResult::Intact(one),
            DatabaseCommitCounterReadResult::Intact(other),
        ) => DatabaseCommitCounterReadResult::Intact(if one.number > other.number {
            one
        } else {
            other
        }),
        (newer @ DatabaseCommitCounterReadResult::NewerFormat(_), _)
        | (_, newer @ DatabaseCommitCounterReadResult::NewerFormat(_)) => newer,
        (DatabaseCommitCounterReadResult::Damaged, other) => other,
        (one, _) => one,
    }
}

impl DatabaseCommitCounterReadResult {
    /// Checks that `store` has all transactions that the counter has counted.
    pub(super) fn check(self, store: RecoveredStore) -> Result<(), StorageError> {
        match self {
            Self::NewerFormat(found) => Err(StorageError::NewerFormat {
                found,
                known: FORMAT,
            }),
            // Releases up to 0.5.0 leave the counter of a restored store at 1.
            Self::Missing | Self::Intact(DatabaseCommitCounterRecord { number: 1, .. })
                if store.has_orphaned_journal =>
            {
                Err(StorageError::corrupt(
                    "a journal exists but its store is missing",
                ))
            }
            // An interrupted creation may already have recorded commit 1. Nothing had been acknowledged at that point.
            Self::Missing | Self::Intact(DatabaseCommitCounterRecord { number: 1, .. })
                if store.created =>
            {
                Ok(())
            }
            Self::Intact(DatabaseCommitCounterRecord { number, .. }) if store.created => {
                Err(StorageError::LostStore { commits: number })
            }
            Self::Missing => Err(StorageError::Uncounted { what: "missing" }),
            Self::Damaged => Err(StorageError::Uncounted { what: "damaged" }),
            Self::Intact(DatabaseCommitCounterRecord { store_id, .. })
                if store_id != store.store_id =>
            {
                Err(StorageError::ForeignCounter {
                    found: store_id,
                    expected: store.store_id,
                })
            }
            Self::Intact(DatabaseCommitCounterRecord { number, .. }) if number > store.commit => {
                Err(StorageError::LostCommits {
                    found: store.commit,
                    noted: number,
                    missing: number - store.commit,
                })
            }
            Self::Intact(_) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counter_record(number: u64) -> DatabaseCommitCounterRecord {
        DatabaseCommitCounterRecord {
            store_id: 7,
            number,
        }
    }

    #[test]
    fn higher_of_two_stored_counts_of_database_commits_is_used() {
        let (old, new) = (counter_record(4).encode(), counter_record(5).encode());
        for slots in [[old, new], [new, old], [new, new]] {
            assert_eq!(
                decode_slots(Some(slots)),
                DatabaseCommitCounterReadResult::Intact(counter_record(5))
            );
        }
    }

    #[test]
    fn any_bit_flip_invalidates_a_stored_count_of_database_commits() {
        let (old, new) = (counter_record(4).encode(), counter_record(5).encode());
        for bit in 0..(CHECKSUM_OFFSET + 8) * 8 {
            let mut corrupt = new;
            corrupt[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(
                decode_slots(Some([corrupt, old])),
                DatabaseCommitCounterReadResult::Intact(counter_record(4))
            );
            assert_eq!(
                decode_slots(Some([corrupt, corrupt])),
                DatabaseCommitCounterReadResult::Damaged
            );
        }
    }

    #[test]
    fn counter_file_in_a_newer_format_is_not_reported_as_damaged() {
        let mut slot = counter_record(5).encode();
        slot[8..12].copy_from_slice(&(FORMAT + 1).to_be_bytes());
        let checksum = xxh3_64(&slot[..CHECKSUM_OFFSET]);
        slot[CHECKSUM_OFFSET..CHECKSUM_OFFSET + 8].copy_from_slice(&checksum.to_be_bytes());
        assert_eq!(
            decode_slots(Some([slot, slot])),
            DatabaseCommitCounterReadResult::NewerFormat(FORMAT + 1)
        );
    }
}
