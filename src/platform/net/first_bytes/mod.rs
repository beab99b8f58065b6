//! Handles the start of a connection: closes it if the client stays silent, and detects the HTTP version from the first
//! bytes. For HTTP/2, it then removes every `:authority` that h2 would reject.

mod authority_filter;
mod hpack;

use authority_filter::AuthorityFilter;
use std::collections::VecDeque;
use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

/// The connection preface that every HTTP/2 client sends first.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Upper bound on the size of the preface and the settings with which a client opens a connection.
const OPENING_BYTES_MAX: usize = 512;

const FRAME_HEADER_BYTES: usize = 9;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HttpVersion {
    Http1,
    Http2,
}

/// A stream whose HTTP version has been detected by reading its first bytes. Those bytes are not lost: later reads
/// return them again.
pub(super) struct StreamWithKnownHttpVersion<S> {
    stream: S,
    /// Bytes that reads return before any further ones of `stream`.
    pending: VecDeque<u8>,
    /// The filter for the frames of HTTP/2, or `None` for HTTP/1.1.
    filter: Option<Box<AuthorityFilter>>,
}

impl<S: AsyncRead + Unpin> StreamWithKnownHttpVersion<S> {
    /// Reads from `stream` until its first bytes identify the protocol. Any input that does not start with the HTTP/2
    /// preface is treated as HTTP/1.1.
    ///
    /// hyper has no timeout for receiving the HTTP/2 preface, so a client that sends only one byte could keep a
    /// connection open forever. This function therefore waits at most `limit`. The limit applies to the whole preface,
    /// not to the pause between two bytes.
    ///
    /// # Errors
    /// Returns the stream's own error, [`ErrorKind::TimedOut`] or [`ErrorKind::UnexpectedEof`].
    pub(super) async fn detect_protocol(
        mut stream: S,
        limit: Duration,
    ) -> Result<(HttpVersion, Self)> {
        let (mut first, mut length) = ([0; PREFACE.len()], 0);
        let detection = tokio::time::timeout(limit, async {
            while length < PREFACE.len() && PREFACE.starts_with(&first[..length]) {
                match stream.read(&mut first[length..]).await? {
                    0 => return Err(Error::from(ErrorKind::UnexpectedEof)),
                    count => length += count,
                }
            }
            Ok(())
        });
        let timed_out = |_| {
            Error::new(
                ErrorKind::TimedOut,
                "timed out waiting for the client's first bytes",
            )
        };
        detection.await.map_err(timed_out)??;
        let (protocol, filter) = match first == PREFACE {
            true => (HttpVersion::Http2, Some(Box::default())),
            false => (HttpVersion::Http1, None),
        };
        let detected = StreamWithKnownHttpVersion {
            stream,
            pending: first[..length].to_vec().into(),
            filter,
        };
        Ok((protocol, detected))
    }

    /// Reads ahead until an HTTP/2 client has sent a request, or anything else than its opening frames. The future may be
    /// dropped at any time without losing bytes.
    pub(super) async fn wait_for_request(&mut self) {
        let mut input = [0; OPENING_BYTES_MAX];
        while let Some(filter) = &mut self.filter
            && has_only_opening_frames(self.pending.make_contiguous())
            && let Ok(count @ 1..) = self.stream.read(&mut input).await
        {
            let mut changed = VecDeque::new();
            let unchanged = filter.feed(&input[..count], &mut changed);
            self.pending.extend(&input[..unchanged]);
            self.pending.append(&mut changed);
        }
    }
}

fn has_only_opening_frames(received: &[u8]) -> bool {
    const HEADERS: u8 = 1;
    let mut at = PREFACE.len();
    while let Some(&[high, middle, low, kind]) = received.get(at..at + 4) {
        if kind == HEADERS {
            return false;
        }
        at += FRAME_HEADER_BYTES + u32::from_be_bytes([0, high, middle, low]) as usize;
    }
    received.len() < OPENING_BYTES_MAX
}

impl<S: AsyncRead + Unpin> AsyncRead for StreamWithKnownHttpVersion<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        let StreamWithKnownHttpVersion {
            stream,
            pending,
            filter,
        } = &mut *self;
        while pending.is_empty() {
            let start = buffer.filled().len();
            ready!(Pin::new(&mut *stream).poll_read(cx, buffer))?;
            let input = &buffer.filled()[start..];
            let Some(filter) = filter.as_mut().filter(|_| !input.is_empty()) else {
                return Poll::Ready(Ok(()));
            };
            let unchanged = filter.feed(input, pending);
            buffer.set_filled(start + unchanged);
            if unchanged > 0 {
                return Poll::Ready(Ok(()));
            }
        }
        let (next, _) = pending.as_slices();
        let count = next.len().min(buffer.remaining());
        buffer.put_slice(&next[..count]);
        pending.drain(..count);
        if pending.is_empty() {
            // An idle connection must not keep the memory of a large header block.
            pending.shrink_to_fit();
        }
        Poll::Ready(Ok(()))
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
