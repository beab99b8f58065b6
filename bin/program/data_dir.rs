//! Helpers that create and check a member's data directory.

use std::fs::{File, TryLockError};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

pub(super) use gatehouse::internal::platform::STORE_FILE;

/// Permissions of the data directory. Only the owner has access, because the directory holds password hashes.
const DATA_DIR_MODE: u32 = 0o700;

/// Whether `path` has a name that only a member's own files have, such as `member.journal`.
pub(super) fn is_member_file(path: &Path) -> bool {
    path.file_prefix() == Path::new(STORE_FILE).file_prefix() && path.extension().is_some()
}

/// Locks the temporary file or directory `path`. Only an interrupted command leaves one unlocked.
pub(super) fn lock_temporary(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Err(io::Error::other("another process is writing it")),
        // A file system without locks is no reason to fail.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(file),
    }
}

/// Removes the files of a start that has ended before it created a store. `etcdutl` would not restore beside them.
pub(super) fn remove_unused_files(data_dir: &Path) -> io::Result<()> {
    let store = data_dir.join(STORE_FILE);
    if store.exists() {
        return Ok(());
    }
    // A member locks this file before it creates any other file of its store.
    let new_store = store.with_added_extension("new");
    File::options().create(true).append(true).open(&new_store)?;
    let _locked = lock_temporary(&new_store)?;
    if !store.exists() {
        member_files(data_dir)
            .iter()
            .try_for_each(std::fs::remove_file)?;
    }
    Ok(())
}

/// Returns the paths in `data_dir` for which [`is_member_file`] holds.
pub(super) fn member_files(data_dir: &Path) -> Vec<PathBuf> {
    let entries = data_dir.read_dir().into_iter().flatten().flatten();
    entries
        .map(|entry| entry.path())
        .filter(|path| is_member_file(path))
        .collect()
}

/// Renames a completed file or directory to `path` and syncs the parent directory, so that the rename survives a power
/// loss.
pub(super) fn rename_durably(temporary: &Path, path: &Path) -> io::Result<()> {
    std::fs::rename(temporary, path)?;
    let parent = path.parent().filter(|parent| *parent != Path::new(""));
    File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
}

/// Moves the files of a complete store from `staging`, a subdirectory of `data_dir`, into `data_dir`, and removes
/// `staging`. The main file, [`STORE_FILE`], is moved last, so its presence shows that all files have been moved. The
/// function can be called again after an interruption.
pub(super) fn move_store_files(staging: &Path, data_dir: &Path) -> io::Result<()> {
    let names = staging.read_dir()?.map(|entry| Ok(entry?.file_name()));
    let mut names = names.collect::<io::Result<Vec<_>>>()?;
    names.sort_by_key(|name| name == STORE_FILE);
    for name in names {
        rename_durably(&staging.join(&name), &data_dir.join(&name))?;
    }
    std::fs::remove_dir(staging)
}

pub(super) fn create_private(path: &Path) -> io::Result<()> {
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(DATA_DIR_MODE)
        .create(path)
}
