//! The program `gatehouse-check`: runs a command and returns its exit code.

use clap::Parser as _;
use gatehouse_check::args::CheckCommand;
use gatehouse_check::{CheckError, ExitStatus, check, closed_stdout, report};
use gatehouse_judge::abbreviate::abbreviated;
use std::io::{self, Write};
use std::process::ExitCode;

const PROGRAM: &str = "gatehouse-check";

fn main() -> ExitCode {
    let exit = execute(CheckCommand::parse(), &mut io::stdout().lock()).unwrap_or_else(|error| {
        if !matches!(&error, CheckError::Io(cause) if cause.kind() == io::ErrorKind::BrokenPipe) {
            // A failed write to stderr cannot be reported.
            let _ = writeln!(
                io::stderr(),
                "{PROGRAM}: {}",
                abbreviated(&error.to_string())
            );
        }
        ExitStatus::Usage
    });
    ExitCode::from(exit as u8)
}

fn execute(command: CheckCommand, out: &mut impl Write) -> Result<ExitStatus, CheckError> {
    if closed_stdout::was_closed() {
        return Err(CheckError::Usage(
            "cannot print results: stdout is closed".to_owned(),
        ));
    }
    match command {
        CheckCommand::Check {
            histories,
            jepsen,
            output,
        } => check::execute(PROGRAM, &histories, &jepsen, &|_| None, output.format, out),
        CheckCommand::Report {
            histories,
            jepsen,
            output,
        } => {
            report::execute(&histories, &jepsen, output.format, out)?;
            Ok(ExitStatus::Success)
        }
    }
}
