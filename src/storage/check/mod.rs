//! The storage checker. This file checks the store of a running member in a simulation, and `offline.rs` the files of a
//! stopped member. Neither writes to a disk.

mod offline;

pub use offline::{DataDirCheckError, DataDirSummary, ReadOnlyStore, check_data_dir};

use super::blobs::split;
use super::row_checksum::{ChecksummedTable, PrintableRedbKey, verify_checksum};
use super::tables::{KV, LOG};
use super::{LoadedStore, Storage, StorageError, load};
use crate::platform::{DataFile, Disk};
use redb::{ReadableDatabase as _, ReadableTable as _, TableHandle as _};
use std::ops::Range;

const WHOLE_FILE: Range<u64> = 0..u64::MAX;

impl Storage {
    /// Reads all rows and large values, and compares them with the counts that are kept in memory. The write buffer
    /// must be empty. Returns what a restart would load.
    pub(crate) fn recount(&self) -> Result<LoadedStore, String> {
        let describe = |error| match error {
            StorageError::Corrupt { what } => what,
            other => other.to_string(),
        };
        let load = || load::load(&self.store_file().database, false);
        let (loaded, used) = self.health.guard(load).map_err(describe)?;
        self.verify_large_values().map_err(describe)?;
        self.shared.blobs.recount(used)?;
        let (counted, stored) = (self.kv_bytes(), loaded.kv_bytes);
        if counted != stored {
            return Err(format!(
                "the size of all key versions is counted as {counted} bytes, but the rows add up to {stored}"
            ));
        }
        let log = self.entries(loaded.first_index, loaded.last_index + 1, u64::MAX);
        let log = log.map_err(describe)?;
        let stored: u64 = log.iter().map(|entry| entry.data.len() as u64).sum();
        let counted = loaded.log_size.bytes();
        if counted != stored {
            return Err(format!(
                "the size of the log is loaded as {counted} bytes, but the entries add up to {stored}"
            ));
        }
        let file = self.store_file();
        let (occupied, length) = (file.occupied_bytes(), file.size_bytes());
        if !(1..=length).contains(&occupied) {
            return Err(format!(
                "member.redb is counted as {length} bytes, of which {occupied} are occupied"
            ));
        }
        Ok(loaded)
    }

    /// Reads the large values of all log entries and key versions, and verifies their checksums.
    fn verify_large_values(&self) -> Result<(), StorageError> {
        self.health.guard(|| {
            self.verify_large_values_in(LOG)?;
            self.verify_large_values_in(KV)
        })
    }

    fn verify_large_values_in<K: PrintableRedbKey>(
        &self,
        table: ChecksummedTable<K>,
    ) -> Result<(), StorageError> {
        let (file, blobs) = (self.store_file(), self.shared.blobs.reader());
        let mut value = Vec::new();
        for row in file.database.begin_read()?.open_table(table)?.iter()? {
            let (key, row) = row?;
            let key = key.value();
            let (Some(blob), _) = split(verify_checksum(table, &key, row.value())?)? else {
                continue;
            };
            value.clear();
            match blobs.read_to(blob, &mut value) {
                Err(StorageError::Corrupt { what }) => {
                    let (row, table) = (K::name(&key), table.name());
                    let what = format!("{what} (member.blobs, row {row} of table `{table}`)");
                    return Err(StorageError::corrupt(what));
                }
                read => read?,
            }
        }
        Ok(())
    }

    /// Checks that a power cut cannot lose the latest write, which has the sequence number `number`. Call this when the
    /// member begins to rely on that.
    ///
    /// # Errors
    /// Returns a description of what a power cut could lose.
    pub(crate) fn check_durable(&self, number: u64, disk: &Disk) -> Result<(), String> {
        let (journal, buffer) = (self.shared.journal(), self.shared.write_buffer());
        if number > journal.newest() {
            return Err("it is neither in the journal nor in the synced store".to_owned());
        }
        if journal.is_empty() {
            return Storage::check_synced(disk);
        }
        check_range(disk, DataFile::Journal, WHOLE_FILE)?;
        // A transaction empties the write buffer, and syncs all large values. A journal record alone syncs only its own.
        if buffer.hard_state.is_none() {
            return check_range(disk, DataFile::Blobs, WHOLE_FILE);
        }
        let mut held = buffer.held_blobs.iter();
        held.try_for_each(|blob| check_range(disk, DataFile::Blobs, blob.bytes()))
    }

    /// Checks that a power cut cannot lose any write to the store's files, as must hold after a sync of the store.
    ///
    /// # Errors
    /// Returns a description of what a power cut could lose.
    pub(crate) fn check_synced(disk: &Disk) -> Result<(), String> {
        [DataFile::Store, DataFile::Journal, DataFile::Blobs]
            .into_iter()
            .try_for_each(|file| check_range(disk, file, WHOLE_FILE))
    }
}

fn check_range(disk: &Disk, file: DataFile, bytes: Range<u64>) -> Result<(), String> {
    disk.unsynced_write(file, bytes).map_or(Ok(()), |at| {
        let file = file.name().display().to_string();
        Err(format!("the write at byte {at} of {file} is not synced"))
    })
}
