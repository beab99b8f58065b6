//! Listeners on TCP and Unix sockets, and the sharing of one socket between TLS and plaintext clients.

use super::connection_limit::{ConnectionLimit, CountedSocket};
use super::sockets::{ListeningSocket, Socket};
use std::fmt;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::sync::mpsc;

/// First byte that every TLS client sends: the type of a handshake record. No HTTP request starts with it.
const TLS_HANDSHAKE_RECORD: u8 = 22;

/// Time limit for a client's first byte on a socket that serves both TLS and plaintext.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(5);

/// An accepted connection, wrapped in a one-byte read buffer. The buffer lets the listener peek at the first byte to
/// tell TLS from plaintext. Larger reads bypass the buffer.
pub(super) type AcceptedStream = BufReader<CountedSocket<Socket>>;

type AcceptResult = io::Result<(AcceptedStream, SocketAddr)>;

/// A listener that is bound to a TCP address or a Unix socket. Pass it to `super::serve` to accept connections. Its
/// `Display` output is the address or the socket's path.
pub struct Listener {
    source: ConnectionSource,
    address: SocketAddr,
    name: String,
}

enum ConnectionSource {
    Socket(ListeningSocket, Option<ConnectionLimit>),
    /// A channel that delivers connections from a socket that serves both TLS and plaintext clients. The channel
    /// carries only one of these two kinds.
    Shared(mpsc::Receiver<AcceptResult>),
}

/// Binds a listener to `address`. Port 0 selects a free port, and `0.0.0.0` also accepts IPv6 if possible.
///
/// # Errors
/// Returns an I/O error with the same `ErrorKind` as the operating system's error. Its message names the address, for
/// example `listen on 127.0.0.1:2379: address in use`.
pub async fn bind(address: SocketAddr) -> io::Result<Listener> {
    let bound = ListeningSocket::tcp(address).await;
    let (socket, address) = bound.map_err(|error| bind_error(address, &error))?;
    Ok(Listener {
        source: ConnectionSource::Socket(socket, None),
        address,
        name: address.to_string(),
    })
}

/// Binds a listener to the Unix socket at `path`. Dropping the listener removes the socket file.
///
/// # Errors
/// Returns an I/O error that names `path`. One possible cause is that a file other than a socket exists there.
pub(crate) async fn bind_unix(path: &Path) -> io::Result<Listener> {
    let bound = ListeningSocket::unix(path).await;
    let socket = bound.map_err(|error| bind_error(path.display(), &error))?;
    Ok(Listener {
        source: ConnectionSource::Socket(socket, None),
        address: (Ipv4Addr::LOCALHOST, 0).into(),
        name: path.display().to_string(),
    })
}

fn bind_error(address: impl fmt::Display, error: &io::Error) -> io::Error {
    let reason = match error.kind() {
        ErrorKind::AddrInUse => "address in use".to_owned(),
        ErrorKind::AddrNotAvailable => "no such address on this machine".to_owned(),
        _ => error.to_string(),
    };
    io::Error::new(error.kind(), format!("listen on {address}: {reason}"))
}

impl Listener {
    /// Returns the bound address, with the actual port if port 0 was requested. For a Unix socket, returns the
    /// placeholder `127.0.0.1:0`.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    pub(super) fn is_unix_socket(&self) -> bool {
        // A bound TCP socket never has port 0.
        self.address.port() == 0
    }

    /// Makes the listener close new connections that exceed `limit`. Call it before [`Listener::split_by_tls`].
    pub(crate) fn limit_connections(&mut self, limit: &ConnectionLimit) {
        if let ConnectionSource::Socket(_, own) = &mut self.source {
            *own = Some(limit.clone());
        }
    }

    /// Splits the listener into two. The first receives the clients that use TLS, and the second those that use
    /// plaintext. Dropping either listener closes the socket that they share.
    pub(crate) fn split_by_tls(self) -> (Listener, Listener) {
        let half = || {
            let (sender, receiver) = mpsc::channel(1);
            let listener = Listener {
                source: ConnectionSource::Shared(receiver),
                address: self.address,
                name: self.name.clone(),
            };
            (sender, listener)
        };
        let ((to_secure, secure), (to_plain, plain)) = (half(), half());
        tokio::spawn(self.dispatch(to_secure, to_plain));
        (secure, plain)
    }

    /// Accepts connections, and uses the first byte of each to tell TLS from plaintext. Sends TLS connections to
    /// `secure` and plaintext connections to `plain`.
    async fn dispatch(
        mut self,
        secure: mpsc::Sender<AcceptResult>,
        plain: mpsc::Sender<AcceptResult>,
    ) {
        loop {
            let accepted = tokio::select! {
                biased;
                () = plain.closed() => return,
                () = secure.closed() => return,
                accepted = self.accept() => accepted,
            };
            let Ok((mut stream, peer)) = accepted else {
                // The accept loop logs the error and backs off, which in turn slows this loop down.
                let _ = plain.send(accepted).await;
                continue;
            };
            let (secure, plain) = (secure.clone(), plain.clone());
            tokio::spawn(async move {
                let first = tokio::time::timeout(FIRST_BYTE_TIMEOUT, stream.fill_buf()).await;
                let half = match first {
                    Ok(Ok([TLS_HANDSHAKE_RECORD, ..])) => secure,
                    Ok(Ok([_, ..])) => plain,
                    _ => return,
                };
                // If the listener is gone, the connection is closed.
                let _ = half.send(Ok((stream, peer))).await;
            });
        }
    }

    pub(super) async fn accept(&mut self) -> AcceptResult {
        match &mut self.source {
            ConnectionSource::Socket(socket, limit) => loop {
                let (socket, peer) = socket.accept().await?;
                let _share = match limit.as_ref().map(|limit| limit.admit(peer.ip())) {
                    Some(None) => continue,
                    admitted => admitted.flatten(),
                };
                let stream = CountedSocket { socket, _share };
                return Ok((BufReader::with_capacity(1, stream), peer));
            },
            ConnectionSource::Shared(connections) => match connections.recv().await {
                Some(accepted) => accepted,
                // The other half was dropped, because the server is stopping.
                None => std::future::pending().await,
            },
        }
    }
}

impl fmt::Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Listener").field(&self.name).finish()
    }
}
