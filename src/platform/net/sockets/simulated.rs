//! Simulated sockets. The simulated network has only TCP.

use crate::platform::cost::socket;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use tokio::net::{TcpListener, TcpStream};

pub(in crate::platform::net) type Socket = crate::platform::cost::Socket;

pub(in crate::platform::net) struct ListeningSocket(TcpListener);

impl ListeningSocket {
    /// Binds a TCP socket, and returns it with its actual address.
    pub(in crate::platform::net) async fn tcp(
        address: SocketAddr,
    ) -> io::Result<(Self, SocketAddr)> {
        let listener = TcpListener::bind(address).await?;
        let bound = listener.local_addr()?;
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

/// Connects to `address` (`host:port`).
pub(in crate::platform::net) async fn connect(address: &str) -> io::Result<Socket> {
    Ok(socket(TcpStream::connect(address).await?))
}

/// Returns the number of files and sockets that the process may open. Simulated sockets have no limit.
pub(in crate::platform::net) fn open_files_max() -> usize {
    usize::MAX
}
