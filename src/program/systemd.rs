//! Reports the member's state to systemd, if it runs as a service with `Type=notify`.

use sd_notify::NotifyState;
use tokio::sync::{oneshot, watch};

/// Notifies systemd when the member is ready, and again when it begins to shut down.
pub(super) async fn notify_lifecycle(
    ready: oneshot::Receiver<()>,
    mut stopped: watch::Receiver<bool>,
) {
    if ready.await.is_err() {
        return;
    }
    notify(&[NotifyState::Ready]);
    if stopped.wait_for(|stopped| *stopped).await.is_ok() {
        notify(&[NotifyState::Stopping]);
    }
}

/// Sets the status text that systemd shows for the service. The member uses it to say which peers it is waiting for.
pub(super) fn notify_status(text: &str) {
    notify(&[NotifyState::Status(text)]);
}

fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!("cannot notify systemd: {error}");
    }
}
