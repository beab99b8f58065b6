//! Opens one HTTP/2 client connection.

use super::abortable_stream::{AbortHandle, AbortableStream};
use super::idle_timeout::IdleTimeoutStream;
use super::sockets;
use super::unsent_status::UNSENT;
use super::{
    ClientTls, HyperExecutor, HyperTimer, Keepalive, MAX_CONCURRENT_STREAMS,
    RedundantFlushSkippingStream,
};
use crate::platform::address::authority;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::TokioIo;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::body::Body;
use tonic::{Code, Status};

/// Start of the error message for a server that cannot be reached.
const NO_CONNECTION: &str = "connect to";

/// Connection settings of a [`Channel`](super::Channel).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChannelOptions {
    /// Timeout for establishing a connection. Default 1 s.
    pub connect_timeout: Duration,
    /// Settings for the keepalive pings that the client sends to the server. Pings are also sent while no call is open.
    /// By default, the client sends a ping after 2 s of silence and waits 2 s for the acknowledgement. `None` disables
    /// pings. A call that is cut off by a network partition then waits until its deadline.
    pub keepalive: Option<Keepalive>,
}

impl Default for ChannelOptions {
    fn default() -> Self {
        ChannelOptions {
            connect_timeout: Duration::from_secs(1),
            keepalive: Some(Keepalive {
                interval: Duration::from_secs(2),
                timeout: Duration::from_secs(2),
            }),
        }
    }
}

/// An open HTTP/2 client connection, with a handle to abort it.
pub(super) struct ClientConnection {
    pub(super) sender: SendRequest<Body>,
    pub(super) abort_handle: AbortHandle,
}

/// Connects to `address` (`host:port` or the URL of a Unix socket) within the `connect_timeout` of `options`.
///
/// # Errors
/// Returns `Unavailable`. No request has been sent in that case.
pub(super) async fn dial(
    address: &str,
    name: &str,
    options: ChannelOptions,
    counts_progress: bool,
    tls: Option<&ClientTls>,
) -> Result<ClientConnection, Status> {
    let connect = async {
        let stream = sockets::connect(address, name)
            .await
            .map_err(|error| Status::unavailable(format!("{NO_CONNECTION} {address}: {error}")))?;
        let (io, pings) = IdleTimeoutStream::new(stream, options.keepalive, counts_progress);
        let (io, abort_handle) = AbortableStream::new(RedundantFlushSkippingStream::new(io));
        let sender = match tls {
            None => handshake(io, pings).await?,
            Some(tls) => {
                let io = tls.connect(authority(address), io).await;
                let failed = |error| Status::unavailable(format!("TLS with {address}: {error}"));
                handshake(io.map_err(failed)?, pings).await?
            }
        };
        Ok(ClientConnection {
            sender,
            abort_handle,
        })
    };
    match tokio::time::timeout(options.connect_timeout, connect).await {
        Ok(connected) => connected,
        Err(_) => Err(Status::unavailable(format!(
            "{NO_CONNECTION} {address}: no answer in {:?}",
            options.connect_timeout
        ))),
    }
}

/// Whether the server has accepted the connection of a call that has then failed with `status`, other than by its deadline.
pub(crate) fn has_failed_after_connecting(status: &Status) -> bool {
    let reason = status.message().strip_prefix(UNSENT);
    status.code() == Code::Unavailable && !reason.is_some_and(|it| it.starts_with(NO_CONNECTION))
}

async fn handshake(
    io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    keepalive: Option<Keepalive>,
) -> Result<SendRequest<Body>, Status> {
    let mut builder = http2::Builder::new(HyperExecutor);
    // Responses to cancelled calls may still be in flight. By default h2 remembers 50 reset streams, treats a response
    // on any other as a protocol error, and closes the connection after a thousand such errors. A member that forwards
    // calls cancels many of them.
    builder
        .max_concurrent_reset_streams(MAX_CONCURRENT_STREAMS as usize)
        .max_local_error_reset_streams(None);
    builder.timer(HyperTimer);
    if let Some(Keepalive { interval, timeout }) = keepalive {
        builder
            .keep_alive_interval(interval)
            .keep_alive_timeout(timeout)
            // Detect a dead idle connection before the next call is lost on it.
            .keep_alive_while_idle(true);
    }
    let (sender, connection) = builder
        .handshake(TokioIo::new(io))
        .await
        .map_err(|error| Status::unavailable(format!("HTTP/2 handshake: {error}")))?;
    tokio::spawn(async move {
        if let Err(error) = connection.await {
            tracing::debug!(%error, "client connection ended");
        }
    });
    Ok(sender)
}
