//! Point-in-time access to the values of key versions, for client reads and for applying log entries.

use super::blobs::BlobReader;
use super::panic_guard::{PanicGuard, StoreHealth};
use super::row_checksum::verify_checksum;
use super::tables::KV;
use super::version::{decode_version, read_version};
use super::{StorageError, StoreFile};
use crate::state::{KvRecord, KvRevision, KvValueReadError, KvValueSource};
use crate::tuning;
use bytes::Bytes;
use imbl::OrdMap;
use redb::{ReadOnlyTable, ReadableDatabase as _, ReadableTable};
use std::fmt;
use std::sync::Arc;

/// Read-only snapshot of the `kv` table, backed by one redb read transaction. It also gives access to the large values
/// that the table's rows keep in the blob file.
pub(super) struct KvTableSnapshot {
    rows: PanicGuard<ReadOnlyTable<(i64, i64), &'static [u8]>>,
    blobs: BlobReader,
    /// Keeps the redb database open, because closing the database would end this snapshot's read transaction. Rust
    /// drops fields in the order of their declaration, so this field must be the last one.
    store_file: Arc<StoreFile>,
}

impl KvTableSnapshot {
    /// Opens a read-only snapshot of the `kv` table, as the latest store transaction left it.
    ///
    /// Create the reader `blobs` before calling this function. The table refers to large values in the blob file, and
    /// that reader keeps them from being overwritten.
    pub(super) fn open(
        store_file: Arc<StoreFile>,
        blobs: BlobReader,
    ) -> Result<KvTableSnapshot, StorageError> {
        let rows = store_file.database.begin_read()?.open_table(KV)?;
        Ok(KvTableSnapshot {
            rows: PanicGuard::new(rows),
            blobs,
            store_file,
        })
    }

    pub(super) fn reads_from(&self, store_file: &Arc<StoreFile>) -> bool {
        Arc::ptr_eq(&self.store_file, store_file)
    }
}

/// Reads the values of keys as they were at one applied index. The reader does not see the effects of log entries that
/// are applied after that index.
pub struct KvValueReader {
    stored: Arc<KvTableSnapshot>,
    /// Key versions that are still in the in-memory write buffer. They are newer than the snapshot of the `kv` table in
    /// the field `stored`.
    buffered: OrdMap<KvRevision, KvRecord>,
    health: StoreHealth,
}

impl KvValueReader {
    pub(super) fn new(
        stored: Arc<KvTableSnapshot>,
        buffered: OrdMap<KvRevision, KvRecord>,
        health: StoreHealth,
    ) -> KvValueReader {
        KvValueReader {
            stored,
            buffered,
            health,
        }
    }
}

impl KvValueReader {
    /// Returns the key changes made in the revisions `from..=last`. Only changes to keys for which `wanted` returns
    /// true are included. `keep` sees each of these once it is loaded, and may drop it.
    ///
    /// If there are many changes, the result stops early, but always at the end of a revision. The second return value
    /// is the first revision that was not read. Pass it as `from` to continue.
    ///
    /// # Errors
    /// Fails in the same cases as [`KvValueSource::value`].
    pub fn changes(
        &self,
        from: i64,
        last: i64,
        wanted: impl Fn(&[u8]) -> bool,
        keep: &dyn Fn(&KvRecord) -> bool,
    ) -> Result<(Vec<(KvRevision, KvRecord)>, i64), KvValueReadError> {
        let read = || {
            let mut batch = KvChangeBatch::new(from, wanted, keep);
            for row in self.stored.rows.range((from, 0)..=(last, i64::MAX))? {
                let (key, row) = row?;
                let (main, sub) = key.value();
                let record = |wanted: &dyn Fn(&[u8]) -> bool| {
                    let row = verify_checksum(KV, &(main, sub), row.value())?;
                    let (mut record, blob) = decode_version(row)?;
                    if !wanted(&record.key) {
                        return Ok(None);
                    }
                    if let Some(blob) = blob {
                        record.value = self.stored.blobs.read(blob)?;
                    }
                    Ok(Some(record))
                };
                if !batch.try_add(KvRevision { main, sub }, record)? {
                    return Ok(batch.finish(main, last));
                }
            }
            let first = KvRevision { main: from, sub: 0 };
            for (at, record) in self.buffered.range(first..) {
                if at.main > last {
                    break;
                }
                let record = |wanted: &dyn Fn(&[u8]) -> bool| {
                    Ok(wanted(&record.key).then(|| record.clone()))
                };
                if !batch.try_add(*at, record)? {
                    return Ok(batch.finish(at.main, last));
                }
            }
            Ok(batch.finish(last + 1, last))
        };
        self.health.guard(read).map_err(|failure| {
            let at = KvRevision { main: from, sub: 0 };
            self.report_failure(at, failure)
        })
    }

    /// Like [`KvValueReader::changes`], for the changes at the ascending `revisions`. Every one of them must exist.
    pub(crate) fn changes_at(
        &self,
        revisions: &[KvRevision],
        last: i64,
        keep: &dyn Fn(&KvRecord) -> bool,
    ) -> Result<(Vec<(KvRevision, KvRecord)>, i64), KvValueReadError> {
        let mut batch = KvChangeBatch::new(0, |_| true, keep);
        for &at in revisions.iter().take_while(|at| at.main <= last) {
            let record = |_: &dyn Fn(&[u8]) -> bool| match self.buffered.get(&at) {
                Some(record) => Ok(Some(record.clone())),
                None => record_in(&*self.stored.rows, &self.stored.blobs, at).map(Some),
            };
            let added = self.health.guard(|| batch.try_add(at, record));
            if !added.map_err(|failure| self.report_failure(at, failure))? {
                return Ok(batch.finish(at.main, last));
            }
        }
        Ok(batch.finish(last + 1, last))
    }

    /// Reports the read error `failure` to the member, which then stops. Returns the same failure as a
    /// `KvValueReadError` for revision `at`, which the caller can pass on.
    fn report_failure(&self, at: KvRevision, failure: StorageError) -> KvValueReadError {
        let error = unreadable(at, &failure);
        self.health.report(failure);
        error
    }
}

/// The key changes (puts and deletions) that one call of `KvValueReader::changes` collects.
struct KvChangeBatch<'k, F> {
    changes: Vec<(KvRevision, KvRecord)>,
    wanted: F,
    keep: &'k dyn Fn(&KvRecord) -> bool,
    rows: usize,
    bytes: usize,
    /// Revision of the last change that was scanned. Only the main revision is kept, not the sub revision.
    current: i64,
}

impl<'k, F: Fn(&[u8]) -> bool> KvChangeBatch<'k, F> {
    fn new(from: i64, wanted: F, keep: &'k dyn Fn(&KvRecord) -> bool) -> KvChangeBatch<'k, F> {
        KvChangeBatch {
            changes: Vec::new(),
            wanted,
            keep,
            rows: 0,
            bytes: 0,
            current: from,
        }
    }

    /// Adds the key change at revision `at` to the batch, unless the batch's key filter rejects it. The closure
    /// `record` applies that filter and loads the change.
    ///
    /// Returns `false`, and adds nothing, if the batch is complete. A full batch is complete only when `at` starts a
    /// new revision, so that no revision is split.
    fn try_add(
        &mut self,
        at: KvRevision,
        record: impl FnOnce(&dyn Fn(&[u8]) -> bool) -> Result<Option<KvRecord>, StorageError>,
    ) -> Result<bool, StorageError> {
        let full =
            self.rows >= tuning::change_batch_rows() || self.bytes >= tuning::change_batch_bytes();
        if full && at.main > self.current {
            return Ok(false);
        }
        let record = record(&self.wanted)?;
        (self.current, self.rows) = (at.main, self.rows + 1);
        if let Some(record) = record {
            self.bytes += record.key.len() + record.value.len();
            if (self.keep)(&record) {
                self.changes.push((at, record));
            }
        }
        Ok(true)
    }

    /// Returns the changes and `next`, the first revision that was not read. `last` is the last one that was requested.
    fn finish(self, next: i64, last: i64) -> (Vec<(KvRevision, KvRecord)>, i64) {
        let (rows_max, bytes_max) = (tuning::change_batch_rows(), tuning::change_batch_bytes());
        let earlier = self.changes.iter().filter(|(at, _)| at.main < self.current);
        let sizes = earlier.map(|(_, record)| record.key.len() + record.value.len());
        assert!(
            !cfg!(simulated)
                || sizes.clone().count() < rows_max && sizes.sum::<usize>() < bytes_max,
            "only its last revision may fill a batch of changes"
        );
        assert!(
            !cfg!(simulated) || next > last || self.rows >= rows_max || self.bytes >= bytes_max,
            "only a full batch of changes may end early"
        );
        (self.changes, next)
    }
}

impl KvValueSource for KvValueReader {
    fn value(&self, at: KvRevision) -> Result<Bytes, KvValueReadError> {
        if let Some(record) = self.buffered.get(&at) {
            return Ok(record.value.clone());
        }
        self.health
            .guard(|| Ok(record_in(&*self.stored.rows, &self.stored.blobs, at)?.value))
            .map_err(|failure| self.report_failure(at, failure))
    }

    fn value_len(&self, at: KvRevision) -> Result<usize, KvValueReadError> {
        if let Some(record) = self.buffered.get(&at) {
            return Ok(record.value.len());
        }
        let len = |row: &[u8]| {
            let (record, blob) = decode_version(row)?;
            Ok(blob.map_or(record.value.len(), |blob| blob.len as usize))
        };
        self.health
            .guard(|| with_row(&*self.stored.rows, at, len))
            .map_err(|failure| self.report_failure(at, failure))
    }
}

impl fmt::Debug for KvValueReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Reader")
    }
}

/// Reads the version that was written at revision `at`. The table must have a row for that revision.
fn record_in(
    table: &impl ReadableTable<(i64, i64), &'static [u8]>,
    blobs: &BlobReader,
    at: KvRevision,
) -> Result<KvRecord, StorageError> {
    with_row(table, at, |row| read_version(row, blobs))
}

/// Calls `read` with the verified row of the version at `at`, which must exist.
fn with_row<T>(
    table: &impl ReadableTable<(i64, i64), &'static [u8]>,
    at: KvRevision,
    read: impl FnOnce(&[u8]) -> Result<T, StorageError>,
) -> Result<T, StorageError> {
    let key = (at.main, at.sub);
    let row = table
        .get(key)?
        .ok_or_else(|| StorageError::corrupt("the key version is missing from table `kv`"))?;
    read(verify_checksum(KV, &key, row.value())?)
}

fn unreadable(at: KvRevision, failure: &StorageError) -> KvValueReadError {
    KvValueReadError {
        at,
        cause: failure.to_string(),
    }
}
