//! Helpers that create and check a member's data directory.

use super::error::ProgramError;
use std::fs::File;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

pub(super) use gatehouse::platform::STORE_FILE;

/// Permissions of the data directory. Only the owner has access, because the directory holds password hashes.
const DATA_DIR_MODE: u32 = 0o700;

/// Returns a temporary name under which a file or directory can be built: `path` with `suffix` appended.
///
/// The function checks that nothing has that name yet. After a failure, the caller can therefore delete the temporary
/// path without destroying older data.
///
/// # Errors
/// Returns an error if the temporary path already exists.
pub(super) fn temp_path(path: &Path, suffix: &str) -> Result<PathBuf, ProgramError> {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    let temporary = PathBuf::from(name);
    ensure_absent(&temporary)?;
    Ok(temporary)
}

/// Checks that nothing exists at `path`.
///
/// # Errors
/// Returns an error of kind `AlreadyExists` if `path` exists.
pub(super) fn ensure_absent(path: &Path) -> Result<(), ProgramError> {
    if path.exists() {
        let error = io::Error::new(io::ErrorKind::AlreadyExists, "it exists already");
        return Err(ProgramError::data_dir(path, error));
    }
    Ok(())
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
