//! Lets the owner of a client connection abort it from outside.

use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

/// A stream that fails once its [`Knife`] has been triggered.
///
/// The abort happens at the byte level, because hyper runs the connection in a separate task that outlives all other
/// handles. Calls in flight then fail as they do on any broken connection.
pub(super) struct Severable<S> {
    stream: S,
    knife: Option<oneshot::Receiver<()>>,
    severed: bool,
}

/// Handle that aborts one [`Severable`] stream. Dropping the handle does not affect the stream.
pub(super) struct Knife(oneshot::Sender<()>);

impl Knife {
    pub(super) fn sever(self) {
        // The stream may already have been dropped, which leaves nothing to abort.
        let _ = self.0.send(());
    }
}

impl<S> Severable<S> {
    pub(super) fn new(stream: S) -> (Self, Knife) {
        let (sender, receiver) = oneshot::channel();
        let severable = Severable {
            stream,
            knife: Some(receiver),
            severed: false,
        };
        (severable, Knife(sender))
    }

    /// Returns an error if the stream was aborted. Called before every read and write, because h2 may be waiting for
    /// only one of them.
    fn check(&mut self, cx: &mut Context<'_>) -> Result<()> {
        if let Some(knife) = &mut self.knife
            && let Poll::Ready(used) = Pin::new(knife).poll(cx)
        {
            self.severed = used.is_ok();
            self.knife = None;
        }
        if self.severed {
            return Err(Error::new(
                ErrorKind::ConnectionAborted,
                "the connection was reset by its owner",
            ));
        }
        Ok(())
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Severable<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Severable<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
