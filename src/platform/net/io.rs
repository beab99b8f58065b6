//! The stream wrapper underneath every connection, which suppresses empty flushes.

use std::io::{IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream wrapper that filters out unnecessary flushes. It passes a flush on to the inner stream only if something
/// has been written since the previous flush.
///
/// The wrapper exists for simulations. The simulated TCP stream sends a message on every flush, even if there is no
/// data, and that message wakes the other end. h2 flushes each time it is woken. Without the wrapper, the two ends of a
/// connection would therefore wake each other forever. A real TCP stream ignores flushes, so the wrapper makes no
/// difference there.
#[derive(Debug)]
pub struct RedundantFlushSkippingStream<S> {
    stream: S,
    /// Whether anything was written since the last flush.
    unflushed: bool,
}

impl<S> RedundantFlushSkippingStream<S> {
    /// Wraps `stream`. All earlier writes to `stream` must have been flushed.
    pub fn new(stream: S) -> Self {
        RedundantFlushSkippingStream {
            stream,
            unflushed: false,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for RedundantFlushSkippingStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for RedundantFlushSkippingStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        self.unflushed |= !bytes.is_empty();
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        self.unflushed |= slices.iter().any(|slice| !slice.is_empty());
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        if !self.unflushed {
            return Poll::Ready(Ok(()));
        }
        let flushed = Pin::new(&mut self.stream).poll_flush(cx);
        if flushed.is_ready() {
            self.unflushed = false;
        }
        flushed
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
