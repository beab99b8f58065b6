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
use file::CommitRegisterFile;
use std::io;

/// A small file next to the store that holds the commit counter. The value is kept in two copies (slots) that are
/// written alternately, so that a crash can tear at most one. The handle is valid until the member stops or crashes.
#[derive(Debug)]
pub struct CommitRegister(pub(super) RealOrSimulatedCommitRegister);

#[derive(Debug)]
pub(super) enum RealOrSimulatedCommitRegister {
    File(CommitRegisterFile),
    #[cfg(simulated)]
    Simulated {
        disk: SimDisk,
        epoch: u64,
    },
}

impl CommitRegister {
    /// Reads both copies (slots) of the stored value, or returns `None` if the file has never been created. A short
    /// file is padded with zeros.
    ///
    /// # Errors
    /// Returns an I/O error that names the file.
    pub fn read(&self) -> io::Result<Option<[CommitRegisterSlot; 2]>> {
        match &self.0 {
            RealOrSimulatedCommitRegister::File(file) => file.read(),
            #[cfg(simulated)]
            RealOrSimulatedCommitRegister::Simulated { disk, epoch } => disk.read_register(*epoch),
        }
    }

    /// Atomically and durably sets both copies (slots) of the stored value to `content`. Call this once each time the
    /// member starts, before the first [`CommitRegister::set`].
    ///
    /// # Errors
    /// Returns an I/O error that names the file.
    pub fn replace(&self, content: CommitRegisterSlot) -> io::Result<()> {
        match &self.0 {
            RealOrSimulatedCommitRegister::File(file) => file.replace(content),
            #[cfg(simulated)]
            RealOrSimulatedCommitRegister::Simulated { disk, epoch } => {
                disk.replace_register(*epoch, content)
            }
        }
    }

    /// Writes `content` and syncs it in the background. While an earlier sync is in progress, `content` is queued
    /// instead. It replaces any value that is already queued, and that value is never written.
    ///
    /// # Errors
    /// Returns an error if this write or the sync of an earlier write failed.
    pub fn set(&self, content: CommitRegisterSlot) -> io::Result<()> {
        match &self.0 {
            RealOrSimulatedCommitRegister::File(file) => file.set(content),
            #[cfg(simulated)]
            RealOrSimulatedCommitRegister::Simulated { disk, epoch } => {
                disk.set_register(*epoch, content)
            }
        }
    }
}
