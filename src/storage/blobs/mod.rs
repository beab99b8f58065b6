//! The blob file, which stores large values and log entries back to back, outside the redb file. In redb, a 2,000-byte
//! value would take a 4,000-byte page and would be written twice, for the log and for its key. Here both rows refer to
//! the same bytes.
//!
//! A row whose data is in this file starts with a [`BlobRef`]. A blob's space is reused once no row refers to it, the
//! store has been synced in that state, and no reader holds an older state.

mod allocator;
mod change;
mod close_guard;
mod entry_locations;
mod packing;
mod reference;

pub(super) use change::BlobChange;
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

/// Minimum size of a value or entry that goes into the blob file. It is tiny in simulations, so that some of their
/// short values do.
pub(super) const BLOB_BYTES_MIN: usize = if cfg!(simulated) { 3 } else { 1 << 10 };

/// Minimum total size of the large entries in a write-ahead log (journal) record at which the record refers to them in
/// the blob file. From this size on, a second sync is cheaper than writing the entries twice.
pub(super) const BY_REFERENCE_BYTES_MIN: usize = if cfg!(simulated) { 200 } else { 64 << 10 };

/// Number of blob bytes written after which the store is synced. It bounds the work that a restart has to redo.
const WRITTEN_BYTES_SOFT_MAX: u64 = 64 << 20;

/// Number of bytes by which the blob file grows at a time.
const GROWTH_BYTES: u64 = if cfg!(simulated) { 4 << 10 } else { 1 << 20 };

/// Returns whether the journal should refer to `entries` in the blob file instead of holding them inline.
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
    /// Locked by the single writer, and briefly when a reader is created.
    state: Mutex<BlobFileState>,
}

#[derive(Debug)]
struct BlobFileState {
    space: BlobAllocator,
    /// File length in bytes.
    len: u64,
    /// Whether anything was written since the last sync of this file.
    is_dirty: bool,
    /// Whether a sync has ever failed.
    has_failed_sync: bool,
    /// Bytes written since the store was last synced.
    written: u64,
    /// The last blob written since the store was last synced, if any.
    last: Option<BlobRef>,
    /// The blob that the store records, so that startup can detect an older copy of this file.
    witness: Option<BlobRef>,
    /// File locations of the log entries that are also in memory.
    entry_locations: EntryLocations,
    /// Token held by every reader that was created since the store was last synced.
    readers: Arc<()>,
    /// Blobs that rows have released since the store was last synced.
    freed: Vec<BlobRef>,
    /// Blobs released before earlier syncs, oldest first, each group with the token of the readers that may still use
    /// it.
    retired: VecDeque<(Weak<()>, Vec<BlobRef>)>,
}

/// Reads blobs. While it exists, the blobs visible in its state of the store are not reused.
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

    /// Checks that the file contains `witness`, which shows that it is not older than the store.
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

    /// Starts the blob changes of one store transaction.
    pub(super) fn begin_change(&self) -> BlobChange {
        BlobChange::new(self.clone())
    }

    /// Returns a reader. Call this before opening the read transaction whose blobs it is to read.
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

    /// Returns whether the free space exceeds both an eighth of the file and one growth step.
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
    /// Handles a sync of the store. The blobs released before it become free once their readers are gone.
    fn on_store_synced(&mut self) {
        (self.written, self.last) = (0, None);
        let readers = std::mem::take(&mut self.readers);
        let freed = std::mem::take(&mut self.freed);
        self.retired.push_back((Arc::downgrade(&readers), freed));
        drop(readers);
        self.reclaim();
    }

    /// Frees the retired blobs that no reader can access any more.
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
