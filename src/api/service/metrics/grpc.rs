//! Metrics for gRPC calls, with the names that Go's gRPC middleware uses. Every method and status code is exported from
//! startup, even with a count of 0, so that a rate query also sees the first failure.

use super::Api;
use crate::metrics::{CODES, METHODS, MetricsResponse, labels};

impl Api {
    pub(super) fn add_grpc_metrics(&self, page: &mut MetricsResponse) {
        add_method_counters(
            page,
            "grpc_server_started_total",
            "Number of gRPC calls that have started.",
            self.calls.started(),
        );
        add_method_counters(
            page,
            "grpc_server_msg_received_total",
            "Number of gRPC request messages that were received.",
            self.calls.received(),
        );
        add_method_counters(
            page,
            "grpc_server_msg_sent_total",
            "Number of gRPC response messages that were sent.",
            self.calls.sent(),
        );
        page.counters(
            "etcd_server_client_requests_total",
            "Number of gRPC calls, by the API version of the client.",
            self.calls
                .client_versions
                .all()
                .map(|(kind, version, count)| {
                    (
                        labels([("client_api_version", &version), ("type", kind)]),
                        count,
                    )
                }),
        );
        let handled = METHODS.into_iter().zip(self.calls.handled());
        page.counters(
            "grpc_server_handled_total",
            "Number of gRPC calls that have completed, by status code.",
            handled.flat_map(|((service, method, kind), counts)| {
                let counts = CODES.into_iter().zip(counts);
                counts.map(move |(code, count)| {
                    let labels = labels([
                        ("grpc_code", code),
                        ("grpc_method", method),
                        ("grpc_service", service),
                        ("grpc_type", kind.name()),
                    ]);
                    (labels, count)
                })
            }),
        );
        let times = METHODS.into_iter().zip(self.calls.latencies());
        page.histograms(
            "grpc_server_handling_seconds",
            "Duration of gRPC calls, including streams.",
            times.map(|((service, method, kind), times)| {
                let labels = labels([
                    ("grpc_method", method),
                    ("grpc_service", service),
                    ("grpc_type", kind.name()),
                ]);
                (labels, times)
            }),
        );
    }
}

/// Adds a counter with one series for each method. `counts` is in the order of [`METHODS`].
fn add_method_counters(
    page: &mut MetricsResponse,
    name: &str,
    help: &str,
    counts: impl Iterator<Item = u64>,
) {
    let series = METHODS.into_iter().map(|(service, method, kind)| {
        labels([
            ("grpc_method", method),
            ("grpc_service", service),
            ("grpc_type", kind.name()),
        ])
    });
    page.counters(name, help, series.zip(counts));
}
