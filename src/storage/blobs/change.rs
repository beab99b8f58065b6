//! The blobs that one store transaction writes and releases.

use super::{BlobFile, BlobRef};
use crate::planted::{Bug, planted};
use bytes::Bytes;
use std::io;

/// Size in bytes of the buffer that combines adjacent blob writes.
const BUFFER_BYTES: usize = 1 << 20;

/// The blob writes and releases of one store transaction. Dropping it without a commit rolls them back.
pub(in crate::storage) struct BlobChangeSet {
    blobs: BlobFile,
    /// Blob references of the rows that the transaction writes.
    acquired: Vec<BlobRef>,
    /// Blob references of the rows that the transaction removes.
    freed: Vec<BlobRef>,
    /// The last blob that the transaction wrote.
    last: Option<BlobRef>,
    /// The blob that the store will refer to so that startup can detect an outdated copy of the blob file. It is `None`
    /// if this transaction keeps the previous one.
    witness: Option<BlobRef>,
    /// Bytes that are not written yet. They belong at file offset `buffer_at`.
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
    ///
    /// # Errors
    /// Returns an I/O error if the write fails.
    pub(in crate::storage) fn write(&mut self, bytes: &[u8]) -> io::Result<BlobRef> {
        let offset = self.blobs.state().space.allocate(bytes.len() as u64);
        let blob = BlobRef::new(offset, bytes);
        let blob = blob.ok_or_else(|| io::Error::other("the value is larger than 4 GiB"))?;
        self.acquired.push(blob);
        self.last = Some(blob);
        let follows = self.buffer_at + self.buffer.len() as u64 == offset;
        if !follows || self.buffer.len() + bytes.len() > BUFFER_BYTES {
            self.flush()?;
            self.buffer_at = offset;
        }
        if bytes.len() > BUFFER_BYTES {
            self.blobs.write(offset, bytes)?;
            self.buffer_at = blob.end();
        } else {
            self.buffer.extend_from_slice(bytes);
        }
        Ok(blob)
    }

    /// Writes the data of log entry `index` to the blob file, unless it is already there.
    ///
    /// # Errors
    /// Returns an I/O error if the write fails.
    pub(in crate::storage) fn put_entry(
        &mut self,
        index: u64,
        bytes: &Bytes,
    ) -> io::Result<BlobRef> {
        let blob = self.share_or_write(bytes)?;
        self.blobs.state().entry_locations.add(index, bytes, blob);
        Ok(blob)
    }

    /// Returns a blob reference for `value`. If `value` is part of a log entry that is already in the blob file, the
    /// reference points into that entry. Otherwise `value` is written as a new blob.
    ///
    /// # Errors
    /// Returns an I/O error if the write fails.
    pub(in crate::storage) fn share_or_write(&mut self, value: &Bytes) -> io::Result<BlobRef> {
        let state = self.blobs.state();
        let known = state.entry_locations.find(value);
        drop(state);
        if let Some(blob) = known.and_then(|offset| BlobRef::new(offset, value)) {
            self.add_reference(blob);
            return Ok(blob);
        }
        self.write(value)
    }

    /// Records that one more row refers to the bytes of `blob`.
    pub(super) fn add_reference(&mut self, blob: BlobRef) {
        self.blobs.state().space.add_reference(blob);
        self.acquired.push(blob);
    }

    /// Records that a row which referred to `blob` has been removed.
    pub(in crate::storage) fn free(&mut self, blob: BlobRef) {
        self.freed.push(blob);
    }

    /// Selects and returns the blob by which startup will detect an outdated copy of the blob file (the witness). It is
    /// the last blob written, and the store saves a reference to it when it is synced. Returns `None` if no blob was
    /// written since the last sync.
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

    /// Records that defragmentation has moved the witness blob to `to`. The witness is the blob that startup reads to
    /// detect an outdated copy of the blob file.
    pub(super) fn witness_moved(&mut self, to: Option<BlobRef>) {
        self.witness = to;
    }

    /// Writes the buffered bytes to the blob file. If `durably` is true, also syncs the file. The blobs are then
    /// durable once the caller has awaited `Disk::barrier`, which waits for pending syncs to complete.
    ///
    /// # Errors
    /// Returns an I/O error if the write or the sync fails.
    pub(in crate::storage) fn write_out(&mut self, durably: bool) -> io::Result<()> {
        self.flush()?;
        if durably && !planted(Bug::BlobsUnsynced) {
            self.blobs.sync()?;
        }
        Ok(())
    }

    /// Updates the blob file's state after the store transaction has committed. `synced` is whether that transaction
    /// synced the store to disk. `applied` is the applied index that it stored, if any.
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
    }

    /// Returns references to the written blobs, and keeps these blobs allocated although no row refers to them yet. A
    /// later transaction must release the returned references.
    pub(in crate::storage) fn into_held_refs(mut self) -> Vec<BlobRef> {
        let mut state = self.blobs.state();
        state.last = self.last.or(state.last);
        drop(state);
        std::mem::take(&mut self.acquired)
    }

    fn flush(&mut self) -> io::Result<()> {
        if !self.buffer.is_empty() {
            self.blobs.write(self.buffer_at, &self.buffer)?;
            self.buffer_at += self.buffer.len() as u64;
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
        // Some known entry locations may point to the blobs that are freed here. It is unknown which ones, so drop them
        // all.
        state.entry_locations.release_applied(u64::MAX);
        for blob in self.acquired.drain(..) {
            state.space.release(blob);
        }
    }
}
