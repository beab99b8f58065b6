//! The write-ahead log (WAL), called the journal. Log entries and hard states are appended and synced record by record,
//! so that a proposal costs one small disk write. The store receives the same data but is synced only occasionally.
//! After a crash, startup replays the journal to recover what the store has lost.
//!
//! Records are stored back to back from the start of the file. After each sync of the store, the journal starts over at
//! offset 0 and overwrites its old records. The records written between two syncs form a *generation*, which is
//! identified by the number of the transaction that synced the store. A record's checksum is valid only at its offset
//! and in its generation. The journal therefore ends at the first checksum mismatch: a torn record, a record from an
//! earlier generation, or unwritten space.
//!
//! A journal that ends too early is detected by the commit counter, a separate file that holds the number of durable
//! transactions. A journal that does not belong to the store is detected by the store's metadata and by a marker in the
//! journal file (`mark.rs`).

mod mark;
mod record;
mod write_buffer;

pub(super) use write_buffer::WriteBuffer;

use super::StorageError;
use super::load::DatabaseCommitAndSyncPosition;
use crate::pb::gatehousepb as pb;
use crate::tuning;
use mark::MARK_BYTES;
use prost::Message as _;
use record::{COMMIT_TAG, HEADER_BYTES, RECORD_BYTES_MAX, checksum, record_at, seed};
use redb::StorageBackend;
use std::io;

/// Size limit of the write-ahead log (journal) in Gatehouse releases before 0.5, in bytes. Today's limit is lower, but
/// the larger journal files of those releases must remain readable.
const EARLIER_BYTES_BETWEEN_STORE_SYNCS: u64 = 16 << 20;

/// The piece in which new space is filled. Linux caches a larger write as one unit, and would go through all of that
/// unit for each small record that is written into it.
static ZEROS: [u8; 4 << 10] = [0; 4 << 10];

/// Maximum number of bytes that startup checksums while it searches the write-ahead log (journal) for valid records
/// after a damaged one.
///
/// A client's value could imitate the headers of many long records. Checking all of them could keep the member from
/// starting.
///
/// Stopping early is safe. A separate file counts the durable transactions, so the member still notices missing
/// records.
const SEARCHED_BYTES_MAX: usize = 1 << 30;

/// Maximum size in bytes of a journal file. No valid journal is larger. Startup rejects a larger file, because it has
/// to read the whole file into memory. The last term is one step of growth.
const BYTES_MAX: u64 = EARLIER_BYTES_BETWEEN_STORE_SYNCS + RECORD_BYTES_MAX as u64 + (1 << 20);

#[derive(Debug)]
pub(super) struct Journal {
    file: Box<dyn StorageBackend>,
    store_id: u64,
    /// Seed for the checksums of the journal's records. After each sync of the store, the journal restarts at offset 0
    /// with a new seed. Older records that remain in the file then fail their checksums.
    seed: u64,
    /// Offset in the journal file at which the existing records end. The next record is written there.
    end: u64,
    /// Number of records written since the journal last restarted at offset 0, which it does after each sync of the
    /// store.
    records: u64,
    /// Sequence number of the store transaction in the journal's newest record. If the journal has no record yet, this
    /// is the number of the transaction that last synced the store.
    newest: u64,
    /// Offset of the latest sync marker in the journal file. A sync marker holds the store's id, and is written before
    /// each sync of the store. The sync invalidates all records, so only the marker then shows which store the journal
    /// belongs to.
    marked_at: Option<u64>,
    /// Offsets of the markers, found at the start, of a sync that the store lacks.
    interrupted: Vec<u64>,
    /// Whether the write-ahead log (journal) was still unused at startup. An unused journal has no records. It holds at
    /// most the marker that was written when the store was created.
    is_blank: bool,
    /// Length of the journal file in bytes.
    len: u64,
    buffer: Vec<u8>,
}

impl Journal {
    /// Opens the journal file. `position` holds the store's id and the number of the store's latest transaction.
    ///
    /// Returns the journal, together with the records whose data the store does not contain yet. The records are in the
    /// order in which they were written.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if valid records follow a damaged one, [`StorageError::OtherJournal`] if the
    /// journal does not match the store, and [`StorageError::Failed`] on a disk error.
    pub(super) fn open(
        file: Box<dyn StorageBackend>,
        position: DatabaseCommitAndSyncPosition,
    ) -> Result<(Journal, Vec<pb::JournalRecord>), StorageError> {
        let len = file.len().map_err(redb::Error::from)?;
        if len > BYTES_MAX {
            let what = format!(
                "the journal file is {len} bytes long, which exceeds the maximum size of a valid journal"
            );
            return Err(StorageError::corrupt(what));
        }
        let mut bytes = vec![0; usize::try_from(len).unwrap_or(usize::MAX)];
        file.read(0, &mut bytes).map_err(redb::Error::from)?;
        let mut journal = Journal {
            file,
            store_id: position.store_id,
            seed: 0,
            end: 0,
            records: 0,
            newest: 0,
            marked_at: None,
            interrupted: Vec::new(),
            is_blank: false,
            len,
            buffer: Vec::new(),
        };
        let marks = mark::find(&bytes);
        let has_record = bytes.iter().take(HEADER_BYTES).any(|byte| *byte != 0);
        journal.is_blank = !has_record && marks.iter().all(|mark| mark.generation <= 1);
        journal.restart_after_store_sync(position.generation);
        let own = (position.store_id, position.generation);
        let own = marks
            .iter()
            .find(|mark| (mark.store_id, mark.generation) == own);
        journal.marked_at = own.map(|mark| mark.at);
        let mut records = Vec::new();
        while let Some((record, next)) = record_at(journal.seed, &bytes, journal.end) {
            journal.end = next;
            journal.records += 1;
            journal.newest = record.commit;
            records.push(record);
        }
        if journal.has_records_after_end(&bytes) {
            return Err(StorageError::corrupt(format!(
                "the journal is damaged at byte {}, and valid records follow (member.journal)",
                journal.end
            )));
        }
        let has_generation = journal.records > 0 || own.is_some();
        let is_newer = journal.records == 0 && mark::is_newer_than_store(&marks, position, &bytes)
            || mark::announce_two_later_syncs(&marks, position);
        if !position.accepts_journal(has_generation, journal.newest) || is_newer {
            let how = mark::describe_mismatch(&bytes, &marks, position);
            return Err(StorageError::OtherJournal { how });
        }
        let later = marks.iter().filter(|mark| {
            mark.store_id == position.store_id && mark.generation > position.generation
        });
        journal.interrupted = later.map(|mark| mark.at).collect();
        // A cleanly closed store already contains its transactions, even the unsynced ones.
        records.retain(|record| record.commit > position.commit);
        Ok((journal, records))
    }

    /// Erases the marker of a sync that a power cut has prevented, unless the marker at `next` will overwrite it. Two
    /// such markers would look like those of a newer journal.
    fn erase_interrupted_marker(&mut self, next: u64) -> io::Result<()> {
        for at in std::mem::take(&mut self.interrupted) {
            if at >= self.end && at != next {
                self.file.write(at, &[0; MARK_BYTES])?;
                self.file.sync_data()?;
            }
        }
        Ok(())
    }

    /// Restarts the journal at offset 0, and invalidates all records that it holds. Call this after transaction number
    /// `commit` has synced the store, because the store then contains the data of those records.
    pub(super) fn restart_after_store_sync(&mut self, commit: u64) {
        self.seed = seed(self.store_id, commit);
        (self.end, self.records, self.newest) = (0, 0, commit);
    }

    /// Writes a sync marker to the journal file, and syncs that file. Call this just before transaction number `commit`
    /// syncs the store.
    ///
    /// The marker holds the store's id and `commit`. At startup, the member uses the marker to check that the journal
    /// belongs to the store.
    ///
    /// # Errors
    /// Returns an I/O error if the write or the sync fails. The marker may or may not be on disk then.
    pub(super) fn write_sync_marker(&mut self, commit: u64) -> io::Result<()> {
        self.write_mark_after(self.end, commit)
    }

    fn write_mark_after(&mut self, end: u64, generation: u64) -> io::Result<()> {
        let at = mark::next_offset(end, self.marked_at);
        assert!(at >= self.end, "a sync marker must not overwrite a record");
        assert!(
            self.marked_at != Some(at),
            "a sync marker must not overwrite the previous one"
        );
        self.erase_interrupted_marker(at)?;
        self.grow_to(at + MARK_BYTES as u64)?;
        assert!(
            at + MARK_BYTES as u64 <= self.len,
            "a sync marker must lie in preallocated space"
        );
        self.file
            .write(at, &mark::encode(self.store_id, generation))?;
        self.file.sync_data()?;
        self.marked_at = Some(at);
        Ok(())
    }

    /// Returns the transaction number of the journal's newest record. If the journal has no record yet, returns the
    /// number of the transaction that last synced the store.
    pub(super) fn newest(&self) -> u64 {
        self.newest
    }

    /// Returns whether no record has been written since the store was last synced.
    pub(super) fn is_empty(&self) -> bool {
        self.records == 0
    }

    /// Returns whether the journal has reached its maximum size or its maximum number of records. The caller should
    /// then sync the store, after which the journal restarts empty.
    pub(super) fn is_full(&self) -> bool {
        self.end >= tuning::journal_bytes() as u64
            || self.records >= tuning::journal_records() as u64
    }

    /// Appends `record` to the journal file, and syncs the file to disk.
    ///
    /// # Errors
    /// Returns an I/O error if the write or the sync fails. The record may or may not be on disk then.
    pub(super) fn append(&mut self, record: &pb::JournalRecord) -> io::Result<()> {
        assert!(
            record.commit > self.newest,
            "journal records must have ascending transaction numbers"
        );
        assert!(
            !cfg!(simulated)
                || self.end < tuning::journal_bytes() as u64
                    && self.records < tuning::journal_records() as u64,
            "the store must be synced before a full journal gets another record"
        );
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.resize(HEADER_BYTES, 0);
        record
            .encode(&mut buffer)
            .expect("encoding into a Vec cannot fail");
        let body = buffer.len() - HEADER_BYTES;
        let checksum = checksum(self.seed, self.end, &buffer[HEADER_BYTES..]);
        let length =
            u32::try_from(body).map_err(|_| io::Error::other("the journal record is too long"))?;
        buffer[..4].copy_from_slice(&length.to_be_bytes());
        buffer[4..HEADER_BYTES].copy_from_slice(&checksum.to_be_bytes());
        let end = self.end + buffer.len() as u64;
        if self.records == 0 && self.marked_at.is_some_and(|at| at < end) {
            // This record would overwrite the mark, and a torn write would lose both. Write the mark again beyond the
            // record first.
            self.write_mark_after(end, self.newest)?;
        }
        self.grow_to(end)?;
        assert!(end <= self.len, "a record must lie in preallocated space");
        assert!(
            !cfg!(simulated) || self.records > 0 || self.marked_at >= Some(end),
            "the first record of a generation must leave its marker intact"
        );
        self.file.write(self.end, &buffer)?;
        self.file.sync_data()?;
        self.end = end;
        self.records += 1;
        self.newest = record.commit;
        self.buffer = buffer;
        Ok(())
    }

    fn grow_to(&mut self, end: u64) -> io::Result<()> {
        while self.len < end {
            let len = self.len + (tuning::journal_growth_pages() * ZEROS.len()) as u64;
            self.file.set_len(len)?;
            for offset in (self.len..len).step_by(ZEROS.len()) {
                self.file.write(offset, &ZEROS)?;
            }
            self.len = len;
        }
        Ok(())
    }

    /// Returns whether the journal file has a valid record somewhere after the first invalid record.
    ///
    /// Such a record proves that the file is corrupt. Each record is written only after the previous one is durable, so
    /// a crash can damage only the last record.
    fn has_records_after_end(&self, bytes: &[u8]) -> bool {
        let end = usize::try_from(self.end).unwrap_or(usize::MAX);
        // Checking the first byte of the message avoids nearly all checksum computations.
        let has_tag = |at: &usize| bytes[at + HEADER_BYTES] == COMMIT_TAG;
        let offsets = end + 1..bytes.len().saturating_sub(HEADER_BYTES);
        let mut left = SEARCHED_BYTES_MAX;
        for at in offsets.filter(has_tag) {
            let rest = bytes.len() - at - HEADER_BYTES;
            let length = bytes[at..].first_chunk().copied().map(u32::from_be_bytes);
            let length = length.and_then(|length| usize::try_from(length).ok());
            let Some(length) = length.filter(|length| *length <= rest) else {
                continue;
            };
            if length > left {
                return false;
            }
            left -= length;
            if record_at(self.seed, bytes, at as u64).is_some() {
                return true;
            }
        }
        false
    }

    /// Returns whether the write-ahead log (journal) was still unused at startup. An unused journal has no records. It
    /// holds at most the marker that was written when the store was created.
    pub(super) fn is_blank(&self) -> bool {
        self.is_blank
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use redb::backends::InMemoryBackend;

    #[test]
    fn two_interrupted_syncs_do_not_make_the_journal_newer_than_its_store() {
        let position = DatabaseCommitAndSyncPosition {
            store_id: 7,
            commit: 5,
            generation: 5,
            journaled: 5,
            last_synced_blob: None,
        };
        let file = InMemoryBackend::new();
        file.set_len(1 << 20).unwrap();
        file.write(mark::next_offset(0, None), &mark::encode(7, 5))
            .unwrap();
        file.write(mark::next_offset(800 << 10, None), &mark::encode(7, 9))
            .unwrap();
        let (mut journal, _) = Journal::open(Box::new(file), position).unwrap();
        journal.write_sync_marker(6).unwrap();
        assert!(Journal::open(journal.file, position).is_ok());
    }
}
