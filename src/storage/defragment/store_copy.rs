//! Copies the database into a new file while the member keeps writing to it, and then switches to that file.
//!
//! Each step reads the store in a new read transaction, because a long transaction would keep old pages from being
//! reused. The steps therefore see different states of the store. The copy still becomes exact, because every row that
//! changes in the meantime is copied again. A background task does that until few changed rows are left. The store's
//! single writer (the event loop) copies the rest.

use super::table_copy::{StoreCopyBatch, TABLES};
use crate::storage::changed_rows::RowsChangedDuringCopy;
use crate::storage::panic_guard::{PanicGuard, StoreHealth};
use crate::storage::snapshot::{copy_staged, count_staged, has_staged_tables};
use crate::storage::{Storage, StorageError, StoreFile};
use crate::tuning;
use redb::{CompactionMode, ReadableDatabase as _, StorageBackend};
use std::sync::{Arc, PoisonError};

/// Keys of the changed rows that a defragmentation must copy again, grouped by table. Each item is the table's position
/// in `TABLES` and its keys in descending order.
type KeysToCopy = Vec<(usize, Vec<Vec<u8>>)>;

/// An unfinished copy of the store's database, made by a defragmentation.
pub(crate) struct StoreCopy {
    storage: Storage,
    new: StoreFile,
    changed: Arc<RowsChangedDuringCopy>,
    stage: StoreCopyStage,
}

/// Progress of a [`StoreCopy`]. Tables are identified by their position in `TABLES`.
enum StoreCopyStage {
    /// The tables are being copied in order. `cursor` is the last copied key of the table `table`.
    Scanning {
        table: usize,
        cursor: Option<Vec<u8>>,
    },
    /// The stage after the initial copy of all tables. It runs in rounds, and each round copies the rows that have
    /// changed in the meantime.
    CatchingUp { rounds: usize, keys: KeysToCopy },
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

    /// Closes the file and returns `true`, unless a reader still uses it.
    pub(crate) fn close(self) -> bool {
        Arc::into_inner(self.0).is_some()
    }
}

impl Storage {
    /// Starts copying the database to `backend`, which must be empty. Only the store's single writer (the event loop)
    /// may call this. If a raft snapshot is installed before the copy is finished, the copy is invalid.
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

    /// Replaces the store's database with the `defragmented` copy, and returns the previous file. Existing readers
    /// continue to read the previous file.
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
    /// Whether the caller should call [`StoreCopy::finish`] instead of another [`StoreCopy::step`]: either few rows are
    /// left, or the copy has used all its rounds. A later write to the store can make this false again.
    pub(crate) fn is_caught_up(&self) -> bool {
        match &self.stage {
            StoreCopyStage::CatchingUp { rounds, keys } if keys.is_empty() => {
                self.changed.count() <= tuning::defragment_final_rows()
                    || *rounds >= tuning::defragment_rounds()
            }
            _ => false,
        }
    }

    /// Whether [`StoreCopy::finish`] may take long, because many rows have changed or a raft snapshot is arriving.
    ///
    /// # Errors
    /// Fails in the same cases as [`StoreCopy::step`].
    pub(crate) fn has_much_left(&self) -> Result<bool, StorageError> {
        let old = self.storage.store_file();
        let has_snapshot = guard(|| has_staged_tables(&old.database.begin_read()?))?;
        Ok(has_snapshot || self.changed.count() > tuning::defragment_final_rows())
    }

    /// Copies the next batch of rows to the new database file, and syncs that file. Returns the number of copied rows.
    /// May run while another thread writes to the store.
    ///
    /// # Errors
    /// May return any [`StorageError`]. The store remains usable, except after [`StorageError::Corrupt`].
    pub(crate) fn step(&mut self) -> Result<usize, StorageError> {
        if let StoreCopyStage::CatchingUp { rounds, keys } = &mut self.stage
            && keys.is_empty()
        {
            assert!(
                !cfg!(simulated)
                    || *rounds < tuning::defragment_rounds()
                        && self.changed.count() > tuning::defragment_final_rows(),
                "a copy that has caught up must not begin another round"
            );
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
                self.new.database.compact(CompactionMode::Balanced)?;
                let (rounds, keys) = (0, Vec::new());
                self.stage = StoreCopyStage::CatchingUp { rounds, keys };
            }
            Ok(step.rows)
        })
    }

    /// Copies the remaining changed rows and syncs the new file. Returns the finished copy and the number of copied
    /// rows.
    ///
    /// The caller must follow these rules:
    ///
    /// - Only the store's single writer (the event loop) may call this.
    /// - Call [`Storage::sync_blobs`] first. The copied rows become durable here, so the large values that they refer
    ///   to must be durable already.
    /// - Write nothing between this call and [`Storage::switch_to`]. Both files then end with the same transaction, so
    ///   the write-ahead log is valid for either after a crash.
    ///
    /// # Errors
    /// Fails in the same cases as [`StoreCopy::step`].
    pub(crate) fn finish(self) -> Result<(DefragmentedStore, usize), StorageError> {
        let mut keys = take_changed_keys(&self.changed);
        let has_rounds = matches!(self.stage, StoreCopyStage::CatchingUp { rounds: 1.., .. });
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
            assert!(
                !cfg!(simulated)
                    || count_staged(step.from.list_tables()?)
                        == count_staged(step.to.list_tables()?),
                "the copy must contain the snapshot that is arriving"
            );
            for table in TABLES {
                table.check_row_count(&step)?;
            }
            // An unnecessary commit would make redb grow the file again.
            if has_changes {
                step.to.into_inner().commit()?;
            } else {
                drop(step);
            }
            // If a file's last commit is damaged, redb opens the commit before it. That one must be a complete copy too.
            if has_changes || has_rounds {
                self.new.database.begin_write()?.commit()?;
            }
            Ok(rows)
        })?;
        Ok((DefragmentedStore(self.new), rows))
    }
}

/// Runs `work`, and converts a panic inside redb into an error. Unlike the store's own guard, it does not mark the
/// running store as unusable, because the panic may come from the defragmentation's new file.
fn guard<T>(work: impl FnOnce() -> Result<T, StorageError>) -> Result<T, StorageError> {
    StoreHealth::default().guard(work)
}

fn begin_step(old: &StoreFile, new: &StoreFile) -> Result<StoreCopyBatch, StorageError> {
    Ok(StoreCopyBatch {
        from: old.database.begin_read()?,
        to: PanicGuard::new(new.database.begin_write()?),
        rows: 0,
        bytes: 0,
    })
}

fn take_changed_keys(changed: &RowsChangedDuringCopy) -> KeysToCopy {
    let mut changed = changed.take();
    let tables = TABLES.iter().enumerate();
    let keys = tables.filter_map(|(position, table)| {
        let mut keys = Vec::from_iter(changed.remove(table.table_name())?);
        table.sort_descending(&mut keys);
        Some((position, keys))
    });
    keys.collect()
}

/// Copies the rows that `keys` lists to the new database file, until `step` reaches its limit of rows or bytes. Removes
/// the keys of the copied rows from `keys`.
fn copy_changed(step: &mut StoreCopyBatch, keys: &mut KeysToCopy) -> Result<(), StorageError> {
    for (table, keys) in keys.iter_mut() {
        TABLES[*table].copy_changed(step, keys)?;
    }
    keys.retain(|(_, keys)| !keys.is_empty());
    Ok(())
}
