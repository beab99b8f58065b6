//! `gatehouse mirror`: copies the keys of one cluster to another and then replicates every change.
//!
//! The mirror runs in attempts ([`session`]). An attempt starts by comparing all keys, or by resuming from the position
//! (the last copied source revision) that is stored in the destination. It then follows a watch on the source until the
//! first error. The next attempt needs no state from the previous one, so it may run in another process.

mod change;
mod destination;
mod error;
mod follow;
mod leases;
mod pages;
mod position;
mod progress;
mod remote;
mod session;

use super::error::ProgramError;
use super::output::print_line;
use super::signals;
use crate::args::commands::mirror::{MirrorArgs, MirrorSettings};
use crate::args::usage::usage_error;
use destination::MirrorDestination;
use error::MirrorError;
use leases::MirroredLeases;
use progress::ProgressReporter;
use remote::ClusterClient;
use session::MirrorSession;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

/// Initial backoff before the mirror retries after an error. It doubles after each attempt that makes no progress.
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);

/// Maximum number of times that the mirror doubles its delay between retries.
const BACKOFF_DOUBLINGS_MAX: u32 = 6;

/// Runs the mirror until it receives a stop signal or hits a permanent error.
pub(super) fn run(args: MirrorArgs) -> Result<(), ProgramError> {
    let settings = args
        .settings()
        .unwrap_or_else(|error| usage_error(error).exit());
    let remote = |connection, has_stream| {
        ClusterClient::new(connection, has_stream).unwrap_or_else(|error| usage_error(error).exit())
    };
    let clusters = [remote(&settings.from, true), remote(&settings.to, false)];
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(ProgramError::Runtime)?;
    runtime.block_on(async {
        let (stop, mut stopped) = watch::channel(false);
        signals::listen(stop).map_err(ProgramError::Runtime)?;
        let mut progress = ProgressReporter::new();
        let copied = tokio::select! {
            biased;
            _ = stopped.changed() => Ok(()),
            reason = run_with_retries(&settings, clusters, &mut progress) => Err(reason),
        };
        progress.finish();
        copied.map_err(ProgramError::Mirror)?;
        print_line(format_args!("stopped; {}", progress.line()))
    })
}

/// Runs the mirror and retries with exponential backoff after each transient error. Returns the message of the first
/// permanent error.
async fn run_with_retries(
    settings: &MirrorSettings,
    clusters: [ClusterClient; 2],
    progress: &mut ProgressReporter,
) -> String {
    let [mut from, mut to] = clusters;
    let mut leases = MirroredLeases::default();
    let mut failures = 0;
    loop {
        let result = attempt(settings, [&mut from, &mut to], &mut leases, progress).await;
        if progress.take_progressed() {
            failures = 0;
        }
        match result {
            Err(MirrorError::Permanent(reason)) => return reason,
            // The first failure is not reported, because the next attempt usually fixes an expired token or a leader
            // change.
            Err(MirrorError::Transient(reason)) if failures > 0 => progress.report_retry(reason),
            _ => {}
        }
        sleep(INITIAL_BACKOFF * 2_u32.pow(failures.min(BACKOFF_DOUBLINGS_MAX))).await;
        failures += 1;
        from.switch_member();
        to.switch_member();
    }
}

async fn attempt(
    settings: &MirrorSettings,
    [from, to]: [&mut ClusterClient; 2],
    leases: &mut MirroredLeases,
    progress: &mut ProgressReporter,
) -> Result<(), MirrorError> {
    from.log_in().await?;
    to.log_in().await?;
    let (from, to) = (&*from, &*to);
    let (first, end) = position::prefix_range(&settings.prefix);
    let mut session = MirrorSession {
        from,
        to,
        settings,
        range: (first.into(), end.into()),
        target: MirrorDestination::open(to, &settings.position_key, &settings.prefix).await?,
        leases,
        progress,
    };
    session.run().await
}
