//! Reads an etcd snapshot file as a backup.

use super::super::checksum::{BLOCK_BYTES, CHECKSUM_BYTES, matches};
use super::super::error::BackupError;
use super::super::status::BackupStatus;
use super::buckets::{EtcdBuckets, KEY_BUCKET, KeyBucketCursor};
use super::metadata::EtcdSnapshotMetadata;
use super::version::EtcdKeyBucketRow;
use crate::bolt::{BoltDatabase, BoltValue, BucketCursor};
use crate::storage::record::encode_kv;
use crate::storage::row_checksum::append_checksum;
use crate::storage::snapshot::{EncodedSnapshotRow, SnapshotRowKey as _, SnapshotRowTable};
use crate::storage::tables::KV;
use crc32c::crc32c_append;
use std::io::{Read, Seek};

/// Soft limit on the total size in bytes of one batch of rows that is read from an etcd snapshot.
const ROWS_BYTES_SOFT_MAX: usize = 8 << 20;

/// Reader for a backup file in etcd's snapshot format.
pub(in crate::storage::snapshot::backup) struct EtcdSnapshotFile<F> {
    pub(in crate::storage::snapshot::backup) database: BoltDatabase<F>,
    /// Whether the file ends with a checksum.
    pub(in crate::storage::snapshot::backup) has_checksum: bool,
    /// An in-memory copy of the file's buckets that includes the changes from etcd's write-ahead log. If this is
    /// `Some`, the restore uses these buckets instead of reading them from the file.
    pub(in crate::storage::snapshot::backup) replayed: Option<EtcdBuckets>,
    /// Amount that the restore adds to the key-value revision (`--bump-revision`), or 0 to keep the revision.
    pub(in crate::storage::snapshot::backup) revision_bump: u64,
    /// The users, roles, leases and all other contents of the etcd snapshot, except for the key versions. It is `None`
    /// until it is first needed.
    metadata: Option<EtcdSnapshotMetadata>,
    /// Cursor into etcd's `key` bucket. It points just after the last key version that this reader has returned.
    versions: Option<KeyBucketCursor>,
}

impl<F: Read + Seek> EtcdSnapshotFile<F> {
    /// Opens the etcd snapshot `file`, which is `length` bytes long. If `verify` is true and the file ends with a
    /// checksum, the checksum is verified.
    ///
    /// # Errors
    /// Returns a [`BackupError`] if the file is unreadable, damaged or not a bbolt database.
    pub(in crate::storage::snapshot::backup) fn open(
        mut file: F,
        length: u64,
        verify: bool,
    ) -> Result<EtcdSnapshotFile<F>, BackupError> {
        let remainder = length % BLOCK_BYTES;
        let has_checksum = remainder == CHECKSUM_BYTES;
        let content = length - remainder;
        // Check the file type first, because a checksum error would be misleading for a file of another program.
        BoltDatabase::open(&mut file, content)?;
        if !has_checksum && remainder != 0 {
            return Err(BackupError::Damaged("the end of the backup is missing"));
        }
        if verify && has_checksum && !matches(&mut file, length)? {
            return Err(BackupError::Damaged(
                "the backup does not match its checksum",
            ));
        }
        Ok(EtcdSnapshotFile {
            database: BoltDatabase::open(file, content)?,
            has_checksum,
            replayed: None,
            revision_bump: 0,
            metadata: None,
            versions: None,
        })
    }

    fn metadata(&mut self) -> Result<&EtcdSnapshotMetadata, BackupError> {
        let metadata = match self.metadata.take() {
            Some(known) => known,
            None => {
                let buckets = match self.replayed.take() {
                    Some(replayed) => replayed,
                    None => EtcdBuckets::read(&mut self.database)?,
                };
                EtcdSnapshotMetadata::read(&mut self.database, buckets, self.revision_bump)?
            }
        };
        Ok(self.metadata.insert(metadata))
    }

    /// Returns warnings for the operator who restores the backup. See [`super::super::BackupFile::remarks`].
    pub(in crate::storage::snapshot::backup) fn remarks(
        &mut self,
    ) -> Result<Vec<String>, BackupError> {
        let mut remarks = self.metadata()?.remarks.clone();
        if !self.has_checksum {
            let what = "the database has no checksum, so damaged values cannot be detected";
            remarks.push(what.to_owned());
        }
        Ok(remarks)
    }

    /// Returns the next batch of rows, converted to the store's format, or `None` after the last one.
    ///
    /// # Errors
    /// Fails in the same cases as [`EtcdSnapshotFile::open`].
    pub(in crate::storage::snapshot::backup) fn rows(
        &mut self,
    ) -> Result<Option<Vec<EncodedSnapshotRow>>, BackupError> {
        let Some(versions) = &mut self.versions else {
            let metadata = self.metadata()?;
            let (rows, cursor) = (metadata.rows.clone(), metadata.versions.cursor());
            self.versions = Some(cursor);
            return Ok(Some(rows));
        };
        let metadata = self
            .metadata
            .as_ref()
            .expect("the snapshot's metadata is read before its keys");
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while bytes < ROWS_BYTES_SOFT_MAX {
            let Some(stored) = versions.next(&mut self.database)? else {
                break;
            };
            let EtcdKeyBucketRow::Version(version_key, version) = EtcdKeyBucketRow::read(stored)?
            else {
                continue;
            };
            if !metadata.history.keeps(version_key, &version.key) {
                continue;
            }
            let key = (version_key.at.main, version_key.at.sub);
            let value = append_checksum(KV, &key, encode_kv(&version));
            bytes += value.len();
            rows.push(EncodedSnapshotRow {
                table: SnapshotRowTable::Kv,
                key: <(i64, i64)>::pack(&key),
                value: value.into(),
            });
        }
        Ok((!rows.is_empty()).then_some(rows))
    }

    /// Returns the same summary as `etcdctl snapshot status`.
    ///
    /// # Errors
    /// Fails in the same cases as [`EtcdSnapshotFile::open`].
    pub(in crate::storage::snapshot::backup) fn status(
        mut self,
    ) -> Result<BackupStatus, BackupError> {
        let mut hash = 0;
        let (mut revision, mut total_keys) = (0, 0);
        for (name, bucket) in self.database.buckets()? {
            hash = crc32c_append(hash, &name);
            let mut rows = BucketCursor::new(bucket);
            while let Some(row) = rows.next(&mut self.database)? {
                total_keys += 1;
                hash = crc32c_append(hash, &row.key);
                if let BoltValue::Bytes(value) = &row.value {
                    hash = crc32c_append(hash, value);
                }
                if name == KEY_BUCKET {
                    let main = row.key.first_chunk();
                    let main = main.ok_or(BackupError::Damaged(
                        "a row of the `key` bucket has an invalid revision",
                    ))?;
                    revision = i64::from_be_bytes(*main);
                }
            }
        }
        Ok(BackupStatus {
            hash,
            revision,
            total_keys,
            total_size: self.database.bytes(),
        })
    }
}
