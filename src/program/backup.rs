//! The `snapshot` and `restore` subcommands, which inspect a backup and create a data directory from one.

use super::answer::say;
use super::data_dir::{STORE_FILE, create_private, finish, refuse_taken, unfinished};
use super::early::written_early;
use super::error::ProgramError;
use super::runtime::run_to_end;
use super::save;
use super::status::shown;
use crate::args::commands::backup::{Restore, RestoreArgs, SnapshotCommand};
use crate::args::usage::wrong;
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
            say(format_args!("{}", shown(status, write_out)))
        }
        SnapshotCommand::Save(args) => save::save(&args),
    }
}

/// Runs `gatehouse restore`, which creates a member's data directory from a backup.
pub(super) fn restore(args: RestoreArgs) -> Result<(), ProgramError> {
    match args.settings() {
        Ok(restore) => make(&restore),
        Err(error) => wrong(error).exit(),
    }
}

fn open(file: &Path) -> Result<BackupFile<File>, ProgramError> {
    let opened = File::open(file).map_err(BackupError::Failed);
    let backup = opened.and_then(BackupFile::open);
    backup.map_err(|error| ProgramError::backup(file, error))
}

/// Creates the data directory under a temporary name and renames it when it is complete, so that no member can start
/// from a partial restore.
fn make(restore: &Restore) -> Result<(), ProgramError> {
    let data_dir = &restore.data_dir;
    refuse_taken(data_dir)?;
    let unfinished = unfinished(data_dir, ".restoring")?;
    let mut backup = open(&restore.file)?;
    let remarks = backup.remarks();
    let remarks = remarks.map_err(|error| ProgramError::backup(&restore.file, error))?;
    for remark in remarks {
        eprintln!("note: {remark}");
    }
    create_private(&unfinished).map_err(|error| ProgramError::data_dir(&unfinished, error))?;
    let disk = Disk::file(unfinished.join(STORE_FILE));
    let restored = written_early(&unfinished, || {
        run_to_end(async { Ok(node::restore(&restore.member, &disk, backup).await?) })
    });
    if let Err(error) = restored {
        // The partial directory is useless. If it cannot be removed, the next attempt reports it.
        let _ = std::fs::remove_dir_all(&unfinished);
        return Err(error);
    }
    let finished = finish(&unfinished, data_dir);
    finished.map_err(|error| ProgramError::data_dir(data_dir, error))?;
    say(format_args!("restored to {}", data_dir.display()))
}
