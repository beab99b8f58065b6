//! Snapshots of the replicated state, which are sent to another member as table rows. A snapshot holds everything in
//! the store except the raft log and member-specific data.
//!
//! The state machine lives in the store, so a snapshot is not a file but a read transaction. Later commits are not
//! visible in it.

pub(super) mod backup;
pub(crate) mod part;
pub(super) mod restore;
mod staging;

pub(super) use staging::{copy_staged, count_staged, has_staged_tables};

use super::blobs::{BlobReader, split};
use super::load::{self, MetaTable};
use super::panic_guard::StoreHealth;
use super::row_checksum::{ChecksummedTable, PrintableRedbKey, append_checksum, verify_checksum};
use super::tables::{KV, LEASES, MEMBERS, META, ROLES, STATE_KEY, TOKENS, USERS, V2};
use super::version::inline_row;
use super::{Storage, StorageError, StoreFile, record};
use crate::state::PersistedStateRecords;
use bytes::Bytes;
use raft::eraftpb::ConfState;
use redb::{ReadTransaction, ReadableDatabase as _, ReadableTable as _, TableError};
use std::ops::Bound;
use std::sync::Arc;

/// The table to which a snapshot row belongs. A snapshot sends the tables in the order of these variants. The
/// discriminants equal the values of the protobuf enum `gatehousepb.SnapshotTable`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SnapshotRowTable {
    /// The row of the `meta` table that holds the state machine's metadata.
    State = 1,
    Users = 2,
    Roles = 3,
    Tokens = 4,
    Kv = 5,
    Leases = 6,
    Members = 7,
    V2 = 8,
}

impl SnapshotRowTable {
    /// All tables, in the order in which a snapshot sends them.
    pub(crate) const ALL: [SnapshotRowTable; 8] = [
        SnapshotRowTable::State,
        SnapshotRowTable::Users,
        SnapshotRowTable::Roles,
        SnapshotRowTable::Tokens,
        SnapshotRowTable::Kv,
        SnapshotRowTable::Leases,
        SnapshotRowTable::Members,
        SnapshotRowTable::V2,
    ];
}

/// One encoded table row of a snapshot, including the row's checksum. The row always contains its whole value, even if
/// the store keeps that value in the blob file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EncodedSnapshotRow {
    pub(crate) table: SnapshotRowTable,
    /// The row's key, encoded as bytes. Depending on the table, it holds text, raw bytes or big-endian numbers.
    pub(crate) key: Bytes,
    /// The row's value, which is an encoded record followed by a checksum.
    pub(crate) value: Bytes,
}

/// A position between two rows of a snapshot, from which reading resumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotCursor {
    table: SnapshotRowTable,
    /// The key of the last row read, or `None` for the start of the table.
    after: Option<Bytes>,
}

impl SnapshotCursor {
    /// The position before the first row of a snapshot.
    pub(crate) const START: SnapshotCursor = SnapshotCursor {
        table: SnapshotRowTable::State,
        after: None,
    };

    /// The cursor position just before the first row of the `kv` table, which holds the key versions.
    const KV_START: SnapshotCursor = SnapshotCursor {
        table: SnapshotRowTable::Kv,
        after: None,
    };

    /// Returns whether this cursor is in the `kv` table, so that more key versions may follow it.
    fn is_in_kv_table(&self) -> bool {
        self.table == SnapshotRowTable::Kv
    }
}

/// A table key that can be encoded as bytes for a snapshot.
pub(super) trait SnapshotRowKey: PrintableRedbKey {
    fn pack(key: &Self::SelfType<'_>) -> Bytes;
    /// Decodes a table key that `pack` has encoded. Returns `None` if `bytes` is not a valid encoding.
    fn unpack(bytes: &[u8]) -> Option<Self::SelfType<'_>>;
}

impl SnapshotRowKey for &'static str {
    fn pack(key: &&str) -> Bytes {
        Bytes::copy_from_slice(key.as_bytes())
    }

    fn unpack(bytes: &[u8]) -> Option<&str> {
        std::str::from_utf8(bytes).ok()
    }
}

impl SnapshotRowKey for &'static [u8] {
    fn pack(key: &&[u8]) -> Bytes {
        Bytes::copy_from_slice(key)
    }

    fn unpack(bytes: &[u8]) -> Option<&[u8]> {
        Some(bytes)
    }
}

impl SnapshotRowKey for i64 {
    fn pack(key: &i64) -> Bytes {
        Bytes::copy_from_slice(&key.to_be_bytes())
    }

    fn unpack(bytes: &[u8]) -> Option<i64> {
        Some(i64::from_be_bytes(bytes.try_into().ok()?))
    }
}

impl SnapshotRowKey for u64 {
    fn pack(key: &u64) -> Bytes {
        Bytes::copy_from_slice(&key.to_be_bytes())
    }

    fn unpack(bytes: &[u8]) -> Option<u64> {
        Some(u64::from_be_bytes(bytes.try_into().ok()?))
    }
}

impl SnapshotRowKey for (i64, i64) {
    fn pack((main, sub): &(i64, i64)) -> Bytes {
        let bytes = [main.to_be_bytes(), sub.to_be_bytes()].concat();
        bytes.into()
    }

    fn unpack(bytes: &[u8]) -> Option<(i64, i64)> {
        let (main, sub) = bytes.split_first_chunk()?;
        Some((
            i64::from_be_bytes(*main),
            i64::from_be_bytes(sub.try_into().ok()?),
        ))
    }
}

/// A read-only snapshot of the replicated state as of one store transaction.
pub(crate) struct StoreSnapshot {
    store: ReadTransaction,
    blobs: BlobReader,
    /// Keeps the redb database open, because closing the database would end the read transaction in the field `store`.
    /// Rust drops fields in the order of their declaration, so this field must come after `store`.
    _store_file: Arc<StoreFile>,
    health: StoreHealth,
    /// Index of the last log entry that had been applied when the snapshot was taken.
    pub(crate) index: u64,
    /// Term of the last applied entry.
    pub(crate) term: u64,
    /// The cluster's voters and learners at the time of the snapshot.
    pub(crate) conf_state: ConfState,
}

impl Storage {
    /// Takes a snapshot of the current replicated state. While the snapshot exists, the store cannot reuse the space of
    /// rows that are changed or removed.
    pub(crate) fn snapshot(&self) -> Result<StoreSnapshot, StorageError> {
        self.flush_write_buffer()?;
        self.health.guard(|| {
            let (store_file, blobs) = (self.store_file(), self.shared.blobs.reader());
            let store = store_file.database.begin_read()?;
            let meta = MetaTable::open(&store)?;
            let state = record::decode_meta(&meta.row(STATE_KEY)?)?;
            let conf_state = record::conf_state(&load::members(&store)?);
            Ok(StoreSnapshot {
                store,
                blobs,
                _store_file: store_file,
                health: self.health.clone(),
                index: state.applied_index,
                term: state.applied_term,
                conf_state,
            })
        })
    }
}

impl StoreSnapshot {
    /// Reports the read error `failure` to the member, which then stops so that it cannot serve corrupt data. Returns
    /// the same failure as an I/O error.
    pub(crate) fn report_failure(&self, failure: StorageError) -> std::io::Error {
        let error = std::io::Error::other(failure.to_string());
        self.health.report(failure);
        error
    }

    /// Reads the snapshot's replicated state, except for the key versions in the `kv` table.
    fn without_versions(&self) -> Result<PersistedStateRecords, StorageError> {
        self.health.guard(|| {
            let state = MetaTable::open(&self.store)?.row(STATE_KEY)?;
            load::load_without_versions(&self.store, record::decode_meta(&state)?)
        })
    }

    /// Reads the next batch of rows, starting after `cursor`. The batch ends once the total size of its rows reaches
    /// `bytes_soft_max`. It holds at least one row, unless no rows are left.
    ///
    /// Returns the rows and the cursor for the next call. The cursor is `None` at the end of the snapshot.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if a row fails its checksum, so that a corrupt row is never sent.
    pub(crate) fn rows(
        &self,
        cursor: &SnapshotCursor,
        bytes_soft_max: usize,
    ) -> Result<(Vec<EncodedSnapshotRow>, Option<SnapshotCursor>), StorageError> {
        let blobs = Some(&self.blobs);
        self.health
            .guard(|| self.read_rows(cursor, bytes_soft_max, blobs))
    }

    /// Reads rows in the same way as [`StoreSnapshot::rows`], but does not read the blob file. Each value that is
    /// stored there is replaced by zeros of the same length. Use this when only the sizes of the rows are needed.
    ///
    /// # Errors
    /// Fails in the same cases as [`StoreSnapshot::rows`].
    fn rows_with_zeroed_blobs(
        &self,
        cursor: &SnapshotCursor,
        bytes_soft_max: usize,
    ) -> Result<(Vec<EncodedSnapshotRow>, Option<SnapshotCursor>), StorageError> {
        self.health
            .guard(|| self.read_rows(cursor, bytes_soft_max, None))
    }

    fn read_rows(
        &self,
        cursor: &SnapshotCursor,
        bytes_soft_max: usize,
        blobs: Option<&BlobReader>,
    ) -> Result<(Vec<EncodedSnapshotRow>, Option<SnapshotCursor>), StorageError> {
        let mut batch = SnapshotRowBatch {
            rows: Vec::new(),
            bytes: 0,
            bytes_soft_max,
        };
        for table in SnapshotRowTable::ALL {
            if table < cursor.table {
                continue;
            }
            let after = cursor.after.as_deref().filter(|_| table == cursor.table);
            match table {
                SnapshotRowTable::State => self.state_row(after, &mut batch)?,
                SnapshotRowTable::Users => self.scan(USERS, table, after, blobs, &mut batch)?,
                SnapshotRowTable::Roles => self.scan(ROLES, table, after, blobs, &mut batch)?,
                SnapshotRowTable::Tokens => self.scan(TOKENS, table, after, blobs, &mut batch)?,
                SnapshotRowTable::Kv => self.scan(KV, table, after, blobs, &mut batch)?,
                SnapshotRowTable::Leases => self.scan(LEASES, table, after, blobs, &mut batch)?,
                SnapshotRowTable::Members => self.scan(MEMBERS, table, after, blobs, &mut batch)?,
                SnapshotRowTable::V2 => self.scan(V2, table, after, blobs, &mut batch)?,
            }
            if batch.is_full() {
                break;
            }
        }
        let next = batch
            .rows
            .last()
            .filter(|_| batch.is_full())
            .map(|last| SnapshotCursor {
                table: last.table,
                after: Some(last.key.clone()),
            });
        let sizes = batch.rows.iter().map(|row| row.key.len() + row.value.len());
        assert!(
            !cfg!(simulated)
                || sizes.clone().rev().skip(1).sum::<usize>() < bytes_soft_max.max(1)
                    && (next.is_none() || sizes.sum::<usize>() >= bytes_soft_max),
            "a batch of a snapshot must end with the row that fills it"
        );
        Ok((batch.rows, next))
    }

    /// Adds the row that holds the state machine's metadata to `batch`. No other row of the `meta` table belongs in a
    /// snapshot, because the other rows are specific to this member.
    fn state_row(
        &self,
        after: Option<&[u8]>,
        batch: &mut SnapshotRowBatch,
    ) -> Result<(), StorageError> {
        if after.is_none()
            && let Some(row) = self.store.open_table(META)?.get(STATE_KEY)?
        {
            verify_checksum(META, &STATE_KEY, row.value())?;
            let key = Bytes::from_static(STATE_KEY.as_bytes());
            batch.push(
                SnapshotRowTable::State,
                key,
                Bytes::copy_from_slice(row.value()),
            );
        }
        Ok(())
    }

    fn scan<K: SnapshotRowKey>(
        &self,
        definition: ChecksummedTable<K>,
        table: SnapshotRowTable,
        after: Option<&[u8]>,
        blobs: Option<&BlobReader>,
        batch: &mut SnapshotRowBatch,
    ) -> Result<(), StorageError> {
        let after = after.map(|key| {
            K::unpack(key).expect("the key at which the snapshot continues was encoded by this member, so it can be decoded")
        });
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let rows = match self.store.open_table(definition) {
            // Only the v2 table can be missing. Startup has checked the others.
            Err(TableError::TableDoesNotExist(_)) => return Ok(()),
            store_file => store_file?,
        };
        for row in rows.range((start, Bound::Unbounded))? {
            if batch.is_full() {
                break;
            }
            let (key, value) = row?;
            let (key, value) = (key.value(), value.value());
            let row = match split(verify_checksum(definition, &key, value)?)? {
                (None, _) => Bytes::copy_from_slice(value),
                (Some(blob), rest) => {
                    let row = inline_row(rest, blob, blobs)?;
                    append_checksum(definition, &key, row).into()
                }
            };
            batch.push(table, K::pack(&key), row);
        }
        Ok(())
    }
}

struct SnapshotRowBatch {
    rows: Vec<EncodedSnapshotRow>,
    bytes: usize,
    bytes_soft_max: usize,
}

impl SnapshotRowBatch {
    fn is_full(&self) -> bool {
        !self.rows.is_empty() && self.bytes >= self.bytes_soft_max
    }

    fn push(&mut self, table: SnapshotRowTable, key: Bytes, value: Bytes) {
        self.bytes += key.len() + value.len();
        self.rows.push(EncodedSnapshotRow { table, key, value });
    }
}
