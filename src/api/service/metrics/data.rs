//! Metrics for the disk, keys, leases and watches.

use super::Api;
use crate::metrics::{MetricsResponse, labels};

impl Api {
    pub(super) fn add_disk_metrics(&self, page: &mut MetricsResponse) {
        let (status, metrics) = (self.node.status(), self.node.metrics());
        page.histograms(
            "etcd_disk_wal_fsync_duration_seconds",
            "Time to write and sync new log entries to the journal.",
            [(Vec::new(), &metrics.journal_syncs)],
        );
        page.histograms(
            "etcd_disk_backend_commit_duration_seconds",
            "Time to commit a transaction to the store.",
            [(Vec::new(), &metrics.store_commits)],
        );
        page.histograms(
            "etcd_snap_db_save_total_duration_seconds",
            "Time to receive a snapshot from the leader.",
            [(Vec::new(), &metrics.snapshots)],
        );
        page.gauge(
            "etcd_disk_defrag_inflight",
            "Whether the store is being defragmented.",
            f64::from(self.node.defragments().get()),
        );
        for name in [
            "etcd_mvcc_db_total_size_in_bytes",
            "etcd_debugging_mvcc_db_total_size_in_bytes",
        ] {
            page.gauge(name, "Size of the store.", status.db_size as f64);
        }
        page.gauge(
            "etcd_mvcc_db_total_size_in_use_in_bytes",
            "Estimated part of the store that is in use.",
            status.db_size_in_use as f64,
        );
        page.gauge(
            "gatehouse_quota_used_bytes",
            "Size of all keys and values with their old versions, leases and v2 keys. The quota limits this size.",
            status.kv_bytes as f64,
        );
        page.gauge(
            "etcd_server_quota_backend_bytes",
            "Storage quota in bytes. It limits gatehouse_quota_used_bytes.",
            self.node.config().quota_bytes as f64,
        );
    }

    pub(super) fn add_key_metrics(&self, page: &mut MetricsResponse) {
        let (view, entries) = (self.node.view(), &self.node.metrics().entries);
        for (operation, help, count) in [
            ("put", "Keys that were written.", &entries.puts),
            (
                "delete",
                "Number of delete operations. Deleting a range of keys counts as one operation.",
                &entries.deletions,
            ),
            (
                "range",
                "Number of read operations. Reading a range of keys counts as one operation.",
                &entries.ranges,
            ),
            (
                "txn",
                "Number of transactions that executed more than one operation.",
                &entries.transactions,
            ),
        ] {
            // Dashboards made for etcd 3.3 know the second name.
            for prefix in ["etcd_mvcc", "etcd_debugging_mvcc"] {
                let name = format!("{prefix}_{operation}_total");
                page.counter(&name, help, count.get());
            }
        }
        page.gauge(
            "etcd_debugging_mvcc_keys_total",
            "Keys that exist.",
            view.state.key_count() as f64,
        );
        let meta = view.state.meta();
        page.gauge(
            "etcd_debugging_mvcc_current_revision",
            "The newest revision.",
            meta.kv_revision as f64,
        );
        page.gauge(
            "etcd_debugging_mvcc_compact_revision",
            "Revision of the last compaction, or -1 if no compaction has happened yet.",
            meta.compact_revision as f64,
        );
        page.gauge(
            "etcd_debugging_auth_revision",
            "Number of changes to users, roles and permissions.",
            view.state.auth_revision() as f64,
        );
    }

    pub(super) fn add_range_metrics(&self, page: &mut MetricsResponse) {
        let metrics = self.node.metrics();
        page.histograms(
            "etcd_server_range_duration_seconds",
            "Time to read a range of keys, without the wait for a ReadIndex.",
            [
                (labels([("success", "true")]), &metrics.successful_ranges),
                (labels([("success", "false")]), &metrics.failed_ranges),
            ],
        );
    }

    pub(super) fn add_watch_and_lease_metrics(&self, page: &mut MetricsResponse) {
        let (metrics, watch_counts) = (self.node.metrics(), self.node.watches().stats());
        page.gauge(
            "etcd_debugging_mvcc_watch_stream_total",
            "Open watch streams.",
            watch_counts.streams as f64,
        );
        page.gauge(
            "etcd_debugging_mvcc_watcher_total",
            "Watches that are open.",
            watch_counts.watches as f64,
        );
        page.gauge(
            "etcd_debugging_mvcc_slow_watcher_total",
            "Number of watches that are behind and are reading past events from the store.",
            watch_counts.slow as f64,
        );
        page.gauge(
            "etcd_debugging_mvcc_pending_events_total",
            "Number of events that are waiting to be sent to watchers.",
            watch_counts.pending as f64,
        );
        page.counter(
            "etcd_debugging_mvcc_events_total",
            "Number of watch events that were sent to clients.",
            metrics.events.get(),
        );
        let entries = &metrics.entries;
        page.counter(
            "etcd_debugging_lease_granted_total",
            "Leases that were granted.",
            entries.leases_granted.get(),
        );
        page.counter(
            "etcd_debugging_lease_revoked_total",
            "Number of leases that have ended, either because a client revoked them or because they expired.",
            entries.leases_revoked.get(),
        );
        page.counter(
            "etcd_debugging_lease_renewed_total",
            "Number of successful lease renewals that this member has proposed.",
            entries.leases_renewed.get(),
        );
        page.counter(
            "etcd_debugging_server_lease_expired_total",
            "Number of leases that this member revoked, as the leader, because they had expired.",
            entries.leases_expired.get(),
        );
    }
}
