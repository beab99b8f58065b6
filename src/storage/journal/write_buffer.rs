//! The write buffer, which avoids a store transaction for each log entry. Such a transaction would cost more than
//! applying the entry. The buffer holds the log entries that so far are only in the write-ahead log (journal), and the
//! writes applied since the last transaction. The next transaction stores them first. After a crash, the entries are
//! recovered from the journal and applied again.

use crate::state::{KvRecord, KvRevision, StateMeta, StoreWrite};
use crate::storage::blobs::BlobRef;
use crate::storage::reader::KvTableSnapshot;
use crate::storage::rows::version::size_once_stored;
use crate::tuning;
use imbl::OrdMap;
use raft::eraftpb::{Entry, HardState};
use std::sync::Arc;

/// In-memory buffer of changes that are waiting for the next store transaction. It holds new raft log entries, and the
/// state machine's writes from applied entries.
#[derive(Default)]
pub(in crate::storage) struct WriteBuffer {
    /// Buffered log entries. They directly follow the last entry in the store's `log` table.
    pub(in crate::storage) entries: Vec<Entry>,
    /// Blobs that hold the data of the large log entries in this buffer. No table row refers to these blobs yet, but
    /// journal records do, so their space must stay allocated.
    pub(in crate::storage) held_blobs: Vec<BlobRef>,
    /// The latest raft hard state (term, vote and commit index) that is waiting to be written to the store.
    pub(in crate::storage) hard_state: Option<HardState>,
    /// The state machine's writes from applied log entries, in order.
    pub(in crate::storage) writes: Vec<StoreWrite>,
    /// The state machine's metadata, such as the applied index, after all the buffered writes have been applied.
    pub(in crate::storage) state: Option<StateMeta>,
    /// The key versions that the buffered writes create, indexed by revision. Reads use this map to find values that
    /// are not in the store yet.
    pub(in crate::storage) versions: OrdMap<KvRevision, KvRecord>,
    /// Total size in bytes of the buffered entries, keys and values.
    pub(in crate::storage) bytes: usize,
    /// Size in bytes that the buffered key versions will have in the store. The store-wide total from
    /// [`Storage::kv_bytes`](crate::storage::Storage::kv_bytes) already includes these bytes.
    pub(in crate::storage) kv_bytes: u64,
    /// Whether any buffered write removes a key version. If so, the buffer must be flushed, because the amount of freed
    /// space is known only once a store transaction has removed the row.
    has_removals: bool,
    /// Cached read-only snapshot of the `kv` table, which shows the table as the last store transaction left it. The
    /// field is `None` after each transaction, until the next read opens a new snapshot.
    pub(in crate::storage) table_view: Option<Arc<KvTableSnapshot>>,
}

impl WriteBuffer {
    pub(in crate::storage) fn has_room_for(&self, entries: &[Entry]) -> bool {
        let bytes = entries.iter().map(|entry| entry.data.len()).sum::<usize>();
        self.entries.len() + entries.len() <= tuning::write_buffer_entries()
            && self.bytes + bytes <= tuning::write_buffer_bytes()
    }

    /// Buffers `entries` and the accompanying hard state.
    pub(in crate::storage) fn append(&mut self, entries: &[Entry], hard_state: &HardState) {
        if cfg!(simulated)
            && let (Some(last), Some(next)) = (self.entries.last(), entries.first())
        {
            assert_eq!(
                next.index,
                last.index + 1,
                "buffered log entries must be consecutive"
            );
        }
        self.bytes += entries.iter().map(|entry| entry.data.len()).sum::<usize>();
        self.entries.extend_from_slice(entries);
        self.hard_state = Some(hard_state.clone());
        assert!(
            !cfg!(simulated) || self.is_within_limits(),
            "log entries must not overfill the write buffer"
        );
    }

    /// Returns whether the number of entries, and the size of entries, keys and values, respect their limits.
    fn is_within_limits(&self) -> bool {
        self.entries.len() <= tuning::write_buffer_entries()
            && self.bytes <= tuning::write_buffer_bytes()
    }

    /// Returns whether the buffer may stay as it is after a batch of entries has been applied.
    pub(in crate::storage) fn may_wait(&self) -> bool {
        let is_removal = |write: &StoreWrite| matches!(write, StoreWrite::KvGone(_));
        self.is_within_limits()
            && self.writes.len() <= tuning::write_buffer_entries()
            && !self.writes.iter().any(is_removal)
    }

    /// Returns whether the size and the index of versions match the buffered entries and writes.
    pub(in crate::storage) fn matches_recount(&self) -> bool {
        let mut bytes: usize = self.entries.iter().map(|entry| entry.data.len()).sum();
        for write in &self.writes {
            match write {
                StoreWrite::Kv(_, version) => bytes += version.key.len() + version.value.len(),
                StoreWrite::KvGone(at) if self.versions.contains_key(at) => return false,
                _ => {}
            }
        }
        self.bytes == bytes
    }

    /// Adds `writes`, the changes from one applied log entry, to the buffer. Returns the stored size of their key
    /// versions.
    pub(in crate::storage) fn add_writes(&mut self, writes: &[StoreWrite]) -> u64 {
        let before = self.kv_bytes;
        for write in writes {
            match write {
                StoreWrite::Kv(at, version) => {
                    self.bytes += version.key.len() + version.value.len();
                    self.kv_bytes += size_once_stored(version);
                    self.versions.insert(*at, version.clone());
                }
                StoreWrite::KvGone(at) => {
                    self.versions.remove(at);
                    self.has_removals = true;
                }
                StoreWrite::User(..)
                | StoreWrite::Role(..)
                | StoreWrite::Lease(..)
                | StoreWrite::Member(..)
                | StoreWrite::V2(_)
                | StoreWrite::Token(..) => {}
            }
        }
        self.writes.extend_from_slice(writes);
        self.kv_bytes - before
    }

    /// Drops the cached read-only snapshot of the `kv` table, so that the next read opens a new snapshot. Call this
    /// after defragmentation has replaced the store's file.
    pub(in crate::storage) fn reset_table_view(&mut self) {
        self.table_view = None;
    }

    /// Returns whether the write buffer can accept more data. If it cannot, it must be flushed to the store.
    pub(in crate::storage) fn has_room(&self) -> bool {
        let count = self.entries.len().max(self.writes.len());
        count < tuning::write_buffer_entries()
            && self.bytes < tuning::write_buffer_bytes()
            && !self.has_removals
    }
}
