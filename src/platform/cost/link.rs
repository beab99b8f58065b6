//! A simulated network link with limited bandwidth. The connections on it take turns, one packet each, as TCP
//! connections do at a bottleneck. Within one connection, all data, including pings, queues behind earlier writes.

use crate::platform::SingleTimerSleep;
use bytes::{Buf as _, Bytes};
use std::io::Result;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

/// Number of packets that a simulated network link carries per second when it is fully used. The packet size is derived
/// from this number and the link's bandwidth. A higher number would slow the simulation down.
const PACKETS_PER_SECOND: u64 = 50;

/// Maximum packet size in bytes.
const PACKET_BYTES_MAX: usize = 16 << 10;

/// Shortest sleep that the simulated runtime supports. If the delay of a packet is shorter than this, the packet
/// arrives immediately. The skipped delay is then added to the delay of the next packet.
const TIMER_RESOLUTION: Duration = Duration::from_millis(1);

/// One direction of a simulated network link between two hosts, with limited bandwidth. Clones share the bandwidth.
#[derive(Clone)]
pub(super) struct SimNetworkLink {
    bytes_per_second: u64,
    busy_until: Arc<Mutex<Option<Instant>>>,
}

impl SimNetworkLink {
    pub(super) fn new(bytes_per_second: u64) -> SimNetworkLink {
        assert!(
            bytes_per_second > 0,
            "the bandwidth of a simulated network link must be positive"
        );
        SimNetworkLink {
            bytes_per_second,
            busy_until: Arc::default(),
        }
    }

    fn packet_bytes(&self) -> usize {
        let bytes = usize::try_from(self.bytes_per_second.div_ceil(PACKETS_PER_SECOND));
        bytes.unwrap_or(usize::MAX).min(PACKET_BYTES_MAX)
    }

    /// Simulates sending a packet with a size of `bytes` bytes over this link. Returns the time until the packet
    /// arrives.
    fn transmit(&self, bytes: usize) -> Duration {
        let now = Instant::now();
        let busy_until = self.busy_until.lock();
        let mut busy_until = busy_until.unwrap_or_else(PoisonError::into_inner);
        let time = Duration::from_nanos(bytes as u64 * 1_000_000_000 / self.bytes_per_second);
        let arrival = busy_until.map_or(now, |until| until.max(now)) + time;
        *busy_until = Some(arrival);
        arrival - now
    }
}

/// A stream whose incoming bytes are rate-limited by a [`SimNetworkLink`]. Without one, the stream has no bandwidth limit.
pub(crate) struct BandwidthLimitedStream<S> {
    stream: S,
    link: Option<SimNetworkLink>,
    packet: Bytes,
    /// Timer that fires when `packet` arrives.
    arrival: Option<SingleTimerSleep>,
}

impl<S> BandwidthLimitedStream<S> {
    pub(super) fn new(stream: S, link: Option<SimNetworkLink>) -> BandwidthLimitedStream<S> {
        BandwidthLimitedStream {
            stream,
            link,
            packet: Bytes::new(),
            arrival: None,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for BandwidthLimitedStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        let this = self.get_mut();
        let Some(link) = &this.link else {
            return Pin::new(&mut this.stream).poll_read(cx, buffer);
        };
        if this.packet.is_empty() {
            let mut bytes = vec![0; link.packet_bytes()];
            let mut packet = ReadBuf::new(&mut bytes);
            ready!(Pin::new(&mut this.stream).poll_read(cx, &mut packet))?;
            this.packet = Bytes::copy_from_slice(packet.filled());
            let delay = link.transmit(this.packet.len());
            this.arrival = (delay >= TIMER_RESOLUTION).then(|| SingleTimerSleep::new(delay));
        }
        if let Some(arrival) = &mut this.arrival {
            ready!(Pin::new(arrival).poll(cx));
            this.arrival = None;
        }
        let length = this.packet.len().min(buffer.remaining());
        buffer.put_slice(&this.packet[..length]);
        this.packet.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for BandwidthLimitedStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
