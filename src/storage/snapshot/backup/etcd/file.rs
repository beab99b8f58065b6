//! Reads an etcd snapshot file as a backup.

use super::super::checksum::{BLOCK_BYTES, CHECKSUM_BYTES, matches};
use super::super::error::BackupError;
use super::super::status::BackupStatus;
use super::survey::{KEY, Survey};
use super::version::Entry;
use crate::bolt::{Cursor, Database, Value};
use crate::storage::record::encode_kv;
use crate::storage::sealed::seal;
use crate::storage::snapshot::{Portable as _, Row, RowTable};
use crate::storage::tables::KV;
use crc32c::crc32c_append;
use std::io::{Read, Seek};

/// Soft limit in bytes on the rows returned by one call of `rows`.
const ROWS_BYTES_SOFT_MAX: usize = 8 << 20;

/// Reader for a backup file in etcd's snapshot format.
pub(in crate::storage::snapshot::backup) struct EtcdFile<F> {
    database: Database<F>,
    /// Whether the file ends with a checksum, which `open` has verified.
    checked: bool,
    /// Everything except the key versions, read on first use.
    survey: Option<Survey>,
    /// Cursor after the key versions that have been returned so far.
    versions: Option<Cursor>,
}

impl<F: Read + Seek> EtcdFile<F> {
    /// Opens `file`, which is `length` bytes long, and verifies its checksum if it has one.
    ///
    /// # Errors
    /// Returns a [`BackupError`] if the file is unreadable, damaged or not a bbolt database.
    pub(in crate::storage::snapshot::backup) fn open(
        mut file: F,
        length: u64,
    ) -> Result<EtcdFile<F>, BackupError> {
        let beyond = length % BLOCK_BYTES;
        let checked = beyond == CHECKSUM_BYTES;
        let content = length - beyond;
        // Check the file type first, because a checksum error would be misleading for a file of another program.
        Database::open(&mut file, content)?;
        if !checked && beyond != 0 {
            return Err(BackupError::Damaged("its end is missing"));
        }
        if checked && !matches(&mut file, length)? {
            return Err(BackupError::Damaged("it does not match its checksum"));
        }
        Ok(EtcdFile {
            database: Database::open(file, content)?,
            checked,
            survey: None,
            versions: None,
        })
    }

    fn survey(&mut self) -> Result<&Survey, BackupError> {
        let survey = match self.survey.take() {
            Some(known) => known,
            None => Survey::of(&mut self.database)?,
        };
        Ok(self.survey.insert(survey))
    }

    /// See [`super::super::BackupFile::remarks`].
    pub(in crate::storage::snapshot::backup) fn remarks(
        &mut self,
    ) -> Result<Vec<String>, BackupError> {
        let mut remarks = self.survey()?.remarks.clone();
        if !self.checked {
            let what = "there is no checksum at its end, so that damage to values goes unnoticed";
            remarks.push(what.to_owned());
        }
        Ok(remarks)
    }

    /// Returns the next batch of rows, converted to the store's format, or `None` after the last one.
    ///
    /// # Errors
    /// Fails in the same cases as [`EtcdFile::open`].
    pub(in crate::storage::snapshot::backup) fn rows(
        &mut self,
    ) -> Result<Option<Vec<Row>>, BackupError> {
        let Some(versions) = &mut self.versions else {
            let survey = self.survey()?;
            let (rows, bucket) = (survey.rows.clone(), survey.versions.clone());
            self.versions = Some(Cursor::new(bucket));
            return Ok(Some(rows));
        };
        let survey = self.survey.as_ref().expect("it came before the versions");
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while bytes < ROWS_BYTES_SOFT_MAX {
            let Some(stored) = versions.next(&mut self.database)? else {
                break;
            };
            let Entry::Version(place, version) = Entry::read(stored)? else {
                continue;
            };
            if !survey.history.keeps(place, &version.key) {
                continue;
            }
            let key = (place.at.main, place.at.sub);
            let value = seal(KV, &key, encode_kv(&version));
            bytes += value.len();
            rows.push(Row {
                table: RowTable::Kv,
                key: <(i64, i64)>::pack(&key),
                value: value.into(),
            });
        }
        Ok((!rows.is_empty()).then_some(rows))
    }

    /// Returns the same summary as `etcdctl snapshot status`.
    ///
    /// # Errors
    /// Fails in the same cases as [`EtcdFile::open`].
    pub(in crate::storage::snapshot::backup) fn status(
        mut self,
    ) -> Result<BackupStatus, BackupError> {
        let mut hash = 0;
        let (mut revision, mut total_keys) = (0, 0);
        for (name, bucket) in self.database.buckets()? {
            hash = crc32c_append(hash, &name);
            let mut rows = Cursor::new(bucket);
            while let Some(row) = rows.next(&mut self.database)? {
                total_keys += 1;
                hash = crc32c_append(hash, &row.key);
                if let Value::Bytes(value) = &row.value {
                    hash = crc32c_append(hash, value);
                }
                if name == KEY {
                    let main = row.key.first_chunk();
                    let main = main.ok_or(BackupError::Damaged("a revision cannot be read"))?;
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
