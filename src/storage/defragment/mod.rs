//! Defragmentation, which shrinks the store's files while the member keeps writing to them.
//!
//! Deletion and compaction leave free space that only new data can reuse. [`blob_mover`] moves large values from the
//! end of the blob file into its gaps, so that the file can be truncated. [`store_copy`] copies the database into a new
//! file without free pages, using the row operations of [`table_copy`].

mod blob_mover;
mod store_copy;
mod table_copy;

pub(crate) use blob_mover::BlobMover;
pub(crate) use store_copy::{DefragmentedStore, ReplacedStoreFile, StoreCopy};
