//! Rows of etcd's `key` bucket, each of which holds one version of one key. The row key is the main revision, `_` and
//! the sub revision, each number as 8 big-endian bytes, followed by `t` for a tombstone.

use super::super::error::BackupError;
use super::rows::NUMBER_MAX;
use crate::bolt::{BoltRow, BoltValue};
use crate::pb::mvccpb;
use crate::state::{KvRecord, KvRevision};
use bytes::Bytes;
use prost::Message as _;

/// A decoded row of etcd's `key` bucket.
pub(in crate::storage::snapshot::backup) enum EtcdKeyBucketRow {
    /// One version of a key. The fields are the row's decoded key, which holds the revision, and the row's decoded
    /// value.
    Version(EtcdRevisionKey, KvRecord),
    /// A marker row that `etcdutl snapshot restore --bump-revision` writes when it advances the revision. The field is
    /// the new revision. The revisions that were skipped have no rows.
    RevisionBump(i64),
}

impl EtcdKeyBucketRow {
    /// Decodes a row of the `key` bucket, in which etcd stores every version of every key.
    ///
    /// # Errors
    /// Returns [`BackupError::Damaged`] for a row that etcd would never write.
    pub(in crate::storage::snapshot::backup) fn read(
        row: BoltRow,
    ) -> Result<EtcdKeyBucketRow, BackupError> {
        const INVALID_VERSION: BackupError =
            BackupError::Damaged("a key version cannot be decoded");
        let version_key = EtcdRevisionKey::parse(&row.key).ok_or(INVALID_VERSION)?;
        let BoltValue::Bytes(value) = row.value else {
            return Err(INVALID_VERSION);
        };
        if value.is_empty() && !version_key.tombstone {
            return Ok(EtcdKeyBucketRow::RevisionBump(version_key.at.main));
        }
        let version = version_key.decode_version(value).ok_or(INVALID_VERSION)?;
        Ok(EtcdKeyBucketRow::Version(version_key, version))
    }
}

/// Encodes a key version as the key and value of a row in the `key` bucket.
pub(in crate::storage::snapshot::backup) fn encode_row(
    at: KvRevision,
    version: KvRecord,
) -> (Vec<u8>, Vec<u8>) {
    let mut version_key = encode_revision(at);
    let mut row = mvccpb::KeyValue {
        key: version.key,
        ..mvccpb::KeyValue::default()
    };
    if version.tombstone {
        version_key.push(b't');
    } else {
        row = mvccpb::KeyValue {
            create_revision: version.create_revision,
            mod_revision: at.main,
            version: version.version,
            value: version.value,
            lease: version.lease,
            ..row
        };
    }
    (version_key, row.encode_to_vec())
}

/// Encodes a revision in etcd's format.
pub(in crate::storage::snapshot::backup) fn encode_revision(
    KvRevision { main, sub }: KvRevision,
) -> Vec<u8> {
    [&main.to_be_bytes()[..], b"_", &sub.to_be_bytes()].concat()
}

/// The decoded key of a row in etcd's `key` bucket. It consists of a revision, and of a flag that is set if the row
/// records a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::storage::snapshot::backup) struct EtcdRevisionKey {
    pub(in crate::storage::snapshot::backup) at: KvRevision,
    /// Whether this row of etcd's `key` bucket records that a client's key was deleted.
    pub(super) tombstone: bool,
}

impl EtcdRevisionKey {
    /// Parses the key of a row in etcd's `key` bucket. Returns `None` for a row key that etcd would never write.
    fn parse(key: &[u8]) -> Option<EtcdRevisionKey> {
        let (main, rest) = key.split_first_chunk()?;
        let (sub, suffix) = rest.strip_prefix(b"_")?.split_first_chunk()?;
        let (main, sub) = (i64::from_be_bytes(*main), i64::from_be_bytes(*sub));
        let is_valid =
            (1..=NUMBER_MAX).contains(&main) && sub >= 0 && [&b""[..], b"t"].contains(&suffix);
        is_valid.then_some(EtcdRevisionKey {
            at: KvRevision { main, sub },
            tombstone: !suffix.is_empty(),
        })
    }

    /// Decodes `row`, the value that etcd's `key` bucket stores under this row key. Returns `None` if the value is
    /// invalid, or if its revisions do not agree with the revision in `self`.
    fn decode_version(self, row: Bytes) -> Option<KvRecord> {
        let row = mvccpb::KeyValue::decode(row).ok()?;
        if self.tombstone {
            return Some(KvRecord {
                key: row.key,
                tombstone: true,
                ..KvRecord::default()
            });
        }
        let main = self.at.main;
        let is_valid = row.mod_revision == main && row.version > 0;
        (is_valid && (1..=main).contains(&row.create_revision)).then_some(KvRecord {
            key: row.key,
            value: row.value,
            create_revision: row.create_revision,
            version: row.version,
            lease: row.lease,
            tombstone: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_version_round_trips_through_etcd_format() {
        let at = KvRevision { main: 7, sub: 1 };
        let key = Bytes::from_static(b"k");
        let put = KvRecord {
            key: key.clone(),
            value: Bytes::from_static(b"v"),
            create_revision: 5,
            version: 2,
            lease: 9,
            tombstone: false,
        };
        let deletion = KvRecord {
            key,
            tombstone: true,
            ..KvRecord::default()
        };
        for version in [put, deletion] {
            let (key, value) = encode_row(at, version.clone());
            let version_key = EtcdRevisionKey::parse(&key).unwrap();
            assert_eq!(version_key.at, at);
            assert_eq!(version_key.decode_version(value.into()), Some(version));
        }
    }

    #[test]
    fn malformed_row_keys_in_etcd_key_bucket_are_rejected() {
        let key = b"\0\0\0\0\0\0\0\x07_\0\0\0\0\0\0\0\x01";
        let at = KvRevision { main: 7, sub: 1 };
        let tombstone = [&key[..], b"t"].concat();
        assert_eq!(
            [&key[..], &tombstone].map(EtcdRevisionKey::parse),
            [false, true].map(|tombstone| Some(EtcdRevisionKey { at, tombstone }))
        );
        let bad_suffix = [&key[..], b"x"].concat();
        for other in [
            &key[..16],
            &bad_suffix,
            b"",
            b"\xff\0\0\0\0\0\0\x07_\0\0\0\0\0\0\0\x01",
        ] {
            assert_eq!(EtcdRevisionKey::parse(other), None, "{other:?}");
        }
    }
}
