//! Rows of etcd's `key` bucket, each of which holds one version of one key. The row key is the main revision, `_` and
//! the sub revision, each number as 8 big-endian bytes, followed by `t` for a tombstone.

use super::super::error::BackupError;
use super::rows::NUMBER_MAX;
use crate::bolt::{Row, Value};
use crate::pb::mvccpb;
use crate::state::{KvRecord, KvRevision};
use bytes::Bytes;
use prost::Message as _;

/// A decoded row of etcd's `key` bucket.
pub(super) enum Entry {
    /// A version of a key.
    Version(Place, KvRecord),
    /// A marker that the revisions up to this one were skipped by `etcdutl snapshot restore --bump-revision`.
    Raised(i64),
}

impl Entry {
    /// Decodes a row of the `key` bucket.
    ///
    /// # Errors
    /// Returns [`BackupError::Damaged`] for a row that etcd would never write.
    pub(super) fn read(row: Row) -> Result<Entry, BackupError> {
        const ODD: BackupError = BackupError::Damaged("a version of a key cannot be read");
        let place = Place::parse(&row.key).ok_or(ODD)?;
        let Value::Bytes(value) = row.value else {
            return Err(ODD);
        };
        if value.is_empty() && !place.tombstone {
            return Ok(Entry::Raised(place.at.main));
        }
        let version = place.version(value).ok_or(ODD)?;
        Ok(Entry::Version(place, version))
    }
}

/// Encodes a key version as the key and value of a row in the `key` bucket.
pub(super) fn row(at: KvRevision, version: KvRecord) -> (Vec<u8>, Vec<u8>) {
    let mut place = number(at);
    let mut row = mvccpb::KeyValue {
        key: version.key,
        ..mvccpb::KeyValue::default()
    };
    if version.tombstone {
        place.push(b't');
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
    (place, row.encode_to_vec())
}

/// Encodes a revision in etcd's format.
pub(super) fn number(KvRevision { main, sub }: KvRevision) -> Vec<u8> {
    [&main.to_be_bytes()[..], b"_", &sub.to_be_bytes()].concat()
}

/// The decoded key of a row in etcd's `key` bucket: a revision and a tombstone flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) at: KvRevision,
    /// Whether the row records the deletion of the key.
    pub(super) tombstone: bool,
}

impl Place {
    /// Parses a row key. Returns `None` for a key that etcd would never write.
    fn parse(key: &[u8]) -> Option<Place> {
        let (main, rest) = key.split_first_chunk()?;
        let (sub, mark) = rest.strip_prefix(b"_")?.split_first_chunk()?;
        let (main, sub) = (i64::from_be_bytes(*main), i64::from_be_bytes(*sub));
        let possible =
            (1..=NUMBER_MAX).contains(&main) && sub >= 0 && [&b""[..], b"t"].contains(&mark);
        possible.then_some(Place {
            at: KvRevision { main, sub },
            tombstone: !mark.is_empty(),
        })
    }

    /// Decodes the value stored under this key. Returns `None` if it is invalid or inconsistent with the revision.
    fn version(self, row: Bytes) -> Option<KvRecord> {
        let row = mvccpb::KeyValue::decode(row).ok()?;
        if self.tombstone {
            return Some(KvRecord {
                key: row.key,
                tombstone: true,
                ..KvRecord::default()
            });
        }
        let main = self.at.main;
        let possible = row.mod_revision == main && row.version > 0;
        (possible && (1..=main).contains(&row.create_revision)).then_some(KvRecord {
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
    fn a_version_is_read_as_it_was_written() {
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
            let (key, value) = row(at, version.clone());
            let place = Place::parse(&key).unwrap();
            assert_eq!(place.at, at);
            assert_eq!(place.version(value.into()), Some(version));
        }
    }

    #[test]
    fn only_what_etcd_writes_is_a_place() {
        let key = b"\0\0\0\0\0\0\0\x07_\0\0\0\0\0\0\0\x01";
        let at = KvRevision { main: 7, sub: 1 };
        let tombstone = [&key[..], b"t"].concat();
        assert_eq!(
            [&key[..], &tombstone].map(Place::parse),
            [false, true].map(|tombstone| Some(Place { at, tombstone }))
        );
        let odd = [&key[..], b"x"].concat();
        for other in [
            &key[..16],
            &odd,
            b"",
            b"\xff\0\0\0\0\0\0\x07_\0\0\0\0\0\0\0\x01",
        ] {
            assert_eq!(Place::parse(other), None, "{other:?}");
        }
    }
}
