//! Blob references, which a row holds in place of data that is stored in the blob file.
//!
//! Such a row starts with a zero byte, which no protobuf message does. The offset (8 bytes), length (4 bytes) and XXH3
//! checksum (8 bytes) of the data follow, all big-endian, and then the rest of the message.

use crate::storage::StorageError;
use std::ops::Range;
use xxhash_rust::xxh3::xxh3_64;

/// First byte of a table row whose data is in the blob file. It distinguishes such a row from a plain protobuf message,
/// which never starts with a zero byte.
const REFERENCE_TAG: u8 = 0;

pub(in crate::storage) const REFERENCE_BYTES: usize = 1 + 8 + 4 + 8;

/// Location and checksum of a blob in the blob file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::storage) struct BlobRef {
    pub(super) offset: u64,
    pub(in crate::storage) len: u32,
    checksum: u64,
}

impl BlobRef {
    /// Creates a reference to `bytes`, which are stored at `offset` in the blob file. Returns `None` if the length of
    /// `bytes` does not fit in a `u32`. This does not happen in practice, because no protobuf message is that large.
    pub(super) fn new(offset: u64, bytes: &[u8]) -> Option<BlobRef> {
        Some(BlobRef {
            offset,
            len: u32::try_from(bytes.len()).ok()?,
            checksum: xxh3_64(bytes),
        })
    }

    /// Returns a reference to the same bytes at a new offset.
    pub(super) fn at(self, offset: u64) -> BlobRef {
        BlobRef { offset, ..self }
    }

    /// Returns the offset just past the blob.
    pub(super) fn end(self) -> u64 {
        self.offset.saturating_add(u64::from(self.len))
    }

    /// Returns the blob's byte range in the blob file.
    pub(in crate::storage) fn bytes(self) -> Range<u64> {
        self.offset..self.end()
    }

    /// Returns whether `bytes` match the blob's checksum.
    pub(super) fn matches(self, bytes: &[u8]) -> bool {
        self.checksum == xxh3_64(bytes)
    }
}

/// Builds a table row whose large field is stored in the blob file. The row consists of the reference `blob`, followed
/// by `rest`, which holds the remaining protobuf fields in encoded form.
pub(in crate::storage) fn join(blob: BlobRef, rest: &[u8]) -> Vec<u8> {
    let mut row = Vec::with_capacity(REFERENCE_BYTES + rest.len() + 8);
    row.push(REFERENCE_TAG);
    row.extend_from_slice(&blob.offset.to_be_bytes());
    row.extend_from_slice(&blob.len.to_be_bytes());
    row.extend_from_slice(&blob.checksum.to_be_bytes());
    row.extend_from_slice(rest);
    row
}

/// Splits a table row into two parts. The first part is the row's reference into the blob file, or `None` if the row
/// holds all its data itself. The second part is the rest of the row, which consists of encoded protobuf fields.
///
/// # Errors
/// Returns [`StorageError::Corrupt`] if the reference is truncated.
pub(in crate::storage) fn split(row: &[u8]) -> Result<(Option<BlobRef>, &[u8]), StorageError> {
    if row.first() != Some(&REFERENCE_TAG) {
        return Ok((None, row));
    }
    let parts = || {
        let (offset, rest) = row[1..].split_first_chunk()?;
        let (len, rest) = rest.split_first_chunk()?;
        let (checksum, rest) = rest.split_first_chunk()?;
        let blob = BlobRef {
            offset: u64::from_be_bytes(*offset),
            len: u32::from_be_bytes(*len),
            checksum: u64::from_be_bytes(*checksum),
        };
        Some((Some(blob), rest))
    };
    parts().ok_or_else(|| StorageError::corrupt("a row has a truncated reference to a large value"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blob_reference_round_trips_through_the_table_row_encoding() {
        let blob = BlobRef::new(77, b"value").unwrap();
        let row = join(blob, b"rest");
        assert_eq!(split(&row).unwrap(), (Some(blob), &b"rest"[..]));
        assert_eq!(split(b"\x08rest").unwrap(), (None, &b"\x08rest"[..]));
        assert_eq!(split(b"").unwrap(), (None, &b""[..]));
        assert!(split(&row[..REFERENCE_BYTES - 1]).is_err());
        assert!(blob.matches(b"value") && !blob.matches(b"Value"));
    }
}
