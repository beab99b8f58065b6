//! Handles the start of a connection: closes it if the client stays silent, detects the HTTP version from the first
//! bytes, and rewrites an `:authority` that HTTP/2 would reject.

mod authority_rewriter;

pub(super) use authority_rewriter::HttpVersion;
use authority_rewriter::{Http2AuthorityRewriter, PREFACE};
use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

/// Number of bytes read at a time while the stream is being inspected.
const READ_CHUNK_BYTES: usize = 4_096;

/// A stream whose HTTP version has been detected by reading its first bytes. Those bytes are not lost: later reads
/// return them again, after they have passed through the [`Http2AuthorityRewriter`].
pub(super) struct StreamWithKnownHttpVersion<S> {
    stream: S,
    /// The filter that rewrites the `:authority` header in the incoming bytes. It is `None` once the rest of the stream
    /// can be passed on without inspection.
    rewriter: Option<Http2AuthorityRewriter>,
}

impl<S: AsyncRead + Unpin> StreamWithKnownHttpVersion<S> {
    /// Reads from `stream` until its first bytes identify the protocol.
    ///
    /// hyper has no timeout for receiving the HTTP/2 preface, so a client that sends only one byte could keep a
    /// connection open forever. This function therefore waits at most `limit`. The limit applies to the whole preface,
    /// not to the pause between two bytes.
    ///
    /// # Errors
    /// Returns the stream's own error, or [`ErrorKind::TimedOut`].
    pub(super) async fn detect_protocol(
        mut stream: S,
        limit: Duration,
        is_unix_socket: bool,
    ) -> Result<(HttpVersion, Self)> {
        let mut rewriter = Http2AuthorityRewriter::new(is_unix_socket);
        let detection = tokio::time::timeout(limit, async {
            loop {
                if let Some(protocol) = rewriter.protocol() {
                    return Ok::<_, Error>(protocol);
                }
                let mut part = [0; PREFACE.len()];
                let count = stream.read(&mut part).await?;
                rewriter.feed(&part[..count]);
            }
        });
        let timed_out = |_| {
            Error::new(
                ErrorKind::TimedOut,
                "timed out waiting for the client's first bytes",
            )
        };
        let protocol = detection.await.map_err(timed_out)??;
        let rewriter = Some(rewriter);
        Ok((protocol, StreamWithKnownHttpVersion { stream, rewriter }))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for StreamWithKnownHttpVersion<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        while let Some(mut rewriter) = self.rewriter.take() {
            if rewriter.drain_into(buffer) {
                self.rewriter = Some(rewriter);
                return Poll::Ready(Ok(()));
            }
            if !rewriter.is_done() {
                let mut part = [0; READ_CHUNK_BYTES];
                let mut part = ReadBuf::new(&mut part);
                let read = Pin::new(&mut self.stream).poll_read(cx, &mut part);
                if read.is_ready() {
                    rewriter.feed(part.filled());
                }
                self.rewriter = Some(rewriter);
                ready!(read)?;
            }
        }
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for StreamWithKnownHttpVersion<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
