//! The blob file, which stores large values and large log entries back to back, outside the redb file. In redb, a
//! 2,000-byte value would take a 4,000-byte page and would be written twice: once in its log entry and once in its key
//! version. With the blob file, both rows refer to the same bytes.
//!
//! A row whose data is in this file starts with a [`BlobRef`]. A blob's space is reused once no row refers to it, the
//! removal of those rows has been synced to disk, and no older read transaction can still see them.

mod allocator;
mod change;
mod close_guard;
mod entry_locations;
mod packing;
mod reference;

pub(super) use change::BlobChangeSet;
pub(super) use close_guard::BlobCloseGuard;
pub(super) use packing::BlobPacker;
pub(super) use reference::{BlobRef, join, split};

use super::StorageError;
use allocator::BlobAllocator;
use bytes::Bytes;
use entry_locations::EntryLocations;
use raft::eraftpb::Entry;
use redb::StorageBackend;
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Minimum size in bytes at which a value or log entry is stored in the blob file. The limit is tiny in the simulation
/// build, so that the short values of simulated clients also exercise the blob file.
pub(super) const BLOB_BYTES_MIN: usize = if cfg!(simulated) { 3 } else { 1 << 10 };

/// Threshold in bytes for the total size of the large log entries in one write-ahead log (journal) record. From this
/// size on, the record holds references into the blob file instead of the entries' data. That needs an extra sync of
/// the blob file, which is then cheaper than writing the data twice.
pub(super) const BY_REFERENCE_BYTES_MIN: usize = if cfg!(simulated) { 200 } else { 64 << 10 };

/// Number of bytes that may be written to the blob file before the store has to be synced. The limit bounds the work
/// that a restart has to redo.
const WRITTEN_BYTES_SOFT_MAX: u64 = 64 << 20;

/// Number of bytes by which the blob file grows at a time.
const GROWTH_BYTES: u64 = if cfg!(simulated) { 4 << 10 } else { 1 << 20 };

/// Returns whether `entries` are large enough that the write-ahead log (journal) should hold references into the blob
/// file instead of their data.
pub(super) fn should_journal_by_reference(entries: &[Entry]) -> bool {
    let large = entries.iter().map(|entry| entry.data.len());
    let large = large.filter(|len| *len >= BLOB_BYTES_MIN);
    large.sum::<usize>() >= BY_REFERENCE_BYTES_MIN
}

/// The open blob file, which holds large values and log entries. Clones refer to the same file.
#[derive(Clone, Debug)]
pub(super) struct BlobFile(Arc<BlobFileInner>);

#[derive(Debug)]
struct BlobFileInner {
    file: Box<dyn StorageBackend>,
    /// Mutable state of the blob file. The single writer locks it, and creating a reader locks it briefly.
    state: Mutex<BlobFileState>,
}

#[derive(Debug)]
struct BlobFileState {
    space: BlobAllocator,
    /// File length in bytes.
    len: u64,
    /// Whether anything was written since the last sync of this file.
    is_dirty: bool,
    /// Whether a sync of the blob file has ever failed.
    has_failed_sync: bool,
    /// Number of bytes written to the blob file since the store was last synced.
    written: u64,
    /// The last blob written since the store was last synced, if any.
    last: Option<BlobRef>,
    /// The last blob written before the store was synced. The store keeps a reference to it, so that startup can detect
    /// an outdated copy of the blob file, which would lack this blob.
    witness: Option<BlobRef>,
    /// Offsets in the blob file of the log entries whose data is also still in memory.
    entry_locations: EntryLocations,
    /// Reference count of the blob readers that were created since the store was last synced. Each of them holds a
    /// clone.
    readers: Arc<()>,
    /// Blobs whose rows have been removed since the store was last synced. Their space cannot be reused yet.
    freed: Vec<BlobRef>,
    /// Blobs whose space can be reused as soon as no reader can access them. There is one group for each sync of the
    /// store, oldest first. The `Weak` of a group counts the readers that may still access its blobs.
    retired: VecDeque<(Weak<()>, Vec<BlobRef>)>,
}

/// Reads blobs from the blob file. While the reader exists, the space of any blob that was in use when it was created
/// is not reused.
#[derive(Clone, Debug)]
pub(super) struct BlobReader {
    blobs: BlobFile,
    _reader_token: Arc<()>,
}

impl BlobFile {
    /// Opens the blob file. All of it counts as allocated until [`BlobFile::init_allocator`] is called.
    ///
    /// # Errors
    /// Returns an I/O error if the file length cannot be read.
    pub(super) fn open(file: Box<dyn StorageBackend>) -> io::Result<BlobFile> {
        let len = file.len()?;
        let state = BlobFileState {
            space: BlobAllocator::append_only(len),
            len,
            is_dirty: false,
            has_failed_sync: false,
            written: 0,
            last: None,
            witness: None,
            entry_locations: EntryLocations::default(),
            readers: Arc::default(),
            freed: Vec::new(),
            retired: VecDeque::new(),
        };
        Ok(BlobFile(Arc::new(BlobFileInner {
            file,
            state: Mutex::new(state),
        })))
    }

    /// Checks that the blob file is not an older copy than the store. The file must contain `witness`, the last blob
    /// written before the store was synced.
    ///
    /// # Errors
    /// Returns [`StorageError::OtherBlobs`] if the blob is missing or damaged, and [`StorageError::Failed`] on a disk
    /// error.
    pub(super) fn verify_witness(&self, witness: Option<BlobRef>) -> Result<(), StorageError> {
        let Some(blob) = witness else {
            return Ok(());
        };
        let mut state = self.state();
        state.witness = witness;
        let is_shorter = state.len < blob.end();
        drop(state);
        if is_shorter {
            return Err(StorageError::OtherBlobs);
        }
        match self.read(blob, &mut Vec::new()) {
            Err(StorageError::Corrupt { .. }) => Err(StorageError::OtherBlobs),
            read => read,
        }
    }

    /// Marks the blobs in `used` as allocated and the rest of the file as free.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if a blob extends beyond the end of the file.
    pub(super) fn init_allocator(&self, used: &[BlobRef]) -> Result<(), StorageError> {
        let mut state = self.state();
        let len = state.len;
        if let Some(lost) = used.iter().find(|blob| blob.end() > len) {
            return Err(StorageError::corrupt(format!(
                "a row refers to byte {} of the file of large values, which has only {len} bytes",
                lost.end()
            )));
        }
        // Blobs released while the store was being opened are not in `used`, so they must not be freed again.
        (state.freed, state.retired) = (Vec::new(), VecDeque::new());
        state.entry_locations = EntryLocations::default();
        state.space = BlobAllocator::default();
        used.iter()
            .for_each(|blob| state.space.add_reference(*blob));
        Ok(())
    }

    /// Records that `bytes`, the data of log entry `index`, are stored at `blob`.
    pub(super) fn register_entry(&self, index: u64, bytes: &Bytes, blob: BlobRef) {
        self.state().entry_locations.add(index, bytes, blob);
    }

    /// Starts collecting the blob writes and releases of one store transaction.
    pub(super) fn begin_change(&self) -> BlobChangeSet {
        BlobChangeSet::new(self.clone())
    }

    /// Returns a blob reader. Call this before opening the redb read transaction that the reader is for, so that none
    /// of that transaction's blobs can be overwritten.
    pub(super) fn reader(&self) -> BlobReader {
        BlobReader {
            blobs: self.clone(),
            _reader_token: Arc::clone(&self.state().readers),
        }
    }

    /// Returns whether enough blob data has been written that the store should be synced.
    pub(super) fn is_sync_due(&self) -> bool {
        self.state().written >= WRITTEN_BYTES_SOFT_MAX
    }

    /// Returns whether the blob file's free space is more than an eighth of its size and more than `GROWTH_BYTES`.
    pub(super) fn has_large_gaps(&self) -> bool {
        let state = self.state();
        state.space.free_bytes() > GROWTH_BYTES.max(state.len / 8)
    }

    /// Returns the file size in bytes.
    pub(super) fn size_bytes(&self) -> u64 {
        self.state().len
    }

    /// Reads `blob`, appends it to `to` and verifies its checksum.
    fn read(&self, blob: BlobRef, to: &mut Vec<u8>) -> Result<(), StorageError> {
        let start = to.len();
        to.resize(start + blob.len as usize, 0);
        let read = self.0.file.read(blob.offset, &mut to[start..]);
        read.map_err(redb::Error::Io)?;
        if blob.matches(&to[start..]) {
            return Ok(());
        }
        Err(StorageError::corrupt(format!(
            "a value of {} bytes, at byte {} of the file of large values, does not match its checksum",
            blob.len, blob.offset
        )))
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.state();
        let end = offset + bytes.len() as u64;
        if end > state.len {
            let len = end.next_multiple_of(GROWTH_BYTES);
            self.0.file.set_len(len)?;
            state.len = len;
        }
        state.is_dirty = true;
        state.written += bytes.len() as u64;
        drop(state);
        self.0.file.write(offset, bytes)
    }

    /// Syncs the file if it has unsynced writes.
    fn sync(&self) -> io::Result<()> {
        if std::mem::take(&mut self.state().is_dirty) {
            let synced = self.0.file.sync_data();
            synced.inspect_err(|_| self.state().has_failed_sync = true)?;
        }
        Ok(())
    }

    /// Truncates the file after its last allocated block.
    ///
    /// # Errors
    /// Returns an I/O error if the file cannot be truncated.
    pub(super) fn truncate(&self) -> io::Result<()> {
        let mut state = self.state();
        state.reclaim();
        let len = state.space.trim();
        if len < state.len {
            self.0.file.set_len(len)?;
            state.len = len;
        }
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, BlobFileState> {
        let state = self.0.state.lock();
        state.unwrap_or_else(PoisonError::into_inner)
    }
}

impl BlobFileState {
    /// Updates the blob file's state after the store has been synced. The space of the blobs released before the sync
    /// becomes free once no reader can access them.
    fn on_store_synced(&mut self) {
        (self.written, self.last) = (0, None);
        let readers = std::mem::take(&mut self.readers);
        let freed = std::mem::take(&mut self.freed);
        self.retired.push_back((Arc::downgrade(&readers), freed));
        drop(readers);
        self.reclaim();
    }

    /// Frees the space of released blobs that no reader can access any more.
    fn reclaim(&mut self) {
        while let Some((_, freed)) = self
            .retired
            .pop_front_if(|(readers, _)| readers.strong_count() == 0)
        {
            freed.iter().for_each(|blob| self.space.release(*blob));
        }
    }
}

impl BlobReader {
    /// Reads a blob.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] on a checksum mismatch and [`StorageError::Failed`] on a disk error.
    pub(super) fn read(&self, blob: BlobRef) -> Result<Bytes, StorageError> {
        let mut bytes = Vec::with_capacity(blob.len as usize);
        self.read_to(blob, &mut bytes)?;
        Ok(bytes.into())
    }

    /// Reads a blob and appends it to `to`.
    ///
    /// # Errors
    /// Fails in the same cases as [`BlobReader::read`].
    pub(super) fn read_to(&self, blob: BlobRef, to: &mut Vec<u8>) -> Result<(), StorageError> {
        self.blobs.read(blob, to)
    }
}
