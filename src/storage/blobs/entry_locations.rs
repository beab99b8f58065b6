//! Tracks log entries whose data is both in the blob file and in memory. When an entry is applied, the values that it
//! writes are slices of the entry's buffer. A value's offset in the blob file can therefore be computed from its memory
//! address.

use super::{BlobAllocator, BlobRef};
use crate::tuning;
use bytes::Bytes;
use std::collections::BTreeMap;

/// A map from the in-memory data of unapplied log entries to the location of that data in the blob file.
///
/// The value of a put is a slice of its log entry, so its memory address identifies the entry. When the put is applied,
/// the stored value can thus point into the entry's blob instead of being written again.
#[derive(Debug, Default)]
pub(super) struct LogEntryBlobOffsets {
    /// The tracked log entries. The map key is the memory address of an entry's data. Each map value holds a clone of
    /// the entry's `Bytes`, which keeps that memory from being reused. The address ranges of two entries therefore
    /// never overlap.
    entries: BTreeMap<usize, LogEntryInBlobFile>,
}

#[derive(Debug)]
struct LogEntryInBlobFile {
    bytes: Bytes,
    blob: BlobRef,
    index: u64,
}

impl LogEntryBlobOffsets {
    /// Records that the data of the log entry at `index` is stored in the blob file at `blob`. `bytes` is the in-memory
    /// copy of that data.
    pub(super) fn add(&mut self, index: u64, bytes: &Bytes, blob: BlobRef) {
        let source = LogEntryInBlobFile {
            bytes: bytes.clone(),
            blob,
            index,
        };
        self.entries.insert(bytes.as_ptr() as usize, source);
    }

    /// Returns the offset at which the bytes of `slice` are stored in the blob file. The lookup uses the memory address
    /// of `slice`. Returns `None` unless that address lies inside the data of a log entry that this map tracks.
    pub(super) fn find(&self, slice: &Bytes) -> Option<u64> {
        let address = slice.as_ptr() as usize;
        let (start, source) = self.entries.range(..=address).next_back()?;
        let within = address - start;
        let fits = within + slice.len() <= source.bytes.len();
        fits.then_some(source.blob.offset + within as u64)
    }

    /// Stops tracking the log entries up to and including index `applied`, because their writes are in the store.
    ///
    /// If the tracked entries take too many bytes, stops tracking the unapplied ones too, to limit
    /// memory use.
    pub(super) fn release_applied(&mut self, applied: u64) {
        let too_many = self.bytes() > tuning::blob_tracked_bytes();
        self.entries
            .retain(|_, source| source.index > applied && !too_many);
    }

    /// Stops tracking the entries whose space is free. Such an entry was removed from the log, but its proposal may be
    /// appended again from the same memory.
    pub(super) fn release_freed(&mut self, space: &BlobAllocator) {
        self.entries.retain(|_, source| space.holds(source.blob));
    }

    /// Checks the tracked entries after a transaction, which has stored the applied index `applied`, if any.
    pub(super) fn check(&self, applied: Option<u64>, space: &BlobAllocator) {
        assert!(
            self.entries.values().all(|it| space.holds(it.blob)),
            "a value must not be able to refer to free space"
        );
        assert!(
            applied.is_none_or(|applied| self.entries.values().all(|it| it.index > applied)
                && self.bytes() <= tuning::blob_tracked_bytes()),
            "only a limited amount of unapplied entries may stay in memory"
        );
    }

    fn bytes(&self) -> usize {
        self.entries.values().map(|source| source.bytes.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_offset_is_known_only_for_data_of_unapplied_log_entries() {
        let mut sources = LogEntryBlobOffsets::default();
        let entry = Bytes::from(vec![1; 100]);
        let blob = BlobRef::new(1_000, &entry).unwrap();
        sources.add(3, &entry, blob);
        assert_eq!(sources.find(&entry.slice(20..60)), Some(1_020));
        assert_eq!(sources.find(&entry), Some(1_000));
        assert_eq!(sources.find(&Bytes::from(vec![1; 40])), None);
        sources.release_applied(2);
        assert!(sources.find(&entry).is_some());
        sources.release_applied(3);
        assert_eq!((sources.find(&entry), sources.bytes()), (None, 0));
    }
}
