//! The store built anew in another file. What has been deleted and compacted leaves room in a store that only new rows fill
//! again; a new one has none. Large values at the end of their file go into the gaps before them, so that it can be shortened.

use super::blobs::{BlobChange, Packing};
use super::guarded::{Guarded, Health};
use super::sealed::{copy, copy_changed};
use super::snapshot::copy_staged;
use super::tables::{BLOBS_KEY, KV, LEASES, LOG, MEMBERS, META, ROLES, TOKENS, USERS, V2};
use super::{Opened, Storage, StorageError};
use redb::{ReadableDatabase as _, StorageBackend};
use std::sync::{Arc, PoisonError};

/// A store that can take the place of the one from which it was made.
pub(crate) struct Rebuilt {
    opened: Opened,
    /// What has moved beside it.
    blobs: BlobChange,
}

impl Storage {
    /// Builds the store anew on `backend`, which is empty, and syncs it: the same rows, checked on the way, and so the same
    /// number of its newest transaction. The journal goes on with either, unless something is written before
    /// [`Storage::go_on_in`].
    ///
    /// # Errors
    /// Any. The store itself is as good as before, but for [`StorageError::Corrupt`].
    pub(crate) fn rebuild(&self, backend: impl StorageBackend) -> Result<Rebuilt, StorageError> {
        // A panic over the new file says nothing of the old one.
        Health::default().guard(|| {
            let mut new = Opened::new(backend, self.cache_bytes, &self.health)?;
            let old = self.opened();
            let from = old.database.begin_read()?;
            let to = Guarded::new(new.database.begin_write()?);
            let mut packing = Packing::new(&self.shared.blobs);
            // First, since values are parts of entries.
            copy_changed(&from, &to, LOG, LOG, |_, row| packing.moved(row))?;
            copy_changed(&from, &to, META, META, |key, row| match *key {
                BLOBS_KEY => packing.moved_witness(row),
                _ => Ok(None),
            })?;
            copy(&from, &to, USERS, USERS)?;
            copy(&from, &to, ROLES, ROLES)?;
            copy(&from, &to, TOKENS, TOKENS)?;
            copy(&from, &to, LEASES, LEASES)?;
            copy(&from, &to, MEMBERS, MEMBERS)?;
            copy(&from, &to, V2, V2)?;
            copy_changed(&from, &to, KV, KV, |_, row| packing.moved(row))?;
            copy_staged(&from, &to)?;
            let blobs = packing.finish()?;
            to.into_inner().commit()?;
            // A file grows by more than it needs.
            new.database.compact()?;
            Ok(Rebuilt { opened: new, blobs })
        })
    }

    /// From now on `rebuilt` is the store. Whoever reads from the old one goes on, and keeps its file.
    pub(crate) fn go_on_in(&self, rebuilt: Rebuilt) {
        let new = Arc::new(rebuilt.opened);
        // Entries that have not been applied may have moved, so that their values are written anew.
        rebuilt.blobs.committed(true, Some(u64::MAX));
        self.shared.ahead().forget_stored();
        let mut opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        let old = std::mem::replace(&mut *opened, new);
        drop(opened);
        // Closing it, if nobody reads from it, takes a while.
        drop(old);
    }

    /// Whether much of the file of large values is free.
    pub(crate) fn has_large_gaps(&self) -> bool {
        self.shared.blobs.has_large_gaps()
    }

    /// Shortens the file of large values, as far as nobody reads from its end.
    ///
    /// # Errors
    /// [`StorageError::Failed`] when the disk fails.
    pub(crate) fn shorten(&self) -> Result<(), StorageError> {
        let shortened = self.shared.blobs.shorten();
        shortened.map_err(|error| redb::Error::Io(error).into())
    }
}
