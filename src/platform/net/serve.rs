//! The accept loop, which serves every connection of a listener until it is stopped.
//!
//! The first bytes of a connection select the protocol: HTTP/2, or HTTP/1.1 if [`ServeOptions::http1`] is set.

use super::abortable_stream::AbortableStream;
use super::client_address::{ClientAddress, ConnectionId};
use super::delivery::{Delivery, FRAME_BYTES};
use super::extra_call::{ExtraCall, MAX_CONCURRENT_STREAMS};
use super::first_bytes::{HttpVersion, StreamWithKnownHttpVersion};
use super::idle_timeout::IdleTimeoutStream;
use super::listener::AcceptedStream;
use super::log_limit::WarningRateLimiter;
use super::protocol_errors::ProtocolErrorLog;
use super::readiness::{Readiness, Redirectable, redirect};
use super::router::RequestRouter;
use super::runtime::WriteCoalescingExecutor;
use super::tls::common_name;
use super::{HyperTimer, Keepalive, Listener, RedundantFlushSkippingStream, ServerTls};
use crate::platform::traffic::{ByteCountingStream, TrafficCounters};
use crate::platform::{WatchChannelReceiver, WatchChannelSender, watched};
use crate::preemption;
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use std::io::ErrorKind;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, watch};

/// Time that open calls get to finish when the server shuts down, before their connections are closed.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

/// Default of [`ServeOptions::handshake_timeout`].
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for receiving the headers of an HTTP/1.1 request. It includes the time for which the connection is idle
/// before the request. Many clients poll once per minute. The timeout is longer than that, so that such a client can
/// keep using one connection.
const HEADER_READ_TIMEOUT: Duration = Duration::from_secs(75);

/// Maximum size in bytes of the headers of a request: 64 KiB for a JWT, and 16 KiB for all others.
const HEADERS_BYTES_MAX: u32 = 80 << 10;

/// Backoff after a failed accept. Without it, the loop would spin while the process is out of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// Settings for serving the connections of a listener.
#[derive(Clone)]
pub struct ServeOptions {
    /// TLS configuration, or `None` for plaintext.
    pub tls: Option<ServerTls>,
    /// Maximum number of concurrent calls per connection. Further calls wait at the client.
    pub calls_max: u32,
    /// Settings for the keepalive pings that the server sends to clients. `None` disables pings. The server then never
    /// notices a client that disappears without closing its connection.
    pub keepalive: Option<Keepalive>,
    /// Whether keepalive treats any data from the client as proof that the connection is alive. If true, a late
    /// acknowledgement of a ping does not close the connection as long as data keeps arriving. This matters on a slow
    /// network link, where the acknowledgement can queue behind other data.
    pub counts_progress: bool,
    /// Time limit for the TLS handshake. The default is 5 s. The server also waits at most this long for the client's
    /// first HTTP bytes. The two waits are timed separately.
    pub handshake_timeout: Duration,
    /// HTTP/2 flow-control window per call, in bytes. Default 1 MiB. The connection window is four times as large.
    pub window_bytes: u32,
    /// Size of the largest HTTP/2 frame that the server accepts, in bytes. The value must be between 16,384 and
    /// 16,777,215. The default is 16,384.
    pub max_frame_bytes: u32,
    /// Router for HTTP/1.1 requests. With `None`, HTTP/1.1 connections are closed.
    pub http1: Option<axum::Router>,
    /// Counters for the bytes of all connections.
    pub traffic: Arc<TrafficCounters>,
    /// Whether the listener is a Unix socket. The accept loop sets this field.
    pub is_unix_socket: bool,
    /// Whether the server adds the client's address to the extensions of each request. The audit log needs that
    /// address.
    pub attaches_address: bool,
    /// With `None`, the server is ready from its start.
    pub readiness: Option<Readiness>,
}

impl Default for ServeOptions {
    fn default() -> Self {
        ServeOptions {
            tls: None,
            calls_max: MAX_CONCURRENT_STREAMS,
            keepalive: None,
            counts_progress: false,
            handshake_timeout: HANDSHAKE_TIMEOUT,
            window_bytes: WINDOW_BYTES,
            max_frame_bytes: 16_384,
            http1: None,
            traffic: Arc::default(),
            is_unix_socket: false,
            attaches_address: false,
            readiness: None,
        }
    }
}

impl ServeOptions {
    /// Adds `extension` to every HTTP/1.1 request.
    fn add_to_http1_requests(&mut self, extension: impl Clone + Send + Sync + 'static) {
        let http1 = self.http1.take();
        self.http1 = http1.map(|http1| http1.layer(axum::Extension(extension)));
    }
}

/// Serves `app` on every connection of `listener` until `stop` becomes `true`. The server then stops accepting
/// connections, gives open calls [`SHUTDOWN_GRACE`] to finish, closes the remaining connections and returns. If the
/// sender of `stop` is dropped, the server runs forever.
///
/// Dropping the future closes all connections immediately.
pub async fn serve(
    mut listener: Listener,
    app: impl Into<RequestRouter>,
    options: ServeOptions,
    stop: watch::Receiver<bool>,
) {
    let connections = accept(&mut listener, app.into(), options, stop).await;
    drop(listener);
    connections.shut_down().await;
}

/// Serves connections in the same way as [`serve`], but returns the listener after the shutdown, so that a second
/// server can take it over. A client that connects before the second server has started waits in the listener's accept
/// queue.
pub async fn serve_for_now(
    mut listener: Listener,
    app: impl Into<RequestRouter>,
    options: ServeOptions,
    stop: watch::Receiver<bool>,
) -> Listener {
    let connections = accept(&mut listener, app.into(), options, stop).await;
    connections.shut_down().await;
    listener
}

/// The connections that are still open after their listener has stopped accepting new ones.
struct OpenConnections {
    drain: WatchChannelSender<bool>,
    open: mpsc::Sender<()>,
    all_closed: mpsc::Receiver<()>,
}

impl OpenConnections {
    /// Gives open calls the grace period to finish, then closes the remaining connections.
    async fn shut_down(self) {
        let OpenConnections {
            drain,
            open,
            mut all_closed,
        } = self;
        drop(open);
        drain.set(true);
        if tokio::time::timeout(SHUTDOWN_GRACE, all_closed.recv())
            .await
            .is_err()
        {
            let connections = all_closed.sender_strong_count();
            tracing::info!(
                connections,
                "shutdown grace period expired, closing connections that still have open calls"
            );
        }
    }
}

/// Accepts and serves connections until `stop` becomes `true`.
async fn accept(
    listener: &mut Listener,
    app: RequestRouter,
    mut options: ServeOptions,
    mut stop: watch::Receiver<bool>,
) -> OpenConnections {
    options.is_unix_socket = listener.is_unix_socket();
    // Setting the value makes the connections drain. Dropping the setter makes them close.
    let (drain, draining) = watched(false);
    // Each connection holds a sender, so the channel closes when the last connection ends.
    let (open, all_closed) = mpsc::channel::<()>(1);
    let warnings = Arc::new(WarningRateLimiter::default());
    loop {
        tokio::select! {
            biased;
            () = stopped(&mut stop) => break,
            accepted = listener.accept() => match accepted {
                Ok((stream, peer)) => {
                    let (mut app, mut options) = (app.clone(), options.clone());
                    if options.attaches_address {
                        // A client of a Unix socket has no address.
                        let address = match options.is_unix_socket {
                            true => format!("unix:{listener}"),
                            false => peer.to_string(),
                        };
                        let address = ClientAddress(address.into());
                        options.add_to_http1_requests(address.clone());
                        app = app.with_address(address);
                    }
                    let log = ProtocolErrorLog { peer, limit: Arc::clone(&warnings) };
                    let connection = serve_stream(stream, log, app, options, draining.clone());
                    let open = open.clone();
                    preemption::spawn(async move {
                        let _open = open;
                        if let Err(error) = connection.await {
                            tracing::debug!(%peer, %error, "connection ended");
                        }
                    });
                }
                // The client disconnected while it was in the accept queue.
                Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    tracing::warn!(address = %listener, %error, "accept failed");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            },
        }
    }
    OpenConnections {
        drain,
        open,
        all_closed,
    }
}

/// Waits until `stop` is `true`. Never resolves if the sender is dropped first.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    if stop.wait_for(|stop| *stop).await.is_err() {
        std::future::pending().await
    }
}

/// Serves one client connection, after a TLS handshake if the listener uses TLS.
async fn serve_stream(
    stream: AcceptedStream,
    log: ProtocolErrorLog,
    app: RequestRouter,
    mut options: ServeOptions,
    drain: WatchChannelReceiver<bool>,
) -> Result<(), ServerConnectionError> {
    let (stream, pings) =
        IdleTimeoutStream::new(stream, options.keepalive, options.counts_progress);
    options.keepalive = pings;
    let stream = RedundantFlushSkippingStream::new(ByteCountingStream::new(
        stream,
        Arc::clone(&options.traffic),
    ));
    let Some(tls) = options.tls.clone() else {
        return serve_connection(stream, log, app, options, drain).await;
    };
    // Box the future, or the task of every plaintext connection would reserve memory for TLS too.
    Box::pin(serve_tls(stream, log, tls, app, options, drain)).await
}

async fn serve_tls(
    stream: RedundantFlushSkippingStream<ByteCountingStream<IdleTimeoutStream<AcceptedStream>>>,
    log: ProtocolErrorLog,
    tls: ServerTls,
    app: RequestRouter,
    mut options: ServeOptions,
    drain: WatchChannelReceiver<bool>,
) -> Result<(), ServerConnectionError> {
    let peer = (!options.is_unix_socket).then_some(log.peer);
    let stream = tls.accept(stream, peer, options.handshake_timeout).await?;
    let session = stream.get_ref().get_ref().1;
    let name = common_name(session);
    if let Some(name) = &name {
        options.add_to_http1_requests(name.clone());
    }
    let app = match session.peer_certificates() {
        Some(_) => app.with_certificate(name),
        None => app,
    };
    serve_connection(stream, log, app, options, drain).await
}

/// The reason why a connection ended before its client closed it.
#[derive(Debug, thiserror::Error)]
enum ServerConnectionError {
    #[error("TLS: {0}")]
    Tls(#[from] std::io::Error),
    #[error(transparent)]
    ProtocolDetection(std::io::Error),
    #[error("HTTP/1.1 is not enabled on this listener")]
    Http1,
    #[error(transparent)]
    Http(#[from] hyper::Error),
}

/// Default of [`ServeOptions::window_bytes`].
const WINDOW_BYTES: u32 = 1 << 20;

/// Size of a connection's HTTP/2 flow-control window, as a multiple of the window of one call.
///
/// h2 also uses the connection's window to limit how many small messages a client can queue. The default settings allow
/// about 8,000, enough to renew thousands of leases at once.
const WINDOWS_PER_CONNECTION: u32 = 4;

async fn serve_connection(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    log: ProtocolErrorLog,
    app: RequestRouter,
    options: ServeOptions,
    drain: WatchChannelReceiver<bool>,
) -> Result<(), ServerConnectionError> {
    let timeout = options.handshake_timeout;
    let detected = tokio::select! {
        biased;
        detected = StreamWithKnownHttpVersion::detect_protocol(stream, timeout) => detected,
        // A client that has not sent a request yet has nothing to drain.
        _ = drain.wait_for(|drain| *drain) => return Ok(()),
    };
    let (protocol, mut io) = detected.map_err(ServerConnectionError::ProtocolDetection)?;
    let mut unready = options.readiness.clone().filter(|it| !it.is_ready.get());
    if let Some(readiness) = &unready {
        let has_waited = tokio::select! {
            biased;
            has_waited = Box::pin(readiness.delay(&mut io)) => has_waited,
            _ = drain.wait_for(|drain| *drain) => return Ok(()),
        };
        unready.take_if(|_| !has_waited);
    }
    let (io, abort) = AbortableStream::new(io);
    let io = TokioIo::new(io);
    let closer = Arc::new(Mutex::new(Some(abort)));
    let id = ConnectionId::new();
    let identify = move |mut request: http::Request<Incoming>| {
        request.extensions_mut().insert(id);
        (request.extensions_mut()).insert(Delivery::new(Arc::clone(&closer)));
        request
    };
    match protocol {
        HttpVersion::Http2 => {
            let coalescing = WriteCoalescingExecutor::default();
            let (calls, calls_max, calls_log) =
                (coalescing.clone(), options.calls_max, log.clone());
            let (close, closing) = watched(false);
            let close = Arc::new(close);
            let service = service_fn(move |mut request| {
                let open_calls = calls.open_calls();
                if open_calls + 1 == calls_max as usize {
                    calls_log.warn_about_full_connection(calls_max);
                }
                ExtraCall::mark(&mut request, open_calls);
                let is_unready = unready.as_ref().is_some_and(|it| !it.is_ready.get());
                let close = is_unready.then(|| Arc::clone(&close));
                if is_unready {
                    request.extensions_mut().insert(Redirectable);
                }
                let response = app.route(identify(request));
                async move {
                    let Ok(response) = response.await;
                    match close {
                        Some(close) => Box::pin(redirect(response, &close)).await,
                        None => Ok(response),
                    }
                }
            });
            let builder = http2_builder(&options, coalescing.clone());
            // Box the future, or the task of every HTTP/1.1 connection would reserve memory for it too.
            let mut connection = Box::pin(builder.serve_connection(io, service));
            let shut_down = http2::Connection::graceful_shutdown;
            let served = until_drained(
                connection.as_mut(),
                shut_down,
                drain,
                closing.wait_for(|it| *it),
            );
            Ok(log
                .watch(Box::pin(coalescing.drive(served)).as_mut())
                .await?)
        }
        HttpVersion::Http1 => serve_http1(io, identify, &log, options.http1, drain).await,
    }
}

async fn serve_http1(
    io: TokioIo<impl AsyncRead + AsyncWrite + Unpin + Send + 'static>,
    identify: impl Fn(http::Request<Incoming>) -> http::Request<Incoming> + Clone + Send + 'static,
    log: &ProtocolErrorLog,
    app: Option<axum::Router>,
    drain: WatchChannelReceiver<bool>,
) -> Result<(), ServerConnectionError> {
    let app = app.ok_or(ServerConnectionError::Http1);
    let app = app.inspect_err(|error| log.warn(&error.to_string()))?;
    let service = TowerToHyperService::new(tower::util::MapRequest::new(app, identify));
    let mut builder = http1::Builder::new();
    builder
        .timer(HyperTimer)
        .header_read_timeout(HEADER_READ_TIMEOUT)
        .max_buf_size(HEADERS_BYTES_MAX as usize);
    let connection = pin!(builder.serve_connection(io, service).with_upgrades());
    let shut_down = http1::UpgradeableConnection::graceful_shutdown;
    let served = until_drained(connection, shut_down, drain, std::future::pending::<()>()).await;
    if let Some(error) = served.as_ref().err().filter(|error| error.is_parse()) {
        log.warn(&error.to_string());
    }
    Ok(served?)
}

fn http2_builder(
    options: &ServeOptions,
    executor: WriteCoalescingExecutor,
) -> http2::Builder<WriteCoalescingExecutor> {
    let mut builder = http2::Builder::new(executor);
    builder
        .timer(HyperTimer)
        // gRPC needs no date. The router adds it if a request names no gRPC service.
        .auto_date_header(false)
        .max_concurrent_streams(options.calls_max)
        .max_pending_accept_reset_streams(options.calls_max as usize)
        .initial_stream_window_size(options.window_bytes)
        .initial_connection_window_size(options.window_bytes.saturating_mul(WINDOWS_PER_CONNECTION))
        // No limit counts the frames of a response that wait here.
        .max_send_buf_size(2 * FRAME_BYTES)
        .max_header_list_size(HEADERS_BYTES_MAX)
        .max_frame_size(options.max_frame_bytes);
    if let Some(Keepalive { interval, timeout }) = options.keepalive {
        builder
            .keep_alive_interval(interval)
            .keep_alive_timeout(timeout);
    }
    builder
}

/// Runs a connection until it ends. The server can end it through the shared flag `drain`:
///
/// - If `drain` becomes `true` or `closing` resolves, open calls continue, but no new requests are accepted.
/// - If the sender of `drain` is dropped, the connection is closed immediately.
async fn until_drained<C: Future<Output = hyper::Result<()>>>(
    mut connection: Pin<&mut C>,
    shut_down: impl FnOnce(Pin<&mut C>),
    drain: WatchChannelReceiver<bool>,
    closing: impl Future,
) -> hyper::Result<()> {
    tokio::select! {
        biased;
        ended = connection.as_mut() => return ended,
        drained = drain.wait_for(|drain| *drain) => match drained {
            Some(_) => shut_down(connection.as_mut()),
            None => return Ok(()),
        },
        _ = closing => shut_down(connection.as_mut()),
    }
    tokio::select! {
        biased;
        ended = connection.as_mut() => ended,
        // This resolves only when the setter is dropped.
        _ = drain.wait_for(|_| false) => Ok(()),
    }
}
