//! The names of the files that hold a member's data.

use std::path::{Path, PathBuf};

/// File name of the member's store inside the data directory.
pub const STORE_FILE: &str = "member.redb";

/// File extension of the write-ahead log (journal).
pub(super) const JOURNAL_EXTENSION: &str = "journal";

/// File extension of the blob file, which holds large values.
pub(super) const BLOBS_EXTENSION: &str = "blobs";

/// File extension of the small file that counts the store's database commits. A member uses the count to detect that
/// its store has lost commits. Apart from the extension, the file has the same name as the database file.
pub(super) const REGISTER_EXTENSION: &str = "commits";

/// Whether `path` names one of the files of a member's store.
pub fn is_store_file(path: &Path) -> bool {
    let store = path.with_file_name(STORE_FILE);
    let others = [JOURNAL_EXTENSION, BLOBS_EXTENSION, REGISTER_EXTENSION];
    store.exists() && (path == store || others.iter().any(|it| path == store.with_extension(it)))
}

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
