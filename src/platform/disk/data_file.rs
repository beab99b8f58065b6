//! The names of the files that hold a member's data.

use std::path::{Path, PathBuf};

/// File name of the member's store inside the data directory.
pub const STORE_FILE: &str = "member.redb";

/// File extension of the write-ahead log (journal).
pub(super) const JOURNAL_EXTENSION: &str = "journal";

/// File extension of the blob file, which holds large values.
pub(super) const BLOBS_EXTENSION: &str = "blobs";

/// A file whose syncs make a member's writes durable.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DataFile {
    Store,
    Journal,
    Blobs,
}

impl DataFile {
    pub(crate) fn name(self) -> PathBuf {
        match self {
            DataFile::Store => STORE_FILE.into(),
            DataFile::Journal => Path::new(STORE_FILE).with_extension(JOURNAL_EXTENSION),
            DataFile::Blobs => Path::new(STORE_FILE).with_extension(BLOBS_EXTENSION),
        }
    }
}
