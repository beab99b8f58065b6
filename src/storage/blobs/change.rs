//! The blobs that one store transaction writes and releases.

use super::{BlobFile, BlobRef};
use crate::tuning;
use bytes::Bytes;
use std::io;

/// The changes that one store transaction makes to the blob file: the blobs that it writes and the blobs that it stops
/// using. If the change set is dropped before the transaction has committed, these changes are rolled back.
pub(in crate::storage) struct BlobChangeSet {
    blobs: BlobFile,
    /// References to the blobs that this transaction's new rows point to.
    acquired: Vec<BlobRef>,
    /// Blob references from the rows that this transaction removes.
    freed: Vec<BlobRef>,
    last: Option<BlobRef>,
    /// The new witness blob, or `None` if this transaction does not change the witness blob. The witness blob is the
    /// last blob written before a sync of the store. If startup cannot read that blob, the blob file is an outdated
    /// copy.
    witness: Option<BlobRef>,
    /// Blob data that has not been written to the blob file yet. It will be written at the file offset `buffer_at`.
    buffer: Vec<u8>,
    buffer_at: u64,
}

impl BlobChangeSet {
    pub(super) fn new(blobs: BlobFile) -> BlobChangeSet {
        blobs.state().space.maybe_reuse_gaps();
        BlobChangeSet {
            blobs,
            acquired: Vec::new(),
            freed: Vec::new(),
            last: None,
            witness: None,
            buffer: Vec::new(),
            buffer_at: 0,
        }
    }

    /// Allocates a blob and writes `bytes` to it. The write may be buffered.
    pub(in crate::storage) fn write(&mut self, bytes: &[u8]) -> io::Result<BlobRef> {
        let offset = self.blobs.state().space.allocate(bytes.len() as u64);
        let blob = BlobRef::new(offset, bytes);
        let blob = blob.ok_or_else(|| io::Error::other("the value is larger than 4 GiB"))?;
        self.acquired.push(blob);
        self.last = Some(blob);
        let follows = self.buffer_at + self.buffer.len() as u64 == offset;
        if !follows || self.buffer.len() + bytes.len() > tuning::blob_buffer_bytes() {
            self.flush()?;
            self.buffer_at = offset;
        }
        if bytes.len() > tuning::blob_buffer_bytes() {
            self.blobs.write(offset, bytes)?;
        } else {
            self.buffer.extend_from_slice(bytes);
        }
        Ok(blob)
    }

    /// Writes `bytes`, the data of the log entry at `index`, to the blob file, and returns a reference to them. If the
    /// blob file already has that data, nothing is written.
    pub(in crate::storage) fn put_entry(
        &mut self,
        index: u64,
        bytes: &Bytes,
    ) -> io::Result<BlobRef> {
        let blob = self.share_or_write(bytes)?;
        self.blobs.state().entry_locations.add(index, bytes, blob);
        Ok(blob)
    }

    /// Returns a reference to the bytes of `value` in the blob file, and writes them there only if necessary. If
    /// `value` is a slice of a log entry that is already in the blob file, the reference points into that entry's blob.
    /// Otherwise `value` is written as a new blob.
    pub(in crate::storage) fn share_or_write(&mut self, value: &Bytes) -> io::Result<BlobRef> {
        assert!(
            !cfg!(simulated) || value.len() >= tuning::blob_bytes(),
            "small data belongs in its row"
        );
        // One lock covers the lookup and the new reference, because the task that truncates the file also frees space.
        let mut state = self.blobs.state();
        let known = state.entry_locations.find(value);
        if let Some(blob) = known.and_then(|offset| BlobRef::new(offset, value)) {
            state.share(blob);
            self.acquired.push(blob);
            return Ok(blob);
        }
        drop(state);
        self.write(value)
    }

    /// Records that one more row refers to the bytes of `blob`.
    pub(super) fn add_reference(&mut self, blob: BlobRef) {
        self.blobs.state().share(blob);
        self.acquired.push(blob);
    }

    /// Records that a row which referred to `blob` has been removed.
    pub(in crate::storage) fn free(&mut self, blob: BlobRef) {
        self.freed.push(blob);
    }

    /// Chooses the most recently written blob as the witness blob, and returns it. Returns `None` if no blob has been
    /// written since the store was last synced.
    ///
    /// The witness blob reveals an outdated copy of the blob file. The store saves a reference to it at each sync, and
    /// startup checks that the file contains it.
    pub(in crate::storage) fn new_witness(&mut self) -> Option<BlobRef> {
        let state = self.blobs.state();
        let (last, old) = (self.last.or(state.last), state.witness);
        drop(state);
        let last = last?;
        self.add_reference(last);
        old.into_iter().for_each(|old| self.free(old));
        self.witness = Some(last);
        self.witness
    }

    /// Writes the buffered bytes to the blob file. If `durably` is true, also syncs the file.
    ///
    /// After a sync, the caller must await `Disk::barrier` before it treats the blobs as durable. On the simulated
    /// disk, a sync completes only during that call.
    pub(in crate::storage) fn write_out(&mut self, durably: bool) -> io::Result<()> {
        self.flush()?;
        assert!(
            !cfg!(simulated)
                || self
                    .last
                    .is_none_or(|it| u64::from(it.len) <= self.blobs.unsynced_bytes()),
            "every written blob must count towards the next sync of the store"
        );
        if durably {
            self.blobs.sync()?;
        }
        Ok(())
    }

    /// Updates the blob file's in-memory state after the store transaction has committed.
    ///
    /// `synced` is true if the transaction synced the store to disk. `applied` is the applied index that the
    /// transaction wrote to the store, or `None` if it wrote no applied index.
    pub(in crate::storage) fn committed(mut self, synced: bool, applied: Option<u64>) {
        self.acquired.clear();
        let mut state = self.blobs.state();
        state.freed.append(&mut self.freed);
        state.last = self.last.or(state.last);
        state.witness = self.witness.or(state.witness);
        if let Some(applied) = applied {
            state.entry_locations.release_applied(applied);
        }
        if synced {
            state.on_store_synced();
        }
        if cfg!(simulated) {
            state.entry_locations.check(applied, &state.space);
        }
    }

    /// Consumes the change set without freeing the blobs that it has written, and returns references to those blobs.
    /// The blobs stay allocated even though no table row refers to them yet. A later transaction must release the
    /// returned references.
    pub(in crate::storage) fn into_held_refs(mut self) -> Vec<BlobRef> {
        let mut state = self.blobs.state();
        state.last = self.last.or(state.last);
        drop(state);
        std::mem::take(&mut self.acquired)
    }

    fn flush(&mut self) -> io::Result<()> {
        assert!(
            !cfg!(simulated) || self.buffer.len() <= tuning::blob_buffer_bytes(),
            "the buffer of the blob file must stay within its limit"
        );
        if !self.buffer.is_empty() {
            self.blobs.write(self.buffer_at, &self.buffer)?;
            self.buffer.clear();
        }
        Ok(())
    }
}

impl Drop for BlobChangeSet {
    fn drop(&mut self) {
        if self.acquired.is_empty() {
            return;
        }
        let mut state = self.blobs.state();
        // The buffered bytes of these blobs may not be in the file, even where another blob keeps their block in use.
        state.entry_locations.release_applied(u64::MAX);
        for blob in self.acquired.drain(..) {
            state.space.release(blob);
        }
    }
}
