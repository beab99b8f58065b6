//! Simulated sockets. The simulated network has only TCP.

use crate::platform::cost::socket;
use crate::platform::links::{LinkListener, LinkStream};
use std::io;
use std::net::SocketAddr;
use std::path::Path;

pub(in crate::platform::net) type Socket = crate::platform::cost::Socket;

pub(in crate::platform::net) struct ListeningSocket(LinkListener);

impl ListeningSocket {
    /// Binds a TCP socket, and returns it with its actual address.
    pub(in crate::platform::net) async fn tcp(
        address: SocketAddr,
    ) -> io::Result<(Self, SocketAddr)> {
        let (listener, bound) = LinkListener::bind(address).await?;
        Ok((ListeningSocket(listener), bound))
    }

    /// Fails, because Unix sockets are not simulated.
    pub(in crate::platform::net) async fn unix(_path: &Path) -> io::Result<Self> {
        let reason = "Unix sockets are not simulated";
        Err(io::Error::new(io::ErrorKind::Unsupported, reason))
    }

    /// Accepts a connection, and returns it with the client's address.
    pub(in crate::platform::net) async fn accept(&self) -> io::Result<(Socket, SocketAddr)> {
        let (stream, peer) = self.0.accept().await?;
        Ok((socket(stream), peer))
    }
}

/// Connects to `address` (`host:port`). `name` selects the random stream of the connection.
pub(in crate::platform::net) async fn connect(address: &str, name: &str) -> io::Result<Socket> {
    Ok(socket(LinkStream::connect(address, name).await?))
}

/// Returns the number of files and sockets that the process may open. Simulated sockets have no limit.
pub(in crate::platform::net) fn open_files_max() -> usize {
    usize::MAX
}
