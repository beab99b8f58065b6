//! Handles the start of a connection: closes it if the client stays silent, detects the HTTP version from the first
//! bytes, and rewrites an `:authority` that HTTP/2 would reject.

mod hosts;

pub(super) use hosts::Protocol;
use hosts::{Hosts, PREFACE};
use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

/// Number of bytes read at a time while the stream is being inspected.
const PART_BYTES: usize = 4_096;

/// A stream whose protocol has been detected. The bytes consumed for the detection are replayed through [`Hosts`].
pub(super) struct FirstBytes<S> {
    stream: S,
    /// The rewriter for incoming bytes, or `None` once the rest of the stream needs no inspection.
    hosts: Option<Hosts>,
}

impl<S: AsyncRead + Unpin> FirstBytes<S> {
    /// Reads from `stream` until its first bytes identify the protocol.
    ///
    /// hyper waits for the HTTP/2 preface without a timeout, so a client that sends one byte could hold a connection
    /// forever. `limit` applies to the whole preface, not to the pause between two bytes.
    ///
    /// # Errors
    /// Returns the stream's own error, or [`ErrorKind::TimedOut`].
    pub(super) async fn of(mut stream: S, limit: Duration) -> Result<(Protocol, Self)> {
        let mut hosts = Hosts::new();
        let begun = tokio::time::timeout(limit, async {
            loop {
                if let Some(protocol) = hosts.protocol() {
                    return Ok::<_, Error>(protocol);
                }
                let mut part = [0; PREFACE.len()];
                let count = stream.read(&mut part).await?;
                hosts.take(&part[..count]);
            }
        });
        let silence = |_| Error::new(ErrorKind::TimedOut, "the client did not begin to speak");
        let protocol = begun.await.map_err(silence)??;
        let hosts = Some(hosts);
        Ok((protocol, FirstBytes { stream, hosts }))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for FirstBytes<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        while let Some(mut hosts) = self.hosts.take() {
            if hosts.hand_out(buffer) {
                self.hosts = Some(hosts);
                return Poll::Ready(Ok(()));
            }
            if !hosts.is_over() {
                let mut part = [0; PART_BYTES];
                let mut part = ReadBuf::new(&mut part);
                let read = Pin::new(&mut self.stream).poll_read(cx, &mut part);
                if read.is_ready() {
                    hosts.take(part.filled());
                }
                self.hosts = Some(hosts);
                ready!(read)?;
            }
        }
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for FirstBytes<S> {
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
