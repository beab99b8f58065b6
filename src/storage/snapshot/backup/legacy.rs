//! Reader for the legacy backup format, which holds the rows of a snapshot except tokens and members.
//!
//! A file starts with [`MAGIC`] and the row format (4 bytes, big-endian). Parts follow, each a 4-byte length and a
//! `gatehousepb.SnapshotPart`; the last one has `last` set. Zeros pad the file to a multiple of 512 bytes, and the
//! SHA-256 of all preceding bytes ends it.

use super::checksum::{BLOCK_BYTES, CHECKSUM_BYTES, matches};
use super::error::{BackupError, MISSING_REVISION, REVISION_OUT_OF_RANGE};
use super::status::BackupStatus;
use crate::pb::gatehousepb as pb;
use crate::planted::{Bug, planted};
use crate::state::{KvRevision, StateMeta};
use crate::storage::record::decode_meta;
use crate::storage::revision_gaps::RevisionGapChecker;
use crate::storage::row_checksum::verify_checksum;
use crate::storage::snapshot::part::{CHECKSUM_START, checksum, rows_from_pb};
use crate::storage::snapshot::{EncodedSnapshotRow, SnapshotRowKey as _, SnapshotRowTable};
use crate::storage::tables::{BACKUP_FORMAT, META, STATE_KEY};
use bytes::Bytes;
use prost::Message as _;
use std::io::{self, Read, Seek, SeekFrom};

const MAGIC: &[u8; 16] = b"gatehouse backup";
const HEADER_BYTES: usize = MAGIC.len() + 4;

/// Maximum accepted size in bytes of one part of a backup in the legacy format. A part is a batch of rows. Even a part
/// that holds the largest possible row is far smaller than this limit.
const PART_BYTES_MAX: u64 = 1 << 30;

fn header() -> [u8; HEADER_BYTES] {
    let mut head = [0; HEADER_BYTES];
    head[..MAGIC.len()].copy_from_slice(MAGIC);
    head[MAGIC.len()..].copy_from_slice(&BACKUP_FORMAT.to_be_bytes());
    head
}

/// Returns whether `file` starts with the magic bytes of the legacy format.
pub(super) fn has_magic(file: &mut impl Read) -> io::Result<bool> {
    let mut begin = Vec::new();
    file.take(MAGIC.len() as u64).read_to_end(&mut begin)?;
    Ok(begin == MAGIC)
}

/// Reader for a backup file in the legacy format. Earlier Gatehouse versions wrote this format instead of etcd's
/// snapshot format.
pub(super) struct LegacyBackupFile<F> {
    file: io::BufReader<F>,
    length: u64,
    number: u64,
    checksum: u64,
    ended: bool,
    /// The metadata, which precedes the key versions, and the check of the versions so far.
    history: Option<(StateMeta, RevisionGapChecker)>,
}

impl<F: Read + Seek> LegacyBackupFile<F> {
    /// Opens a backup in Gatehouse's legacy backup format, and verifies its header and checksum. `length` is the size
    /// of `file` in bytes. Call this only after [`has_magic`] has returned true for `file`.
    ///
    /// # Errors
    /// Returns a [`BackupError`] if the file is unreadable or damaged, or if its format version is not supported.
    pub(super) fn open(file: F, length: u64) -> Result<LegacyBackupFile<F>, BackupError> {
        const CUT_SHORT: BackupError = BackupError::Damaged("the end of the backup is missing");
        if length < HEADER_BYTES as u64 {
            return Err(CUT_SHORT);
        }
        let mut file = io::BufReader::with_capacity(1 << 16, file);
        file.rewind()?;
        let mut found = [0; HEADER_BYTES];
        file.read_exact(&mut found)?;
        if found != header() {
            let format = found[MAGIC.len()..].first_chunk();
            let found = u32::from_be_bytes(*format.expect("the header contains the format number"));
            return Err(BackupError::Format { found });
        }
        if length % BLOCK_BYTES != CHECKSUM_BYTES {
            return Err(CUT_SHORT);
        }
        if !matches(&mut file, length)? {
            return Err(BackupError::Damaged(
                "the backup does not match its checksum",
            ));
        }
        file.seek(SeekFrom::Start(HEADER_BYTES as u64))?;
        Ok(LegacyBackupFile {
            file,
            length,
            number: 1,
            checksum: CHECKSUM_START,
            ended: false,
            history: None,
        })
    }

    /// Returns the next batch of rows from the backup, or `None` after the last batch.
    ///
    /// # Errors
    /// Returns a [`BackupError`] if the batch is unreadable or invalid. A batch can be invalid even though the checksum
    /// of the whole file is correct.
    pub(super) fn rows(&mut self) -> Result<Option<Vec<EncodedSnapshotRow>>, BackupError> {
        const INVALID_PART: BackupError = BackupError::Damaged(
            "a batch of rows has an invalid length, encoding, sequence number or checksum",
        );
        if self.ended {
            return Ok(None);
        }
        let mut length = [0; 4];
        self.file.read_exact(&mut length)?;
        let length = u64::from(u32::from_be_bytes(length));
        if length > PART_BYTES_MAX.min(self.length) {
            return Err(INVALID_PART);
        }
        let mut part = Vec::new();
        (&mut self.file).take(length).read_to_end(&mut part)?;
        let part = pb::SnapshotPart::decode(Bytes::from(part)).map_err(|_| INVALID_PART)?;
        let rows = rows_from_pb(part.rows).ok_or(INVALID_PART)?;
        self.checksum = checksum(self.checksum, &rows);
        if (part.number, part.checksum) != (self.number, self.checksum) {
            return Err(INVALID_PART);
        }
        self.number += 1;
        self.ended = part.last;
        if !planted(Bug::UncheckedHistoryB) {
            self.check_history(&rows)?;
        }
        Ok(Some(rows))
    }

    /// Checks that the key history has no gap up to the end of `rows`. A member would reject such a store.
    fn check_history(&mut self, rows: &[EncodedSnapshotRow]) -> Result<(), BackupError> {
        const INVALID_KEY: BackupError =
            BackupError::Damaged("the row of a key version has an invalid key");
        for row in rows {
            match (row.table, &mut self.history) {
                (SnapshotRowTable::State, history) => {
                    let meta = verify_checksum(META, &STATE_KEY, &row.value).and_then(decode_meta);
                    // The caller reports metadata that cannot be read.
                    let Ok(meta) = meta else { continue };
                    let revisions = RevisionGapChecker::after(meta.compact_revision);
                    *history = Some((meta, revisions.map_err(|_| REVISION_OUT_OF_RANGE)?));
                }
                (SnapshotRowTable::Kv, Some((_, revisions))) => {
                    let (main, sub) = <(i64, i64)>::unpack(&row.key).ok_or(INVALID_KEY)?;
                    let follows = revisions.advance_unless_compacted(KvRevision { main, sub });
                    follows.map_err(|_| MISSING_REVISION)?;
                }
                _ => {}
            }
        }
        match &self.history {
            Some((meta, revisions)) if self.ended => revisions
                .check_end(meta.kv_revision)
                .map_err(|_| MISSING_REVISION),
            _ => Ok(()),
        }
    }

    /// Reads the whole backup and returns its summary.
    ///
    /// # Errors
    /// Fails in the same cases as [`LegacyBackupFile::open`].
    pub(super) fn status(mut self) -> Result<BackupStatus, BackupError> {
        let mut total_keys = 0;
        while let Some(rows) = self.rows()? {
            total_keys += rows
                .iter()
                .filter(|row| row.table == SnapshotRowTable::Kv)
                .count() as u64;
        }
        let revision = self.history.map(|(meta, _)| meta.kv_revision);
        Ok(BackupStatus {
            hash: u32::try_from(self.checksum >> 32).expect("the upper half of a u64 fits in u32"),
            revision: revision.ok_or(BackupError::Damaged(
                "the row with the state machine's metadata is missing",
            ))?,
            total_keys,
            total_size: self.length,
        })
    }
}
