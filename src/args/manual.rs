//! Generates man pages and shell completions from a program's flags. The output is shipped in packages; ordinary builds
//! of the programs do not include this generator.

use clap::Command;
use clap::ValueEnum as _;
use clap_complete::Shell;
use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::ExitCode;

/// Handles the command line `PROGRAM manual DIRECTORY`: writes the program's man pages and shell completions to
/// `DIRECTORY`, and returns the exit code. Returns `None` if the program was started with any other arguments.
pub fn generate_if_requested(command: Command) -> Option<ExitCode> {
    let args: Vec<OsString> = std::env::args_os().skip(1).collect();
    let [first, directory] = args.as_slice() else {
        return None;
    };
    if first != "manual" {
        return None;
    }
    Some(match write(command, Path::new(directory)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {}: {error}", directory.display());
            ExitCode::FAILURE
        }
    })
}

/// Removes the `help` subcommands recursively, because they would duplicate the man pages of the other subcommands.
fn without_help(command: Command) -> Command {
    let command = command.disable_help_subcommand(true);
    command.mut_subcommands(without_help)
}

fn write(command: Command, directory: &Path) -> io::Result<()> {
    std::fs::create_dir_all(directory)?;
    let mut command = without_help(command);
    let name = command.get_name().to_owned();
    for shell in Shell::value_variants() {
        clap_complete::generate_to(*shell, &mut command, &name, directory)?;
    }
    clap_mangen::generate_to(command, directory)
}
