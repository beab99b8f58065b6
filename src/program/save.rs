//! `gatehouse snapshot save`: creates a backup from the data directory of a stopped member.

use super::data_dir::{STORE_FILE, create_private, rename_durably, temp_path};
use super::error::ProgramError;
use super::output::print_line;
use super::runtime::run_to_completion;
use super::second_store;
use crate::args::commands::backup::SnapshotSaveArgs;
use gatehouse::node::{self, BackupStream};
use gatehouse::platform::{Disk, is_store_file};
use gatehouse::storage::BackupError;
use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

/// Writes a backup of the member in `data_dir` to `file`. The backup is made from a copy of the member's files, so the
/// original files are not modified. The backup is written under a temporary name, and is renamed to `file` only when it
/// is complete.
pub(super) fn save(
    SnapshotSaveArgs { file, data_dir }: &SnapshotSaveArgs,
) -> Result<(), ProgramError> {
    if is_store_file(file) || file.canonicalize().is_ok_and(|file| is_store_file(&file)) {
        let reason = format!(
            "{} belongs to the store of a member; choose another name",
            file.display()
        );
        return Err(ProgramError::data_dir(data_dir, io::Error::other(reason)));
    }
    second_store::warn_of_choice(data_dir, STORE_FILE);
    let temp_dir = temp_path(file, ".part")?;
    let copied = create_private(&temp_dir).and_then(|()| copy_store_files(data_dir, &temp_dir));
    let saved = match copied {
        Ok(()) => create_backup(&temp_dir, file),
        Err(error) => Err(ProgramError::data_dir(data_dir, error)),
    };
    // The working copy is no longer needed. If it cannot be removed, the next attempt reports it.
    let _ = fs::remove_dir_all(&temp_dir);
    saved?;
    print_line(format_args!("snapshot saved at {}", file.display()))
}

/// Copies a member's store files to the directory `to`. Fails if another process has the store open.
fn copy_store_files(data_dir: &Path, to: &Path) -> io::Result<()> {
    let store = data_dir.join(STORE_FILE);
    if !store.exists() {
        let reason = "it contains no member's store";
        return Err(io::Error::new(io::ErrorKind::NotFound, reason));
    }
    let locked = File::open(&store)?;
    locked.try_lock().map_err(|_| {
        let reason =
            "another process is using it; to back up a running member, use `etcdctl snapshot save`";
        io::Error::new(io::ErrorKind::ResourceBusy, reason)
    })?;
    let stem = Path::new(STORE_FILE).file_stem();
    for entry in fs::read_dir(data_dir)? {
        let path = entry?.path();
        if path.file_stem() == stem && path.is_file() {
            let copy = to.join(path.file_name().unwrap_or_default());
            fs::copy(&path, &copy)?;
            // The copy is opened for writing, even if the original is read-only.
            fs::set_permissions(copy, Permissions::from_mode(0o600))?;
        }
    }
    Ok(())
}

fn create_backup(temp_dir: &Path, file: &Path) -> Result<(), ProgramError> {
    let disk = Disk::file(temp_dir.join(STORE_FILE));
    let mut backup = run_to_completion(async { Ok(node::back_up(&disk).await?) })?;
    let complete = temp_dir.join("backup");
    let written =
        write_backup(&mut backup, &complete).and_then(|()| rename_durably(&complete, file));
    written.map_err(|error| ProgramError::backup(file, BackupError::Failed(error)))
}

/// Writes the backup to `path` and syncs it. Only the owner may read the file, because it holds password hashes.
fn write_backup(backup: &mut BackupStream, path: &Path) -> io::Result<()> {
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(path)?;
    while let Some(bytes) = backup.read()? {
        file.write_all(&bytes)?;
    }
    file.sync_all()
}
