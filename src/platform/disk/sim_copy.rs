//! Copies single files between simulated disks, as an operator copies them between data directories.

use super::sim_disk::{BLOBS, JOURNAL, SimDisk};

/// A file of a member's data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SimDataFile {
    /// `member.redb`
    Store,
    /// `member.journal`
    Journal,
    /// `member.commits`
    Counter,
    /// `member.blobs`
    Blobs,
}

impl SimDisk {
    /// Replaces `file` by that of the other disk `from`. Neither disk may have writes that are not durable.
    #[doc(hidden)]
    pub fn copy_file(&self, file: SimDataFile, from: &SimDisk) {
        let (mut own, other) = (self.state(), from.state());
        let (to, from) = match file {
            SimDataFile::Store => {
                own.is_store_unfinished = other.is_store_unfinished;
                (own.store, other.store)
            }
            SimDataFile::Journal => (JOURNAL, JOURNAL),
            SimDataFile::Blobs => (BLOBS, BLOBS),
            SimDataFile::Counter => return own.register.copy_from(&other.register),
        };
        let (own, other) = (&mut own.files[to], &other.files[from]);
        own.visible.clone_from(&other.durable);
        own.durable.clone_from(&other.durable);
        own.space.clone_from(&other.space);
    }
}
