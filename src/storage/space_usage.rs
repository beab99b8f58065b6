//! The sizes that a member reports as `dbSize` and `dbSizeInUse`. Operators defragment when `dbSizeInUse` is much
//! smaller than `dbSize`. redb counts its pages only by reading all of them, so the size in use is estimated from
//! counters.

use super::Storage;

/// Estimated overhead of one row in a redb page, in bytes. It covers the row's key and the offset that locates the row
/// in the page.
const ROW_OVERHEAD_BYTES: u64 = 20;

/// Estimated overhead of storing one raft log entry, in bytes. It covers the table row, and the entry's index, term and
/// checksum.
const ENTRY_OVERHEAD_BYTES: u64 = 32;

/// Estimated number of bytes in use in a store that has no keys. Such a store needs four pages: one each for the file
/// header, the list of tables, the metadata and the members.
const EMPTY_STORE_BYTES: u64 = 4 * 4096;

/// Space by which the files can exceed their contents, because they grow in steps.
const SLACK_BYTES: u64 = 1 << 20;

/// The number of key versions in a store and the size of its raft log. They are used to estimate how much of the
/// store's space is in use.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StoreSpaceEstimateInputs {
    /// Number of versions of all keys.
    pub(crate) versions: u64,
    pub(crate) log_entries: u64,
    /// Total size in bytes of the data in all entries of the raft log.
    pub(crate) log_bytes: u64,
    /// The result of [`Storage::unreclaimable_bytes`] after the last defragmentation.
    pub(crate) unreclaimable_bytes: u64,
}

impl Storage {
    /// Returns the two sizes that a member reports as `dbSize` and `dbSizeInUse`, in bytes. The first is the size of
    /// the store's files. As in etcd, it excludes space that is only preallocated. The second is an estimate of how
    /// much of that size holds live data.
    pub(crate) fn size_and_use(&self, contents: StoreSpaceEstimateInputs) -> (u64, u64) {
        let keys = self.kv_bytes() + contents.versions * ROW_OVERHEAD_BYTES;
        let log = contents.log_bytes + contents.log_entries * ENTRY_OVERHEAD_BYTES;
        // The newest keys may still be in the write buffer.
        let files = self.store_file().occupied_bytes() + self.shared.blobs.size_bytes();
        let size = files.max(EMPTY_STORE_BYTES + keys);
        // The raft log holds a second copy of the newest keys. That copy is not fragmentation, so it counts as in use.
        // If the log is larger than all keys together, it mostly holds compacted versions, so the excess does not
        // count.
        let in_use = EMPTY_STORE_BYTES + keys + log.min(keys) + contents.unreclaimable_bytes;
        (size, size.min(in_use))
    }

    /// Returns the space that a defragmentation has just failed to free, mostly that of the raft log. It counts as in
    /// use from now on, because another defragmentation would not free it either.
    pub(crate) fn unreclaimable_bytes(&self, mut contents: StoreSpaceEstimateInputs) -> u64 {
        contents.unreclaimable_bytes = 0;
        let (size, in_use) = self.size_and_use(contents);
        // Any more than this is held by a running backup, and can be freed afterwards.
        let log = contents.log_bytes + contents.log_entries * ENTRY_OVERHEAD_BYTES;
        (size - in_use).min(log + in_use + SLACK_BYTES)
    }
}
