//! `gatehouse check`: checks the data directory of a stopped member for damage.

use super::output::print_line;
use super::second_store;
use gatehouse::internal::storage::{DataDirCheckError, check_data_dir};
use gatehouse_args::commands::check::CheckArgs;
use std::process::ExitCode;

/// Exit code for a directory that was not checked. Usage errors have the same one.
const NOT_CHECKED: u8 = 2;

pub(super) fn run(CheckArgs { data_dir }: &CheckArgs) -> ExitCode {
    let hook = std::panic::take_hook();
    // redb panics on some damaged pages. The store returns such a panic as an error, which is printed below.
    std::panic::set_hook(Box::new(move |panic| {
        if !panic
            .location()
            .is_some_and(|at| at.file().contains("redb"))
        {
            hook(panic);
        }
    }));
    let path = data_dir.display();
    let sole_store = second_store::check_offline(data_dir).map_err(DataDirCheckError::Open);
    match sole_store.and_then(|()| check_data_dir(data_dir)) {
        Ok(found) => {
            // The exit code gives the result even if standard output is closed.
            let _ = print_line(format_args!(
                "{path}: no damage found; member {:x} of cluster {:x}, last log index {}, applied index {}, revision {}",
                found.member_id,
                found.cluster_id,
                found.last_index,
                found.applied_index,
                found.revision
            ));
            ExitCode::SUCCESS
        }
        Err(DataDirCheckError::Damaged(damage)) => {
            eprintln!("error: {path} is damaged: {damage}");
            ExitCode::FAILURE
        }
        Err(error) => {
            eprintln!("error: cannot check {path}: {error}");
            ExitCode::from(NOT_CHECKED)
        }
    }
}
