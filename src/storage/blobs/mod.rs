//! Large values and log entries, beside the store: a file of their bytes, one blob behind the other. In a page of redb a value of
//! two thousand bytes would take four thousand, and would be written once for the log and once for its key. Here both refer to the
//! same bytes.
//!
//! A row whose value lies here begins with a reference ([`BlobRef`]). What no row refers to any more is free once the store that
//! says so is synced, and nobody reads an older one; then other blobs take its place.

mod change;
mod closing;
mod packing;
mod reference;
mod sources;
mod space;

pub(super) use change::BlobChange;
pub(super) use closing::Closing;
pub(super) use packing::Packing;
pub(super) use reference::{BlobRef, join, split};

use super::StorageError;
use bytes::Bytes;
use raft::eraftpb::Entry;
use redb::StorageBackend;
use sources::Sources;
use space::Space;
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// What is smaller stays in its row. Simulated values are short, and some of them are to lie here.
pub(super) const BLOB_BYTES_MIN: usize = if cfg!(simulated) { 3 } else { 1 << 10 };

/// Entries of a record of the journal that take so many bytes are written here before it, and it refers to them: a second sync costs
/// less than writing them twice.
pub(super) const BY_REFERENCE_BYTES_MIN: usize = if cfg!(simulated) { 200 } else { 64 << 10 };

/// Once so many bytes have been written, the store is synced: a start applies again what has been written since.
const WRITTEN_BYTES_SOFT_MAX: u64 = 64 << 20;

/// The file grows by this, bytes.
const GROWTH_BYTES: u64 = if cfg!(simulated) { 4 << 10 } else { 1 << 20 };

/// Whether the journal is to refer to `entries` instead of holding them.
pub(super) fn go_by_reference(entries: &[Entry]) -> bool {
    let large = entries.iter().map(|entry| entry.data.len());
    let large = large.filter(|len| *len >= BLOB_BYTES_MIN);
    large.sum::<usize>() >= BY_REFERENCE_BYTES_MIN
}

/// The open file; clones share it.
#[derive(Clone, Debug)]
pub(super) struct Blobs(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    file: Box<dyn StorageBackend>,
    /// Locked by whoever writes, who is one at a time, and by those who begin to read.
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    space: Space,
    /// Bytes that the file has.
    len: u64,
    /// Whether something was written since the last sync.
    is_dirty: bool,
    /// Whether a sync has ever failed.
    has_failed_sync: bool,
    /// Bytes written since the store was synced.
    written: u64,
    /// The last blob that was written since then, if any was.
    last: Option<BlobRef>,
    /// The blob by which a start knows the file: the store refers to it.
    witness: Option<BlobRef>,
    /// Entries in memory whose bytes are here.
    sources: Sources,
    /// Held by everybody who began to read since the store was synced last.
    readers: Arc<()>,
    /// What rows let go of since then.
    freed: Vec<BlobRef>,
    /// What they let go of before, with those who may still read it; the oldest first.
    retired: VecDeque<(Weak<()>, Vec<BlobRef>)>,
}

/// For somebody who reads an older state of the store: keeps the blobs that it refers to.
#[derive(Clone, Debug)]
pub(super) struct BlobReader {
    blobs: Blobs,
    _held: Arc<()>,
}

impl Blobs {
    /// Until [`Blobs::begin`] says what is free, all of the file counts as taken.
    ///
    /// # Errors
    /// When the disk fails.
    pub(super) fn open(file: Box<dyn StorageBackend>) -> io::Result<Blobs> {
        let len = file.len()?;
        let state = State {
            space: Space::taken(len),
            len,
            is_dirty: false,
            has_failed_sync: false,
            written: 0,
            last: None,
            witness: None,
            sources: Sources::default(),
            readers: Arc::default(),
            freed: Vec::new(),
            retired: VecDeque::new(),
        };
        Ok(Blobs(Arc::new(Shared {
            file,
            state: Mutex::new(state),
        })))
    }

    /// Makes sure that this is the file that the store was last synced beside: it has `witness`.
    ///
    /// # Errors
    /// [`StorageError::OtherBlobs`], [`StorageError::Failed`] when the disk fails.
    pub(super) fn recognise(&self, witness: Option<BlobRef>) -> Result<(), StorageError> {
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

    /// Takes note of all blobs that the store's rows refer to: the rest of the file is free.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] if one of them lies outside of the file.
    pub(super) fn begin(&self, used: &[BlobRef]) -> Result<(), StorageError> {
        let mut state = self.state();
        let len = state.len;
        if let Some(lost) = used.iter().find(|blob| blob.end() > len) {
            return Err(StorageError::corrupt(format!(
                "it refers to byte {} of the file of large values, which has {len}",
                lost.end()
            )));
        }
        // What was let go of while the store was opened is not among them.
        (state.freed, state.retired) = (Vec::new(), VecDeque::new());
        state.sources = Sources::default();
        state.space = Space::default();
        used.iter().for_each(|blob| state.space.take(*blob));
        Ok(())
    }

    /// Takes note of where the entry of `index` lies that `bytes` were read from.
    pub(super) fn found(&self, index: u64, bytes: &Bytes, blob: BlobRef) {
        self.state().sources.add(index, bytes, blob);
    }

    /// Begins what one transaction of the store changes.
    pub(super) fn change(&self) -> BlobChange {
        BlobChange::new(self.clone())
    }

    /// To be called before the state of the store that refers to them is opened.
    pub(super) fn reader(&self) -> BlobReader {
        BlobReader {
            blobs: self.clone(),
            _held: Arc::clone(&self.state().readers),
        }
    }

    /// Whether the store should be synced.
    pub(super) fn are_many(&self) -> bool {
        self.state().written >= WRITTEN_BYTES_SOFT_MAX
    }

    /// Whether an eighth of the file is free, and more than it grows by.
    pub(super) fn has_large_gaps(&self) -> bool {
        let state = self.state();
        state.space.free_bytes() > GROWTH_BYTES.max(state.len / 8)
    }

    /// Size of the file.
    pub(super) fn size_bytes(&self) -> u64 {
        self.state().len
    }

    /// Appends the bytes of a blob to `to`.
    fn read(&self, blob: BlobRef, to: &mut Vec<u8>) -> Result<(), StorageError> {
        let start = to.len();
        to.resize(start + blob.len as usize, 0);
        let read = self.0.file.read(blob.offset, &mut to[start..]);
        read.map_err(redb::Error::Io)?;
        if blob.is_of(&to[start..]) {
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

    /// Makes durable what has been written.
    fn sync(&self) -> io::Result<()> {
        if std::mem::take(&mut self.state().is_dirty) {
            let synced = self.0.file.sync_data();
            synced.inspect_err(|_| self.state().has_failed_sync = true)?;
        }
        Ok(())
    }

    /// Lets go of the file's end, where no blob lies.
    ///
    /// # Errors
    /// When the disk fails.
    pub(super) fn shorten(&self) -> io::Result<()> {
        let mut state = self.state();
        state.reclaim();
        let len = state.space.trim();
        if len < state.len {
            self.0.file.set_len(len)?;
            state.len = len;
        }
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        let state = self.0.state.lock();
        state.unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// The store was synced: what was freed before is free once nobody reads an older state any more.
    fn synced(&mut self) {
        (self.written, self.last) = (0, None);
        let readers = std::mem::take(&mut self.readers);
        let freed = std::mem::take(&mut self.freed);
        self.retired.push_back((Arc::downgrade(&readers), freed));
        drop(readers);
        self.reclaim();
    }

    /// Frees what nobody can read any more.
    fn reclaim(&mut self) {
        while let Some((_, freed)) = self
            .retired
            .pop_front_if(|(readers, _)| readers.strong_count() == 0)
        {
            freed.iter().for_each(|blob| self.space.give_back(*blob));
        }
    }
}

impl BlobReader {
    /// Bytes of a blob.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] when they are not what was written, [`StorageError::Failed`] when the disk fails.
    pub(super) fn read(&self, blob: BlobRef) -> Result<Bytes, StorageError> {
        let mut bytes = Vec::with_capacity(blob.len as usize);
        self.read_to(blob, &mut bytes)?;
        Ok(bytes.into())
    }

    /// The same, appended to `to`.
    ///
    /// # Errors
    /// Those of [`BlobReader::read`].
    pub(super) fn read_to(&self, blob: BlobRef, to: &mut Vec<u8>) -> Result<(), StorageError> {
        self.blobs.read(blob, to)
    }
}
