//! Loads a small bbolt bucket into memory.

use super::super::error::BackupError;
use crate::bolt::{BoltDatabase, BoltValue, BucketCursor, BucketLocation};
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeMap;
use std::io::{Read, Seek};

/// Largest counter or revision that is accepted from an etcd snapshot. No real cluster reaches this value. It is also
/// far enough below `i64::MAX` that the restored cluster can keep counting without overflow.
pub(super) const NUMBER_MAX: i64 = 1 << 62;

/// The rows of one bucket, sorted by key.
pub(super) type BucketContents = BTreeMap<Vec<u8>, Vec<u8>>;

/// The rows of a small bbolt bucket, loaded into memory.
#[derive(Default)]
pub(in crate::storage::snapshot::backup) struct InMemoryBoltBucket(
    pub(in crate::storage::snapshot::backup) BTreeMap<Bytes, Bytes>,
);

impl InMemoryBoltBucket {
    pub(super) fn read<F: Read + Seek>(
        database: &mut BoltDatabase<F>,
        bucket: BucketLocation,
    ) -> Result<InMemoryBoltBucket, BackupError> {
        let mut rows = BTreeMap::new();
        let mut cursor = BucketCursor::new(bucket);
        while let Some(row) = cursor.next(database)? {
            let BoltValue::Bytes(value) = row.value else {
                let what = "a nested bucket appears where a value is expected";
                return Err(BackupError::Damaged(what));
            };
            // Copy the bytes, because a slice would keep the whole page in memory.
            let [key, value] = [row.key, value].map(|bytes| Bytes::copy_from_slice(&bytes));
            rows.insert(key, value);
        }
        Ok(InMemoryBoltBucket(rows))
    }

    pub(in crate::storage::snapshot::backup) fn get(&self, name: &str) -> Option<&Bytes> {
        self.0.get(name.as_bytes())
    }

    /// Stores `value` under `name`, in memory only.
    pub(in crate::storage::snapshot::backup) fn set(&mut self, name: &'static str, value: &[u8]) {
        self.0.insert(name.into(), Bytes::copy_from_slice(value));
    }

    /// Reads the row whose key is `name`, and returns the big-endian number in the first 8 bytes of its value. Returns
    /// `None` if there is no such row.
    pub(in crate::storage::snapshot::backup) fn number(
        &self,
        name: &str,
    ) -> Result<Option<i64>, BackupError> {
        let Some(value) = self.get(name) else {
            return Ok(None);
        };
        let number = value.first_chunk().map(|bytes| i64::from_be_bytes(*bytes));
        match number.filter(|number| (0..=NUMBER_MAX).contains(number)) {
            None => Err(BackupError::Damaged(
                "a stored counter or revision has too few bytes or is out of range",
            )),
            valid => Ok(valid),
        }
    }

    /// Returns the number stored under `name`, but at least 1. A missing row or a stored 0 gives 1. Use this for
    /// counters that start at 1, such as the raft term.
    pub(in crate::storage::snapshot::backup) fn positive_number(
        &self,
        name: &str,
    ) -> Result<u64, BackupError> {
        let number = self.number(name)?.unwrap_or(1);
        Ok(number.unsigned_abs().max(1))
    }
}

/// Decodes the protobuf message of a user, role or lease.
pub(in crate::storage::snapshot::backup) fn decode_row<M: Message + Default>(
    row: &Bytes,
) -> Result<M, BackupError> {
    let message = M::decode(row.clone());
    message.map_err(|_| BackupError::Damaged("a user, role or lease cannot be read"))
}
