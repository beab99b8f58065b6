//! The accept loop: every connection of a listener, until told to stop.
//!
//! What a connection speaks, its first bytes tell: HTTP/2, and HTTP/1.1 where [`ServeOptions::http1`] has an answer to it.

use super::first_bytes::{FirstBytes, Protocol};
use super::idle_timeout::IdleTimeout;
use super::runtime::Coalescing;
use super::tls::common_name;
use super::{Io, Keepalive, Listener, ServerTls, Timer};
use crate::platform::cost::{Socket, socket};
use crate::platform::traffic::{Counted, Traffic};
use crate::platform::{Setter, Watched, watched};
use hyper::server::conn::{http1, http2};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use std::io::ErrorKind;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};

/// Calls one connection may have open if nothing is said. hyper's default of 200 is too few for watchers that
/// share a connection, and each open call costs memory before anyone has authenticated. A client may also give up as many at
/// once; h2 takes more than 20 for an attack, and ends the connection with all its other calls.
pub const MAX_CONCURRENT_STREAMS: u32 = 1_000;

/// How long open calls may take to end after a stop, before their connections are closed.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

/// Default of [`ServeOptions::handshake_timeout`].
const FIRST_BYTES_LIMIT: Duration = Duration::from_secs(5);

/// How long the headers of a request over HTTP/1.1 may take, the silence before them included. More than the minute that often
/// lies between two questions of one program, so that it need not connect anew for each.
const HEADERS_LIMIT: Duration = Duration::from_secs(75);

/// Most that the headers of such a request may take, bytes: signed tokens are long.
const HEADERS_BYTES_MAX: usize = 64 << 10;

/// Pause after a failed accept. Out of file descriptors, the next accept fails at once too, and would for ever.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// How connections are served.
#[derive(Clone)]
pub struct ServeOptions {
    /// Certificates, for a listener that speaks TLS.
    pub tls: Option<ServerTls>,
    /// Calls that one connection may have open; more wait at the client.
    pub calls_max: u32,
    /// Pings to clients; `None` sends none, and a client that vanished silently is never noticed.
    pub keepalive: Option<Keepalive>,
    /// Whether any received byte counts as the answer to a ping, which may wait behind data on a slow link.
    pub counts_progress: bool,
    /// Time limit for the TLS handshake, and again for the first bytes after it. Default 5 s.
    pub handshake_timeout: Duration,
    /// HTTP/2 flow-control window of one call, bytes. Default 1 MiB; a connection has four times as much.
    pub window_bytes: u32,
    /// Largest HTTP/2 frame accepted, 16 384 (default) to 16 777 215 bytes.
    pub max_frame_bytes: u32,
    /// What answers requests over HTTP/1.1; `None` closes connections that bring them.
    pub http1: Option<axum::Router>,
    /// Where the bytes of all connections are counted.
    pub traffic: Arc<Traffic>,
}

impl Default for ServeOptions {
    fn default() -> Self {
        ServeOptions {
            tls: None,
            calls_max: MAX_CONCURRENT_STREAMS,
            keepalive: None,
            counts_progress: false,
            handshake_timeout: FIRST_BYTES_LIMIT,
            window_bytes: WINDOW_BYTES,
            max_frame_bytes: 16_384,
            http1: None,
            traffic: Arc::default(),
        }
    }
}

/// Serves `app` on every connection of `listener` until `stop` holds `true`; then accepts no more, lets open calls end
/// for [`SHUTDOWN_GRACE`], closes what is left and returns. A dropped `stop` sender means that no stop will come.
///
/// Dropping the future closes every connection at once.
pub async fn serve(
    listener: Listener,
    app: axum::Router,
    options: ServeOptions,
    stop: watch::Receiver<bool>,
) {
    let connections = accept(&listener, app, options, stop).await;
    drop(listener);
    connections.end().await;
}

/// As [`serve`], but gives the listener back, for somebody else to serve: whoever connects meanwhile waits for that one.
pub async fn serve_for_now(
    listener: Listener,
    app: axum::Router,
    options: ServeOptions,
    stop: watch::Receiver<bool>,
) -> Listener {
    let connections = accept(&listener, app, options, stop).await;
    connections.end().await;
    listener
}

/// Connections of a listener that accepts no more.
struct Connections {
    drain: Setter<bool>,
    open: mpsc::Sender<()>,
    all_closed: mpsc::Receiver<()>,
}

impl Connections {
    /// Lets open calls end for a while, and closes what is left.
    async fn end(self) {
        let Connections {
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
            tracing::info!(connections, "closing connections with open calls");
        }
    }
}

/// Serves every connection that comes before `stop`.
async fn accept(
    listener: &Listener,
    app: axum::Router,
    options: ServeOptions,
    mut stop: watch::Receiver<bool>,
) -> Connections {
    // The value tells connections to drain, and that its setter is gone, to close.
    let (drain, draining) = watched(false);
    // Each connection holds a sender, so that the end of all of them can be awaited.
    let (open, all_closed) = mpsc::channel::<()>(1);
    loop {
        tokio::select! {
            biased;
            () = stopped(&mut stop) => break,
            accepted = listener.accept() => match accepted {
                Ok((stream, peer)) => {
                    let (app, options) = (app.clone(), options.clone());
                    let connection = serve_stream(stream, app, options, draining.clone());
                    let open = open.clone();
                    tokio::spawn(async move {
                        let _open = open;
                        match connection.await {
                            Ok(()) => {}
                            // Whoever only looks whether the port is open says nothing at all.
                            Err(ConnectionError::Tls(error)) if error.kind() != ErrorKind::UnexpectedEof => {
                                tracing::warn!(%peer, %error, "rejected connection");
                            }
                            Err(error) => tracing::debug!(%peer, %error, "connection ended"),
                        }
                    });
                }
                // The client left while it waited in the queue.
                Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    tracing::warn!(address = %listener.local_addr(), %error, "accept failed");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
    Connections {
        drain,
        open,
        all_closed,
    }
}

/// Resolves when the stop signal holds `true`, now or later.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    if stop.wait_for(|stop| *stop).await.is_err() {
        std::future::pending().await
    }
}

/// Serves one client, behind a handshake if the listener speaks TLS.
async fn serve_stream(
    stream: TcpStream,
    app: axum::Router,
    mut options: ServeOptions,
    drain: Watched<bool>,
) -> Result<(), ConnectionError> {
    let (stream, pings) =
        IdleTimeout::new(socket(stream), options.keepalive, options.counts_progress);
    options.keepalive = pings;
    let stream = Io::new(Counted::new(stream, Arc::clone(&options.traffic)));
    let Some(tls) = options.tls.clone() else {
        return serve_connection(stream, app, options, drain).await;
    };
    // On the heap, or the task of every plain connection would have room for TLS too.
    Box::pin(serve_secured(stream, tls, app, options, drain)).await
}

async fn serve_secured(
    stream: Io<Counted<IdleTimeout<Socket>>>,
    tls: ServerTls,
    app: axum::Router,
    mut options: ServeOptions,
    drain: Watched<bool>,
) -> Result<(), ConnectionError> {
    let handshake = tokio::time::timeout(options.handshake_timeout, tls.accept(stream)).await;
    let stream = handshake.map_err(|_| ConnectionError::Silence)??;
    let Some(name) = common_name(stream.get_ref().1) else {
        return serve_connection(stream, app, options, drain).await;
    };
    // Who the certificate names goes with every request of the connection.
    let name = axum::Extension(name);
    options.http1 = options.http1.map(|http1| http1.layer(name.clone()));
    serve_connection(stream, app.layer(name), options, drain).await
}

/// Why a connection ended before its client closed it.
#[derive(Debug, thiserror::Error)]
enum ConnectionError {
    #[error("no TLS handshake in time")]
    Silence,
    #[error("TLS: {0}")]
    Tls(#[from] std::io::Error),
    #[error(transparent)]
    Begin(std::io::Error),
    #[error("HTTP/1.1 is not spoken here")]
    Http1,
    #[error(transparent)]
    Http(#[from] hyper::Error),
}

/// Default of [`ServeOptions::window_bytes`].
const WINDOW_BYTES: u32 = 1 << 20;

/// Size of a connection's window, in windows of one call. h2 also derives from it how many small messages may wait: some 8,000 by
/// default, so that a client can renew thousands of leases in one go.
const WINDOWS_PER_CONNECTION: u32 = 4;

async fn serve_connection(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    app: axum::Router,
    options: ServeOptions,
    drain: Watched<bool>,
) -> Result<(), ConnectionError> {
    let begun = tokio::select! {
        biased;
        begun = FirstBytes::of(stream, options.handshake_timeout) => begun,
        // Who has said nothing yet waits for nothing.
        _ = drain.wait_for(|drain| *drain) => return Ok(()),
    };
    let (protocol, io) = begun.map_err(ConnectionError::Begin)?;
    let io = TokioIo::new(io);
    match protocol {
        Protocol::Http2 => {
            let service = TowerToHyperService::new(app);
            let coalescing = Coalescing::default();
            let builder = http2_builder(&options, coalescing.clone());
            // On the heap, or the task of every HTTP/1.1 connection would have room for it too.
            let mut connection = Box::pin(builder.serve_connection(io, service));
            let shut_down = http2::Connection::graceful_shutdown;
            let served = until_drained(connection.as_mut(), shut_down, drain);
            Ok(Box::pin(coalescing.drive(served)).await?)
        }
        Protocol::Http1 => {
            let app = options.http1.ok_or(ConnectionError::Http1)?;
            let service = TowerToHyperService::new(app);
            let mut builder = http1::Builder::new();
            builder
                .timer(Timer)
                .header_read_timeout(HEADERS_LIMIT)
                .max_buf_size(HEADERS_BYTES_MAX);
            let connection = pin!(builder.serve_connection(io, service).with_upgrades());
            let shut_down = http1::UpgradeableConnection::graceful_shutdown;
            Ok(until_drained(connection, shut_down, drain).await?)
        }
    }
}

fn http2_builder(options: &ServeOptions, executor: Coalescing) -> http2::Builder<Coalescing> {
    let mut builder = http2::Builder::new(executor);
    builder
        .timer(Timer)
        .max_concurrent_streams(options.calls_max)
        .max_pending_accept_reset_streams(options.calls_max as usize)
        .initial_stream_window_size(options.window_bytes)
        .initial_connection_window_size(options.window_bytes.saturating_mul(WINDOWS_PER_CONNECTION))
        .max_frame_size(options.max_frame_bytes);
    if let Some(Keepalive { interval, timeout }) = options.keepalive {
        builder
            .keep_alive_interval(interval)
            .keep_alive_timeout(timeout);
    }
    builder
}

/// Runs a connection to its end. Told to drain, it takes no more requests; once `drain`'s setter is gone, it is closed.
async fn until_drained<C: Future<Output = hyper::Result<()>>>(
    mut connection: Pin<&mut C>,
    shut_down: impl FnOnce(Pin<&mut C>),
    drain: Watched<bool>,
) -> hyper::Result<()> {
    tokio::select! {
        biased;
        ended = connection.as_mut() => return ended,
        drained = drain.wait_for(|drain| *drain) => match drained {
            Some(_) => shut_down(connection.as_mut()),
            None => return Ok(()),
        },
    }
    tokio::select! {
        biased;
        ended = connection.as_mut() => ended,
        // Only the setter's end ends this.
        _ = drain.wait_for(|_| false) => Ok(()),
    }
}
