//! `gatehouse-live` runs concurrent clients against a real cluster and checks the responses that they receive. It uses
//! the simulator's plans and clients.

mod args;
mod attempt;
mod comeback;
mod failure;
mod faults;
mod interrupt;
mod members;
mod names;
mod results;
mod revisions;
mod session;
mod site;
mod store;

use args::Args;
use clap::Parser as _;
use failure::Failure;
use std::process::ExitCode;

/// Exit code for a usage error, invalid input or an unusable cluster.
const USAGE: u8 = 2;

fn main() -> ExitCode {
    #[cfg(feature = "manual")]
    if let Some(written) = gatehouse::manual::asked_for(<Args as clap::CommandFactory>::command()) {
        return written;
    }
    let args = Args::parse();
    let ended = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(Failure::Io)
        .and_then(|runtime| runtime.block_on(session::run(&args)));
    match ended {
        Ok(results) => results.exit_code(),
        Err(failure) => {
            eprintln!("gatehouse-live: {failure}");
            ExitCode::from(USAGE)
        }
    }
}
