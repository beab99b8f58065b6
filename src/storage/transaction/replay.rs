//! Replays the write-ahead log (journal) at startup, to recover what the store has lost.

use crate::pb::gatehousepb as pb;
use crate::storage::blobs::split;
use crate::storage::tables::BLOBS_KEY;
use crate::storage::{CommitDurability, Storage, StorageError, TransactionTables, load, record};
use bytes::Bytes;
use raft::eraftpb::Entry;
use std::sync::atomic::Ordering;

impl Storage {
    /// Applies the `records` of the write-ahead log (journal) to the store in one transaction, and syncs the store.
    ///
    /// The store is synced even if `records` is empty. The sync changes the journal's checksum seed, so an earlier copy
    /// of the store file no longer matches the journal and is detected.
    ///
    /// `has_witness` says whether the store has a valid reference to the blob that startup reads to detect an outdated
    /// blob file. If it is false, the reference is cleared.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if there is a gap between the store's raft log and the entries in the records.
    pub(in crate::storage) fn replay(
        &self,
        records: &[pb::JournalRecord],
        has_witness: bool,
    ) -> Result<(), StorageError> {
        let mut last_index = load::last_index(&self.store_file().database)?;
        let transaction = self.begin(CommitDurability::Synced)?;
        let mut tables = transaction.tables();
        // The store may have been written by an older server version.
        tables.put_format()?;
        if !has_witness {
            // Clear any witness left by an older server version, because its blob may no longer be in the file.
            tables.put_meta_row(BLOBS_KEY, &[])?;
        }
        for record in records {
            last_index = self.replay_one(record, &mut tables, last_index)?;
        }
        drop(tables);
        if let Some(last) = records.last() {
            // The commit counter may have recorded this number, so the store's number must not fall below it.
            self.shared
                .last_commit
                .store(last.commit, Ordering::Relaxed);
        }
        transaction.commit()?;
        Ok(())
    }

    /// Applies one journal record to the store. `last_index` is the last index of the raft log before the record is
    /// applied. Returns the last index afterwards.
    fn replay_one(
        &self,
        record: &pb::JournalRecord,
        tables: &mut TransactionTables<'_>,
        last_index: u64,
    ) -> Result<u64, StorageError> {
        tables.put_hard_state(&record::decode_hard_state(&record.hard_state)?)?;
        let entries = record
            .entries
            .iter()
            .map(|entry| self.read_journaled_entry(entry));
        let entries = entries.collect::<Result<Vec<_>, _>>()?;
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else {
            return Ok(last_index);
        };
        if first.index > last_index + 1 {
            return Err(StorageError::corrupt(format!(
                "the journal's next log entry has index {}, but the log in the store ends at index {last_index}",
                first.index
            )));
        }
        tables.append(&entries, last_index)?;
        Ok(last.index)
    }

    /// Decodes one raft log entry from a journal record. If the record holds only a reference to the entry's data,
    /// reads that data from the blob file.
    fn read_journaled_entry(&self, entry: &Bytes) -> Result<Entry, StorageError> {
        let (Some(blob), rest) = split(entry)? else {
            return record::decode_journaled_entry(entry);
        };
        let mut entry = record::decode_journaled_entry(&Bytes::copy_from_slice(rest))?;
        entry.data = self.shared.blobs.reader().read(blob)?;
        self.shared
            .blobs
            .register_entry(entry.index, &entry.data, blob);
        Ok(entry)
    }
}
