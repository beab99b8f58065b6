//! Blobs from the file's end moved into its gaps, while the store is built anew.

use super::{BlobChange, BlobReader, BlobRef, Blobs, join, split};
use crate::storage::StorageError;
use std::collections::BTreeMap;

/// Rows that are copied into another store, with the places of their blobs there.
pub(in crate::storage) struct Packing {
    reader: BlobReader,
    change: BlobChange,
    /// Blobs that end behind this byte move.
    limit: u64,
    /// What has moved: from where, how many bytes, and to where.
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

    /// The row that refers to the same bytes in their new place; `None` if they stay, or there are none.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] for bytes that have rotted, [`StorageError::Failed`] when the disk fails.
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

    /// Likewise for the row by which the store knows the file.
    ///
    /// # Errors
    /// Those of [`Packing::moved`].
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

    /// Makes durable what has moved.
    ///
    /// # Errors
    /// [`StorageError::Failed`] when the disk fails.
    pub(in crate::storage) fn finish(mut self) -> Result<BlobChange, StorageError> {
        self.change.write_out(true).map_err(redb::Error::Io)?;
        Ok(self.change)
    }

    /// Where `blob` lies if it is a part of one that has moved.
    fn moved_with_another(&self, blob: BlobRef) -> Option<BlobRef> {
        let (from, (len, to)) = self.moved.range(..=blob.offset).next_back()?;
        let offset = to + (blob.offset - from);
        (blob.end() <= from + len).then(|| blob.at(offset))
    }
}
