//! Writing without a transaction of the store: the journal makes entries durable, and what they did waits in memory until
//! the next transaction takes it.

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
    /// Makes entries and the hard state durable once the disk's barrier has been awaited, as a [`Durability::Journaled`]
    /// transaction does, but leaves them to the next transaction to store. Until then [`Storage::entries`] does not know
    /// them. `None`, and nothing is done, where it takes a transaction: the journal is full, or too much waits already.
    ///
    /// # Errors
    /// [`StorageError::Failed`] when the disk fails: whether they are journaled is then unknown.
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

    /// Entries as the journal takes them, and what they refer to beside it, which is durable.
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

    /// Takes what applying an entry wrote, for readers at once and for the next transaction. To be followed by
    /// [`Storage::applied`] before that begins.
    pub(crate) fn wrote(&self, writes: &[Write]) {
        let bytes = self.shared.ahead().wrote(writes);
        self.shared.kept.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Takes the index up to which entries have been applied, with all else that is small, and the hard state that lets them be.
    /// Where much waits, it is stored now: true then.
    ///
    /// # Errors
    /// [`StorageError::Failed`] when the disk fails.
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

    /// Stores what waits for a transaction.
    ///
    /// # Errors
    /// [`StorageError::Failed`] when the disk fails.
    pub(crate) fn store_ahead(&self) -> Result<(), StorageError> {
        self.begin(Durability::Deferred)?.commit().map(drop)
    }

    /// For a planted bug: syncs the applied index with the revision of the last transaction, and leaves the writes since then waiting.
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

    /// Values as of now.
    ///
    /// # Errors
    /// [`StorageError::Failed`] when the disk fails.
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
