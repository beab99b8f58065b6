//! Handles Ctrl-C and SIGTERM. After the first signal, the program removes its data and reports the results so far. A
//! second signal exits immediately.

use std::io;
use std::process;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Exit code that shells report for a program ended by Ctrl-C.
const EXIT_INTERRUPTED: i32 = 130;

/// Shared flag that is set when Ctrl-C or SIGTERM is received.
#[derive(Clone, Default)]
pub(crate) struct InterruptFlag(Arc<AtomicBool>);

impl InterruptFlag {
    /// Starts listening for Ctrl-C and SIGTERM.
    pub(crate) fn listen() -> InterruptFlag {
        let interrupt = InterruptFlag::default();
        let received = Arc::clone(&interrupt.0);
        tokio::spawn(async move {
            while next_signal().await.is_ok() {
                if received.swap(true, Ordering::Relaxed) {
                    process::exit(EXIT_INTERRUPTED);
                }
            }
        });
        interrupt
    }

    /// Waits until a signal has been received.
    pub(crate) async fn wait(&self) {
        while !self.is_set() {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns whether a signal has been received.
    pub(crate) fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Waits for the next Ctrl-C or SIGTERM.
async fn next_signal() -> io::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        biased;
        result = tokio::signal::ctrl_c() => result,
        _ = terminate.recv() => Ok(()),
    }
}
