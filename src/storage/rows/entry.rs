//! Encoding of log entries as rows. The data of a large entry is stored in the blob file.

use super::record::{decode_entry, encode_entry};
use crate::storage::StorageError;
use crate::storage::blobs::{BlobChangeSet, BlobReader, BlobRef, join, split};
use crate::tuning;
use bytes::Bytes;
use raft::eraftpb::Entry;

/// Encodes a raft log entry as a row of the `log` table. If the entry's data is large, the data is written to the blob
/// file, and the row holds a reference to it.
///
/// # Errors
/// Returns [`StorageError::Failed`] on a disk error.
pub(in crate::storage) fn entry_row(
    entry: &Entry,
    blobs: &mut BlobChangeSet,
) -> Result<Vec<u8>, StorageError> {
    if entry.data.len() < tuning::blob_bytes() {
        return Ok(encode_entry(entry));
    }
    let blob = blobs.put_entry(entry.index, &entry.data);
    let without_data = Entry {
        entry_type: entry.entry_type,
        term: entry.term,
        index: entry.index,
        context: entry.context.clone(),
        ..Entry::default()
    };
    let blob = blob.map_err(redb::Error::Io)?;
    Ok(join(blob, &encode_entry(&without_data)))
}

/// Decodes the row of a log entry. If the entry's data is in the blob file, returns the entry with empty data, together
/// with the blob reference.
///
/// # Errors
/// Returns [`StorageError::Corrupt`] if the row is not a valid entry with this `index`.
pub(in crate::storage) fn decode_entry_row(
    index: u64,
    row: &[u8],
) -> Result<(Entry, Option<BlobRef>), StorageError> {
    let (blob, rest) = split(row)?;
    Ok((decode_entry(index, rest)?, blob))
}

/// Decodes the row of a log entry, reading its data from the blob file if necessary.
///
/// # Errors
/// Returns [`StorageError::Corrupt`] if the row is not a valid entry with this `index`, and [`StorageError::Failed`] on
/// a disk error.
pub(in crate::storage) fn read_entry(
    index: u64,
    row: &[u8],
    blobs: &BlobReader,
) -> Result<Entry, StorageError> {
    let (mut entry, blob) = decode_entry_row(index, row)?;
    if let Some(blob) = blob {
        entry.data = Bytes::into(blobs.read(blob)?);
    }
    Ok(entry)
}
