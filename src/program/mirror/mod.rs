//! `gatehouse mirror`: copies the keys of one cluster to another and then replicates every change.
//!
//! An attempt ([`session`]) either compares all keys or resumes from the position stored in the destination. It then
//! follows a watch on the source until the first error. The next attempt needs no state from the previous one, so it
//! may run in another process.

mod change;
mod follow;
mod leases;
mod pages;
mod position;
mod progress;
mod remote;
mod session;
mod target;
mod trouble;

use super::answer::say;
use super::error::ProgramError;
use super::signals;
use crate::args::commands::mirror::{Mirror, MirrorArgs};
use crate::args::usage::wrong;
use leases::Leases;
use progress::Progress;
use remote::Remote;
use session::Session;
use std::time::Duration;
use target::Target;
use tokio::sync::watch;
use tokio::time::sleep;
use trouble::Trouble;

/// Initial backoff between attempts. It doubles after each attempt that makes no progress.
const PAUSE: Duration = Duration::from_millis(100);

/// Maximum number of times that the backoff doubles.
const DOUBLINGS_MAX: u32 = 6;

/// Runs the mirror until it receives a stop signal or hits a permanent error.
pub(super) fn run(args: MirrorArgs) -> Result<(), ProgramError> {
    let settings = args.settings().unwrap_or_else(|error| wrong(error).exit());
    let remote = |reached, has_stream| {
        Remote::new(reached, has_stream).unwrap_or_else(|error| wrong(error).exit())
    };
    let clusters = [remote(&settings.from, true), remote(&settings.to, false)];
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(ProgramError::Runtime)?;
    runtime.block_on(async {
        let (stop, mut stopped) = watch::channel(false);
        signals::listen(stop).map_err(ProgramError::Runtime)?;
        let mut progress = Progress::new();
        let copied = tokio::select! {
            biased;
            _ = stopped.changed() => Ok(()),
            trouble = copy(&settings, clusters, &mut progress) => Err(trouble),
        };
        progress.end();
        copied.map_err(ProgramError::Mirror)?;
        say(format_args!("stopped; {}", progress.line()))
    })
}

/// Runs attempts with exponential backoff until one fails permanently, and returns that error's message.
async fn copy(settings: &Mirror, clusters: [Remote; 2], progress: &mut Progress) -> String {
    let [mut from, mut to] = clusters;
    let mut leases = Leases::default();
    let mut failures = 0;
    loop {
        let ended = attempt(settings, [&mut from, &mut to], &mut leases, progress).await;
        if progress.has_moved() {
            failures = 0;
        }
        match ended {
            Err(Trouble::Lasting(reason)) => return reason,
            // The first failure is not reported, because the next attempt usually fixes an expired token or a leader
            // change.
            Err(Trouble::Passing(reason)) if failures > 0 => progress.waits(reason),
            _ => {}
        }
        sleep(PAUSE * 2_u32.pow(failures.min(DOUBLINGS_MAX))).await;
        failures += 1;
        from.turn();
        to.turn();
    }
}

async fn attempt(
    settings: &Mirror,
    [from, to]: [&mut Remote; 2],
    leases: &mut Leases,
    progress: &mut Progress,
) -> Result<(), Trouble> {
    from.open().await?;
    to.open().await?;
    let (from, to) = (&*from, &*to);
    let (first, end) = position::range(&settings.prefix);
    let mut session = Session {
        from,
        to,
        settings,
        range: (first.into(), end.into()),
        target: Target::open(to, &settings.position, &settings.prefix).await?,
        leases,
        progress,
    };
    session.run().await
}
