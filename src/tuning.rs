//! Tuning values: the internal batch sizes, step sizes and thresholds. The server must be correct with any of them.
//!
//! Each value is a function, which returns a constant in a real build. A simulation writes little data, so it has lower
//! defaults, and its plan can set each value. The values are thread-local, because each simulation runs on one thread.
//! Their names must stay stable: they appear in stored plans.

/// Description of one tuning value.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Tunable {
    /// Name in the `[tuning]` section of a plan.
    pub name: &'static str,
    /// Lowest allowed value.
    pub min: usize,
    /// Value in a simulation whose plan does not set it.
    pub default: usize,
    /// Value in the real server, which is also the highest allowed one.
    pub real: usize,
}

/// Defines a function for each row `name = [min, default, real]`.
macro_rules! tunables {
    ($($(#[doc = $text:literal])+ $name:ident = [$min:expr, $default:expr, $real:expr],)+) => {
        /// All tuning values.
        pub const ALL: &[Tunable] =
            &[$(Tunable { name: stringify!($name), min: $min, default: $default, real: $real }),+];

        #[cfg(simulated)]
        struct Values {
            $($name: std::cell::Cell<usize>,)+
        }

        #[cfg(simulated)]
        thread_local! {
            static VALUES: Values = const { Values { $($name: std::cell::Cell::new($default),)+ } };
        }

        /// Sets a value for the simulation on this thread. Call it before any member starts.
        ///
        /// # Panics
        /// Panics if [`ALL`] has no value called `name`.
        #[cfg(simulated)]
        pub fn set(name: &str, value: usize) {
            VALUES.with(|values| match name {
                $(stringify!($name) => values.$name.set(value),)+
                _ => panic!("there is no tuning value {name}"),
            });
        }

        /// Returns a value of the simulation on this thread.
        ///
        /// # Panics
        /// Panics if [`ALL`] has no value called `name`.
        #[cfg(simulated)]
        #[must_use]
        pub fn get(name: &str) -> usize {
            match name {
                $(stringify!($name) => $name(),)+
                _ => panic!("there is no tuning value {name}"),
            }
        }

        $(
            $(#[doc = $text])+
            #[inline(always)]
            pub(crate) fn $name() -> usize {
                #[cfg(simulated)]
                return VALUES.with(|values| values.$name.get());
                #[cfg(not(simulated))]
                return $real;
            }
        )+
    };
}

tunables! {
    /// Events in one iteration of the event loop: enough that many proposals share a sync, too few to delay a tick.
    events_per_wake = [1, 512, 512],
    /// Size of the log entries in one `MsgPropose`, and in one append message.
    append_bytes = [1, 1 << 20, 1 << 20],
    /// Unacknowledged append messages from the leader to one follower.
    inflight_appends = [1, 256, 256],
    /// Size of the committed entries that are applied in one batch, so that replaying a long log does not delay ticks.
    apply_batch_bytes = [1, 1 << 20, 1 << 20],
    /// Raft messages in one frame, which is sent to a peer as one gRPC message.
    frame_messages = [1, 256, 256],
    /// Size at which a frame, or a batch of forwarded proposals, is full. A single message may exceed it.
    frame_bytes = [1, 1 << 20, 1 << 20],
    /// Traffic to a peer within one tick at which a separate connection for heartbeats is opened.
    bulk_bytes_per_tick = [1, 1 << 10, 1 << 10],
    /// Size of its entries from which an unanswered append message is repeated without them. A smaller one is repeated
    /// in full, which costs less than an extra round trip.
    large_append_bytes = [1, 512, 512],
    /// Old log entries that are removed after a batch of `n` applied entries, in addition to `2 * n`. Removing
    /// thousands at once would delay the next request.
    truncation_step_entries = [1, 250, 250],
    /// Keys from which a deletion or a read is large. Deleting this many takes a few milliseconds.
    large_deletion_keys = [1, 8, 5_000],
    /// Deleted keys from which a deletion gets its own list in the key index. A read of an old revision searches every
    /// later list, so there must be few of them.
    bulk_deletion_keys = [2, 2, 10_000],
    /// Keys in a leaf of the key index. Each change copies one leaf and the branches above it.
    tree_leaf_keys = [2, 3, 64],
    /// Children of a branch of the key index. Copying a branch updates the reference count of every child.
    tree_branch_children = [3, 4, 32],
    /// Total size of its keys above which a node of the key index is split.
    tree_key_bytes = [1, 16 << 10, 16 << 10],
    /// Permissions that a role stores in a single row. A larger role is split over several rows.
    role_row_permissions = [1, 128, 128],
    /// Size of redb's cache.
    store_cache_bytes = [64 << 10, 1 << 20, 32 << 20],
    /// Log entries in the write buffer. The buffered writes of applied entries have a separate limit of the same size.
    write_buffer_entries = [1, 512, 512],
    /// Size of the entries, keys and values in the write buffer.
    write_buffer_bytes = [1, 1 << 20, 1 << 20],
    /// Writes from which a log entry is stored at once, instead of in the write buffer.
    unbuffered_writes = [1, 16, 512],
    /// Key versions that are encoded before they are inserted. It limits the memory that a large deletion needs.
    encoded_rows = [1, 1024, 1024],
    /// Size of the journal's records at which the store is synced and the journal restarts at offset 0. It bounds the
    /// duration of that sync, during which all writes wait, the replay at startup, and the memory for unsynced changes.
    journal_bytes = [1, 3 << 20, 3 << 20],
    /// Number of the journal's records at which the store is synced.
    journal_records = [1, 8, 1 << 20],
    /// Pages of 4 KiB by which the journal grows. They are filled with zeros, so that later syncs need not update file
    /// system metadata.
    journal_growth_pages = [1, 1, 256],
    /// Alignment of the journal's sync markers in sectors of 512 bytes, so that one torn write cannot damage two.
    journal_marker_sectors = [1, 1, 8],
    /// Lowest offset of a sync marker. The next record is written at offset 0, and should not overwrite the marker.
    journal_marker_offset = [512, 3 << 10, 512 << 10],
    /// Size from which a value or log entry is stored in the blob file.
    blob_bytes = [1, 3, 1 << 10],
    /// Size of the large entries in a journal record from which the record has only references to the blob file. That
    /// costs an extra sync, but from this size on it is cheaper than writing the data to both files.
    blob_reference_bytes = [1, 200, 64 << 10],
    /// Size of a block, the unit in which free space in the blob file is tracked.
    blob_block_bytes = [4, 16, 1 << 10],
    /// Size of the buffer that combines adjacent writes to the blob file.
    blob_buffer_bytes = [1, 1 << 20, 1 << 20],
    /// Size of the stored but unapplied entries whose place in the blob file is tracked. Their data stays in memory.
    blob_tracked_bytes = [1, 16 << 20, 16 << 20],
    /// Bytes written to the blob file after which the store is synced. It bounds the work to redo after a restart.
    blob_unsynced_bytes = [1, 64 << 20, 64 << 20],
    /// Bytes by which the blob file grows at a time.
    blob_growth_bytes = [16, 4 << 10, 1 << 20],
    /// Bytes that one truncation removes from the blob file. Writes wait meanwhile.
    blob_truncation_bytes = [1 << 10, 256 << 10, 8 << 20],
    /// Key versions that one step of a compaction examines or removes. Such a step takes about a millisecond.
    compaction_step_rows = [1, 8, 500],
    /// Newly written rows that one step of a compaction makes up for. Later steps make up for the others, so that a
    /// large deletion does not cause an equally large step.
    compaction_written_rows = [1, 16, 10_000],
    /// Key versions that a compaction removes between two syncs. The store reuses freed pages only after a sync.
    compaction_sync_rows = [1, 24, 10_000],
    /// Rows that a defragmentation copies in one transaction.
    defragment_copy_rows = [1, 32, 20_000],
    /// Bytes that a defragmentation copies in one transaction, so that its sync does not hold up the journal's for long.
    defragment_copy_bytes = [1, 2 << 20, 2 << 20],
    /// Changed rows that a defragmentation leaves for the event loop, which copies them in a few milliseconds.
    defragment_final_rows = [1, 24, 1_000],
    /// Rounds in which a defragmentation copies the rows that changed during the previous round. The limit lets it
    /// finish even if rows change as fast as they are copied.
    defragment_rounds = [1, 16, 16],
    /// Rows that a defragmentation examines in one step of moving blobs.
    defragment_move_rows = [1, 8, 2_000],
    /// Size of the moved blobs at which such a step ends.
    defragment_move_bytes = [1, 1 << 20, 1 << 20],
    /// Size of the moved blobs between two syncs of the store. It keeps each sync short.
    defragment_sync_bytes = [1, 1 << 10, 4 << 20],
    /// Free disk space that a defragmentation leaves for the member's other writes. A full disk would stop the member.
    defragment_reserved_bytes = [128 << 10, 128 << 10, 32 << 20],
    /// Rows at which a batch of changes from the store is full. The batch continues to the end of its last revision.
    change_batch_rows = [1, 1000, 1000],
    /// Size of its keys and values at which a batch of changes from the store is full.
    change_batch_bytes = [1, 1 << 20, 1 << 20],
    /// Batches of changes that one periodic corruption check reads.
    corruption_check_batches = [1, 1, 256],
    /// Size of the rows that a backup reads at a time.
    backup_read_bytes = [1, 1 << 10, 1 << 20],
    /// Size of a backup's data in one response. Some clients might reject larger messages.
    backup_chunk_bytes = [1 << 10, 64 << 10, 64 << 10],
    /// Size at which a chunk of a `RangeStream` response is full.
    range_chunk_bytes = [1, 1 << 20, 1 << 20],
    /// Changes that are queued for one watch. A watch without room reads its changes from the store.
    watch_queue_changes = [1, 4, 1024],
    /// Size of the changes that are queued for the watches of one stream, once half of the member's limit is in use.
    watch_stream_bytes = [1, 2 << 10, 4 << 20],
    /// Size of the changes that are queued for all streams.
    watch_member_bytes = [1, 4 << 10, 128 << 20],
    /// Size of the changes that a stream may queue even if other streams have used up the member's limit.
    watch_reserved_bytes = [1, 1 << 8, 16 << 10],
    /// Missed changes that a watch looks up in the key index. With more, it scans the store's rows.
    watch_indexed_changes = [1, 4, 10_000],
    /// Size at which a watch response is full.
    watch_response_bytes = [1, 1 << 20, 1 << 20],
    /// Size of the queued audit records at which the writer is woken at once, instead of waiting for more.
    audit_batch_bytes = [1, 1 << 20, 1 << 20],
    /// Size of the unsynced audit records at which the file is synced at once. They take up room in the queue.
    audit_unsynced_bytes = [1, 4 << 20, 4 << 20],
    /// Keys in the first page that the mirror reads.
    mirror_first_page_keys = [1, 256, 256],
    /// Target size of the mirror's later pages.
    mirror_page_bytes = [1, 2 << 20, 2 << 20],
}
