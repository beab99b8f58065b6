//! Moves blobs from the end of the blob file into its gaps during defragmentation.

use super::{BlobChangeSet, BlobFile, BlobReader, BlobRef, join, split};
use crate::storage::StorageError;
use std::collections::BTreeMap;

/// Shrinks the blob file during defragmentation. It moves blobs from the end of the file into free gaps nearer the
/// start, and updates the table rows that refer to the moved blobs.
pub(in crate::storage) struct BlobDefragmenter {
    /// Reader for the blobs that are being moved. It also prevents the reuse of any space that is freed during the
    /// defragmentation, so the offsets in `moved` stay valid.
    reader: BlobReader,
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
            limit,
            moved: BTreeMap::new(),
        }
    }

    /// Whether `blob` extends beyond the offset to which the blob file is to be truncated.
    pub(in crate::storage) fn must_move(&self, blob: BlobRef) -> bool {
        blob.end() > self.limit
    }

    /// Moves the blob that `row` refers to, if it [must move](BlobDefragmenter::must_move). Returns a copy of the
    /// row that refers to the blob's new location. Returns `None` if the row has no blob, or if the blob does not have
    /// to move.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if the blob is corrupt and [`StorageError::Failed`] on a disk error.
    pub(in crate::storage) fn relocate(
        &mut self,
        change: &mut BlobChangeSet,
        row: &[u8],
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let (Some(blob), rest) = split(row)? else {
            return Ok(None);
        };
        if !self.must_move(blob) {
            return Ok(None);
        }
        let moved = match self.find_in_moved_blob(blob) {
            Some(moved) => {
                change.add_reference(moved);
                moved
            }
            None => {
                let bytes = self.reader.read(blob)?;
                let moved = change.write(&bytes).map_err(redb::Error::Io)?;
                let (len, to) = (u64::from(blob.len), moved.offset);
                self.moved.insert(blob.offset, (len, to));
                moved
            }
        };
        change.free(blob);
        Ok(Some(join(moved, rest)))
    }

    /// Replaces the witness blob if it is in the way of truncating the blob file.
    ///
    /// The witness blob is the last blob written before a sync of the store. Startup reads it to detect an outdated
    /// copy of the blob file.
    ///
    /// The replacement is a small blob in a free gap, and becomes the witness at the next sync. It holds the
    /// transaction number `number`, so no older copy of the file has the same bytes.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(in crate::storage) fn replace_witness(
        &self,
        change: &mut BlobChangeSet,
        number: u64,
    ) -> Result<(), StorageError> {
        let witness = self.reader.blobs.state().witness;
        if witness.is_some_and(|witness| self.must_move(witness)) {
            let blob = change.write(&number.to_be_bytes());
            change.free(blob.map_err(redb::Error::Io)?);
        }
        Ok(())
    }

    /// Forgets where unapplied log entries are stored, because they may have moved. Applying such an entry then writes
    /// its values again.
    pub(in crate::storage) fn forget_entry_locations(&self) {
        let mut state = self.reader.blobs.state();
        state.entry_locations.release_applied(u64::MAX);
    }

    /// Checks whether `blob` lies inside another blob that defragmentation has already moved. If so, returns a
    /// reference to the bytes of `blob` at their new location.
    fn find_in_moved_blob(&self, blob: BlobRef) -> Option<BlobRef> {
        let (from, (len, to)) = self.moved.range(..=blob.offset).next_back()?;
        let offset = to + (blob.offset - from);
        (blob.end() <= from + len).then(|| blob.at(offset))
    }
}
