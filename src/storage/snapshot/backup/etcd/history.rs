//! Which versions of keys count: a compaction may have been asked for, and not have removed all that it is to remove.

use super::super::error::BackupError;
use super::version::{Entry, Place};
use crate::bolt::{Bucket, Cursor, Database, Value};
use crate::state::KvRevision;
use crate::storage::load::Revisions;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::io::{Read, Seek};
use xxhash_rust::xxh3::Xxh3;

/// Which versions of keys count.
pub(super) struct History {
    /// Newest revision.
    pub(super) newest: i64,
    /// Oldest revision that can be read; -1 as long as nothing was compacted.
    pub(super) compacted: i64,
    /// Of all versions: tells members apart that were made from different files.
    pub(super) digest: u64,
    /// Of each key, its last version up to that revision.
    last: BTreeMap<Bytes, KvRevision>,
}

impl History {
    /// Reads all `versions`, those before revision `compacted` having been given up.
    ///
    /// # Errors
    /// [`BackupError::Damaged`] if one cannot be read, or is missing.
    pub(super) fn read<F: Read + Seek>(
        database: &mut Database<F>,
        versions: Bucket,
        mut compacted: i64,
    ) -> Result<History, BackupError> {
        let mut revisions = Revisions::after(compacted);
        let (mut last, mut newer) = (BTreeMap::new(), BTreeMap::new());
        let mut digest = Xxh3::new();
        let mut cursor = Cursor::new(versions);
        while let Some(row) = cursor.next(database)? {
            if let Value::Bytes(value) = &row.value {
                digest.update(&row.key);
                digest.update(value);
            }
            match Entry::read(row)? {
                Entry::Version(Place { at, .. }, version) => {
                    let key = Bytes::copy_from_slice(&version.key);
                    if at.main <= compacted {
                        last.insert(key, at);
                    } else {
                        newer.insert(key, at);
                        let follows = revisions.follow(at);
                        follows.map_err(|_| BackupError::Damaged("a revision is missing"))?;
                    }
                }
                // What is older can only be told from what is missing if it is all given up.
                Entry::Raised(revision) if revision > compacted => {
                    compacted = revision;
                    revisions = Revisions::after(revision);
                    last.append(&mut newer);
                }
                Entry::Raised(_) => {}
            }
        }
        Ok(History {
            newest: revisions.newest(),
            compacted,
            digest: digest.digest(),
            last,
        })
    }

    /// Whether the version of `key` at this place counts. A watch from the compacted revision gets all changes of that one.
    pub(super) fn keeps(&self, place: Place, key: &Bytes) -> bool {
        let is_last = || self.last.get(key) == Some(&place.at);
        place.at.main >= self.compacted || (!place.tombstone && is_last())
    }
}
