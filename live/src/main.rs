//! `gatehouse-live` runs concurrent clients against a real cluster and checks the responses that they receive. It uses
//! the same test plans and client code as the simulator. `docs/testing-etcd.md` describes its use.
//!
//! ```console
//! $ gatehouse-live --server /usr/bin/etcd --minutes 2
//! $ gatehouse-live --endpoints 127.0.0.1:2379 --minutes 2
//! ```

mod admin;
mod agreement;
mod args;
mod cluster;
mod earlier_results;
mod error;
mod etcdctl;
mod faults;
mod interrupt;
mod key_writers;
mod local;
mod members;
mod namespace;
mod reproduction;
mod restarts;
mod results;
mod revisions;
mod runner;
mod session;
mod shrink;
mod site;

use args::Args;
use clap::Parser as _;
use error::LiveError;
use gatehouse_judge::abbreviate::abbreviated;
use std::process::ExitCode;

/// Exit code for a usage error, invalid input or an unusable cluster.
const EXIT_USAGE: u8 = 2;

fn main() -> ExitCode {
    gatehouse::platform::use_built_in_resolvers();
    #[cfg(feature = "manual")]
    if let Some(written) =
        gatehouse_args::manual::generate_if_requested(<Args as clap::CommandFactory>::command())
    {
        return written;
    }
    if let Some(code) = local::cleaner::run_if_requested() {
        return code;
    }
    let args = Args::parse();
    // The clients and the relay do little but wait for sockets. Several workers would spend more time on waking each
    // other than on that work. One worker keeps the relay and Ctrl-C working while the main thread blocks on output.
    let result = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .map_err(LiveError::Io)
        .and_then(|runtime| runtime.block_on(session::run(&args)));
    match result {
        Ok(results) => results.exit_code(),
        Err(failure) => {
            eprintln!("gatehouse-live: {}", abbreviated(&failure.to_string()));
            ExitCode::from(EXIT_USAGE)
        }
    }
}
