//! `gatehouse snapshot save`: creates a backup from the data directory of a stopped member.

use super::data_dir::{lock_temporary, rename_durably};
use super::error::ProgramError;
use super::output::print_line;
use super::runtime::run_to_completion;
use super::second_store;
use gatehouse::internal::node::{self, BackupStream};
use gatehouse::internal::platform::is_store_file;
use gatehouse::internal::storage::{DataDirCheckError, ReadOnlyStore};
use gatehouse_args::commands::backup::SnapshotSaveArgs;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

/// Writes a backup of the member in `data_dir` to `file`, and changes none of the member's files. The backup is written
/// under a temporary name, and is renamed to `file` only when it is complete.
pub(super) fn save(
    SnapshotSaveArgs { file, data_dir }: &SnapshotSaveArgs,
) -> Result<(), ProgramError> {
    let unusable = |error| ProgramError::data_dir(data_dir, error);
    if is_store_file(file) || file.canonicalize().is_ok_and(|file| is_store_file(&file)) {
        return Err(unusable(io::Error::other(format!(
            "{} belongs to the store of a member; choose another name",
            file.display()
        ))));
    }
    second_store::check_offline(data_dir).map_err(unusable)?;
    let store = ReadOnlyStore::open(data_dir).map_err(|error| match error {
        DataDirCheckError::InUse => io::Error::other(
            "another process is using it; to back up a running member, use `etcdctl snapshot save`",
        ),
        error => io::Error::other(error),
    });
    let store = store.map_err(unusable)?;
    let mut backup = run_to_completion(async { Ok(node::back_up_read_only(store)?) })?;
    let bytes = backup.left();
    let unwritable = |path: &Path, error| ProgramError::Save {
        path: path.display().to_string(),
        bytes,
        error,
    };
    let part = file.with_added_extension("part");
    let mut output = create_part(&part).map_err(|error| unwritable(&part, error))?;
    let mut write = |backup: &mut BackupStream| {
        while let Some(chunk) = backup.read().map_err(unusable)? {
            output
                .write_all(&chunk)
                .map_err(|error| unwritable(file, error))?;
        }
        let renamed = output.sync_all().and_then(|()| rename_durably(&part, file));
        renamed.map_err(|error| unwritable(file, error))
    };
    // If the incomplete file cannot be removed, the next attempt replaces it.
    write(&mut backup).inspect_err(|_| drop(fs::remove_file(&part)))?;
    print_line(format_args!("snapshot saved at {}", file.display()))
}

/// Creates and locks the temporary file, in place of one that an interrupted command has left. Only the owner may read
/// it, because a backup holds password hashes.
fn create_part(path: &Path) -> io::Result<File> {
    if path.symlink_metadata().is_ok_and(|found| found.is_file()) {
        let _locked = lock_temporary(path)?;
        fs::remove_file(path)?;
    }
    let file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    // The lock only warns off a second command, so a file system without locks is no reason to fail.
    let _ = file.try_lock();
    Ok(file)
}
