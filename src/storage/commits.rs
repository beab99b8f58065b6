//! The commit counter: the number of durable transactions, recorded outside the store. It lets a member detect that its
//! store has rolled back, either because the latest commit is corrupt and redb fell back to the previous one, or
//! because an operator restored an older copy of the file.
//!
//! A transaction's number is written to the register next to the store only once the transaction is durable. The
//! counter therefore never runs ahead of the store. It lags by at most the commits made during its last two syncs.

use super::{Loaded, StorageError};
use crate::platform::REPLACE;
use crate::platform::{REGISTER_BYTES, Register, Slot};
use std::io;
use xxhash_rust::xxh3::xxh3_64;

/// Magic bytes at the start of a counter slot.
const MAGIC: [u8; 8] = *b"GHCOMMIT";

/// Format version of a counter slot.
const FORMAT: u32 = 1;

/// Offset of the checksum in a slot, after the magic, format, store id and commit number.
const CHECKSUM_AT: usize = 28;

/// Records the number of the latest durable commit outside the store, to detect a rollback.
#[derive(Debug)]
pub(crate) struct Commits {
    register: Register,
    store_id: u64,
}

/// The decoded contents of one counter slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Note {
    store_id: u64,
    number: u64,
}

/// The result of reading the commit counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Noted {
    /// The counter file does not exist.
    Nothing,
    Note(Note),
    /// No slot is intact.
    Damaged,
    /// A slot has this format version, which is newer than the supported one.
    Newer(u32),
}

impl Commits {
    /// Checks the store against the counter, then updates the counter. Call this after the writes made while opening
    /// the store are durable, and before a new store gets its final name.
    ///
    /// # Errors
    /// Returns [`StorageError::LostCommits`], [`StorageError::LostStore`], [`StorageError::Uncounted`],
    /// [`StorageError::ForeignCounter`] or [`StorageError::NewerFormat`] if the member must not serve from this store,
    /// and [`StorageError::Failed`] on a disk error.
    pub(crate) fn open(register: Register, loaded: &Loaded) -> Result<Commits, StorageError> {
        let noted = noted(register.read().map_err(redb::Error::Io)?);
        check(noted, loaded)?;
        let commits = Commits {
            register,
            store_id: loaded.store_id,
        };
        let content = commits.encode(loaded.commit);
        commits.register.replace(content).map_err(redb::Error::Io)?;
        Ok(commits)
    }

    /// Records that transaction `number` is durable. The counter is synced in the background.
    ///
    /// # Errors
    /// Returns an error if this write or the sync of an earlier one failed.
    pub(crate) fn note(&self, number: u64) -> io::Result<()> {
        self.register.set(self.encode(number))
    }

    fn encode(&self, number: u64) -> Slot {
        Note {
            store_id: self.store_id,
            number,
        }
        .encode()
    }
}

impl Note {
    fn encode(self) -> Slot {
        let mut slot = [0; REGISTER_BYTES];
        slot[..8].copy_from_slice(&MAGIC);
        slot[8..12].copy_from_slice(&FORMAT.to_be_bytes());
        slot[12..20].copy_from_slice(&self.store_id.to_be_bytes());
        slot[20..CHECKSUM_AT].copy_from_slice(&self.number.to_be_bytes());
        let checksum = xxh3_64(&slot[..CHECKSUM_AT]);
        slot[CHECKSUM_AT..CHECKSUM_AT + 8].copy_from_slice(&checksum.to_be_bytes());
        slot
    }
}

fn decode(slot: &Slot) -> Noted {
    let number = |at: usize| {
        let bytes = slot[at..].first_chunk().expect("a slot is longer");
        u64::from_be_bytes(*bytes)
    };
    if slot[..8] != MAGIC || number(CHECKSUM_AT) != xxh3_64(&slot[..CHECKSUM_AT]) {
        return Noted::Damaged;
    }
    let format = u32::from_be_bytes(*slot[8..].first_chunk().expect("a slot is longer"));
    if format > FORMAT {
        return Noted::Newer(format);
    }
    Noted::Note(Note {
        store_id: number(12),
        number: number(20),
    })
}

/// Decodes both slots and returns the one with the higher commit number. A torn or corrupt slot is ignored.
fn noted(slots: Option<[Slot; 2]>) -> Noted {
    let Some([first, second]) = slots else {
        return Noted::Nothing;
    };
    match (decode(&first), decode(&second)) {
        (Noted::Note(one), Noted::Note(other)) => Noted::Note(if one.number > other.number {
            one
        } else {
            other
        }),
        (newer @ Noted::Newer(_), _) | (_, newer @ Noted::Newer(_)) => newer,
        (Noted::Damaged, other) => other,
        (one, _) => one,
    }
}

fn check(noted: Noted, loaded: &Loaded) -> Result<(), StorageError> {
    match noted {
        Noted::Newer(found) => Err(StorageError::NewerFormat {
            found,
            known: FORMAT,
        }),
        Noted::Nothing if loaded.orphaned => Err(StorageError::corrupt(format!(
            "there is a journal, but the store that it belongs to is gone: restore it, or {REPLACE}"
        ))),
        // An interrupted creation may already have recorded commit 1. Nothing had been acknowledged at that point.
        Noted::Nothing | Noted::Note(Note { number: 1, .. }) if loaded.created => Ok(()),
        Noted::Note(Note { number, .. }) if loaded.created => {
            Err(StorageError::LostStore { commits: number })
        }
        Noted::Nothing => Err(StorageError::Uncounted { what: "missing" }),
        Noted::Damaged => Err(StorageError::Uncounted { what: "damaged" }),
        Noted::Note(Note { store_id, .. }) if store_id != loaded.store_id => {
            Err(StorageError::ForeignCounter {
                found: store_id,
                expected: loaded.store_id,
            })
        }
        Noted::Note(Note { number, .. }) if number > loaded.found => {
            Err(StorageError::LostCommits {
                found: loaded.found,
                noted: number,
                missing: number - loaded.found,
            })
        }
        Noted::Note(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(number: u64) -> Note {
        Note {
            store_id: 7,
            number,
        }
    }

    #[test]
    fn the_newer_of_two_whole_slots_counts() {
        let (old, new) = (note(4).encode(), note(5).encode());
        for slots in [[old, new], [new, old], [new, new]] {
            assert_eq!(noted(Some(slots)), Noted::Note(note(5)));
        }
    }

    #[test]
    fn any_changed_bit_makes_a_slot_worthless() {
        let (old, new) = (note(4).encode(), note(5).encode());
        for bit in 0..(CHECKSUM_AT + 8) * 8 {
            let mut rotten = new;
            rotten[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(noted(Some([rotten, old])), Noted::Note(note(4)));
            assert_eq!(noted(Some([rotten, rotten])), Noted::Damaged);
        }
    }

    #[test]
    fn a_later_format_is_not_taken_for_damage() {
        let mut slot = note(5).encode();
        slot[8..12].copy_from_slice(&(FORMAT + 1).to_be_bytes());
        let checksum = xxh3_64(&slot[..CHECKSUM_AT]);
        slot[CHECKSUM_AT..CHECKSUM_AT + 8].copy_from_slice(&checksum.to_be_bytes());
        assert_eq!(noted(Some([slot, slot])), Noted::Newer(FORMAT + 1));
    }
}
