//! Moves blobs from the end of the blob file into its gaps during defragmentation.

use super::{BlobChange, BlobReader, BlobRef, Blobs, join, split};
use crate::storage::StorageError;
use std::collections::BTreeMap;

/// Moves blobs into earlier gaps during defragmentation, and rewrites the rows that refer to them.
pub(in crate::storage) struct Packing {
    reader: BlobReader,
    change: BlobChange,
    /// File offset beyond which blobs are moved.
    limit: u64,
    /// The moved blobs: a map from the old offset to the length and the new offset.
    moved: BTreeMap<u64, (u64, u64)>,
}

impl Packing {
    pub(in crate::storage) fn new(blobs: &Blobs) -> Packing {
        blobs.state().reclaim();
        let limit = blobs.state().space.packed();
        Packing {
            reader: blobs.reader(),
            change: blobs.change(),
            limit,
            moved: BTreeMap::new(),
        }
    }

    /// Moves the blob of `row` if it ends beyond the limit, and returns the updated row. Returns `None` if the row has
    /// no blob or the blob stays.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if the blob is corrupt and [`StorageError::Failed`] on a disk error.
    pub(in crate::storage) fn moved(
        &mut self,
        row: &[u8],
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let (Some(blob), rest) = split(row)? else {
            return Ok(None);
        };
        if blob.end() <= self.limit {
            return Ok(None);
        }
        let moved = match self.moved_with_another(blob) {
            Some(moved) => {
                self.change.take(moved);
                moved
            }
            None => {
                let bytes = self.reader.read(blob)?;
                let moved = self.change.write(&bytes).map_err(redb::Error::Io)?;
                let (len, to) = (u64::from(blob.len), moved.offset);
                self.moved.insert(blob.offset, (len, to));
                moved
            }
        };
        self.change.free(blob);
        Ok(Some(join(moved, rest)))
    }

    /// Moves the witness blob like [`Packing::moved`], and records its new location.
    ///
    /// # Errors
    /// Fails in the same cases as [`Packing::moved`].
    pub(in crate::storage) fn moved_witness(
        &mut self,
        row: &[u8],
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let moved = self.moved(row)?;
        if let Some(row) = &moved {
            let (witness, _) = split(row)?;
            self.change.witness_moved(witness);
        }
        Ok(moved)
    }

    /// Writes and syncs the moved blobs.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(in crate::storage) fn finish(mut self) -> Result<BlobChange, StorageError> {
        self.change.write_out(true).map_err(redb::Error::Io)?;
        Ok(self.change)
    }

    /// Returns the new location of `blob` if it is part of a blob that has already moved.
    fn moved_with_another(&self, blob: BlobRef) -> Option<BlobRef> {
        let (from, (len, to)) = self.moved.range(..=blob.offset).next_back()?;
        let offset = to + (blob.offset - from);
        (blob.end() <= from + len).then(|| blob.at(offset))
    }
}
