//! TCP and Unix sockets of the operating system, with the socket options that Go and etcd set.

use crate::platform::address::unix_socket_path;
use socket2::{Domain, SockAddr, SockRef, TcpKeepalive, Type};
use std::fs;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio_util::either::Either;

/// Length of a listener's accept queue. All clients of a failed member reconnect at once, and a client that finds the
/// queue full waits a second before it tries again. Linux caps the value at `net.core.somaxconn`.
const BACKLOG: i32 = 4_096;

/// Idle time after which TCP sends a keepalive probe, and also the interval between probes. The probes detect an
/// HTTP/1.1 client that has disappeared, which is needed because HTTP/1.1 has no pings. They also keep firewalls from
/// dropping idle connections.
const TCP_KEEPALIVE: Duration = Duration::from_secs(30);

/// Placeholder IP address and port for a client that connects through a Unix socket. Such a client has no IP address.
/// The loopback address is used because the client runs on this machine.
const UNIX_CLIENT: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 0);

pub(in crate::platform::net) type Socket = Either<TcpStream, UnixStream>;

/// A socket that accepts connections. The file of a Unix socket is removed on drop.
pub(in crate::platform::net) enum ListeningSocket {
    Tcp(TcpListener),
    Unix(UnixListener, PathBuf),
}

impl ListeningSocket {
    /// Binds a TCP socket, and returns it with the address that it is bound to. As in Go, `0.0.0.0` and `[::]` both
    /// accept IPv4 and IPv6. If the machine has no IPv6 or the IPv6 port is in use, `0.0.0.0` accepts only IPv4.
    pub(in crate::platform::net) async fn tcp(
        mut address: SocketAddr,
    ) -> io::Result<(Self, SocketAddr)> {
        let listener = if address.ip() == Ipv4Addr::UNSPECIFIED {
            listen_tcp((Ipv6Addr::UNSPECIFIED, address.port()).into()).or_else(|error| {
                let listener = listen_tcp(address)?;
                tracing::info!(%address, %error, "cannot listen on IPv6, listening on IPv4 only");
                Ok::<_, io::Error>(listener)
            })?
        } else {
            listen_tcp(address)?
        };
        address.set_port(listener.local_addr()?.port());
        Ok((ListeningSocket::Tcp(listener), address))
    }

    /// Binds a Unix socket at `path`. If a crashed process has left a socket file there, that file is replaced.
    pub(in crate::platform::net) async fn unix(path: &Path) -> io::Result<Self> {
        remove_stale_socket(path).await?;
        let socket = socket2::Socket::new(Domain::UNIX, Type::STREAM, None)?;
        socket.set_nonblocking(true)?;
        socket.bind(&SockAddr::unix(path)?)?;
        socket.listen(BACKLOG)?;
        let listener = UnixListener::from_std(socket.into())?;
        Ok(ListeningSocket::Unix(listener, path.to_owned()))
    }

    /// Accepts a connection, and returns it with the client's address.
    pub(in crate::platform::net) async fn accept(&self) -> io::Result<(Socket, SocketAddr)> {
        match self {
            ListeningSocket::Tcp(listener) => {
                let (stream, mut peer) = listener.accept().await?;
                // This fails only if the client has already reset the stream. The first read reports that, and the
                // listener is not affected.
                let _ = set_tcp_options(&stream);
                // A dual-stack socket reports an IPv4 client as `::ffff:a.b.c.d`.
                peer.set_ip(peer.ip().to_canonical());
                Ok((Either::Left(stream), peer))
            }
            ListeningSocket::Unix(listener, _) => {
                let (stream, _) = listener.accept().await?;
                Ok((Either::Right(stream), UNIX_CLIENT.into()))
            }
        }
    }
}

impl Drop for ListeningSocket {
    fn drop(&mut self) {
        if let ListeningSocket::Unix(_, path) = self {
            // A file that stays behind is replaced at the next start.
            let _ = fs::remove_file(path);
        }
    }
}

/// Connects to `address`, which is `host:port` or the URL of a Unix socket.
pub(in crate::platform::net) async fn connect(address: &str, _name: &str) -> io::Result<Socket> {
    if let Some(path) = unix_socket_path(address) {
        return Ok(Either::Right(UnixStream::connect(path).await?));
    }
    let stream = TcpStream::connect(address).await?;
    set_tcp_options(&stream)?;
    Ok(Either::Left(stream))
}

/// Returns the number of files and sockets that the process may open.
pub(in crate::platform::net) fn open_files_max() -> usize {
    let limit = rlimit::Resource::NOFILE.get_soft().ok();
    limit
        .and_then(|files| usize::try_from(files).ok())
        .unwrap_or(usize::MAX)
}

fn listen_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = socket2::Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    if address.ip() == Ipv6Addr::UNSPECIFIED {
        socket.set_only_v6(false)?;
    }
    // A restarted member must be able to bind its port while its old connections are in TIME_WAIT.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

/// Unsent bytes that the kernel may hold for a connection. Its default of megabytes would hide a slow reader's progress.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 128 << 10;

fn set_tcp_options(stream: &TcpStream) -> io::Result<()> {
    // Send small frames immediately, because waiting for the next TCP acknowledgement costs a request 40 ms.
    stream.set_nodelay(true)?;
    #[cfg(target_os = "linux")]
    SockRef::from(stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX)?;
    let keepalive = TcpKeepalive::new()
        .with_time(TCP_KEEPALIVE)
        .with_interval(TCP_KEEPALIVE);
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

/// Removes the socket file at `path` if no process listens on it. If `path` is a file other than a socket, leaves it in
/// place and returns an error.
async fn remove_stale_socket(path: &Path) -> io::Result<()> {
    // If the path cannot be inspected, binding reports the cause.
    let Ok(metadata) = fs::symlink_metadata(path) else {
        return Ok(());
    };
    if !metadata.file_type().is_socket() {
        let reason = "the file exists and is not a socket";
        return Err(io::Error::new(ErrorKind::AlreadyExists, reason));
    }
    match UnixStream::connect(path).await {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => fs::remove_file(path),
        _ => Ok(()),
    }
}
