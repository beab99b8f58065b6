//! Defragmentation: copies the store into a new file. Deletion and compaction leave free pages in the old file, which
//! only new rows can reuse; the copy has no free pages. In the file of large values (the blob file), values near the
//! end move into earlier gaps, so that this file can be truncated.

use super::blobs::{BlobChangeSet, BlobDefragmenter};
use super::panic_guard::{PanicGuard, StoreHealth};
use super::row_checksum::{copy, copy_mapped};
use super::snapshot::copy_staged;
use super::tables::{BLOBS_KEY, KV, LEASES, LOG, MEMBERS, META, ROLES, TOKENS, USERS, V2};
use super::{Storage, StorageError, StoreFile};
use redb::{ReadableDatabase as _, StorageBackend};
use std::sync::{Arc, PoisonError};

/// A defragmented copy of the store, ready to replace the original.
pub(crate) struct DefragmentedStore {
    store_file: StoreFile,
    /// The moves of large values that defragmentation made within the blob file (the separate file for large values).
    /// The rows of the defragmented store refer to the values at their new locations.
    blobs: BlobChangeSet,
}

impl Storage {
    /// Writes a defragmented copy of the store to `backend`, which must be empty. Every row is verified as it is
    /// copied, and the copy is then synced.
    ///
    /// The copy has the same latest transaction number as the original store. The write-ahead log (journal) is
    /// therefore valid for both the original and the copy. This holds only if nothing is written between this call and
    /// [`Storage::switch_to`].
    ///
    /// # Errors
    /// May return any [`StorageError`]. The original store remains usable, except after [`StorageError::Corrupt`].
    pub(crate) fn defragment_into(
        &self,
        backend: impl StorageBackend,
    ) -> Result<DefragmentedStore, StorageError> {
        // Use a separate guard, because a panic on the new file does not mean that the old one is corrupt.
        StoreHealth::default().guard(|| {
            let mut new = StoreFile::new(backend, self.cache_bytes, &self.health)?;
            let old = self.store_file();
            let from = old.database.begin_read()?;
            let to = PanicGuard::new(new.database.begin_write()?);
            let mut packer = BlobDefragmenter::new(&self.shared.blobs);
            // Copy the log first, because values are slices of entries and move with them.
            copy_mapped(&from, &to, LOG, LOG, |_, row| packer.relocate(row))?;
            copy_mapped(&from, &to, META, META, |key, row| match *key {
                BLOBS_KEY => packer.relocate_witness(row),
                _ => Ok(None),
            })?;
            copy(&from, &to, USERS, USERS)?;
            copy(&from, &to, ROLES, ROLES)?;
            copy(&from, &to, TOKENS, TOKENS)?;
            copy(&from, &to, LEASES, LEASES)?;
            copy(&from, &to, MEMBERS, MEMBERS)?;
            copy(&from, &to, V2, V2)?;
            copy_mapped(&from, &to, KV, KV, |_, row| packer.relocate(row))?;
            copy_staged(&from, &to)?;
            let blobs = packer.finish()?;
            to.into_inner().commit()?;
            // redb grows a file by more than it needs.
            new.database.compact()?;
            Ok(DefragmentedStore {
                store_file: new,
                blobs,
            })
        })
    }

    /// Replaces the current database file with the `defragmented` copy. Readers that already exist continue to read the
    /// old file, and they keep that file open.
    pub(crate) fn switch_to(&self, defragmented: DefragmentedStore) {
        let new = Arc::new(defragmented.store_file);
        // Unapplied entries may have moved. Drop their known locations, so that applying them writes their values
        // again.
        defragmented.blobs.committed(true, Some(u64::MAX));
        self.shared.write_buffer().reset_table_view();
        let mut current = self
            .store_file
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let old = std::mem::replace(&mut *current, new);
        drop(current);
        // Drop the old database outside the lock, because closing it takes a while if this is the last reference.
        drop(old);
    }

    /// Returns whether a large part of the blob file is unused space. The blob file is the separate file that holds the
    /// large values.
    pub(crate) fn has_large_gaps(&self) -> bool {
        self.shared.blobs.has_large_gaps()
    }

    /// Shrinks the blob file, which holds the large values, by cutting off the free space at its end. Space that an
    /// open reader still uses is not cut off.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn truncate_blob_file(&self) -> Result<(), StorageError> {
        let shortened = self.shared.blobs.truncate();
        shortened.map_err(|error| redb::Error::Io(error).into())
    }
}
