//! Reads a backup file in any supported format, written by Gatehouse or by etcd.

use super::error::BackupError;
use super::etcd::EtcdSnapshotFile;
use super::legacy::{self, LegacyBackupFile};
use super::status::BackupStatus;
use crate::planted::{Bug, planted};
use crate::storage::snapshot::EncodedSnapshotRow;
use std::io::{Read, Seek, SeekFrom};

/// A backup file opened for reading, in etcd's snapshot format or the legacy Gatehouse format.
pub struct BackupFile<F> {
    reader: BackupReaderByFormat<F>,
    /// Whether the restored cluster skips the revisions that clients may have seen since the backup.
    pub(in crate::storage) skips_revisions: bool,
}

enum BackupReaderByFormat<F> {
    Legacy(LegacyBackupFile<F>),
    Etcd(Box<EtcdSnapshotFile<F>>),
}

impl<F: Read + Seek> BackupFile<F> {
    /// Detects the format of `file` and verifies its checksum, which reads the whole file.
    ///
    /// # Errors
    /// Returns a [`BackupError`] if the file is unreadable, damaged or in an unsupported format.
    pub fn open(file: F) -> Result<BackupFile<F>, BackupError> {
        BackupFile::open_with(file, true)
    }

    /// Opens `file` like [`BackupFile::open`], but verifies the checksum of an etcd snapshot only if `verify` is true.
    ///
    /// # Errors
    /// Fails in the same cases as [`BackupFile::open`].
    pub fn open_with(mut file: F, verify: bool) -> Result<BackupFile<F>, BackupError> {
        let verify = verify && !planted(Bug::BackupContentsB);
        let length = file.seek(SeekFrom::End(0))?;
        file.rewind()?;
        let kind = if legacy::has_magic(&mut file)? {
            BackupReaderByFormat::Legacy(LegacyBackupFile::open(file, length)?)
        } else {
            BackupReaderByFormat::Etcd(Box::new(EtcdSnapshotFile::open(file, length, verify)?))
        };
        Ok(BackupFile {
            reader: kind,
            skips_revisions: true,
        })
    }

    pub(super) fn from_etcd(file: EtcdSnapshotFile<F>) -> BackupFile<F> {
        BackupFile {
            reader: BackupReaderByFormat::Etcd(Box::new(file)),
            skips_revisions: true,
        }
    }

    /// Returns whether the file ends with a checksum. A database that was copied from etcd's data directory has none.
    pub fn has_checksum(&self) -> bool {
        match &self.reader {
            BackupReaderByFormat::Legacy(_) => true,
            BackupReaderByFormat::Etcd(file) => file.has_checksum,
        }
    }

    /// Arranges for the restore to add `amount` to the key-value revision, and to compact the history at the new
    /// revision. Only with 0 does the restored cluster skip no further revisions. This implements `--bump-revision`.
    /// Call this before [`BackupFile::remarks`].
    ///
    /// # Errors
    /// Returns [`BackupError::RevisionBump`] for a backup in the legacy format.
    pub fn bump_revision(&mut self, amount: u64) -> Result<(), BackupError> {
        self.skips_revisions = amount > 0;
        match &mut self.reader {
            _ if amount == 0 => Ok(()),
            BackupReaderByFormat::Legacy(_) => Err(BackupError::RevisionBump(
                "the backup has the legacy format; restore it without --bump-revision, then back up the restored cluster",
            )),
            BackupReaderByFormat::Etcd(file) => {
                file.revision_bump = amount;
                Ok(())
            }
        }
    }

    /// Returns warnings for the operator who restores the backup, one sentence each. They mainly list data that is not
    /// restored.
    ///
    /// # Errors
    /// Fails in the same cases as [`BackupFile::open`].
    pub fn remarks(&mut self) -> Result<Vec<String>, BackupError> {
        match &mut self.reader {
            BackupReaderByFormat::Legacy(_) => Ok(Vec::new()),
            BackupReaderByFormat::Etcd(file) => file.remarks(),
        }
    }

    /// Returns the next batch of rows, or `None` after the last one.
    ///
    /// # Errors
    /// Fails in the same cases as [`BackupFile::open`]. This can happen even after `open` has verified the file's
    /// checksum, because a file with a correct checksum can still have invalid contents.
    pub(in crate::storage) fn rows(
        &mut self,
    ) -> Result<Option<Vec<EncodedSnapshotRow>>, BackupError> {
        match &mut self.reader {
            BackupReaderByFormat::Legacy(file) => file.rows(),
            BackupReaderByFormat::Etcd(file) => file.rows(),
        }
    }

    /// Reads the backup and returns its summary: hash, revision, key count and size.
    ///
    /// # Errors
    /// Fails in the same cases as [`BackupFile::open`].
    pub fn status(self) -> Result<BackupStatus, BackupError> {
        match self.reader {
            BackupReaderByFormat::Legacy(file) => file.status(),
            BackupReaderByFormat::Etcd(file) => file.status(),
        }
    }
}
