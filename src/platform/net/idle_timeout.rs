//! Keepalive that treats any received data as a sign of life. On a slow network link, a ping or its acknowledgement
//! queues behind all earlier data. A late acknowledgement therefore does not mean that the connection is broken; only
//! complete silence does.

use super::Keepalive;
use crate::platform::SingleTimerSleep;
use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

/// Multiplier for the HTTP/2 ping timeout on a connection that has an idle timeout. It makes the ping timeout a mere
/// fallback, so that the idle timeout normally detects a failure.
///
/// The idle timeout alone is not enough, because it is checked only during reads. h2 stops reading while it cannot
/// write the acknowledgement of a ping.
const PING_TIMEOUT_FACTOR: u32 = 100;

/// A stream whose reads fail once no byte has arrived for a given time.
pub(super) struct IdleTimeoutStream<S> {
    stream: S,
    deadline: Option<IdleTimeoutState>,
}

struct IdleTimeoutState {
    limit: Duration,
    last_read: Instant,
    /// Timer for the idle timeout. Resetting the timer after every read would be costly. Instead it is left to fire,
    /// and is only then moved to the new deadline.
    timer: SingleTimerSleep,
}

impl<S> IdleTimeoutStream<S> {
    /// Wraps `stream`. Returns the wrapper, and the settings that HTTP/2 should use for its pings.
    ///
    /// If `keepalive` is set and `counts_progress` is true, reads fail once no byte has arrived for
    /// `keepalive.interval + keepalive.timeout`. The pings then get a longer timeout. Otherwise the wrapper has no
    /// effect.
    pub(super) fn new(
        stream: S,
        keepalive: Option<Keepalive>,
        counts_progress: bool,
    ) -> (IdleTimeoutStream<S>, Option<Keepalive>) {
        let Some(Keepalive { interval, timeout }) = keepalive.filter(|_| counts_progress) else {
            let deadline = None;
            return (IdleTimeoutStream { stream, deadline }, keepalive);
        };
        let limit = interval + timeout;
        let deadline = Some(IdleTimeoutState {
            limit,
            last_read: Instant::now(),
            timer: SingleTimerSleep::new(limit),
        });
        let timeout = timeout * PING_TIMEOUT_FACTOR;
        let pings = Keepalive { interval, timeout };
        (IdleTimeoutStream { stream, deadline }, Some(pings))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for IdleTimeoutStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        let Some(deadline) = &mut self.deadline else {
            return read;
        };
        if read.is_ready() {
            deadline.last_read = Instant::now();
            return read;
        }
        loop {
            ready!(Pin::new(&mut deadline.timer).poll(cx));
            let end = deadline.last_read + deadline.limit;
            if Instant::now() >= end {
                let reason = format!("nothing received for {:?}", deadline.limit);
                return Poll::Ready(Err(Error::new(ErrorKind::TimedOut, reason)));
            }
            deadline.timer.reset(end);
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for IdleTimeoutStream<S> {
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
