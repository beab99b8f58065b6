//! Reports the member's state to systemd, if it runs as a service with `Type=notify`.
//!
//! The crate `sd-notify` is not used, because it cannot send to an abstract socket.

use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use tokio::sync::{oneshot, watch};

/// Notifies systemd when the member is ready, and again when it begins to shut down.
pub(super) async fn notify_lifecycle(
    ready: oneshot::Receiver<()>,
    mut stopped: watch::Receiver<bool>,
) {
    if ready.await.is_err() {
        return;
    }
    notify("READY=1");
    if stopped.wait_for(|stopped| *stopped).await.is_ok() {
        notify("STOPPING=1");
    }
}

/// Sets the status text that systemd shows for the service. The member uses it to say which peers it is waiting for.
pub(super) fn notify_status(text: &str) {
    notify(&format!("STATUS={text}"));
}

fn notify(assignment: &str) {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty()) else {
        return;
    };
    if let Err(error) = send(&socket, &format!("{assignment}\n")) {
        tracing::warn!("cannot notify systemd at {}: {error}", socket.display());
    }
}

/// Sends a datagram to `socket`, which is a path, or `@` followed by a name in the abstract namespace.
fn send(socket: &OsStr, message: &str) -> io::Result<usize> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &address)
}
