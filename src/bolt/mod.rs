//! Reader and sequential writer for files of bbolt, etcd's database. This module knows neither what etcd stores in such
//! a file nor the rest of the server.
//!
//! A file is a sequence of equally sized pages, numbered from 0. Pages 0 and 1 are [`meta`] pages. The newer one is in
//! effect and points to the root of the tree of buckets. A tree consists of branch pages, which point to child pages,
//! and leaf pages, which hold sorted keys and values. A page that is too long continues in the following (overflow)
//! pages. The value of a bucket is the number of its root page or, for a small bucket, that page inline. Numbers are
//! little-endian.
//!
//! The input may be corrupt or forged. The reader therefore checks the bounds of every number before use, and visits no
//! more pages than the file has.

mod cursor;
mod database;
mod error;
mod meta;
mod page;
mod tree;

#[cfg(test)]
mod tests;

pub use cursor::{BoltRow, BoltValue, BucketCursor};
pub use database::{BoltDatabase, BucketLocation};
pub use error::BoltError;
pub use tree::{PageWriter, TreeBuilder};
