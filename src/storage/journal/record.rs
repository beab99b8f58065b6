//! Encoding of a write-ahead log (journal) record: its length, a checksum and the protobuf message. The checksum is
//! valid only at the record's file offset, and only until the journal starts over at the next sync of the store.
//!
//! | bytes | contents |
//! |---|---|
//! | 4 | length of the message, big-endian |
//! | 8 | checksum, big-endian: XXH3 of the message, seeded with XXH3 of the record's offset (8 bytes, big-endian), seeded with XXH3 of the generation (encoded the same way), seeded with `store_id` |
//! | length | `gatehousepb.JournalRecord`: transaction number, hard state, entries. If the entries of 1 KiB or more add up to 64 KiB, the member first writes and syncs them to `member.blobs`, and the record holds the same references as their rows in `log` |

use crate::pb::gatehousepb as pb;
use prost::Message as _;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Size in bytes of a record header: length and checksum.
pub(super) const HEADER_BYTES: usize = 4 + 8;

/// The byte with which the protobuf message of every journal record starts. It is the protobuf tag of the `commit`
/// field, which holds the transaction number. Protobuf omits a field whose value is 0, but a transaction number is
/// never 0, so the tag is always present.
pub(super) const COMMIT_TAG: u8 = 0x08;

/// Maximum accepted size of a journal record, in bytes. A record holds the entries of one raft `Ready`, which are far
/// smaller than this limit.
pub(super) const RECORD_BYTES_MAX: usize = 1 << 30;

/// Returns the seed for the checksums of journal records. `generation` is the number of the transaction that last
/// synced the store. Each sync therefore changes the seed, and records written before the sync no longer match their
/// checksums.
pub(super) fn seed(store_id: u64, generation: u64) -> u64 {
    xxh3_64_with_seed(&generation.to_be_bytes(), store_id)
}

/// Decodes the journal record that starts at offset `at` in `bytes`, the contents of the journal file. Returns the
/// record and the offset of the next record. Returns `None` if there is no valid record at `at`.
pub(super) fn record_at(seed: u64, bytes: &[u8], at: u64) -> Option<(pb::JournalRecord, u64)> {
    let rest = bytes.get(usize::try_from(at).ok()?..)?;
    let (length, rest) = rest.split_first_chunk()?;
    let (found, rest) = rest.split_first_chunk()?;
    let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
    let body = rest.get(..length.min(RECORD_BYTES_MAX))?;
    if checksum(seed, at, body) != u64::from_be_bytes(*found) {
        return None;
    }
    let record = pb::JournalRecord::decode(body).ok()?;
    // A real record is never empty.
    (length > 0).then_some((record, at + (HEADER_BYTES + length) as u64))
}

pub(super) fn checksum(seed: u64, at: u64, body: &[u8]) -> u64 {
    let offset_seed = xxh3_64_with_seed(&at.to_be_bytes(), seed);
    xxh3_64_with_seed(body, offset_seed)
}
