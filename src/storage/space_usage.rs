//! The sizes that a member reports as `dbSize` and `dbSizeInUse`. Operators defragment when the second is a small part
//! of the first. redb counts its pages only by reading all of them, so the size in use is estimated from counters.

use super::Storage;

/// Space in bytes that a row takes in addition to its value: its key and its offset in the page.
const ROW_OVERHEAD_BYTES: u64 = 20;

/// Space in bytes that a log entry takes in addition to its data: its row, index, term and checksum.
const ENTRY_OVERHEAD_BYTES: u64 = 32;

/// Space in bytes that is in use in a store without keys: a page each for the header, the list of tables, the metadata
/// and the members.
const EMPTY_STORE_BYTES: u64 = 4 * 4096;

/// Counts that describe what a store holds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StoreContents {
    /// Number of versions of all keys.
    pub(crate) versions: u64,
    pub(crate) log_entries: u64,
    /// Size of the data of the raft log's entries.
    pub(crate) log_bytes: u64,
}

impl Storage {
    /// Returns the size of the store and the part of it that is in use, both in bytes. As in etcd, the size leaves out
    /// the space that is reserved for growth.
    pub(crate) fn size_and_use(&self, contents: StoreContents) -> (u64, u64) {
        let keys = self.kv_bytes() + contents.versions * ROW_OVERHEAD_BYTES;
        let log = contents.log_bytes + contents.log_entries * ENTRY_OVERHEAD_BYTES;
        // The newest keys may still be in the write buffer.
        let files = self.store_file().occupied_bytes() + self.shared.blobs.size_bytes();
        let size = files.max(EMPTY_STORE_BYTES + keys);
        // The log repeats the newest keys, which is no fragmentation. A log that is larger than the keys mostly holds
        // compacted versions, and that part does not count as in use.
        (size, size.min(EMPTY_STORE_BYTES + keys + log.min(keys)))
    }
}
