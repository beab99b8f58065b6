//! The commit register: a small durable value in a file next to the store. It holds facts that the store cannot verify
//! by itself, such as its number of commits.
//!
//! The file has two slots, each with one copy of the value. They are written alternately, each only after the sync of
//! the other has completed, so a crash can tear at most one. The caller defines the contents of a slot, including its
//! checksum.

pub(super) mod file;

#[cfg(simulated)]
use super::sim_disk::SimDisk;
use super::slot::CommitRegisterSlot;
use file::RealDatabaseCommitCounterFile;
use std::io;

/// Handle to the commit counter file: a small file that records how many database transactions the store has made
/// durable. A member whose store has fewer transactions knows that it has lost data.
///
/// The file holds two copies of the count. Writes alternate between them, so a crash can damage at most one.
///
/// The handle is valid until the member stops or crashes.
#[derive(Debug)]
pub struct DatabaseCommitCounterFileHandle(pub(super) DatabaseCommitCounterFileBackend);

#[derive(Debug)]
pub(super) enum DatabaseCommitCounterFileBackend {
    File(RealDatabaseCommitCounterFile),
    #[cfg(simulated)]
    Simulated {
        disk: SimDisk,
        epoch: u64,
    },
}

impl DatabaseCommitCounterFileHandle {
    /// Reads the file that counts the store's database commits, and returns both copies of the count. Returns `None` if
    /// the file has never been created. If the file is too short, the missing bytes are read as zeros.
    ///
    /// # Errors
    /// Returns an I/O error that names the file.
    pub fn read(&self) -> io::Result<Option<[CommitRegisterSlot; 2]>> {
        match &self.0 {
            DatabaseCommitCounterFileBackend::File(file) => file.read(),
            #[cfg(simulated)]
            DatabaseCommitCounterFileBackend::Simulated { disk, epoch } => {
                disk.read_register(*epoch)
            }
        }
    }

    /// Replaces the file that counts the store's database commits. The file holds two copies of the count, and both are
    /// set to `content`. The replacement is atomic and durable. Call this once each time the member starts, before the
    /// first call of [`DatabaseCommitCounterFileHandle::set`].
    ///
    /// # Errors
    /// Returns an I/O error that names the file.
    pub fn replace(&self, content: CommitRegisterSlot) -> io::Result<()> {
        match &self.0 {
            DatabaseCommitCounterFileBackend::File(file) => file.replace(content),
            #[cfg(simulated)]
            DatabaseCommitCounterFileBackend::Simulated { disk, epoch } => {
                disk.replace_register(*epoch, content)
            }
        }
    }

    /// Writes `content` to the file that counts the store's database commits, and syncs the file in the background.
    ///
    /// If an earlier sync is still in progress, `content` is queued and written later. The queue holds only one value.
    /// If a value is already queued, `content` replaces it, and the replaced value is never written.
    ///
    /// # Errors
    /// Returns an error if this write or the sync of an earlier write failed.
    pub fn set(&self, content: CommitRegisterSlot) -> io::Result<()> {
        match &self.0 {
            DatabaseCommitCounterFileBackend::File(file) => file.set(content),
            #[cfg(simulated)]
            DatabaseCommitCounterFileBackend::Simulated { disk, epoch } => {
                disk.set_register(*epoch, content)
            }
        }
    }
}
