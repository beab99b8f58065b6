//! The buckets of an etcd database, as etcd stores them. The small buckets are held in memory. The large `key` bucket
//! stays in the file, but rows can be appended to it in memory. Entries of etcd's write-ahead log can therefore be
//! applied without writing to etcd's file.

use super::super::error::BackupError;
use super::contents::{FORMAT_ROW, GATEHOUSE_BUCKET};
use super::rows::InMemoryBoltBucket;
use super::v2_rows::V2_BUCKET;
use crate::bolt::{BoltDatabase, BoltError, BoltRow, BucketCursor, BucketLocation};
use crate::storage::tables::BACKUP_FORMAT;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::io::{Read, Seek};

/// Name of the bbolt bucket in which etcd stores every version of every key.
pub(super) const KEY_BUCKET: &str = "key";

/// Major and minor version of an etcd release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::storage::snapshot::backup) struct EtcdRelease(
    pub(in crate::storage::snapshot::backup) u32,
    pub(in crate::storage::snapshot::backup) u32,
);

impl EtcdRelease {
    /// The newest release whose files are supported.
    const NEWEST: EtcdRelease = EtcdRelease(3, 7);

    /// Parses a version such as `3.6.0`.
    ///
    /// # Errors
    /// Returns [`BackupError::Etcd`] if the text is not the version of a supported release.
    pub(in crate::storage::snapshot::backup) fn parse(
        version: &[u8],
    ) -> Result<EtcdRelease, BackupError> {
        let text = version.escape_ascii().to_string();
        let mut numbers = text.split('.').map(str::parse);
        match [numbers.next(), numbers.next()] {
            [Some(Ok(major)), Some(Ok(minor))]
                if EtcdRelease(major, minor) <= EtcdRelease::NEWEST =>
            {
                Ok(EtcdRelease(major, minor))
            }
            _ => Err(BackupError::Etcd { found: text }),
        }
    }
}

pub(in crate::storage::snapshot::backup) struct EtcdBuckets {
    pub(in crate::storage::snapshot::backup) meta: InMemoryBoltBucket,
    pub(in crate::storage::snapshot::backup) auth: InMemoryBoltBucket,
    pub(in crate::storage::snapshot::backup) users: InMemoryBoltBucket,
    pub(in crate::storage::snapshot::backup) roles: InMemoryBoltBucket,
    pub(in crate::storage::snapshot::backup) leases: InMemoryBoltBucket,
    pub(in crate::storage::snapshot::backup) alarms: InMemoryBoltBucket,
    pub(in crate::storage::snapshot::backup) members: InMemoryBoltBucket,
    /// The ids of removed members.
    pub(in crate::storage::snapshot::backup) removed: InMemoryBoltBucket,
    pub(in crate::storage::snapshot::backup) versions: KeyBucket,
    /// Version of the etcd cluster, if it is recorded.
    pub(in crate::storage::snapshot::backup) release: Option<EtcdRelease>,
    /// Whether the cluster may have had keys of etcd's v2 API. etcd keeps such keys outside its database, so they
    /// cannot be restored from it.
    pub(in crate::storage::snapshot::backup) may_have_v2: bool,
    /// The extra bbolt bucket that Gatehouse adds to its own backups. It is empty if the file has no such bucket.
    pub(super) own: InMemoryBoltBucket,
    /// The data of the v2 API, which only Gatehouse's backups have.
    pub(super) v2: InMemoryBoltBucket,
    /// Names of the buckets in the file that belong to neither etcd nor Gatehouse.
    pub(super) unknown: Vec<Bytes>,
}

impl EtcdBuckets {
    /// Loads the small buckets of `database`, and locates the `key` bucket.
    ///
    /// # Errors
    /// Returns [`BackupError::Etcd`] or [`BackupError::Format`] if the database was written by a release that is too
    /// new, and [`BackupError::Damaged`] if its contents are invalid.
    pub(in crate::storage::snapshot::backup) fn read<F: Read + Seek>(
        database: &mut BoltDatabase<F>,
    ) -> Result<EtcdBuckets, BackupError> {
        let mut buckets: BTreeMap<Bytes, BucketLocation> =
            database.buckets()?.into_iter().collect();
        let stored = buckets.remove(KEY_BUCKET.as_bytes());
        let mut take = |name: &str| match buckets.remove(name.as_bytes()) {
            Some(bucket) => InMemoryBoltBucket::read(database, bucket),
            None => Ok(InMemoryBoltBucket::default()),
        };
        let (meta, own, cluster) = (take("meta")?, take(GATEHOUSE_BUCKET)?, take("cluster")?);
        check_format(&own)?;
        let parse =
            |version: Option<&Bytes>| version.map(|text| EtcdRelease::parse(text)).transpose();
        let storage_version = parse(meta.get("storageVersion"))?;
        let release = parse(cluster.get("clusterVersion"))?;
        // Only etcd records its version. It carries the v2 bucket of a backup along without using it, so that is outdated.
        let v2 = take(V2_BUCKET)?;
        let has_outdated_v2 = release.is_some() && !v2.0.is_empty();
        Ok(EtcdBuckets {
            release,
            // etcd 3.6 has no v2 API, and is the first release to write `storageVersion`.
            may_have_v2: storage_version.is_none() && own.0.is_empty() || has_outdated_v2,
            meta,
            own,
            v2: if has_outdated_v2 {
                InMemoryBoltBucket::default()
            } else {
                v2
            },
            auth: take("auth")?,
            users: take("authUsers")?,
            roles: take("authRoles")?,
            leases: take("lease")?,
            alarms: take("alarm")?,
            members: take("members")?,
            removed: take("members_removed")?,
            versions: KeyBucket {
                stored: stored.ok_or(BackupError::Damaged("the `key` bucket is missing"))?,
                appended: Vec::new(),
            },
            unknown: buckets.into_keys().collect(),
        })
    }

    /// Returns the revision of the latest compaction, even an unfinished one, or -1 if there has been none.
    pub(in crate::storage::snapshot::backup) fn compacted(&self) -> Result<i64, BackupError> {
        let scheduled = self.meta.number("scheduledCompactRev")?;
        Ok(scheduled
            .max(self.meta.number("finishedCompactRev")?)
            .unwrap_or(-1))
    }

    /// Returns etcd's consistent index: the index of the last log entry whose changes are in the database.
    pub(in crate::storage::snapshot::backup) fn consistent_index(
        &self,
    ) -> Result<u64, BackupError> {
        Ok(self
            .meta
            .number("consistent_index")?
            .map_or(0, i64::unsigned_abs))
    }

    pub(in crate::storage::snapshot::backup) fn auth_enabled(&self) -> bool {
        self.auth
            .get("authEnabled")
            .is_some_and(|on| *on == [1][..])
    }
}

fn check_format(own: &InMemoryBoltBucket) -> Result<(), BackupError> {
    let format = own.get(FORMAT_ROW).and_then(|row| row.first_chunk());
    match format.map(|bytes| u32::from_be_bytes(*bytes)) {
        Some(found) if found > BACKUP_FORMAT => Err(BackupError::Format { found }),
        Some(_) | None => Ok(()),
    }
}

/// etcd's `key` bucket, which holds every version of every key. It consists of the rows in the database file, followed
/// by in-memory rows from the replay of etcd's write-ahead log.
pub(in crate::storage::snapshot::backup) struct KeyBucket {
    stored: BucketLocation,
    pub(in crate::storage::snapshot::backup) appended: Vec<BoltRow>,
}

impl KeyBucket {
    /// Returns a cursor that is positioned before the first row.
    pub(in crate::storage::snapshot::backup) fn cursor(&self) -> KeyBucketCursor {
        KeyBucketCursor {
            stored: BucketCursor::new(self.stored.clone()),
            appended: self.appended.clone().into_iter(),
        }
    }
}

/// Cursor over the rows of a [`KeyBucket`], in the order of their revisions.
pub(in crate::storage::snapshot::backup) struct KeyBucketCursor {
    stored: BucketCursor,
    appended: std::vec::IntoIter<BoltRow>,
}

impl KeyBucketCursor {
    /// Returns the next row, or `None` after the last one.
    pub(in crate::storage::snapshot::backup) fn next<F: Read + Seek>(
        &mut self,
        database: &mut BoltDatabase<F>,
    ) -> Result<Option<BoltRow>, BoltError> {
        Ok(self.stored.next(database)?.or_else(|| self.appended.next()))
    }
}
