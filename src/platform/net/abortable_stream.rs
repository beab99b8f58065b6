//! Lets the code that owns a connection abort it from outside the connection's task.

use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

/// A byte stream whose reads and writes fail once its [`AbortHandle`] has been triggered.
///
/// This is how a hyper connection is aborted. Dropping the connection's handles is not enough, because hyper runs the
/// connection in a separate task, which would keep running. After the abort, calls in flight fail in the same way as on
/// any broken connection.
pub(super) struct AbortableStream<S> {
    stream: S,
    abort_signal: Option<oneshot::Receiver<()>>,
    aborted: bool,
}

/// Handle that aborts one [`AbortableStream`]. Dropping the handle does not affect the stream.
pub(super) struct AbortHandle(oneshot::Sender<()>);

impl AbortHandle {
    pub(super) fn is_stream_dropped(&self) -> bool {
        self.0.is_closed()
    }

    pub(super) fn abort(self) {
        // The stream may already have been dropped, which leaves nothing to abort.
        let _ = self.0.send(());
    }
}

impl<S> AbortableStream<S> {
    pub(super) fn new(stream: S) -> (Self, AbortHandle) {
        let (sender, receiver) = oneshot::channel();
        let abortable = AbortableStream {
            stream,
            abort_signal: Some(receiver),
            aborted: false,
        };
        (abortable, AbortHandle(sender))
    }

    pub(super) fn get_ref(&self) -> &S {
        &self.stream
    }

    /// Returns an error if the stream was aborted. Called before every read and every write, because h2 may be waiting
    /// only to read or only to write.
    fn check(&mut self, cx: &mut Context<'_>) -> Result<()> {
        if let Some(signal) = &mut self.abort_signal
            && let Poll::Ready(received) = Pin::new(signal).poll(cx)
        {
            self.aborted = received.is_ok();
            self.abort_signal = None;
        }
        if self.aborted {
            return Err(Error::new(
                ErrorKind::ConnectionAborted,
                "this process aborted the connection",
            ));
        }
        Ok(())
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for AbortableStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for AbortableStream<S> {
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
