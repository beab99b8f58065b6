//! Reads a backup file in any supported format, written by Gatehouse or by etcd.

use super::error::BackupError;
use super::etcd::EtcdFile;
use super::parts::{self, PartsFile};
use super::status::BackupStatus;
use crate::storage::snapshot::Row;
use std::io::{Read, Seek, SeekFrom};

/// A backup file opened for reading, in etcd's snapshot format or the legacy Gatehouse format.
pub struct BackupFile<F>(Kind<F>);

enum Kind<F> {
    Parts(PartsFile<F>),
    Etcd(Box<EtcdFile<F>>),
}

impl<F: Read + Seek> BackupFile<F> {
    /// Detects the format of `file` and verifies its checksum, which reads the whole file.
    ///
    /// # Errors
    /// Returns a [`BackupError`] if the file is unreadable, damaged or in an unsupported format.
    pub fn open(mut file: F) -> Result<BackupFile<F>, BackupError> {
        let length = file.seek(SeekFrom::End(0))?;
        file.rewind()?;
        let kind = if parts::begins(&mut file)? {
            Kind::Parts(PartsFile::open(file, length)?)
        } else {
            Kind::Etcd(Box::new(EtcdFile::open(file, length)?))
        };
        Ok(BackupFile(kind))
    }

    /// Returns warnings for the operator who restores the backup, one sentence each. They mainly list data that is not
    /// restored.
    ///
    /// # Errors
    /// Fails in the same cases as [`BackupFile::open`].
    pub fn remarks(&mut self) -> Result<Vec<String>, BackupError> {
        match &mut self.0 {
            Kind::Parts(_) => Ok(Vec::new()),
            Kind::Etcd(file) => file.remarks(),
        }
    }

    /// Returns the next batch of rows, or `None` after the last one.
    ///
    /// # Errors
    /// Fails in the same cases as [`BackupFile::open`], because a matching checksum does not prove that the contents
    /// are valid.
    pub(in crate::storage) fn rows(&mut self) -> Result<Option<Vec<Row>>, BackupError> {
        match &mut self.0 {
            Kind::Parts(file) => file.rows(),
            Kind::Etcd(file) => file.rows(),
        }
    }

    /// Reads the backup and returns its summary: hash, revision, key count and size.
    ///
    /// # Errors
    /// Fails in the same cases as [`BackupFile::open`].
    pub fn status(self) -> Result<BackupStatus, BackupError> {
        match self.0 {
            Kind::Parts(file) => file.status(),
            Kind::Etcd(file) => file.status(),
        }
    }
}
