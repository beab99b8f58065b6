//! Files on a real disk. Each file is locked by one process.

use redb::StorageBackend as _;
use redb::backends::FileBackend;
use std::fs::{DirBuilder, File, OpenOptions, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

/// Text for error messages that tells the operator how to replace a member whose data is lost or damaged. Simply
/// restarting such a member under its old identity is unsafe, because the member has lost its votes and the log entries
/// that it acknowledged.
pub const REPLACE: &str = "move the data directory aside, remove the member from its cluster, add it again, and start it with \
                           --initial-cluster-state existing";

/// Number of bytes that are checked at the start of a database file. If all of them are zero, the file counts as blank.
/// In a valid file, these bytes include redb's magic number.
const BLANK_CHECK_BYTES: usize = 64;

/// Opens the database file at `path`.
///
/// If the file is missing, it is created under a temporary name, along with any missing directories.
/// [`mark_initialised`] gives the file its final name once the database in it is complete. A file that has the final
/// name has therefore held a complete database. If such a file is empty or starts with zeros, it is rejected as damaged
/// instead of being treated as new.
///
/// Only the owner may read a newly created file, because the database holds password hashes.
pub(super) fn open(path: &Path) -> io::Result<FileBackend> {
    with_path_context(path, || {
        if path.try_exists()? {
            let backend = open_locked(path)?;
            reject_blank(&backend)?;
            // Remove the file that an interrupted defragmentation may have left.
            remove(&temporary_path(path))?;
            return Ok(backend);
        }
        let temporary = temporary_path(path);
        private_directory().create(directory(path))?;
        let backend = open_locked(&temporary)?;
        // Discard the contents left by an interrupted first start. None of it was ever acknowledged.
        backend.set_len(0)?;
        Ok(backend)
    })
}

/// Opens or creates a file that accompanies the database file, such as the write-ahead log or the blob file.
pub(super) fn open_auxiliary(path: &Path) -> io::Result<FileBackend> {
    with_path_context(path, || {
        let is_new = !path.try_exists()?;
        let backend = open_locked(path)?;
        if is_new {
            File::open(directory(path))?.sync_all()?;
        }
        Ok(backend)
    })
}

/// Renames a new database file to its final name, `path`. [`open`] creates the file under a temporary name. Call this
/// once the database in the file is complete. Does nothing if a file already exists at `path`.
pub(super) fn mark_initialised(path: &Path) -> io::Result<()> {
    if with_path_context(path, || path.try_exists())? {
        return Ok(());
    }
    replace(path)
}

/// Opens an empty temporary file that [`replace`] can rename to the database file.
pub(super) fn open_replacement(path: &Path) -> io::Result<FileBackend> {
    let temporary = temporary_path(path);
    with_path_context(&temporary, || {
        let backend = open_locked(&temporary)?;
        backend.set_len(0)?;
        Ok(backend)
    })
}

/// Renames the temporary database file (`path` with `.new` appended) to `path`, replacing any existing file.
pub(super) fn replace(path: &Path) -> io::Result<()> {
    with_path_context(path, || {
        std::fs::rename(temporary_path(path), path)?;
        // Sync the directory, so that the rename also survives a power cut.
        File::open(directory(path))?.sync_all()
    })
}

/// Removes the temporary database file (`path` with `.new` appended), if it exists.
pub(super) fn discard(path: &Path) -> io::Result<()> {
    let temporary = temporary_path(path);
    with_path_context(&temporary, || remove(&temporary))
}

/// Returns the number of bytes that can still be written to the file system that holds the file `path`.
pub(super) fn free_bytes(path: &Path) -> io::Result<u64> {
    let directory = directory(path);
    let usage = with_path_context(directory, || Ok(rustix::fs::statvfs(directory)?))?;
    // Some file systems have no fixed size, and report no blocks at all.
    if usage.f_blocks == 0 {
        return Ok(u64::MAX);
    }
    Ok(usage.f_bavail.saturating_mul(usage.f_frsize))
}

fn remove(path: &Path) -> io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

pub(super) fn with_path_context<T>(
    path: &Path,
    act: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    act().map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}

pub(super) fn directory(path: &Path) -> &Path {
    path.parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .unwrap_or(Path::new("."))
}

fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".new");
    name.into()
}

fn open_locked(path: &Path) -> io::Result<FileBackend> {
    let file = private_file().open(path)?;
    file.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => {
            io::Error::new(io::ErrorKind::ResourceBusy, "in use by another process")
        }
        TryLockError::Error(error) => error,
    })?;
    Ok(FileBackend::new(file))
}

fn reject_blank(backend: &FileBackend) -> io::Result<()> {
    let mut beginning = [0; BLANK_CHECK_BYTES];
    let len = backend.len()?;
    let read = beginning
        .len()
        .min(usize::try_from(len).unwrap_or(usize::MAX));
    backend.read(0, &mut beginning[..read])?;
    if beginning.iter().any(|byte| *byte != 0) {
        return Ok(());
    }
    let message = format!(
        "the file has {len} bytes and begins with zeros, so its contents are lost; restore the file, or {REPLACE}"
    );
    Err(io::Error::new(io::ErrorKind::InvalidData, message))
}

fn private_directory() -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.recursive(true);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder
}

pub(super) fn private_file() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options
}
