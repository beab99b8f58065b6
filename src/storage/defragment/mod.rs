//! Defragmentation, which shrinks the store's files while the member keeps writing to them.
//!
//! Deletion and compaction leave free space that only new data can reuse. [`blob_mover`] moves large values from the
//! end of the blob file into its gaps, so that the file can be truncated. [`store_copy`] copies the database into a new
//! file without free pages, using the row operations of [`table_copy`].
//!
//! 1. The member waits for a running compaction, truncates the log, and syncs the store.
//! 2. It moves values from the end of `member.blobs` into the gaps, in one small transaction per turn of the event
//!    loop. If gaps still make up an eighth of that file, because a value fitted into no gap, it does this a second
//!    time.
//! 3. A background thread verifies every row and copies it into `member.redb.new`, with a sync after every 2 MiB.
//!    Meanwhile, the store's transactions record the keys of the rows that they change. The thread copies those rows
//!    again until at most 1,000 are left, for at most 16 rounds.
//! 4. The event loop copies the rest, compares the row counts, syncs the new file and renames it to `member.redb`. If
//!    more than 1,000 rows have changed again by then, for example by a large deletion, step 3 continues instead.
//! 5. A background thread closes the old file and frees it in steps of 4 MiB, because freeing it at once would delay
//!    the journal's syncs. It then truncates `member.blobs` after the last value.
//!
//! Readers of the old file keep it open until they finish. The defragmentation fails when less than 32 MiB of the disk
//! are free, because a full disk would stop the member. It starts again if the member installs a snapshot. Step 4 can
//! be long if step 3 has used all its rounds, or if a snapshot is still arriving, whose rows are copied all at once.
//! The member then sends heartbeats as during a large deletion.

mod blob_mover;
mod store_copy;
mod table_copy;

pub(crate) use blob_mover::BlobMover;
pub(crate) use store_copy::{DefragmentedStore, ReplacedStoreFile, StoreCopy};
