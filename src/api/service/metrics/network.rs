//! Metrics for network traffic with clients and peers.

use super::Api;
use crate::metrics::{Counter, MetricsResponse, PeerMetrics, labels};

impl Api {
    pub(super) fn add_network_metrics(&self, page: &mut MetricsResponse) {
        page.counter(
            "etcd_network_client_grpc_received_bytes_total",
            "Bytes received from clients on the gRPC port.",
            self.traffic.received(),
        );
        page.counter(
            "etcd_network_client_grpc_sent_bytes_total",
            "Bytes sent to clients on the gRPC port.",
            self.traffic.sent(),
        );
        let local = format!("{:x}", self.node.member_id());
        let peers = self.node.metrics().peers.all();
        let peers = peers
            .into_iter()
            .map(|(id, peer)| (format!("{id:x}"), peer));
        let peers: Vec<_> = peers.collect();
        let each = |label: &'static str, count: fn(&PeerMetrics) -> &Counter| {
            let values = peers.iter();
            values.map(move |(id, peer)| (labels([(label, id)]), count(peer).get()))
        };
        page.counters(
            "etcd_network_peer_sent_bytes_total",
            "Bytes of raft messages and snapshots sent to a peer.",
            each("To", |peer| &peer.sent),
        );
        page.counters(
            "etcd_network_peer_received_bytes_total",
            "Bytes of raft messages and snapshots received from a peer.",
            each("From", |peer| &peer.received),
        );
        page.counters(
            "etcd_network_peer_sent_failures_total",
            "Number of raft messages that were dropped instead of being sent to the peer.",
            each("To", |peer| &peer.lost),
        );
        page.histograms(
            "etcd_network_peer_round_trip_time_seconds",
            "Round-trip time of heartbeats, measured at the leader.",
            peers
                .iter()
                .map(|(id, peer)| (labels([("To", id)]), &peer.round_trips)),
        );
        let pair = |remote: &str| labels([("Local", &local), ("Remote", remote)]);
        let view = self.node.view();
        page.gauges(
            "etcd_network_known_peers",
            "The members of the cluster, including this one. There is one series per member, and its value is always 1.",
            view.state.members().map(|(id, _)| (pair(&format!("{id:x}")), 1.0)),
        );
        page.gauges(
            "etcd_network_active_peers",
            "Whether this member is connected to the peer.",
            peers
                .iter()
                .map(|(id, peer)| (pair(id), f64::from(peer.is_connected()))),
        );
    }
}
