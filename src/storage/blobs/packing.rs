//! Moves blobs from the end of the blob file into its gaps during defragmentation.

use super::{BlobChangeSet, BlobFile, BlobReader, BlobRef, join, split};
use crate::storage::StorageError;
use std::collections::BTreeMap;

/// Moves blobs into earlier gaps during defragmentation, and rewrites the rows that refer to them.
pub(in crate::storage) struct BlobPacker {
    reader: BlobReader,
    change: BlobChangeSet,
    /// File offset that the blobs should end before. A blob that extends beyond it is moved.
    limit: u64,
    /// The moved blobs: a map from the old offset to the length and the new offset.
    moved: BTreeMap<u64, (u64, u64)>,
}

impl BlobPacker {
    pub(in crate::storage) fn new(blobs: &BlobFile) -> BlobPacker {
        blobs.state().reclaim();
        let limit = blobs.state().space.begin_packing();
        BlobPacker {
            reader: blobs.reader(),
            change: blobs.begin_change(),
            limit,
            moved: BTreeMap::new(),
        }
    }

    /// Moves the blob that `row` refers to if it extends beyond the offset `limit`, and returns the updated row.
    /// Returns `None` if the row has no blob or the blob need not move.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if the blob is corrupt and [`StorageError::Failed`] on a disk error.
    pub(in crate::storage) fn relocate(
        &mut self,
        row: &[u8],
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let (Some(blob), rest) = split(row)? else {
            return Ok(None);
        };
        if blob.end() <= self.limit {
            return Ok(None);
        }
        let moved = match self.find_in_moved_blob(blob) {
            Some(moved) => {
                self.change.add_reference(moved);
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

    /// Does the same as [`BlobPacker::relocate`] for the row of the witness blob, and also records that blob's new
    /// location. The witness is the blob that startup reads to detect an outdated copy of the blob file.
    ///
    /// # Errors
    /// Fails in the same cases as [`BlobPacker::relocate`].
    pub(in crate::storage) fn relocate_witness(
        &mut self,
        row: &[u8],
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let moved = self.relocate(row)?;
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
    pub(in crate::storage) fn finish(mut self) -> Result<BlobChangeSet, StorageError> {
        self.change.write_out(true).map_err(redb::Error::Io)?;
        Ok(self.change)
    }

    /// Returns the new location of `blob` if it is part of a blob that has already moved.
    fn find_in_moved_blob(&self, blob: BlobRef) -> Option<BlobRef> {
        let (from, (len, to)) = self.moved.range(..=blob.offset).next_back()?;
        let offset = to + (blob.offset - from);
        (blob.end() <= from + len).then(|| blob.at(offset))
    }
}
