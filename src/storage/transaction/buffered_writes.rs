//! Writes that need no store transaction. Log entries are made durable in the write-ahead log (journal). The entries
//! and the results of applying them then wait in the in-memory write buffer for the next transaction.

use crate::pb::gatehousepb as pb;
use crate::state::{StateMeta, StoreWrite};
use crate::storage::blobs::{BlobRef, should_journal_by_reference};
use crate::storage::entry::entry_row;
use crate::storage::reader::KvTableSnapshot;
use crate::storage::transaction::encode_raft;
use crate::storage::{CommitDurability, KvValueReader, Storage, StorageError, record};
use crate::tuning;
use bytes::Bytes;
use raft::eraftpb::{Entry, HardState};
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Storage {
    /// Appends `entries` and `hard_state` to the write-ahead log (journal), without starting a store transaction.
    /// Returns the transaction number of the new journal record.
    ///
    /// If the journal or the in-memory write buffer is full, writes nothing and returns `None`. The caller must then
    /// use a store transaction.
    ///
    /// The entries wait in the write buffer until the next transaction stores them. Until then, [`Storage::entries`]
    /// does not return them. They are durable once the caller has awaited `Disk::barrier`, which completes the sync on
    /// a simulated disk.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error. Whether the entries are in the journal is then unknown.
    pub(crate) fn journal(
        &self,
        entries: &[Entry],
        hard_state: &HardState,
    ) -> Result<Option<u64>, StorageError> {
        if self.shared.is_sync_due() {
            return Ok(None);
        }
        let (mut journal, mut buffer) = (self.shared.journal(), self.shared.write_buffer());
        if !buffer.has_room_for(entries) {
            return Ok(None);
        }
        let number = self.shared.last_commit.load(Ordering::Relaxed) + 1;
        let (encoded, held) = self.encode_for_journal(entries)?;
        let record = pb::JournalRecord {
            commit: number,
            hard_state: encode_raft(hard_state).into(),
            entries: encoded,
        };
        journal.append(&record).map_err(redb::Error::Io)?;
        buffer.append(entries, hard_state);
        buffer.held_blobs.extend(held);
        self.shared.last_commit.store(number, Ordering::Relaxed);
        Ok(Some(number))
    }

    /// Encodes `entries` for a journal record. Returns the encoded entries and a list of blob references.
    ///
    /// If the entries are small, they are encoded with their data, and the list is empty. If they are large, their data
    /// is written to the blob file, which is then synced. The encoded entries then hold references to that data, and
    /// the list holds the same references.
    fn encode_for_journal(
        &self,
        entries: &[Entry],
    ) -> Result<(Vec<Bytes>, Vec<BlobRef>), StorageError> {
        if !should_journal_by_reference(entries) {
            let encoded = entries.iter().map(record::encode_entry);
            return Ok((encoded.map(Bytes::from).collect(), Vec::new()));
        }
        assert!(
            !cfg!(simulated)
                || self.shared.blobs.unsynced_bytes() < tuning::blob_unsynced_bytes() as u64,
            "the store must be synced before the journal refers to more large values"
        );
        let mut blobs = self.shared.blobs.begin_change();
        let encoded = entries.iter().map(|entry| entry_row(entry, &mut blobs));
        let encoded = encoded.map(|row| row.map(Bytes::from));
        let encoded = encoded.collect::<Result<_, _>>()?;
        blobs.write_out(true).map_err(redb::Error::Io)?;
        Ok((encoded, blobs.into_held_refs()))
    }

    /// Adds `writes`, the changes from one applied log entry, to the in-memory write buffer. Readers that are created
    /// afterwards see these writes immediately. The next store transaction writes them to the store. Call
    /// [`Storage::buffer_applied_state`] before that transaction begins.
    pub(crate) fn buffer_writes(&self, writes: &[StoreWrite]) {
        let bytes = self.shared.write_buffer().add_writes(writes);
        self.shared.kv_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Stores the contents of the write buffer and then `writes`, the changes from one applied log entry, in one
    /// transaction without a disk sync. For many writes, this is much faster than buffering them first. `meta` is the
    /// state machine's metadata after the entry, and the commit index in `hard_state` must include the entry.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn store_writes(
        &self,
        writes: &[StoreWrite],
        meta: &StateMeta,
        hard_state: &HardState,
    ) -> Result<(), StorageError> {
        let transaction = self.begin(CommitDurability::Deferred)?;
        let mut tables = transaction.tables();
        tables.put_writes(writes)?;
        tables.put_state(meta)?;
        tables.put_hard_state(hard_state)?;
        drop(tables);
        transaction.commit().map(drop)
    }

    /// Adds the state machine's metadata `meta` and raft's `hard_state` to the in-memory write buffer. The commit index
    /// in `hard_state` must be at least the applied index in `meta`.
    ///
    /// If the buffer is then full, flushes it to the store. Returns whether the buffer was flushed.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn buffer_applied_state(
        &self,
        meta: StateMeta,
        hard_state: &HardState,
    ) -> Result<bool, StorageError> {
        let mut buffer = self.shared.write_buffer();
        buffer.state = Some(meta);
        buffer.hard_state = Some(hard_state.clone());
        let has_room = buffer.has_room();
        drop(buffer);
        if !has_room {
            self.flush_write_buffer()?;
        }
        assert!(
            !cfg!(simulated) || self.shared.write_buffer().may_wait(),
            "a full write buffer must be stored at the end of a batch"
        );
        Ok(!has_room)
    }

    /// Writes the contents of the in-memory write buffer to the store, in a transaction of their own. The transaction
    /// is committed without a disk sync.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn flush_write_buffer(&self) -> Result<(), StorageError> {
        self.begin(CommitDurability::Deferred)?.commit().map(drop)
    }

    /// Returns a reader for the current values of keys. It also sees the values that are still in the in-memory write
    /// buffer.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn reader(&self) -> Result<KvValueReader, StorageError> {
        let mut buffer = self.shared.write_buffer();
        let stored = match &buffer.table_view {
            Some(stored) => Arc::clone(stored),
            None => {
                let open = || KvTableSnapshot::open(self.store_file(), self.shared.blobs.reader());
                let stored = Arc::new(self.health.guard(open)?);
                buffer.table_view = Some(Arc::clone(&stored));
                stored
            }
        };
        assert!(
            !cfg!(simulated) || stored.reads_from(&self.store_file()),
            "a new reader must not keep a replaced database file open"
        );
        let versions = buffer.versions.clone();
        Ok(KvValueReader::new(stored, versions, self.health.clone()))
    }
}
