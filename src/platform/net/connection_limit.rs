//! Limits the connections of clients, so that the store, the peers and other machines still get file descriptors.

use super::log_limit::WarningRateLimiter;
use crate::platform::{Share, SharedLimit};
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

/// Number of file descriptors that clients cannot take. With a very low limit on open files, it is half of that limit.
const RESERVED_FILES: usize = 128;

/// One address may take nine tenths of the connections that are left. All clients may be behind one proxy.
const ADDRESS_FACTOR: usize = 9;

/// The limit on the client connections of a member, which all client addresses share.
#[derive(Clone)]
pub(crate) struct ConnectionLimit {
    connections: Arc<SharedLimit<IpAddr>>,
    warnings: Arc<WarningRateLimiter>,
}

impl ConnectionLimit {
    /// Derives the limit from the number of files that this process may open.
    pub(crate) fn of_process() -> ConnectionLimit {
        let files = super::sockets::open_files_max();
        ConnectionLimit {
            connections: SharedLimit::with_factor(
                files - RESERVED_FILES.min(files / 2),
                ADDRESS_FACTOR,
            ),
            warnings: Arc::default(),
        }
    }

    /// Counts a new connection from `address`. Returns `None` if it must be closed.
    pub(super) fn admit(&self, address: IpAddr) -> Option<Share<IpAddr>> {
        let share = self.connections.try_acquire(address, 1);
        if share.is_none()
            && let Some(suppressed) = self.warnings.admit(address.to_string(), Instant::now())
        {
            tracing::warn!(
                %address,
                suppressed,
                "closing a new connection: its address has too many; raise the limit on open files (ulimit -n)"
            );
        }
        share
    }
}

/// A socket that counts against a [`ConnectionLimit`] until it is closed, even after an upgrade to a WebSocket.
pub(super) struct CountedSocket<S> {
    pub(super) socket: S,
    pub(super) _share: Option<Share<IpAddr>>,
}

impl<S: AsyncRead + Unpin> AsyncRead for CountedSocket<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CountedSocket<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, data)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(cx, data)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
