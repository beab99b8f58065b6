//! The names of the files that hold a member's data.

/// A file whose syncs make a member's writes durable.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DataFile {
    Store,
    Journal,
    Blobs,
}

impl DataFile {
    /// Returns the file's name in a data directory.
    pub(crate) fn name(self) -> &'static str {
        match self {
            DataFile::Store => "member.redb",
            DataFile::Journal => "member.journal",
            DataFile::Blobs => "member.blobs",
        }
    }
}
