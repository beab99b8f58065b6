//! Metrics for the member's raft state, versions and health checks.

use super::Api;
use crate::api::service::health::HealthProbe;
use crate::metrics::{MetricsResponse, labels};

impl Api {
    pub(super) fn add_server_metrics(&self, page: &mut MetricsResponse) {
        let (status, metrics) = (self.node.status(), self.node.metrics());
        let id = self.node.member_id();
        let has_leader = f64::from(status.leader != 0);
        page.gauge(
            "etcd_server_has_leader",
            "Whether the member knows of a current leader.",
            has_leader,
        );
        page.gauge(
            "etcd_server_is_leader",
            "Whether the member is the leader.",
            f64::from(status.leader == id),
        );
        page.gauge(
            "etcd_server_is_learner",
            "Whether the member is a learner.",
            f64::from(self.is_learner()),
        );
        page.counter(
            "etcd_server_leader_changes_seen_total",
            "Number of leader changes that the member has seen.",
            metrics.leader_changes.get(),
        );
        page.gauge(
            "etcd_server_proposals_committed_total",
            "Index of the last committed log entry.",
            metrics.committed.get() as f64,
        );
        page.gauge(
            "etcd_server_proposals_applied_total",
            "Index of the last log entry that the member has applied.",
            status.applied_index as f64,
        );
        page.gauge(
            "etcd_server_proposals_pending",
            "Number of client proposals that are waiting to be applied.",
            metrics.proposals.pending() as f64,
        );
        page.counter(
            "etcd_server_proposals_failed_total",
            "Number of client proposals that timed out or were abandoned without a result.",
            metrics.proposals.failed(),
        );
        page.counter(
            "etcd_server_slow_apply_total",
            "Number of batches of log entries that took longer than 100 ms to apply.",
            metrics.slow_applies.get(),
        );
        page.counter(
            "etcd_server_slow_read_indexes_total",
            "ReadIndex requests that had to be retried.",
            metrics.slow_reads.get(),
        );
        page.counter(
            "etcd_server_read_indexes_failed_total",
            "Reads that failed because their ReadIndex did not complete.",
            metrics.failed_reads.get(),
        );
        page.counter(
            "etcd_server_heartbeat_send_failures_total",
            "Number of heartbeats that were dropped because the send queue for a follower was full.",
            metrics.lost_heartbeats.get(),
        );
        self.add_version_metrics(page);
    }

    fn add_version_metrics(&self, page: &mut MetricsResponse) {
        let id = format!("{:x}", self.node.member_id());
        page.gauges(
            "etcd_server_id",
            "The id of this member. The id is in the server_id label, and the value is always 1.",
            [(labels([("server_id", &id)]), 1.0)],
        );
        let version = self.version().etcd();
        page.gauges(
            "etcd_server_version",
            "The etcd release whose protocol this member implements. The release is in the server_version label, \
             and the value is always 1.",
            [(labels([("server_version", version)]), 1.0)],
        );
        // Omit the patch number, as etcd does.
        let version = self.cluster_version().etcd();
        let minor = version.rsplit_once('.').map_or(version, |(minor, _)| minor);
        page.gauges(
            "etcd_cluster_version",
            "The etcd release that all members support. The release is in the cluster_version label, and the value \
             is always 1.",
            [(labels([("cluster_version", minor)]), 1.0)],
        );
    }

    pub(super) fn add_health_metrics(&self, page: &mut MetricsResponse) {
        let checks = &self.health_checks;
        page.counter(
            "etcd_server_health_success",
            "Requests to /health that reported a healthy member.",
            checks.all.successes.get(),
        );
        page.counter(
            "etcd_server_health_failures",
            "Requests to /health that reported a failure.",
            checks.all.failures.get(),
        );
        let checks = || {
            let probes = HealthProbe::ALL.into_iter();
            probes.flat_map(|probe| {
                let checks = probe.checks().iter();
                checks.filter_map(move |check| {
                    let results = self.check_results(probe, *check);
                    Some((probe.name(), check.name(), results, results.last()?))
                })
            })
        };
        page.gauges(
            "etcd_server_healthcheck",
            "Latest result of each health check that /livez or /readyz runs.",
            checks().map(|(kind, name, _, is_healthy)| {
                let labels = labels([("name", name), ("type", kind)]);
                (labels, f64::from(is_healthy))
            }),
        );
        page.counters(
            "etcd_server_healthchecks_total",
            "Number of successes and failures of each health check that /livez or /readyz runs.",
            checks().flat_map(|(kind, name, results, _)| {
                let statuses = [
                    ("success", &results.successes),
                    ("error", &results.failures),
                ];
                statuses.map(|(status, count)| {
                    let labels = labels([("name", name), ("status", status), ("type", kind)]);
                    (labels, count.get())
                })
            }),
        );
    }
}
