//! The disk that holds a member's store: real files or a simulated disk.

#[cfg(simulated)]
mod activity;
mod append_file;
mod backend;
#[cfg(simulated)]
mod batch;
#[cfg(simulated)]
mod content;
mod data_file;
mod file;
#[cfg(simulated)]
mod injected_errors;
mod inspection;
#[cfg(simulated)]
mod interrupted_creation;
mod overlay;
mod register;
mod replaced_file;
#[cfg(simulated)]
mod sim_copy;
#[cfg(simulated)]
mod sim_disk;
#[cfg(simulated)]
mod sim_faults;
#[cfg(simulated)]
mod sim_file;
#[cfg(simulated)]
mod sim_register;
mod slot;
#[cfg(simulated)]
mod space;

#[cfg(simulated)]
pub use activity::DiskActivity;
pub(crate) use append_file::AppendFile;
pub use backend::DiskFile;
pub(crate) use data_file::DataFile;
use data_file::{BLOBS_EXTENSION, JOURNAL_EXTENSION, REGISTER_EXTENSION};
pub use data_file::{STORE_FILE, is_store_file};
pub use file::REPLACE;
#[cfg(simulated)]
pub use injected_errors::DiskOperation;
pub(crate) use overlay::OverlayFile;
pub use register::DatabaseCommitCounterFileHandle;
pub(crate) use replaced_file::ReplacedFileSpace;
#[cfg(simulated)]
pub use sim_copy::SimDataFile;
#[cfg(simulated)]
pub use sim_disk::{DiskCounters, SimDisk};
pub use slot::{CommitRegisterSlot, REGISTER_BYTES};

use super::random_u64;
use register::file::RealDatabaseCommitCounterFile;
#[cfg(simulated)]
use sim_file::SimFile;
use std::fmt;
use std::io;
use std::path::PathBuf;

/// The disk of one member. Clones refer to the same disk.
#[derive(Clone, Debug)]
pub struct Disk(RealOrSimulatedDisk);

#[derive(Clone, Debug)]
enum RealOrSimulatedDisk {
    File(PathBuf),
    #[cfg(simulated)]
    Simulated(SimDisk),
}

impl fmt::Display for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            RealOrSimulatedDisk::File(path) => path.display().fmt(f),
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(_) => f.write_str("simulated disk"),
        }
    }
}

impl Disk {
    /// Creates a disk whose database is the file at `path`. The file and any missing directories are created on first
    /// open.
    pub fn file(path: PathBuf) -> Disk {
        Disk(RealOrSimulatedDisk::File(path))
    }

    /// Creates a disk backed by a [`SimDisk`].
    #[cfg(simulated)]
    pub fn simulated(disk: SimDisk) -> Disk {
        Disk(RealOrSimulatedDisk::Simulated(disk))
    }

    /// Opens the database file for redb: `Database::builder().create_with_backend(disk.backend()?)`.
    ///
    /// If a power cut interrupted the creation of the database, the file is emptied so that the member can start. redb
    /// itself would reject such a file on every start.
    ///
    /// # Errors
    /// Returns an I/O error that names the file. Its kind is `ResourceBusy` if another process has the file open. Its
    /// kind is `InvalidData` if the file is empty or starts with zeros although it once held a complete database
    /// ([`Disk::mark_initialised`]).
    pub fn backend(&self) -> io::Result<DiskFile> {
        match &self.0 {
            RealOrSimulatedDisk::File(path) => Ok(DiskFile::new(file::open(path)?)),
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(disk) => {
                let backend = DiskFile::new(SimFile::store(disk));
                interrupted_creation::discard(&backend)?;
                Ok(backend)
            }
        }
    }

    /// Opens the database file like [`Disk::backend`], for a caller that will call [`Disk::mark_initialised`]. A
    /// simulated disk then discards a database that was never marked, as a real disk always does.
    pub(crate) fn member_backend(&self) -> io::Result<DiskFile> {
        let backend = self.backend()?;
        #[cfg(simulated)]
        if let RealOrSimulatedDisk::Simulated(disk) = &self.0 {
            let mut state = disk.state();
            if state.files[state.store].visible.is_empty() {
                state.is_store_unfinished = true;
            } else if state.is_store_unfinished {
                drop(state);
                redb::StorageBackend::set_len(&backend, 0)?;
            }
        }
        Ok(backend)
    }

    /// Opens the write-ahead log (journal), a file next to the database. The member appends its writes to the journal
    /// and syncs the journal. This makes the writes durable without waiting for the next sync of the database.
    ///
    /// Open the database before the journal, because the lock on the database file keeps other processes out.
    ///
    /// # Errors
    /// Returns an I/O error that names the file.
    pub fn journal(&self) -> io::Result<DiskFile> {
        match &self.0 {
            RealOrSimulatedDisk::File(path) => {
                let journal = file::open_auxiliary(&path.with_extension(JOURNAL_EXTENSION))?;
                Ok(DiskFile::new(journal))
            }
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(disk) => Ok(DiskFile::new(SimFile::journal(disk))),
        }
    }

    /// Opens the blob file, a file next to the database in which large values are stored. Open the database before this
    /// file.
    ///
    /// # Errors
    /// Returns an I/O error that names the file.
    pub fn blobs(&self) -> io::Result<DiskFile> {
        match &self.0 {
            RealOrSimulatedDisk::File(path) => {
                let blobs = file::open_auxiliary(&path.with_extension(BLOBS_EXTENSION))?;
                Ok(DiskFile::new(blobs))
            }
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(disk) => Ok(DiskFile::new(SimFile::blobs(disk))),
        }
    }

    /// Opens an empty replacement file, into which a defragmentation copies the database. Afterwards, [`Disk::replace`]
    /// makes the replacement file the new database file. If that call is not made, the file is removed by
    /// [`Disk::discard`] or at the member's next start.
    ///
    /// # Errors
    /// Returns an I/O error that names the file.
    pub fn open_replacement(&self) -> io::Result<DiskFile> {
        match &self.0 {
            RealOrSimulatedDisk::File(path) => Ok(DiskFile::new(file::open_replacement(path)?)),
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(disk) => Ok(DiskFile::new(SimFile::unnamed(disk))),
        }
    }

    /// Atomically replaces the database file with the replacement file that a defragmentation has written. The caller
    /// must have synced the replacement file. The replacement becomes durable at the next [`Disk::barrier`]. Handles
    /// that are already open can still read the old file.
    ///
    /// # Errors
    /// Returns an I/O error that names the file. After an error, it is unknown until the next start whether the old or
    /// the new file is the database.
    pub fn replace(&self) -> io::Result<()> {
        match &self.0 {
            RealOrSimulatedDisk::File(path) => file::replace(path),
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(disk) => disk.rename_newest_to_store(),
        }
    }

    /// Returns a handle with which the space of the current database file can be freed after [`Disk::replace`]. Returns
    /// `None` for a simulated disk, and if the file cannot be opened. Closing the database then frees the space at once.
    pub(crate) fn hold_space(&self) -> Option<ReplacedFileSpace> {
        match &self.0 {
            RealOrSimulatedDisk::File(path) => {
                let file = std::fs::File::options().write(true).open(path);
                file.ok().map(ReplacedFileSpace)
            }
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(_) => None,
        }
    }

    /// Removes the replacement database file that `open_replacement` created for a defragmentation.
    ///
    /// # Errors
    /// Returns an I/O error that names the file.
    pub fn discard(&self) -> io::Result<()> {
        match &self.0 {
            RealOrSimulatedDisk::File(path) => file::discard(path),
            // An unnamed simulated file is freed when its last handle is closed.
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(_) => Ok(()),
        }
    }

    /// Returns the number of bytes that can still be written to the file system that holds the database.
    ///
    /// # Errors
    /// Returns an I/O error that names the data directory.
    pub(crate) fn free_bytes(&self) -> io::Result<u64> {
        match &self.0 {
            RealOrSimulatedDisk::File(path) => file::free_bytes(path),
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(disk) => {
                Ok(disk.state().free_blocks().saturating_mul(space::BLOCK) as u64)
            }
        }
    }

    /// Returns a handle to the small file that counts the store's database commits.
    ///
    /// Open the database first. This file has no lock of its own, and relies on the database's lock to keep other
    /// processes out.
    pub fn register(&self) -> DatabaseCommitCounterFileHandle {
        DatabaseCommitCounterFileHandle(match &self.0 {
            RealOrSimulatedDisk::File(path) => register::DatabaseCommitCounterFileBackend::File(
                RealDatabaseCommitCounterFile::new(path.with_extension(REGISTER_EXTENSION)),
            ),
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(disk) => {
                register::DatabaseCommitCounterFileBackend::Simulated {
                    disk: disk.clone(),
                    epoch: disk.opened_epoch(),
                }
            }
        })
    }

    /// Generates a random id that distinguishes a new store from all others.
    pub fn generate_store_id(&self) -> u64 {
        match &self.0 {
            RealOrSimulatedDisk::File(_) => random_u64(),
            // Use the disk's own seed, so that the member's random sequence is not affected.
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(disk) => disk.generate_store_id(),
        }
    }

    /// Records that the creation of the database has finished. From then on, a database file that is empty or starts
    /// with zeros is treated as damaged rather than as new.
    ///
    /// # Errors
    /// Returns an I/O error that names the file.
    pub fn mark_initialised(&self) -> io::Result<()> {
        match &self.0 {
            RealOrSimulatedDisk::File(path) => file::mark_initialised(path),
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(disk) => {
                disk.state().is_store_unfinished = false;
                Ok(())
            }
        }
    }

    /// Waits until all file syncs that were issued before this call have made their data durable. The member must not
    /// acknowledge a write before this function has returned.
    ///
    /// On a real disk, the function returns immediately, because each sync has already blocked until it completed. On a
    /// simulated disk, a sync cannot block, because redb calls it from synchronous code. The latency of the sync is
    /// therefore simulated here instead. A power cut during this wait can still lose the data.
    ///
    /// # Errors
    /// Returns an error if the simulated power was cut. The data of those syncs may then be lost.
    pub async fn barrier(&self) -> io::Result<()> {
        match &self.0 {
            RealOrSimulatedDisk::File(_) => Ok(()),
            #[cfg(simulated)]
            RealOrSimulatedDisk::Simulated(disk) => disk.barrier().await,
        }
    }
}
