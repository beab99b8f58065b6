//! Error type of the bbolt reader.

use std::io;

/// An error from reading a bbolt file.
#[derive(Debug, thiserror::Error)]
pub enum BoltError {
    /// Reading from the underlying source failed.
    #[error("cannot read the file: {0}")]
    Failed(#[from] io::Error),
    /// The file is not a bbolt database.
    #[error("the file is not a bbolt database")]
    Foreign,
    /// The file is truncated.
    #[error("the file is truncated: it has {found} bytes of the expected {expected}")]
    CutShort {
        /// Actual length in bytes.
        found: u64,
        /// Length in bytes that the meta page requires.
        expected: u64,
    },
    /// A page is invalid or inconsistent with the rest of the file.
    #[error("the file is damaged: page {page} {what}")]
    Damaged {
        /// Number of the damaged page.
        page: u64,
        /// Description of the damage. The error message prints it directly after "page N".
        what: &'static str,
    },
}
