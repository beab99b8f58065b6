//! Encoding of key versions as rows. A large value is stored in the blob file.

use super::record::{decode_kv, encode_kv, kv_message};
use super::row_checksum::CHECKSUM_BYTES;
use crate::state::KvRecord;
use crate::storage::StorageError;
use crate::storage::blobs::{BlobChangeSet, BlobReader, BlobRef, REFERENCE_BYTES, join, split};
use crate::tuning;
use bytes::Bytes;
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};

/// Protobuf field number of `value` in `gatehousepb.KvRecord`. No field of that message has a higher number, so `value`
/// is encoded last.
const VALUE_FIELD: u32 = 6;

/// Maximum number of bytes that protobuf writes in front of the contents of the `value` field of a `KvRecord`. These
/// bytes hold the field's tag and length.
const VALUE_PREFIX_BYTES_MAX: usize = 6;

/// Encodes one version of a key as a row of the `kv` table. If the value is large, it is stored in the blob file, and
/// the row holds a reference to it.
///
/// # Errors
/// Returns [`StorageError::Failed`] on a disk error.
pub(in crate::storage) fn encode_version(
    version: &KvRecord,
    blobs: &mut BlobChangeSet,
) -> Result<Vec<u8>, StorageError> {
    if version.value.len() < tuning::blob_bytes() {
        return Ok(encode_kv(version));
    }
    let blob = blobs
        .share_or_write(&version.value)
        .map_err(redb::Error::Io)?;
    let without_value = KvRecord {
        key: version.key.clone(),
        value: Bytes::new(),
        ..*version
    };
    Ok(join(blob, &encode_kv(&without_value)))
}

/// Decodes the row of a key version. If the value is in the blob file, returns the record with an empty value, together
/// with the blob reference.
///
/// # Errors
/// Returns [`StorageError::Corrupt`] if the row cannot be decoded.
pub(in crate::storage) fn decode_version(
    row: &[u8],
) -> Result<(KvRecord, Option<BlobRef>), StorageError> {
    let (blob, rest) = split(row)?;
    Ok((decode_kv(rest)?, blob))
}

/// Decodes the row of a key version, reading its value from the blob file if necessary.
///
/// # Errors
/// Returns [`StorageError::Corrupt`] if the row or its value is invalid, and [`StorageError::Failed`] on a disk error.
pub(in crate::storage) fn read_version(
    row: &[u8],
    blobs: &BlobReader,
) -> Result<KvRecord, StorageError> {
    match split(row)? {
        // Copy the row out of the page once. The value is a slice of that copy.
        (None, row) => decode_kv(Bytes::copy_from_slice(row)),
        (Some(blob), rest) => Ok(KvRecord {
            value: blobs.read(blob)?,
            ..decode_kv(rest)?
        }),
    }
}

/// Converts a row that refers to the blob file into a row that contains its whole value. Snapshots send rows in this
/// form.
///
/// `blob` is the location of the value, and `rest` holds the row's other encoded fields. The value is read through
/// `blobs`. If `blobs` is `None`, zeros of the same length are used instead of the value.
///
/// # Errors
/// Fails in the same cases as [`read_version`].
pub(in crate::storage) fn inline_row(
    rest: &[u8],
    blob: BlobRef,
    blobs: Option<&BlobReader>,
) -> Result<Vec<u8>, StorageError> {
    let len = blob.len as usize;
    let mut row = Vec::with_capacity(rest.len() + VALUE_PREFIX_BYTES_MAX + len + CHECKSUM_BYTES);
    row.extend_from_slice(rest);
    // The value is the last field of the message.
    encode_key(VALUE_FIELD, WireType::LengthDelimited, &mut row);
    encode_varint(len as u64, &mut row);
    match blobs {
        Some(blobs) => blobs.read_to(blob, &mut row)?,
        None => row.resize(row.len() + len, 0),
    }
    Ok(row)
}

/// Returns what [`size_of_version`] will be for the row of `version`.
pub(in crate::storage) fn size_once_stored(version: &KvRecord) -> u64 {
    let mut message = kv_message(version);
    let mut outside = 0;
    if version.value.len() >= tuning::blob_bytes() {
        outside = REFERENCE_BYTES + std::mem::take(&mut message.value).len();
    }
    (message.encoded_len() + CHECKSUM_BYTES + outside) as u64
}

/// Returns the number of bytes that one version of a key occupies in storage. This is the size of its row, including
/// the checksum, plus the size of its value in the blob file, if it has one there.
pub(in crate::storage) fn size_of_version(row: &[u8], blob: Option<BlobRef>) -> u64 {
    (row.len() + CHECKSUM_BYTES) as u64 + blob.map_or(0, |blob| u64::from(blob.len))
}
