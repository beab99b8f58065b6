//! `gatehouse mirror`: runs a [`Mirror`] until a signal stops it, and prints its progress.

mod progress;

use super::error::ProgramError;
use super::output::print_line;
use super::signals;
use gatehouse::internal::mirror::{AccessCheck, Mirror};
use gatehouse_args::commands::mirror::MirrorArgs;
use gatehouse_args::usage::usage_error;
use progress::ProgressReporter;
use std::cell::RefCell;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// Interval at which the program checks whether it should stop, and whether the last measurement is outdated.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Runs the mirror until it receives a stop signal or hits a permanent error.
pub(super) fn run(args: MirrorArgs) -> Result<(), ProgramError> {
    let compares_access = !args.skip_auth_check;
    let settings = args
        .settings()
        .unwrap_or_else(|error| usage_error(error).exit());
    let access = AccessCheck::new(&settings).unwrap_or_else(|error| usage_error(error).exit());
    let mirror = Mirror::new(settings).unwrap_or_else(|error| usage_error(error).exit());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(ProgramError::Runtime)?;
    runtime.block_on(async {
        let (stop, stopped) = watch::channel(false);
        signals::listen(stop).map_err(ProgramError::Runtime)?;
        let progress = RefCell::new(ProgressReporter::new(compares_access));
        let report = |report| progress.borrow_mut().report(report);
        let report_access = |verdict, began| progress.borrow_mut().report_access(verdict, began);
        let copied = tokio::select! {
            biased;
            () = wait_for_stop(&stopped, &progress) => Ok(()),
            reason = mirror.run(&report) => Err(reason),
            never = access.run(&report_access), if compares_access => match never {},
        };
        let line = progress.borrow().finish();
        copied.map_err(ProgramError::Mirror)?;
        print_line(format_args!("stopped; {line}"))
    })
}

/// Returns after a stop signal, as soon as the progress shows no lag that was measured before the signal.
async fn wait_for_stop(stopped: &watch::Receiver<bool>, progress: &RefCell<ProgressReporter>) {
    let mut signalled = None;
    loop {
        if *stopped.borrow() {
            signalled.get_or_insert_with(Instant::now);
        }
        let measured = progress.borrow_mut().withdraw_if_outdated();
        if signalled.is_some_and(|signalled| measured.is_none_or(|time| time >= signalled)) {
            return;
        }
        sleep(CHECK_INTERVAL).await;
    }
}
