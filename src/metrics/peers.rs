//! Metrics of the traffic to and from each peer.

use super::histogram::ROUND_TRIP_BUCKETS;
use super::latency::LatencyStats;
use super::{Counter, Histogram};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

#[derive(Debug)]
pub(crate) struct PeerMetrics {
    /// Total size in bytes of the raft messages and snapshots that were sent to the peer.
    pub(crate) sent: Counter,
    /// Total size in bytes of the raft messages and snapshots that were received from the peer.
    pub(crate) received: Counter,
    /// Number of raft messages for the peer that were dropped before they reached the network.
    pub(crate) lost: Counter,
    /// Histogram of the time between sending a heartbeat to the peer and receiving the peer's response.
    pub(crate) round_trips: Histogram,
    /// Statistics of the round-trip time of heartbeats to the peer. The v2 API reports them.
    pub(crate) latency: LatencyStats,
    /// Number of raft append messages that were sent to the peer. Append messages that contain no entries are counted
    /// too.
    pub(crate) appends_sent: Counter,
    /// Number of raft append messages that were received from the peer. Append messages that contain no entries are
    /// counted too.
    pub(crate) appends_received: Counter,
    /// Number of open streams for sending. After a change of the peer's URLs, the old stream can outlast the new one's start.
    open_streams: AtomicUsize,
}

impl PeerMetrics {
    fn new() -> PeerMetrics {
        PeerMetrics {
            sent: Counter::default(),
            received: Counter::default(),
            lost: Counter::default(),
            round_trips: Histogram::new(&ROUND_TRIP_BUCKETS),
            latency: LatencyStats::default(),
            appends_sent: Counter::default(),
            appends_received: Counter::default(),
            open_streams: AtomicUsize::new(0),
        }
    }

    pub(crate) fn stream_opened(&self) {
        self.open_streams.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn stream_closed(&self) {
        self.open_streams.fetch_sub(1, Ordering::Relaxed);
    }

    /// Whether this member currently has an open stream for sending raft messages to the peer.
    pub(crate) fn is_connected(&self) -> bool {
        self.open_streams.load(Ordering::Relaxed) > 0
    }
}

/// Registry of the metrics of each peer that this member sends raft messages to, keyed by member id. Only the link to a
/// peer may keep its `Arc`, because a replay of the log can remove the peer and register it again.
#[derive(Debug, Default)]
pub(crate) struct PeerMetricsRegistry(Mutex<BTreeMap<u64, Arc<PeerMetrics>>>);

impl PeerMetricsRegistry {
    /// Returns the metrics of peer `id`, creating them if necessary.
    pub(crate) fn register(&self, id: u64) -> Arc<PeerMetrics> {
        let mut peers = self.peers();
        let peer = peers.entry(id);
        Arc::clone(peer.or_insert_with(|| Arc::new(PeerMetrics::new())))
    }

    /// Returns the metrics of peer `id`, or `None` if that peer is not registered. This method never registers a peer.
    /// Otherwise, any unknown sender could create new metric series.
    pub(crate) fn get(&self, id: u64) -> Option<Arc<PeerMetrics>> {
        self.peers().get(&id).cloned()
    }

    /// Removes the metrics of every peer for which `is_known` returns false.
    pub(crate) fn retain(&self, is_known: impl Fn(u64) -> bool) {
        self.peers().retain(|id, _| is_known(*id));
    }

    pub(crate) fn all(&self) -> Vec<(u64, Arc<PeerMetrics>)> {
        let peers = self.peers();
        let peers = peers.iter().map(|(id, peer)| (*id, Arc::clone(peer)));
        peers.collect()
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<PeerMetrics>>> {
        // Poisoning is ignored: only an allocation failure can panic in the middle of an update.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
