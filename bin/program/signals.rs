//! Signal handling: SIGINT and SIGTERM stop the server, and SIGXFSZ is ignored.

use std::io;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

/// Installs a handler for SIGXFSZ, so that a write beyond the file size limit (`ulimit -f`) returns an error instead of
/// killing the process. The member can then log why it stops. Must be called inside a runtime, and affects the whole
/// process.
pub(super) fn ignore_file_size_signal() -> io::Result<()> {
    signal(SignalKind::from_raw(libc::SIGXFSZ)).map(drop)
}

/// Spawns a task that sets `stop` to true on the first SIGINT or SIGTERM.
pub(super) fn listen(stop: watch::Sender<bool>) -> io::Result<()> {
    let interrupt = signal(SignalKind::interrupt())?;
    let terminate = signal(SignalKind::terminate())?;
    tokio::spawn(stop_on_signal(interrupt, terminate, stop));
    Ok(())
}

/// Starts a graceful shutdown on the first signal, and exits immediately on the second.
async fn stop_on_signal(mut interrupt: Signal, mut terminate: Signal, stop: watch::Sender<bool>) {
    next_stop_signal(&mut interrupt, &mut terminate).await;
    tracing::info!("stopping");
    stop.send_replace(true);
    next_stop_signal(&mut interrupt, &mut terminate).await;
    tracing::warn!("stopping at once");
    std::process::exit(1);
}

async fn next_stop_signal(interrupt: &mut Signal, terminate: &mut Signal) {
    tokio::select! {
        biased;
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
}
