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
pub(super) use close_guard::BlobFileSyncGuard;
pub(super) use packing::BlobDefragmenter;
pub(super) use reference::{BlobRef, REFERENCE_BYTES, join, split};

use super::StorageError;
use crate::tuning;
use allocator::BlobAllocator;
use bytes::Bytes;
use entry_locations::LogEntryBlobOffsets;
use raft::eraftpb::Entry;
use redb::StorageBackend;
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Returns whether the write-ahead log (journal) should store `entries` by reference. That is the case if the entries
/// are large. Their data is then written only to the blob file, and the journal holds references to it.
pub(super) fn should_journal_by_reference(entries: &[Entry]) -> bool {
    let large = entries.iter().map(|entry| entry.data.len());
    let large = large.filter(|len| *len >= tuning::blob_bytes());
    large.sum::<usize>() >= tuning::blob_reference_bytes()
}

/// The open blob file, which holds large values and log entries. Clones refer to the same file.
#[derive(Clone, Debug)]
pub(super) struct BlobFile(Arc<BlobFileInner>);

#[derive(Debug)]
struct BlobFileInner {
    file: Box<dyn StorageBackend>,
    /// Mutable state of the blob file. The store's only writer takes this lock. Creating a `BlobReader` also takes it,
    /// but only briefly.
    state: Mutex<BlobFileState>,
}

#[derive(Debug)]
struct BlobFileState {
    space: BlobAllocator,
    /// Length of the blob file in bytes.
    len: u64,
    /// Whether the blob file has been written to since it was last synced.
    is_dirty: bool,
    /// Whether a sync of the blob file has ever failed.
    has_failed_sync: bool,
    /// Number of bytes written to the blob file since the store was last synced.
    written: u64,
    /// The last blob written since the store was last synced, if any.
    last: Option<BlobRef>,
    /// The witness blob, which is the last blob that was written before the store was synced. The store saves a
    /// reference to this blob. An outdated copy of the blob file lacks the blob, so startup reads the blob to detect
    /// such a copy.
    witness: Option<BlobRef>,
    /// Records where the data of unapplied log entries is stored in the blob file. When such an entry is applied, its
    /// values can refer to that data instead of being written again.
    entry_locations: LogEntryBlobOffsets,
    /// Counts the live `BlobReader`s that were created since the store was last synced. Each such reader holds a clone
    /// of this `Arc`, so the `Arc`'s reference count tracks their number.
    readers: Arc<()>,
    /// Blobs whose rows have been removed since the store was last synced. Their space cannot be reused yet.
    freed: Vec<BlobRef>,
    /// Queue of removed blobs whose space cannot be reused until older readers have been dropped.
    ///
    /// Each sync of the store appends one pair:
    ///
    /// - The `Weak` counts the live readers that were created between the previous sync and this one.
    /// - The `Vec` holds the blobs whose removal this sync made durable.
    retired: VecDeque<(Weak<()>, Vec<BlobRef>)>,
}

/// Reads blobs from the blob file. A reader protects every blob that was in use when the reader was created. The space
/// of those blobs is not reused until the reader is dropped.
#[derive(Clone, Debug)]
pub(super) struct BlobReader {
    blobs: BlobFile,
    _reader_token: Arc<()>,
}

impl BlobFile {
    /// Opens the blob file. Until [`BlobFile::init_allocator`] is called, the whole file is treated as in use, so none
    /// of its space is reused.
    ///
    /// # Errors
    /// Returns an I/O error if the file length cannot be read.
    pub(super) fn open(file: Box<dyn StorageBackend>) -> io::Result<BlobFile> {
        let len = file.len()?;
        let state = BlobFileState {
            space: BlobAllocator::append_only(len),
            len,
            // A process that has crashed may have left unsynced writes.
            is_dirty: len > 0,
            has_failed_sync: false,
            written: 0,
            last: None,
            witness: None,
            entry_locations: LogEntryBlobOffsets::default(),
            readers: Arc::default(),
            freed: Vec::new(),
            retired: VecDeque::new(),
        };
        Ok(BlobFile(Arc::new(BlobFileInner {
            file,
            state: Mutex::new(state),
        })))
    }

    /// Checks that the blob file is not an outdated copy. `witness` refers to the last blob that was written before the
    /// store was synced. An up-to-date blob file contains that blob, and an outdated copy does not.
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

    /// Returns [`StorageError::Corrupt`] if one of `used` extends beyond the end of the file.
    fn verify_length(&self, used: &[BlobRef]) -> Result<(), StorageError> {
        let len = self.size_bytes();
        match used.iter().find(|blob| blob.end() > len) {
            Some(lost) => Err(StorageError::corrupt(format!(
                "a row refers to byte {} of the file of large values, which has only {len} bytes",
                lost.end()
            ))),
            None => Ok(()),
        }
    }

    /// Checks that this is the file to which `used` refers, for a store that has no witness.
    pub(super) fn verify_last(&self, used: &[BlobRef]) -> Result<(), StorageError> {
        self.verify_length(used)?;
        let last = used.iter().max_by_key(|blob| blob.end());
        last.map_or(Ok(()), |blob| self.read(*blob, &mut Vec::new()))
    }

    /// Marks the blobs in `used` as allocated and the rest of the file as free.
    pub(super) fn init_allocator(&self, used: &[BlobRef]) -> Result<(), StorageError> {
        self.verify_length(used)?;
        let mut state = self.state();
        // Blobs released while the store was being opened are not in `used`, so they must not be freed again.
        (state.freed, state.retired) = (Vec::new(), VecDeque::new());
        state.entry_locations = LogEntryBlobOffsets::default();
        state.space = BlobAllocator::default();
        used.iter()
            .for_each(|blob| state.space.add_reference(*blob));
        Ok(())
    }

    /// Compares the length and the allocator with a recount. `used` holds the references of all rows.
    pub(super) fn recount(&self, mut used: Vec<BlobRef>) -> Result<(), String> {
        let state = self.state();
        let len = self.0.file.len().map_err(|error| error.to_string())?;
        if state.len != len {
            return Err(format!(
                "the length of member.blobs is counted as {} bytes, but is {len}",
                state.len
            ));
        }
        // The blobs of removed rows keep their space until a sync, and until older readers are gone.
        used.extend(&state.freed);
        used.extend(state.retired.iter().flat_map(|(_, freed)| freed));
        state.space.recount(&used)
    }

    /// Records that the data of the log entry at `index` is stored in the blob file at `blob`. `bytes` is the in-memory
    /// copy of that data. The blob becomes the witness at the next sync, like one that has just been written.
    pub(super) fn register_entry(&self, index: u64, bytes: &Bytes, blob: BlobRef) {
        let mut state = self.state();
        state.entry_locations.add(index, bytes, blob);
        state.last = Some(blob);
    }

    /// Returns an empty change set for one store transaction. The change set records which blobs the transaction writes
    /// and which blobs it stops using.
    pub(super) fn begin_change(&self) -> BlobChangeSet {
        BlobChangeSet::new(self.clone())
    }

    /// Returns a reader for the blob file. The reader keeps all blobs that are currently in use from being overwritten.
    /// Create it before opening a redb read transaction, so that it protects every blob that the transaction's rows
    /// refer to.
    pub(super) fn reader(&self) -> BlobReader {
        BlobReader {
            blobs: self.clone(),
            _reader_token: Arc::clone(&self.state().readers),
        }
    }

    /// Returns whether the store should be synced now. That is the case once the data written to the blob file since
    /// the store's last sync has reached a size limit.
    pub(super) fn is_sync_due(&self) -> bool {
        self.unsynced_bytes() >= tuning::blob_unsynced_bytes() as u64
    }

    /// Returns the number of bytes that were written to the file since the store's last sync.
    pub(super) fn unsynced_bytes(&self) -> u64 {
        self.state().written
    }

    /// Returns the size in bytes of the free space that lies between blobs.
    pub(super) fn gap_bytes(&self) -> u64 {
        let mut state = self.state();
        state.reclaim();
        state.space.gap_bytes()
    }

    /// Returns whether the gaps between blobs take up more than an eighth of the file. They must also exceed
    /// the step by which the file grows, so that a small file does not count as fragmented.
    pub(super) fn has_large_gaps(&self) -> bool {
        self.gap_bytes() > (tuning::blob_growth_bytes() as u64).max(self.size_bytes() / 8)
    }

    /// Returns the file size in bytes.
    pub(super) fn size_bytes(&self) -> u64 {
        self.state().len
    }

    /// Reads `blob` from the blob file, verifies its checksum, and appends its bytes to the vector `to`.
    fn read(&self, blob: BlobRef, to: &mut Vec<u8>) -> Result<(), StorageError> {
        let start = to.len();
        to.resize(start + blob.len as usize, 0);
        let read = self.0.file.read(blob.offset, &mut to[start..]);
        let problem = match read.map_err(io::Error::from) {
            Ok(()) if blob.matches(&to[start..]) => return Ok(()),
            Ok(()) => "does not match its checksum",
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => "is cut off",
            Err(error) => return Err(redb::Error::Io(error).into()),
        };
        Err(StorageError::corrupt(format!(
            "a value of {} bytes, at byte {} of the file of large values, {problem}",
            blob.len, blob.offset
        )))
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.state();
        let end = offset + bytes.len() as u64;
        if end > state.len {
            let len = end.next_multiple_of(tuning::blob_growth_bytes() as u64);
            self.0.file.set_len(len)?;
            state.len = len;
        }
        state.is_dirty = true;
        state.written += bytes.len() as u64;
        drop(state);
        Ok(self.0.file.write(offset, bytes)?)
    }

    /// Syncs the file if it has unsynced writes.
    pub(super) fn sync(&self) -> io::Result<()> {
        if std::mem::take(&mut self.state().is_dirty) {
            let synced = self.0.file.sync_data();
            synced.inspect_err(|_| self.state().has_failed_sync = true)?;
        }
        Ok(())
    }

    /// Cuts up to `tuning::blob_truncation_bytes` of free space off the end of the file. Returns whether more is left.
    pub(super) fn truncate(&self) -> io::Result<bool> {
        let mut state = self.state();
        state.reclaim();
        let used = state.space.trim();
        let len = used.max(
            state
                .len
                .saturating_sub(tuning::blob_truncation_bytes() as u64),
        );
        if len < state.len {
            self.0.file.set_len(len)?;
            state.len = len;
        }
        Ok(used < len)
    }

    fn state(&self) -> MutexGuard<'_, BlobFileState> {
        let state = self.0.state.lock();
        state.unwrap_or_else(PoisonError::into_inner)
    }
}

impl BlobFileState {
    /// Records that one more row refers to `blob`.
    fn share(&mut self, blob: BlobRef) {
        if cfg!(simulated) {
            let is_held = self.space.holds(blob);
            assert!(is_held, "a row must not share a blob whose space is free");
        }
        self.space.add_reference(blob);
    }

    /// Updates the blob file's in-memory state after the store has been synced. The sync has made the removal of some
    /// blobs durable. The space of those blobs can be reused as soon as no reader can access them.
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
            self.entry_locations.release_freed(&self.space);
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

    /// Reads `blob` from the blob file, and appends its bytes to the vector `to`.
    ///
    /// # Errors
    /// Fails in the same cases as [`BlobReader::read`].
    pub(super) fn read_to(&self, blob: BlobRef, to: &mut Vec<u8>) -> Result<(), StorageError> {
        self.blobs.read(blob, to)
    }
}
