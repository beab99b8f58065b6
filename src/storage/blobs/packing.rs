//! Moves blobs from the end of the blob file into its gaps during defragmentation.

use super::{BlobChangeSet, BlobFile, BlobReader, BlobRef, join, split};
use crate::storage::StorageError;
use std::collections::BTreeMap;

/// Shrinks the blob file during defragmentation. It moves blobs from the end of the file into free gaps nearer the
/// start, and updates the table rows that refer to the moved blobs.
pub(in crate::storage) struct BlobDefragmenter {
    reader: BlobReader,
    change: BlobChangeSet,
    /// Offset to which defragmentation tries to shrink the blob file. Each blob that extends beyond this offset is
    /// moved.
    limit: u64,
    /// The blobs that have been moved so far. The map key is a blob's old offset. The map value is the blob's length
    /// and its new offset.
    moved: BTreeMap<u64, (u64, u64)>,
}

impl BlobDefragmenter {
    pub(in crate::storage) fn new(blobs: &BlobFile) -> BlobDefragmenter {
        blobs.state().reclaim();
        let limit = blobs.state().space.begin_packing();
        BlobDefragmenter {
            reader: blobs.reader(),
            change: blobs.begin_change(),
            limit,
            moved: BTreeMap::new(),
        }
    }

    /// Moves the blob that `row` refers to, if that blob extends beyond the offset `self.limit`. Returns a copy of the
    /// row that refers to the blob's new location. Returns `None` if the row has no blob, or if the blob does not have
    /// to move.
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

    /// Moves the witness blob in the same way as [`BlobDefragmenter::relocate`], and also records its new location. `row` is
    /// the row that refers to the witness blob.
    ///
    /// The witness blob is the last blob that was written before the store was synced. If startup cannot read that
    /// blob, the blob file is an outdated copy.
    ///
    /// # Errors
    /// Fails in the same cases as [`BlobDefragmenter::relocate`].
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

    /// Finishes writing the moved blobs, and syncs the blob file. Returns the change set that records the moves.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(in crate::storage) fn finish(mut self) -> Result<BlobChangeSet, StorageError> {
        self.change.write_out(true).map_err(redb::Error::Io)?;
        Ok(self.change)
    }

    /// Checks whether `blob` lies inside another blob that defragmentation has already moved. If so, returns a
    /// reference to the bytes of `blob` at their new location.
    fn find_in_moved_blob(&self, blob: BlobRef) -> Option<BlobRef> {
        let (from, (len, to)) = self.moved.range(..=blob.offset).next_back()?;
        let offset = to + (blob.offset - from);
        (blob.end() <= from + len).then(|| blob.at(offset))
    }
}
