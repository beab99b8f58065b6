//! Decides which key versions of an etcd snapshot to restore. The snapshot may still hold compacted versions, because
//! etcd removes them in the background.

use super::super::error::{BackupError, MISSING_REVISION, REVISION_OUT_OF_RANGE};
use super::buckets::KeyBucket;
use super::rows::NUMBER_MAX;
use super::version::{EtcdKeyBucketRow, EtcdRevisionKey};
use crate::bolt::{BoltDatabase, BoltValue};
use crate::state::{KvRevision, is_skip_end};
use crate::storage::revision_gaps::RevisionGapChecker;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::io::{Read, Seek};
use xxhash_rust::xxh3::Xxh3;

/// Summary of the key-value history in an etcd snapshot. It holds the newest revision and the compacted revision. It
/// also identifies the key versions that etcd has compacted but not yet deleted, so that a restore can skip them.
pub(super) struct EtcdRevisionHistory {
    /// Latest key-value revision in the etcd snapshot.
    pub(super) newest: i64,
    /// Revision up to which etcd has compacted its history. It is the oldest revision that can still be read. The value
    /// is -1 if etcd has never compacted.
    pub(super) compacted: i64,
    /// Hash of all key versions in the snapshot. The members of a restored cluster use it to detect that they were
    /// restored from different snapshot files.
    pub(super) digest: u64,
    /// Maps each key to the revision of its last change at or before the compacted revision.
    last: BTreeMap<Bytes, KvRevision>,
}

impl EtcdRevisionHistory {
    /// Scans all key versions in `versions`, etcd's `key` bucket, and returns a summary of them.
    ///
    /// - `compacted` is the revision of etcd's latest compaction, even an unfinished one.
    /// - `skipped_to` is the revision to which a recovery has skipped, or 0.
    /// - `bump` is the value of `--bump-revision`. If it is above 0, it is added to the newest revision, and the
    ///   history is compacted at the result.
    ///
    /// # Errors
    /// Returns [`BackupError::Damaged`] if a version is unreadable or missing.
    pub(super) fn read<F: Read + Seek>(
        database: &mut BoltDatabase<F>,
        versions: &KeyBucket,
        (mut compacted, mut skipped_to): (i64, i64),
        bump: u64,
    ) -> Result<EtcdRevisionHistory, BackupError> {
        let after =
            |revision| RevisionGapChecker::after(revision).map_err(|_| REVISION_OUT_OF_RANGE);
        let mut revisions = after(compacted)?;
        let (mut last, mut newer) = (BTreeMap::new(), BTreeMap::new());
        let mut digest = Xxh3::new();
        let mut cursor = versions.cursor();
        while let Some(row) = cursor.next(database)? {
            if let BoltValue::Bytes(value) = &row.value {
                digest.update(&row.key);
                digest.update(value);
            }
            match EtcdKeyBucketRow::read(row)? {
                EtcdKeyBucketRow::Version(EtcdRevisionKey { at, .. }, version) => {
                    let key = Bytes::copy_from_slice(&version.key);
                    if at.main <= compacted {
                        last.insert(key, at);
                    } else {
                        newer.insert(key, at);
                        revisions.advance(at).map_err(|_| MISSING_REVISION)?;
                    }
                }
                // The history before the skip of a recovery stays readable.
                EtcdKeyBucketRow::RevisionBump(revision) if is_skip_end(revision) => {
                    skipped_to = skipped_to.max(revision);
                }
                // A revision bump leaves a gap. Treat all earlier revisions as compacted, so that the gap is not
                // mistaken for damage.
                EtcdKeyBucketRow::RevisionBump(revision) if revision > compacted => {
                    compacted = revision;
                    revisions = after(revision)?;
                    last.append(&mut newer);
                }
                EtcdKeyBucketRow::RevisionBump(_) => {}
            }
        }
        let mut newest = revisions.newest().max(skipped_to);
        if bump > 0 {
            let bumped = newest.checked_add_unsigned(bump);
            let bumped = bumped.filter(|revision| *revision <= NUMBER_MAX);
            compacted =
                bumped.ok_or(BackupError::RevisionBump("the revision would exceed 2^62"))?;
            newest = compacted;
            last.append(&mut newer);
        }
        Ok(EtcdRevisionHistory {
            newest,
            compacted,
            digest: digest.digest(),
            last,
        })
    }

    /// Returns whether a version of `key` should be restored from the etcd snapshot. `version_key` holds the revision
    /// of that version.
    ///
    /// Every version at or after the compacted revision is kept. This includes the compacted revision itself, because a
    /// watch that starts there needs its changes. An older version is kept only if it was still the key's current value
    /// at the compacted revision.
    pub(super) fn keeps(&self, version_key: EtcdRevisionKey, key: &Bytes) -> bool {
        let is_last = || self.last.get(key) == Some(&version_key.at);
        version_key.at.main >= self.compacted || (!version_key.tombstone && is_last())
    }
}
