//! The `snapshot` and `restore` subcommands, which inspect a backup and create a data directory from one.

use super::background_sync::with_background_sync;
use super::data_dir::{STORE_FILE, create_private, ensure_absent, rename_durably, temp_path};
use super::error::ProgramError;
use super::output::print_line;
use super::runtime::run_to_completion;
use super::save;
use super::status::format_status;
use crate::args::commands::backup::{RestoreArgs, RestoreSettings, SnapshotCommand};
use crate::args::usage::usage_error;
use gatehouse::node;
use gatehouse::platform::Disk;
use gatehouse::storage::{BackupError, BackupFile};
use std::fs::File;
use std::path::Path;

/// Runs a `snapshot` subcommand.
pub(super) fn run(command: SnapshotCommand) -> Result<(), ProgramError> {
    match command {
        SnapshotCommand::Status { file, write_out } => {
            let status = open(&file)?.status();
            let status = status.map_err(|error| ProgramError::backup(&file, error))?;
            print_line(format_args!("{}", format_status(status, write_out)))
        }
        SnapshotCommand::Save(args) => save::save(&args),
    }
}

/// Runs `gatehouse restore`, which creates a member's data directory from a backup.
pub(super) fn restore(args: RestoreArgs) -> Result<(), ProgramError> {
    match args.settings() {
        Ok(restore) => create_data_dir(&restore),
        Err(error) => usage_error(error).exit(),
    }
}

fn open(file: &Path) -> Result<BackupFile<File>, ProgramError> {
    let opened = File::open(file).map_err(BackupError::Failed);
    let backup = opened.and_then(BackupFile::open);
    backup.map_err(|error| ProgramError::backup(file, error))
}

/// Creates the data directory under a temporary name and renames it when it is complete, so that no member can start
/// from a partial restore.
fn create_data_dir(restore: &RestoreSettings) -> Result<(), ProgramError> {
    let data_dir = &restore.data_dir;
    ensure_absent(data_dir)?;
    let temp_dir = temp_path(data_dir, ".restoring")?;
    let mut backup = open(&restore.file)?;
    let remarks = backup.remarks();
    let remarks = remarks.map_err(|error| ProgramError::backup(&restore.file, error))?;
    for remark in remarks {
        eprintln!("note: {remark}");
    }
    create_private(&temp_dir).map_err(|error| ProgramError::data_dir(&temp_dir, error))?;
    let disk = Disk::file(temp_dir.join(STORE_FILE));
    let restored = with_background_sync(&temp_dir, || {
        run_to_completion(async { Ok(node::restore(&restore.member, &disk, backup).await?) })
    });
    if let Err(error) = restored {
        // The partial directory is useless. If it cannot be removed, the next attempt reports it.
        let _ = std::fs::remove_dir_all(&temp_dir);
        return Err(error);
    }
    let finished = rename_durably(&temp_dir, data_dir);
    finished.map_err(|error| ProgramError::data_dir(data_dir, error))?;
    print_line(format_args!("restored to {}", data_dir.display()))
}
