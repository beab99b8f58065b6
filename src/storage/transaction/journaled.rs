//! Writes that need no store transaction. The write-ahead log (journal) makes entries durable, and their effects wait
//! in the write buffer for the next transaction.

use crate::pb::gatehousepb as pb;
use crate::state::{Meta, Write};
use crate::storage::blobs::{BlobRef, go_by_reference};
use crate::storage::entry::entry_row;
use crate::storage::reader::Table;
use crate::storage::transaction::encode_raft;
use crate::storage::{Durability, Reader, Storage, StorageError, record};
use bytes::Bytes;
use raft::eraftpb::{Entry, HardState};
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Storage {
    /// Appends `entries` and the hard state to the journal, and buffers them for the next transaction. As with a
    /// [`Durability::Journaled`] transaction, they are durable after the disk's next barrier, but [`Storage::entries`]
    /// does not see them until they are stored.
    ///
    /// Returns the commit number. Returns `None` and does nothing if the journal or the write buffer is full, in which
    /// case the caller must use a transaction.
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
        let (mut journal, mut ahead) = (self.shared.journal(), self.shared.ahead());
        if !ahead.takes(entries) {
            return Ok(None);
        }
        let number = self.shared.newest.load(Ordering::Relaxed) + 1;
        let (encoded, held) = self.encode(entries)?;
        let record = pb::JournalRecord {
            commit: number,
            hard_state: encode_raft(hard_state).into(),
            entries: encoded,
        };
        journal.append(&record).map_err(redb::Error::Io)?;
        ahead.append(entries, hard_state);
        ahead.held.extend(held);
        self.shared.newest.store(number, Ordering::Relaxed);
        Ok(Some(number))
    }

    /// Encodes `entries` for a journal record. Also returns the blobs that they refer to, which have been synced.
    fn encode(&self, entries: &[Entry]) -> Result<(Vec<Bytes>, Vec<BlobRef>), StorageError> {
        if !go_by_reference(entries) {
            let encoded = entries.iter().map(record::encode_entry);
            return Ok((encoded.map(Bytes::from).collect(), Vec::new()));
        }
        let mut blobs = self.shared.blobs.change();
        let encoded = entries.iter().map(|entry| entry_row(entry, &mut blobs));
        let encoded = encoded.map(|row| row.map(Bytes::from));
        let encoded = encoded.collect::<Result<_, _>>()?;
        blobs.write_out(true).map_err(redb::Error::Io)?;
        Ok((encoded, blobs.hold()))
    }

    /// Buffers the writes of an applied entry. New readers see them immediately, and the next transaction stores them.
    /// Call [`Storage::applied`] before that transaction begins.
    pub(crate) fn wrote(&self, writes: &[Write]) {
        let bytes = self.shared.ahead().wrote(writes);
        self.shared.kept.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Buffers the state machine's metadata, including the applied index, and the hard state whose commit index covers
    /// it. Flushes the write buffer if it is full, and returns whether it did.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn applied(
        &self,
        meta: Option<Meta>,
        hard_state: &HardState,
    ) -> Result<bool, StorageError> {
        let mut ahead = self.shared.ahead();
        ahead.state = meta.or(ahead.state);
        ahead.hard_state = Some(hard_state.clone());
        let has_room = ahead.has_room();
        drop(ahead);
        if !has_room {
            self.store_ahead()?;
        }
        Ok(!has_room)
    }

    /// Stores the contents of the write buffer in a deferred transaction.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn store_ahead(&self) -> Result<(), StorageError> {
        self.begin(Durability::Deferred)?.commit().map(drop)
    }

    /// Planted bug: syncs the current applied index with the revision of the last transaction, and leaves the later
    /// writes in the buffer.
    pub(crate) fn sync_without_writes(&self) -> Result<u64, StorageError> {
        let mut ahead = self.shared.ahead();
        let (writes, state) = (std::mem::take(&mut ahead.writes), ahead.state);
        let first = ahead.versions.get_min().map(|(at, _)| at.main);
        if let (Some(meta), Some(first)) = (&mut ahead.state, first) {
            meta.kv_revision = first - 1;
        }
        drop(ahead);
        let number = self.begin(Durability::Synced)?.commit()?;
        self.wrote(&writes);
        self.shared.ahead().state = state;
        Ok(number)
    }

    /// Returns a reader of the current values, including buffered ones.
    ///
    /// # Errors
    /// Returns [`StorageError::Failed`] on a disk error.
    pub(crate) fn reader(&self) -> Result<Reader, StorageError> {
        let mut ahead = self.shared.ahead();
        let stored = match &ahead.stored {
            Some(stored) => Arc::clone(stored),
            None => {
                let open = || Table::open(self.opened(), self.shared.blobs.reader());
                let stored = Arc::new(self.health.guard(open)?);
                ahead.stored = Some(Arc::clone(&stored));
                stored
            }
        };
        let versions = ahead.versions.clone();
        Ok(Reader::new(stored, versions, self.health.clone()))
    }
}
