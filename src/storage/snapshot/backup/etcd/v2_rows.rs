//! The bucket of a backup that holds the keys, users and roles of the v2 API. etcd ignores it.
//!
//! The rows are numbered, because a v2 path can be longer than bbolt allows for a key. Each value has the length of the key in
//! the store's `v2` table (4 bytes, big-endian), that key, and its value.

use super::super::error::BackupError;
use super::rows::{BucketContents, InMemoryBoltBucket, NUMBER_MAX};
use crate::state::v2::{PersistedV2StateRecords, V2Row};
use crate::storage::row_checksum::append_checksum;
use crate::storage::snapshot::{EncodedSnapshotRow, SnapshotRowTable};
use crate::storage::tables::V2;
use crate::wire::{row_from_bytes, row_to_bytes};
use bytes::Bytes;

pub(super) const V2_BUCKET: &str = "gatehouse_v2";

/// Returns the bucket for `v2`, or `None` if that state has never changed. The events are left out, because a restored cluster
/// sends its watchers none from before the restore.
pub(super) fn bucket(v2: PersistedV2StateRecords) -> Option<BucketContents> {
    if v2 == PersistedV2StateRecords::default() {
        return None;
    }
    let mut meta = v2.meta;
    meta.told_from = meta.index + 1;
    let nodes = v2.nodes.into_iter();
    let nodes = nodes.map(|(path, node)| V2Row::Node(path, Some(node)));
    let roles = v2.roles.into_iter();
    let roles = roles.map(|(name, role)| V2Row::Role(name, Some(role)));
    let users = v2.users.into_iter();
    let users = users.map(|(name, user)| V2Row::User(name, Some(user)));
    let rows = [V2Row::Meta(meta)]
        .into_iter()
        .chain(nodes)
        .chain(roles)
        .chain(users);
    let encode = |(number, row): (u64, V2Row)| {
        let (key, value) = row_to_bytes(&row);
        let length = u32::try_from(key.len()).expect("a v2 request is far below 4 GiB");
        let value = [&length.to_be_bytes()[..], &key, &value.unwrap_or_default()].concat();
        (number.to_be_bytes().to_vec(), value)
    };
    Some((0..).zip(rows).map(encode).collect())
}

/// Converts the `bucket` to rows of the store.
pub(super) fn store_rows(
    bucket: InMemoryBoltBucket,
) -> Result<Vec<EncodedSnapshotRow>, BackupError> {
    let rows: Option<_> = bucket.0.into_values().map(|it| store_row(&it)).collect();
    rows.ok_or(BackupError::Damaged("a row of the v2 API cannot be read"))
}

fn store_row(stored: &[u8]) -> Option<EncodedSnapshotRow> {
    let (length, rest) = stored.split_first_chunk()?;
    let (key, value) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
    if let V2Row::Meta(meta) = row_from_bytes(key, value)?
        && meta.index > NUMBER_MAX.unsigned_abs()
    {
        return None;
    }
    Some(EncodedSnapshotRow {
        table: SnapshotRowTable::V2,
        key: Bytes::copy_from_slice(key),
        value: append_checksum(V2, &key, value.to_vec()).into(),
    })
}
