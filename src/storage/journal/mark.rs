//! Markers in the write-ahead log (journal) that distinguish the store's current journal from an older copy of it.
//!
//! The journal starts over after each sync of the store, and the records written until the next sync form a
//! *generation*. While a generation has no record yet, the journal looks like any older copy. A marker that announces
//! the next generation is therefore written and synced before the store is synced. It is placed after the records of
//! the previous generation, which are still needed, and far enough from the start that the first new record does not
//! overwrite it. Until that record is durable, only the marker shows that the journal belongs to the store.
//!
//! A marker consists of `GHJMARK1`, the store's id and the generation (8 bytes each, big-endian), and the XXH3 of
//! these. It begins at a multiple of 4 KiB after the last record, and not before byte 524,288. If the first new record
//! would reach the marker, the member first writes the marker again beyond it.
//!
//! A journal must contain a record or the marker of the store's generation, and no record of a later one. One later
//! marker without records is allowed, and then removed: it means that the power failed before the store was synced.

use super::record::{COMMIT_TAG, HEADER_BYTES, record_at, seed};
use crate::storage::load::DatabaseCommitAndSyncPosition;
use crate::tuning;
use xxhash_rust::xxh3::xxh3_64;

/// Magic bytes at the start of a `JournalSyncMarker` in the journal file. They cannot be mistaken for the start of a
/// journal record. A record starts with its length, and these bytes would give a length above the allowed maximum.
const MAGIC: [u8; 8] = *b"GHJMARK1";

/// Size in bytes of an encoded `JournalSyncMarker`. The encoding consists of magic bytes, the store id, a transaction
/// number, and a checksum over those three fields.
pub(super) const MARK_BYTES: usize = 32;

/// Number of generations that are tried for a record whose marker is gone. Each try computes the record's checksum.
const UNMARKED_GENERATIONS_MAX: u64 = 16;

/// A marker that ties the write-ahead log (journal) to its store. One is written to the journal before each sync of the
/// store. It holds the store's id and the number of the transaction that makes the sync. Startup compares both with the
/// store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct JournalSyncMarker {
    pub(super) store_id: u64,
    /// Sequence number of the transaction that was about to sync the store when this marker was written. The number
    /// also identifies a generation: the journal records between that sync and the next one.
    pub(super) generation: u64,
    /// Offset of the marker in the journal file.
    pub(super) at: u64,
}

fn alignment() -> usize {
    512 * tuning::journal_marker_sectors()
}

/// Returns the offset in the journal file at which to write a new `JournalSyncMarker`. `end` is the offset at which the
/// journal's records end, and `taken` is the offset of the previous marker. The new marker overwrites neither the
/// records nor the previous marker.
pub(super) fn next_offset(end: u64, taken: Option<u64>) -> u64 {
    let at = end.max(tuning::journal_marker_offset() as u64);
    let at = at.next_multiple_of(alignment() as u64);
    match taken {
        Some(taken) if taken == at => at + alignment() as u64,
        _ => at,
    }
}

pub(super) fn encode(store_id: u64, generation: u64) -> [u8; MARK_BYTES] {
    let mut mark = [0; MARK_BYTES];
    mark[..8].copy_from_slice(&MAGIC);
    mark[8..16].copy_from_slice(&store_id.to_be_bytes());
    mark[16..24].copy_from_slice(&generation.to_be_bytes());
    let checksum = xxh3_64(&mark[..24]);
    mark[24..].copy_from_slice(&checksum.to_be_bytes());
    mark
}

/// Returns every valid `JournalSyncMarker` in `bytes`, which holds the contents of the journal file. The result
/// includes any markers that are left over from earlier syncs of the store.
pub(super) fn find(bytes: &[u8]) -> Vec<JournalSyncMarker> {
    let blocks = bytes.chunks(alignment()).enumerate();
    let marks = blocks.filter_map(|(number, block)| {
        let number_at = |at: usize| {
            let bytes = block.get(at..)?.first_chunk()?;
            Some(u64::from_be_bytes(*bytes))
        };
        let mark = JournalSyncMarker {
            store_id: number_at(8)?,
            generation: number_at(16)?,
            at: (number * alignment()) as u64,
        };
        let expected = encode(mark.store_id, mark.generation);
        block.starts_with(&expected).then_some(mark)
    });
    marks.collect()
}

/// Returns whether the write-ahead log (journal) is newer than the store, which means that the store file is an
/// outdated copy.
///
/// It is newer if its first record follows a sync that the store lacks, which proves that this sync was not prevented by
/// a power cut. The record's checksum depends on that sync's number. One of `marks` has the number, unless later records
/// have overwritten the marker; it is then shortly before the record's own number.
pub(super) fn is_newer_than_store(
    marks: &[JournalSyncMarker],
    store: DatabaseCommitAndSyncPosition,
    bytes: &[u8],
) -> bool {
    let own = marks.iter().filter(|mark| mark.store_id == store.store_id);
    let first = first_commit(bytes).unwrap_or(0);
    let unmarked = first.saturating_sub(UNMARKED_GENERATIONS_MAX)..first;
    let generations = own.map(|mark| mark.generation).chain(unmarked);
    let mut later = generations.filter(|generation| *generation > store.generation);
    // Next to a new store, the journal is either empty or left over from another store.
    store.commit > 0
        && later.any(|generation| record_at(seed(store.store_id, generation), bytes, 0).is_some())
}

/// Returns the transaction number of the journal's first record, which can be read without its checksum seed.
fn first_commit(bytes: &[u8]) -> Option<u64> {
    let mut number = bytes.get(HEADER_BYTES..)?.strip_prefix(&[COMMIT_TAG])?;
    prost::encoding::decode_varint(&mut number).ok()
}

/// Returns whether `marks` announce two syncs that the store lacks. A start after a power cut removes the
/// marker of the interrupted sync, so the first of the two has completed, even if no record has followed it.
pub(super) fn announce_two_later_syncs(
    marks: &[JournalSyncMarker],
    store: DatabaseCommitAndSyncPosition,
) -> bool {
    let own = marks.iter().filter(|mark| mark.store_id == store.store_id);
    let mut later = own
        .map(|mark| mark.generation)
        .filter(|generation| *generation > store.generation);
    store.commit > 0
        && later
            .next()
            .is_some_and(|first| later.any(|other| other != first))
}

/// Describes how the write-ahead log (journal) fails to match the store. Returns the middle of the error message "the
/// journal ... the store", such as "is older than".
pub(super) fn describe_mismatch(
    bytes: &[u8],
    marks: &[JournalSyncMarker],
    store: DatabaseCommitAndSyncPosition,
) -> &'static str {
    let own = marks.iter().filter(|mark| mark.store_id == store.store_id);
    let marked = own.map(|mark| mark.generation).max();
    if marked.is_none() && !marks.is_empty() {
        return "belongs to a different store than";
    }
    match marked.max(first_commit(bytes)) {
        None => "is missing or empty, and is needed by",
        Some(number) if number > store.commit => "is newer than",
        Some(_) => "is older than",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_bit_flip_invalidates_a_sync_marker_in_the_journal() {
        let (first, second) = (
            next_offset(0, None),
            next_offset(0, Some(next_offset(0, None))),
        );
        let mut bytes = vec![0; usize::try_from(second).unwrap() + MARK_BYTES];
        for (at, generation) in [(first, 4), (second, 5)] {
            let at = usize::try_from(at).unwrap();
            bytes[at..at + MARK_BYTES].copy_from_slice(&encode(7, generation));
        }
        let mark = |at, generation| JournalSyncMarker {
            store_id: 7,
            generation,
            at,
        };
        assert_eq!(find(&bytes), [mark(first, 4), mark(second, 5)]);
        for bit in 0..MARK_BYTES * 8 {
            let mut corrupt = bytes.clone();
            corrupt[usize::try_from(first).unwrap() + bit / 8] ^= 1 << (bit % 8);
            assert_eq!(find(&corrupt), [mark(second, 5)]);
        }
    }
}
