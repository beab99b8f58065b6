//! Metrics of the traffic to and from each peer.

use super::histogram::ROUND_TRIP;
use super::latency::LatencyStats;
use super::{Counter, Histogram};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Metrics of the traffic with one peer.
#[derive(Debug)]
pub(crate) struct PeerMetrics {
    /// Bytes of raft messages and snapshots sent to the peer.
    pub(crate) sent: Counter,
    /// Bytes of raft messages and snapshots received from the peer.
    pub(crate) received: Counter,
    /// Number of messages dropped before they reached the network.
    pub(crate) lost: Counter,
    /// Round-trip times from a heartbeat to its response.
    pub(crate) round_trips: Histogram,
    /// Statistics of the heartbeat round-trip times, for the v2 API.
    pub(crate) latency: LatencyStats,
    /// Number of raft append messages sent to the peer, including those without entries.
    pub(crate) appends_sent: Counter,
    /// Number of raft append messages received from the peer, including those without entries.
    pub(crate) appends_received: Counter,
    is_connected: AtomicBool,
}

impl PeerMetrics {
    fn new() -> PeerMetrics {
        PeerMetrics {
            sent: Counter::default(),
            received: Counter::default(),
            lost: Counter::default(),
            round_trips: Histogram::new(&ROUND_TRIP),
            latency: LatencyStats::default(),
            appends_sent: Counter::default(),
            appends_received: Counter::default(),
            is_connected: AtomicBool::new(false),
        }
    }

    /// Records whether a stream to the peer is open.
    pub(crate) fn set_connected(&self, is_connected: bool) {
        self.is_connected.store(is_connected, Ordering::Relaxed);
    }

    /// Whether a stream to the peer is open.
    pub(crate) fn is_connected(&self) -> bool {
        self.is_connected.load(Ordering::Relaxed)
    }
}

/// Metrics of every peer that this member sends raft messages to, by member id. Callers look a peer up once and keep
/// the `Arc`.
#[derive(Debug, Default)]
pub(crate) struct PeerMetricsRegistry(Mutex<BTreeMap<u64, Arc<PeerMetrics>>>);

impl PeerMetricsRegistry {
    /// Returns the metrics of peer `id`, creating them if necessary.
    pub(crate) fn register(&self, id: u64) -> Arc<PeerMetrics> {
        let mut peers = self.peers();
        let peer = peers.entry(id);
        Arc::clone(peer.or_insert_with(|| Arc::new(PeerMetrics::new())))
    }

    /// Returns the metrics of peer `id` if it is registered. It never registers the peer, so that unknown senders
    /// cannot create new metric series.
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
