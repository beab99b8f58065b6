//! The signal SIGHUP, with which an operator asks the process to reopen its log files.

use std::io;

/// Listener for the signal SIGHUP. Once a listener has been created, SIGHUP no longer terminates the process. In a
/// simulation, the listener never receives a signal.
pub(crate) struct HangupSignal {
    #[cfg(not(simulated))]
    signal: tokio::signal::unix::Signal,
}

impl HangupSignal {
    /// Installs the signal handler. Must be called inside a runtime.
    pub(crate) fn listen() -> io::Result<HangupSignal> {
        Ok(HangupSignal {
            #[cfg(not(simulated))]
            signal: tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup())?,
        })
    }

    /// Waits for the next signal, or returns at once if one has arrived since the last call.
    pub(crate) async fn next(&mut self) {
        #[cfg(not(simulated))]
        if self.signal.recv().await.is_some() {
            return;
        }
        std::future::pending::<()>().await;
    }
}
