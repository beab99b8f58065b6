//! Helpers that create and check a member's data directory.

use super::error::ProgramError;
use std::fs::File;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

/// File name of the member's store inside the data directory.
pub(super) const STORE_FILE: &str = "member.redb";

/// Permissions of the data directory. Only the owner has access, because the directory holds password hashes.
const DATA_DIR_MODE: u32 = 0o700;

/// Name of the subdirectory in which etcd keeps its data, inside its data directory. Gatehouse looks for this
/// subdirectory to detect a data directory that belongs to etcd. The check is needed because both servers use
/// `default.etcd` as their default data directory.
const ETCD_DATA: &str = "member";

/// Rejects a data directory that holds etcd's data. Without this check, a user who migrates from etcd would get an
/// empty store without any warning.
///
/// # Errors
/// Returns an error of kind `InvalidData` if the directory holds etcd's data and no Gatehouse store.
pub(super) fn reject_etcd_data_dir(data_dir: &Path) -> io::Result<()> {
    if !data_dir.join(ETCD_DATA).is_dir() || data_dir.join(STORE_FILE).exists() {
        return Ok(());
    }
    let database = data_dir.join(ETCD_DATA).join("snap/db");
    let reason = format!(
        "the directory holds the data of an etcd member: import that data with `gatehouse restore {}`, or use \
         another --data-dir",
        database.display()
    );
    Err(io::Error::new(io::ErrorKind::InvalidData, reason))
}

/// Returns `path` with `suffix` appended. The caller uses the result as a temporary name while it builds a file or
/// directory. This function checks that nothing exists under that name yet, so the caller may safely delete the
/// temporary path after a failure.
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

pub(super) fn create_private(path: &Path) -> io::Result<()> {
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(DATA_DIR_MODE)
        .create(path)
}
