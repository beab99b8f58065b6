//! A TCP listener.

use std::io;
use std::net::SocketAddr;
use tokio::net::{TcpListener, TcpStream};

/// A bound TCP listener. Pass it to `super::serve` to accept connections.
#[derive(Debug)]
pub struct Listener {
    socket: TcpListener,
    address: SocketAddr,
}

/// Binds a listener to `address`. Port 0 selects a free port.
///
/// # Errors
/// Returns an I/O error with the same `ErrorKind` as the operating system's error. Its message names the address, for
/// example `listen on 127.0.0.1:2379: address in use`.
pub async fn bind(address: SocketAddr) -> io::Result<Listener> {
    let failed = |error: io::Error| {
        let reason = match error.kind() {
            io::ErrorKind::AddrInUse => "address in use".to_owned(),
            io::ErrorKind::AddrNotAvailable => "no such address on this machine".to_owned(),
            _ => error.to_string(),
        };
        io::Error::new(error.kind(), format!("listen on {address}: {reason}"))
    };
    let socket = TcpListener::bind(address).await.map_err(failed)?;
    let address = socket.local_addr().map_err(failed)?;
    Ok(Listener { socket, address })
}

impl Listener {
    /// Returns the bound address, with the actual port if port 0 was requested.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    pub(super) async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let (stream, peer) = self.socket.accept().await?;
        // Send small frames immediately, because waiting for the next TCP acknowledgement costs a request 40 ms. This
        // fails only if the client has already reset the stream. The first read reports that, and the listener is not
        // affected.
        let _ = stream.set_nodelay(true);
        Ok((stream, peer))
    }
}
