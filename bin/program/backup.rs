//! The `snapshot` subcommands, which create, inspect and restore backups.

use super::error::ProgramError;
use super::output::print_line;
use super::status::format_status;
use super::{restore, save};
use gatehouse_args::commands::backup::SnapshotCommand;

pub(super) fn run(command: SnapshotCommand) -> Result<(), ProgramError> {
    match command {
        SnapshotCommand::Status { file, write_out } => {
            let status = restore::open_backup(&file, true)?.status();
            let status = status.map_err(|error| ProgramError::backup(&file, error))?;
            print_line(format_args!("{}", format_status(status, write_out)))
        }
        SnapshotCommand::Restore(args) => restore::run(*args),
        SnapshotCommand::Save(args) => save::save(&args),
    }
}
