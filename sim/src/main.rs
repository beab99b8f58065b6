//! Entry point of the `gatehouse-sim` binary. The implementation is in `cli`.

mod cli;

use std::process::ExitCode;

fn main() -> ExitCode {
    cli::main()
}
