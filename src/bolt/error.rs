//! Error type of the bbolt reader.

use std::io;

/// An error from reading a bbolt file.
#[derive(Debug, thiserror::Error)]
pub enum BoltError {
    /// An I/O error occurred while the file was being read.
    #[error("cannot read the file: {0}")]
    Failed(#[from] io::Error),
    /// The file is not a bbolt database.
    #[error("the file is not a bbolt database")]
    Foreign,
    /// The file is truncated.
    #[error("the file is truncated: it has {found} bytes of the expected {expected}")]
    CutShort {
        /// Actual length of the file, in bytes.
        found: u64,
        /// Length in bytes that the file should have according to its meta page.
        expected: u64,
    },
    /// A page is invalid or inconsistent with the rest of the file.
    #[error("the file is damaged: page {page} {what}")]
    Damaged {
        /// Number of the damaged page.
        page: u64,
        /// Description of the damage, phrased to follow the words "page N" in the error message. An example is "has
        /// unsorted keys".
        what: &'static str,
    },
}
