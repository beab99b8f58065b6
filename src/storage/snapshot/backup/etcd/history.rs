//! Decides which key versions of an etcd snapshot to restore. The snapshot may still hold compacted versions, because
//! etcd removes them in the background.

use super::super::error::BackupError;
use super::version::{EtcdVersionKey, KeyBucketRow};
use crate::bolt::{BoltDatabase, BoltValue, BucketCursor, BucketLocation};
use crate::state::KvRevision;
use crate::storage::load::RevisionSequence;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::io::{Read, Seek};
use xxhash_rust::xxh3::Xxh3;

/// The revision range of an etcd snapshot, and the data needed to skip its compacted key versions.
pub(super) struct KeyHistory {
    /// Latest revision.
    pub(super) newest: i64,
    /// The compacted revision, which is the oldest readable one, or -1 if nothing was compacted.
    pub(super) compacted: i64,
    /// Hash of all key versions, used to detect members that were restored from different files.
    pub(super) digest: u64,
    /// For each key, the revision of its last version at or below the compacted revision.
    last: BTreeMap<Bytes, KvRevision>,
}

impl KeyHistory {
    /// Scans the key versions in the bucket `versions`. `compacted` is the revision up to which etcd has compacted the
    /// history, or has scheduled a compaction.
    ///
    /// # Errors
    /// Returns [`BackupError::Damaged`] if a version is unreadable or missing.
    pub(super) fn read<F: Read + Seek>(
        database: &mut BoltDatabase<F>,
        versions: BucketLocation,
        mut compacted: i64,
    ) -> Result<KeyHistory, BackupError> {
        let mut revisions = RevisionSequence::after(compacted);
        let (mut last, mut newer) = (BTreeMap::new(), BTreeMap::new());
        let mut digest = Xxh3::new();
        let mut cursor = BucketCursor::new(versions);
        while let Some(row) = cursor.next(database)? {
            if let BoltValue::Bytes(value) = &row.value {
                digest.update(&row.key);
                digest.update(value);
            }
            match KeyBucketRow::read(row)? {
                KeyBucketRow::Version(EtcdVersionKey { at, .. }, version) => {
                    let key = Bytes::copy_from_slice(&version.key);
                    if at.main <= compacted {
                        last.insert(key, at);
                    } else {
                        newer.insert(key, at);
                        let follows = revisions.advance(at);
                        follows.map_err(|_| BackupError::Damaged("a revision is missing"))?;
                    }
                }
                // A revision bump leaves a gap. Treat all earlier revisions as compacted, so that the gap is not
                // mistaken for damage.
                KeyBucketRow::RevisionBump(revision) if revision > compacted => {
                    compacted = revision;
                    revisions = RevisionSequence::after(revision);
                    last.append(&mut newer);
                }
                KeyBucketRow::RevisionBump(_) => {}
            }
        }
        Ok(KeyHistory {
            newest: revisions.newest(),
            compacted,
            digest: digest.digest(),
            last,
        })
    }

    /// Returns whether the version of `key` at the revision in `version_key` should be restored. All changes made in
    /// the compacted revision itself are kept, because a watch that starts at that revision needs them.
    pub(super) fn keeps(&self, version_key: EtcdVersionKey, key: &Bytes) -> bool {
        let is_last = || self.last.get(key) == Some(&version_key.at);
        version_key.at.main >= self.compacted || (!version_key.tombstone && is_last())
    }
}
