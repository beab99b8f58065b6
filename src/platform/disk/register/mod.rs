//! A small durable value in a file next to the store, for facts that the store cannot verify itself, such as its commit
//! count.
//!
//! The register has two slots that are written alternately, each only after the sync of the other has completed. A
//! crash can therefore tear at most one slot. The caller defines the contents of a slot, including its checksum.

pub(super) mod file;

#[cfg(simulated)]
use super::sim_disk::SimDisk;
use super::slot::Slot;
use file::FileRegister;
use std::io;

/// A small durable value next to the store, kept in two alternately written slots. The handle is valid for one boot.
#[derive(Debug)]
pub struct Register(pub(super) RegisterMedium);

#[derive(Debug)]
pub(super) enum RegisterMedium {
    File(FileRegister),
    #[cfg(simulated)]
    Simulated {
        disk: SimDisk,
        epoch: u64,
    },
}

impl Register {
    /// Reads both slots, or returns `None` if the register has never been created. A short file is padded with zeros.
    ///
    /// # Errors
    /// Returns an I/O error that names the file.
    pub fn read(&self) -> io::Result<Option<[Slot; 2]>> {
        match &self.0 {
            RegisterMedium::File(file) => file.read(),
            #[cfg(simulated)]
            RegisterMedium::Simulated { disk, epoch } => disk.read_register(*epoch),
        }
    }

    /// Atomically and durably sets both slots to `content`. Call this once per boot, before the first
    /// [`Register::set`].
    ///
    /// # Errors
    /// Returns an I/O error that names the file.
    pub fn replace(&self, content: Slot) -> io::Result<()> {
        match &self.0 {
            RegisterMedium::File(file) => file.replace(content),
            #[cfg(simulated)]
            RegisterMedium::Simulated { disk, epoch } => disk.replace_register(*epoch, content),
        }
    }

    /// Writes `content` and syncs it in the background. While an earlier sync is in progress, only the latest content
    /// is queued, and any content that it supersedes is never written.
    ///
    /// # Errors
    /// Returns an error if this write or the sync of an earlier write failed.
    pub fn set(&self, content: Slot) -> io::Result<()> {
        match &self.0 {
            RegisterMedium::File(file) => file.set(content),
            #[cfg(simulated)]
            RegisterMedium::Simulated { disk, epoch } => disk.set_register(*epoch, content),
        }
    }
}
