//! Copies the database into a new file while the member keeps writing to it, and then switches to that file.
//!
//! Each step reads the store in a new read transaction, so that no old pages stay pinned. The steps therefore see
//! different states of the store. The copy becomes exact because every row that changes meanwhile is copied again: in
//! the background until few such rows are left, and finally by the store's writer itself.

use super::table_copy::{CopyStep, CopyableTable, TABLES};
use crate::planted::{Bug, planted};
use crate::storage::changed_rows::ChangedRows;
use crate::storage::panic_guard::{PanicGuard, StoreHealth};
use crate::storage::snapshot::{copy_staged, has_staged_tables};
use crate::storage::tables::KV;
use crate::storage::{Storage, StorageError, StoreFile};
use redb::{ReadableDatabase as _, StorageBackend};
use std::sync::{Arc, PoisonError};

/// Number of changed rows at or below which a defragmentation stops catching up in the background. The event loop then
/// copies these rows itself, which takes a few milliseconds.
const FINAL_ROWS_MAX: usize = if cfg!(simulated) { 24 } else { 1_000 };

/// Maximum number of times that a defragmentation catches up in the background with the rows that have changed. The
/// limit makes it finish even if the member changes rows as fast as they can be copied.
const CATCH_UP_ROUNDS_MAX: u32 = 16;

/// Keys of changed rows that must be copied again, for each table. The lowest key of a table is last.
type KeysToCopy = Vec<(usize, Vec<Vec<u8>>)>;

/// An unfinished copy of the store's database, made by a defragmentation.
pub(crate) struct StoreCopy {
    storage: Storage,
    new: StoreFile,
    changed: Arc<ChangedRows>,
    stage: StoreCopyStage,
}

/// Progress of a [`StoreCopy`]. Tables are identified by their position in `TABLES`.
enum StoreCopyStage {
    /// The tables are being copied in order. `cursor` is the last copied key of the table `table`.
    Scanning {
        table: usize,
        cursor: Option<Vec<u8>>,
    },
    /// The rows that changed during the scan, or during the previous round of catching up, are being copied again.
    CatchingUp { rounds: u32, keys: KeysToCopy },
}

/// A complete and synced copy of the store's database, ready to replace the original.
pub(crate) struct DefragmentedStore(StoreFile);

/// The database file that a defragmentation has replaced. Closing it takes long, so it is closed in the background.
pub(crate) struct ReplacedStoreFile(Arc<StoreFile>);

impl ReplacedStoreFile {
    /// Whether a reader still uses the file. If so, that reader closes the file when it finishes.
    pub(crate) fn has_readers(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}

impl Storage {
    /// Starts copying the database to `backend`, which must be empty. Call it from the store's writer. The copy is
    /// invalid if a raft snapshot is installed before it is finished.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error. The store remains usable.
    pub(crate) fn begin_copy(
        &self,
        backend: impl StorageBackend,
    ) -> Result<StoreCopy, StorageError> {
        Ok(StoreCopy {
            storage: self.clone(),
            new: guard(|| StoreFile::new(backend, self.cache_bytes, &self.health))?,
            changed: self.shared.row_changes.start(),
            stage: StoreCopyStage::Scanning {
                table: 0,
                cursor: None,
            },
        })
    }

    /// Makes the `defragmented` copy the store's database, and returns the previous file. Existing readers continue to
    /// read the previous file.
    pub(crate) fn switch_to(&self, defragmented: DefragmentedStore) -> ReplacedStoreFile {
        self.shared.write_buffer().reset_table_view();
        let mut current = self
            .store_file
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        ReplacedStoreFile(std::mem::replace(&mut *current, Arc::new(defragmented.0)))
    }
}

impl StoreCopy {
    /// Copies a limited number of rows, syncs the new file, and returns the number of rows. Returns `None` instead if
    /// so little is left that [`StoreCopy::finish`] should be called. May run concurrently with the store's writer.
    ///
    /// # Errors
    /// May return any [`StorageError`]. The store remains usable, except after [`StorageError::Corrupt`].
    pub(crate) fn step(&mut self) -> Result<Option<usize>, StorageError> {
        if let StoreCopyStage::CatchingUp { rounds, keys } = &mut self.stage
            && keys.is_empty()
        {
            if self.changed.count() <= FINAL_ROWS_MAX || *rounds == CATCH_UP_ROUNDS_MAX {
                return Ok(None);
            }
            *rounds += 1;
            *keys = take_changed_keys(&self.changed);
        }
        let old = self.storage.store_file();
        guard(|| {
            let mut step = begin_step(&old, &self.new)?;
            match &mut self.stage {
                StoreCopyStage::Scanning { table, cursor } => {
                    while *table < TABLES.len() && !step.is_full() {
                        *table += usize::from(TABLES[*table].copy_next(&mut step, cursor)?);
                    }
                }
                StoreCopyStage::CatchingUp { keys, .. } => copy_changed(&mut step, keys)?,
            }
            step.to.into_inner().commit()?;
            if matches!(self.stage, StoreCopyStage::Scanning { table, .. } if table == TABLES.len())
            {
                // redb grows a file by more than it needs.
                self.new.database.compact()?;
                let (rounds, keys) = (0, Vec::new());
                self.stage = StoreCopyStage::CatchingUp { rounds, keys };
            }
            Ok(Some(step.rows))
        })
    }

    /// Copies the remaining changed rows and syncs the new file. Returns the finished copy and the number of rows.
    ///
    /// Call it from the store's writer, and write nothing until [`Storage::switch_to`]. Both files then hold the same
    /// transaction, so the write-ahead log (journal) is valid for whichever file a crash leaves. That transaction
    /// becomes durable in the copy, so call [`Storage::sync_blobs`] first.
    ///
    /// # Errors
    /// Fails in the same cases as [`StoreCopy::step`].
    pub(crate) fn finish(self) -> Result<(DefragmentedStore, usize), StorageError> {
        let mut keys = take_changed_keys(&self.changed);
        let is_planted = planted(Bug::DefragmentMissesLastWrites);
        if is_planted {
            keys.retain(|(table, _)| TABLES[*table].table_name() != KV.table_name());
        }
        let old = self.storage.store_file();
        let rows = guard(|| {
            let mut step = begin_step(&old, &self.new)?;
            let has_changes = !keys.is_empty() || has_staged_tables(&step.from)?;
            let mut rows = 0;
            while !keys.is_empty() {
                copy_changed(&mut step, &mut keys)?;
                rows += std::mem::take(&mut step.rows);
                step.bytes = 0;
            }
            copy_staged(&step.from, &step.to)?;
            for table in TABLES.iter().filter(|_| !is_planted) {
                table.check_row_count(&step)?;
            }
            // An unnecessary commit would make redb grow the file again.
            if has_changes {
                step.to.into_inner().commit()?;
            }
            Ok(rows)
        })?;
        Ok((DefragmentedStore(self.new), rows))
    }
}

/// Runs `work` and turns a panic of redb into an error. The store is not marked as corrupt, because the panic may
/// concern only the new file.
fn guard<T>(work: impl FnOnce() -> Result<T, StorageError>) -> Result<T, StorageError> {
    StoreHealth::default().guard(work)
}

fn begin_step(old: &StoreFile, new: &StoreFile) -> Result<CopyStep, StorageError> {
    Ok(CopyStep {
        from: old.database.begin_read()?,
        to: PanicGuard::new(new.database.begin_write()?),
        rows: 0,
        bytes: 0,
    })
}

fn take_changed_keys(changed: &ChangedRows) -> KeysToCopy {
    let mut changed = changed.take();
    let tables = TABLES.iter().enumerate();
    let keys = tables.filter_map(|(position, table)| {
        let mut keys = Vec::from_iter(changed.remove(table.table_name())?);
        table.sort_descending(&mut keys);
        Some((position, keys))
    });
    keys.collect()
}

/// Copies the rows of `keys` until `step` is full, and removes the copied ones from `keys`.
fn copy_changed(step: &mut CopyStep, keys: &mut KeysToCopy) -> Result<(), StorageError> {
    for (table, keys) in keys.iter_mut() {
        TABLES[*table].copy_changed(step, keys)?;
    }
    keys.retain(|(_, keys)| !keys.is_empty());
    Ok(())
}
