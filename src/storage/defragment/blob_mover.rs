//! Moves large values from the end of the blob file into its gaps, in small transactions of the running store.

use crate::storage::blobs::{BlobDefragmenter, split};
use crate::storage::panic_guard::PanicGuard;
use crate::storage::row_checksum::{
    ChecksummedTable, PrintableRedbKey, append_checksum, verify_checksum,
};
use crate::storage::tables::{KV, LOG};
use crate::storage::{CommitDurability, Storage, StorageError, TransactionTables};
use crate::tuning;
use redb::{ReadTransaction, ReadableDatabase as _, ReadableTable as _};
use std::ops::Bound;

/// State of one defragmentation pass over the blob file, which holds the large values. The pass scans the raft log and
/// the key versions, and moves their large values into gaps nearer the start of the file.
pub(crate) struct BlobMover {
    defragmenter: BlobDefragmenter,
    log: UnscannedTableKeyRange<u64>,
    versions: UnscannedTableKeyRange<(i64, i64)>,
    /// Size in bytes of the values that were moved since this pass last asked for a sync of the store.
    unsynced_bytes: u64,
}

pub(crate) struct BlobMoverStepResult {
    /// Number of rows that the step examined.
    pub(crate) rows: usize,
    /// Whether the caller should now sync the store.
    pub(crate) is_sync_due: bool,
}

/// Range of keys in one table that a [`BlobMover`] has yet to examine. The end of the range is fixed when the scan
/// starts. Rows that are added later lie beyond it, so the scan finishes even under constant writes.
struct UnscannedTableKeyRange<K> {
    start: Bound<K>,
    /// Last key of the range, or `None` if no rows are left.
    last: Option<K>,
}

/// Key type of a table whose rows can refer to large values in the blob file. These tables are the raft log and the
/// table of key versions.
trait BlobReferencingTableKey:
    PrintableRedbKey + for<'a> redb::Value<SelfType<'a> = Self> + Copy
{
}

impl BlobReferencingTableKey for u64 {}
impl BlobReferencingTableKey for (i64, i64) {}

impl Storage {
    /// Starts a pass that moves large values into the gaps of the blob file. Returns `None` if there are no gaps. The
    /// space of a removed value becomes a gap only after the next sync of the store.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn begin_moving_blobs(&self) -> Result<Option<BlobMover>, StorageError> {
        if self.shared.blobs.gap_bytes() == 0 {
            return Ok(None);
        }
        let defragmenter = BlobDefragmenter::new(&self.shared.blobs);
        let transaction = self.begin(CommitDurability::Deferred)?;
        let number = self.last_commit();
        defragmenter.replace_witness(&mut transaction.tables().blobs.borrow_mut(), number)?;
        transaction.commit()?;
        let file = self.store_file();
        self.health.guard(|| {
            let store = file.database.begin_read()?;
            Ok(Some(BlobMover {
                defragmenter,
                log: UnscannedTableKeyRange::all(&store, LOG)?,
                versions: UnscannedTableKeyRange::all(&store, KV)?,
                unsynced_bytes: 0,
            }))
        })
    }

    /// Returns whether the gaps between the values in the blob file are a large part of that file.
    pub(crate) fn has_large_gaps(&self) -> bool {
        self.shared.blobs.has_large_gaps()
    }

    /// Syncs the blob file, which holds the large values. The caller must then await `Disk::barrier`, because on a
    /// simulated disk the sync is not complete until then.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn sync_blobs(&self) -> Result<(), StorageError> {
        let synced = self.shared.blobs.sync();
        synced.map_err(|error| redb::Error::Io(error).into())
    }

    /// Shortens the blob file by removing a limited amount of free space from its end. Returns whether more space can
    /// be removed. Space that an open reader still uses is kept. May run while another thread writes to the store.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn truncate_blob_file(&self) -> Result<bool, StorageError> {
        let shortened = self.shared.blobs.truncate();
        shortened.map_err(|error| redb::Error::Io(error).into())
    }
}

impl BlobMover {
    /// Whether the pass has examined all rows.
    pub(crate) fn is_done(&self) -> bool {
        self.log.last.is_none() && self.versions.last.is_none()
    }

    /// Examines the next batch of rows, and moves their large values into gaps of the blob file. The moves are one
    /// transaction, which is not synced. Only the store's single writer (the event loop) may call this.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if a row or a value is damaged, and [`StorageError::Failed`] on a disk error.
    pub(crate) fn step(&mut self, storage: &Storage) -> Result<BlobMoverStepResult, StorageError> {
        // Scan the log first. A key's value is stored as a slice of its log entry, so it moves when that entry moves.
        let (rows, bytes) = match self.log.last {
            Some(_) => self.log.move_next(storage, LOG, &mut self.defragmenter)?,
            None => self
                .versions
                .move_next(storage, KV, &mut self.defragmenter)?,
        };
        self.unsynced_bytes += bytes;
        let is_sync_due = self.unsynced_bytes >= tuning::defragment_sync_bytes() as u64;
        if is_sync_due {
            self.unsynced_bytes = 0;
        }
        assert!(
            !cfg!(simulated) || is_sync_due || bytes <= self.unsynced_bytes,
            "moved values must count towards the next sync"
        );
        assert!(
            !cfg!(simulated) || self.unsynced_bytes < tuning::defragment_sync_bytes() as u64,
            "the moved values between two syncs must stay within their limit"
        );
        Ok(BlobMoverStepResult { rows, is_sync_due })
    }
}

impl<K: BlobReferencingTableKey> UnscannedTableKeyRange<K> {
    fn all(store: &ReadTransaction, table: ChecksummedTable<K>) -> Result<Self, StorageError> {
        let rows = store.open_table(table)?;
        let last = rows.last()?.map(|(key, _)| key.value());
        let start = Bound::Unbounded;
        Ok(UnscannedTableKeyRange { start, last })
    }

    /// Examines the next batch of rows of `table`, and moves their large values from the end of the blob file into
    /// gaps. Returns the number of examined rows and the number of moved bytes.
    fn move_next(
        &mut self,
        storage: &Storage,
        table: ChecksummedTable<K>,
        defragmenter: &mut BlobDefragmenter,
    ) -> Result<(usize, u64), StorageError> {
        let Some(last) = self.last.take() else {
            return Ok((0, 0));
        };
        let (mut examined, mut bytes, mut last_bytes, mut keys) = (0, 0, 0, Vec::new());
        let file = storage.store_file();
        storage.health.guard(|| {
            let rows = file.database.begin_read()?.open_table(table)?;
            for row in rows.range((self.start, Bound::Included(last)))? {
                if examined == tuning::defragment_move_rows()
                    || bytes >= tuning::defragment_move_bytes() as u64
                {
                    self.last = Some(last);
                    break;
                }
                let (key, row) = row?;
                let key = key.value();
                let (blob, _) = split(verify_checksum(table, &key, row.value())?)?;
                if let Some(blob) = blob.filter(|blob| defragmenter.must_move(*blob)) {
                    last_bytes = u64::from(blob.len);
                    bytes += last_bytes;
                    keys.push(key);
                }
                (examined, self.start) = (examined + 1, Bound::Excluded(key));
            }
            Ok(())
        })?;
        assert!(
            !cfg!(simulated)
                || (keys.len()..=tuning::defragment_move_rows()).contains(&examined)
                    && keys.is_empty() == (bytes == 0)
                    && bytes < tuning::defragment_move_bytes() as u64 + last_bytes,
            "a step of moving values must end with the row that fills it"
        );
        if !keys.is_empty() {
            let transaction = storage.begin(CommitDurability::Deferred)?;
            relocate(&transaction.tables(), table, &keys, defragmenter)?;
            transaction.commit()?;
            defragmenter.forget_entry_locations();
        }
        Ok((examined, bytes))
    }
}

/// Moves large values to new locations in the blob file, and updates the rows that refer to them. `keys` selects the
/// rows of `table` whose values are moved.
fn relocate<K: BlobReferencingTableKey>(
    tables: &TransactionTables<'_>,
    table: ChecksummedTable<K>,
    keys: &[K],
    defragmenter: &mut BlobDefragmenter,
) -> Result<(), StorageError> {
    tables.health.guard(|| {
        let mut rows = PanicGuard::new(tables.transaction.open_table(table)?);
        let mut blobs = tables.blobs.borrow_mut();
        for key in keys {
            // The row may be gone: the transaction first applied the buffered writes, which may have removed it.
            let moved = match rows.get(key)? {
                Some(row) => {
                    defragmenter.relocate(&mut blobs, verify_checksum(table, key, row.value())?)?
                }
                None => None,
            };
            if let Some(row) = moved {
                rows.insert(key, append_checksum(table, key, row).as_slice())?;
                tables.row_changes.record(table, key);
            }
        }
        Ok(())
    })
}
