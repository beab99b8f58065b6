//! A client channel to one server. It holds one HTTP/2 connection at a time, which it opens on demand and reopens after
//! a failure.
//!
//! This replaces tonic's `Channel`, whose timers and buffers need a real reactor. It never retries a request that a
//! server may have seen.

use super::dial::{ChannelOptions, ClientConnection, dial};
use super::response_body::connection_lost;
use super::unsent_status::mark_unsent;
use super::{ClientTls, ResponseBody, grpc_timeout};
use crate::platform::address::authority;
use futures_util::future::select_ok;
use hyper::client::conn::http2::SendRequest;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Context, Poll};
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;

/// Maximum number of connections on which one call is attempted. A second attempt is needed if the server starts to
/// close the connection while the request is still queued. A third attempt is needed if the same happens on the new
/// connection.
const ATTEMPTS_MAX: usize = 3;

/// A reconnecting HTTP/2 client for one server. Clones share the connection. Use it as `KvClient::new(channel)`.
///
/// The channel enforces the `grpc-timeout` of a request only until the response headers arrive. Use
/// [`super::with_deadline`] to limit the whole call. Every error is a [`Status`]. Pass the error to
/// [`super::is_unsent`] to learn whether the request was definitely not executed.
#[derive(Clone)]
pub struct Channel(Arc<ChannelInner>);

struct ChannelInner {
    /// Alternative addresses of the server. Never empty.
    addresses: Vec<String>,
    name: OnceLock<String>,
    options: ChannelOptions,
    /// Whether keepalive treats any received data as proof that the connection is alive. If true, a late
    /// acknowledgement of a ping does not close the connection as long as data keeps arriving.
    counts_progress: bool,
    tls: Option<ClientTls>,
    /// Lock that a call holds while it opens the connection, so that concurrent calls share one connection attempt.
    dialing: tokio::sync::Mutex<()>,
    state: Mutex<ChannelConnectionState>,
}

#[derive(Default)]
struct ChannelConnectionState {
    connection: Option<ClientConnection>,
    /// Number of connection attempts so far. The value also serves as the sequence number of the current connection.
    dials: u64,
    /// Error of the last connection attempt, if it failed.
    failure: Option<Status>,
}

impl ChannelConnectionState {
    fn sender(&self) -> Option<(u64, SendRequest<Body>)> {
        let connection = self.connection.as_ref()?;
        (!connection.sender.is_closed()).then(|| (self.dials, connection.sender.clone()))
    }
}

impl std::fmt::Debug for Channel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Channel")
            .field("addresses", &self.0.addresses)
            .finish_non_exhaustive()
    }
}

impl Channel {
    /// Creates a channel to `address`, which is `host:port` or the URL of a Unix socket, such as
    /// `unix:///run/etcd.sock`. It connects on the first call.
    pub fn new(address: impl Into<String>, options: ChannelOptions) -> Channel {
        Channel::secured(address, options, None)
    }

    /// Creates a channel to `address` (`host:port`) that uses TLS if `tls` is set.
    pub fn secured(
        address: impl Into<String>,
        options: ChannelOptions,
        tls: Option<ClientTls>,
    ) -> Channel {
        Channel::to_any(vec![address.into()], options, tls)
    }

    /// Creates a channel to a server with several `addresses`. It dials all of them concurrently and uses the first
    /// that connects.
    ///
    /// # Panics
    /// Panics if `addresses` is empty.
    pub fn to_any(
        addresses: Vec<String>,
        options: ChannelOptions,
        tls: Option<ClientTls>,
    ) -> Channel {
        Channel::with_keepalive_mode(addresses, options, false, tls)
    }

    /// Creates a channel in the same way as [`Channel::to_any`], but lets the caller choose how keepalive works. If
    /// `counts_progress` is true, any received data counts as proof that the connection is alive, even if the
    /// acknowledgement of a ping is late.
    pub(crate) fn with_keepalive_mode(
        addresses: Vec<String>,
        options: ChannelOptions,
        counts_progress: bool,
        tls: Option<ClientTls>,
    ) -> Channel {
        assert!(
            !addresses.is_empty(),
            "a channel needs at least one address"
        );
        Channel(Arc::new(ChannelInner {
            addresses,
            name: OnceLock::new(),
            options,
            counts_progress,
            tls,
            dialing: tokio::sync::Mutex::default(),
            state: Mutex::default(),
        }))
    }

    /// Names the channel, unless it has a name. In the simulator, channels with different names draw their latencies from
    /// different random streams.
    #[doc(hidden)]
    #[must_use]
    pub fn named(self, name: impl std::fmt::Display) -> Channel {
        self.0.name.get_or_init(|| name.to_string());
        self
    }

    /// Aborts the connection. Calls in flight fail with an unknown outcome, and the next call reconnects.
    pub fn reset(&self) {
        let connection = self.0.state().connection.take();
        if let Some(connection) = connection {
            connection.abort_handle.abort();
        }
    }

    /// Returns whether the channel has an open connection.
    #[doc(hidden)]
    pub fn is_connected(&self) -> bool {
        self.0.state().sender().is_some()
    }

    async fn send(
        self,
        mut request: http::Request<Body>,
    ) -> Result<http::Response<ResponseBody>, Status> {
        // A deadline that overflows the clock is treated as no deadline.
        let deadline =
            grpc_timeout(request.headers()).and_then(|limit| Instant::now().checked_add(limit));
        *request.uri_mut() = self.0.absolute_uri(request.uri())?;
        for _ in 0..ATTEMPTS_MAX {
            let (dial, mut sender) = with_optional_deadline(deadline, self.0.get_or_connect())
                .await
                .unwrap_or_else(|| Err(Status::deadline_exceeded("no connection in time")))
                .map_err(|status| mark_unsent(&status))?;
            let Some(result) =
                with_optional_deadline(deadline, sender.try_send_request(request)).await
            else {
                return Err(Status::deadline_exceeded("no answer in time"));
            };
            let mut error = match result {
                Ok(response) => return Ok(response.map(ResponseBody::new)),
                Err(error) => error,
            };
            // hyper returns the request if and only if none of it was written to the connection.
            let Some(returned) = error.take_message() else {
                return Err(connection_lost(error.error()));
            };
            request = returned;
            self.0.discard(dial);
        }
        let closing = Status::unavailable("every connection was closing");
        Err(mark_unsent(&closing))
    }
}

impl ChannelInner {
    fn state(&self) -> MutexGuard<'_, ChannelConnectionState> {
        // No code panics while holding the lock, and the state is consistent between any two statements.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the open connection, or opens a new one. Also returns the connection's sequence number, which identifies
    /// it to [`ChannelInner::discard`].
    async fn get_or_connect(&self) -> Result<(u64, SendRequest<Body>), Status> {
        let dials = {
            let state = self.state();
            if let Some(sender) = state.sender() {
                return Ok(sender);
            }
            state.dials
        };
        let _dialing = self.dialing.lock().await;
        {
            let state = self.state();
            if let Some(sender) = state.sender() {
                return Ok(sender);
            }
            // Another call failed to connect while this one waited for the lock. Reuse its error, because one attempt
            // per waiting call would add up their timeouts.
            if state.dials != dials
                && let Some(failure) = &state.failure
            {
                return Err(failure.clone());
            }
        }
        let dialed = self.dial_any().await;
        let mut state = self.state();
        state.dials += 1;
        match dialed {
            Ok(connection) => {
                let sender = connection.sender.clone();
                state.connection = Some(connection);
                state.failure = None;
                Ok((state.dials, sender))
            }
            Err(failure) => {
                state.connection = None;
                state.failure = Some(failure.clone());
                Err(failure)
            }
        }
    }

    async fn dial_any(&self) -> Result<ClientConnection, Status> {
        let dials = self.addresses.iter();
        let tls = self.tls.as_ref();
        let name = self.name.get().map_or("", String::as_str);
        let dials = dials
            .map(|address| Box::pin(dial(address, name, self.options, self.counts_progress, tls)));
        Ok(select_ok(dials).await?.0)
    }

    /// Stops using a connection for new requests, because that connection no longer accepts any. `dial` is the sequence
    /// number that identifies the connection. Calls that are already in flight on the connection continue.
    fn discard(&self, dial: u64) {
        let mut state = self.state();
        if state.dials == dial {
            state.connection = None;
        }
    }

    /// Turns a URI from tonic, which consists only of a path, into the absolute URI that HTTP/2 requires, by adding a
    /// scheme and an authority. If the server has several addresses, any of them can serve as the authority.
    fn absolute_uri(&self, uri: &http::Uri) -> Result<http::Uri, Status> {
        let path = uri
            .path_and_query()
            .map_or("/", http::uri::PathAndQuery::as_str);
        http::Uri::builder()
            .scheme(if self.tls.is_some() { "https" } else { "http" })
            .authority(authority(&self.addresses[0]))
            .path_and_query(path)
            .build()
            .map_err(|error| {
                let reason = format!("bad address {:?}: {error}", self.addresses[0]);
                mark_unsent(&Status::invalid_argument(reason))
            })
    }
}

/// Awaits `future`, or returns `None` if `deadline` passes first.
async fn with_optional_deadline<T>(
    deadline: Option<Instant>,
    future: impl Future<Output = T>,
) -> Option<T> {
    match deadline {
        None => Some(future.await),
        Some(deadline) => {
            // The simulated tokio has no `timeout_at`.
            let left = deadline.saturating_duration_since(Instant::now());
            tokio::time::timeout(left, future).await.ok()
        }
    }
}

impl tower::Service<http::Request<Body>> for Channel {
    type Response = http::Response<ResponseBody>;
    type Error = Status;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Status>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(self.clone().send(request))
    }
}
