//! Metrics for gRPC calls, with the names that Go's gRPC middleware uses. Every method and status code is exported from
//! startup, even with a count of 0, so that a rate query also sees the first failure.

use super::Api;
use crate::metrics::{CODES, METHODS, MetricsResponse, labels};

impl Api {
    pub(super) fn add_grpc_metrics(&self, page: &mut MetricsResponse) {
        let started = METHODS.into_iter().zip(self.calls.started());
        page.counters(
            "grpc_server_started_total",
            "Number of gRPC calls that have started.",
            started.map(|((service, method, kind), count)| {
                let labels = labels([
                    ("grpc_method", method),
                    ("grpc_service", service),
                    ("grpc_type", kind.name()),
                ]);
                (labels, count)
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
