//! Metrics for the disk, keys, leases and watches.

use super::Api;
use crate::metrics::MetricsPage;

impl Api {
    pub(super) fn add_disk_metrics(&self, page: &mut MetricsPage) {
        let (status, metrics) = (self.node.status(), self.node.metrics());
        page.histograms(
            "etcd_disk_wal_fsync_duration_seconds",
            "How long the journal takes to make new log entries durable.",
            [(Vec::new(), &metrics.journal_syncs)],
        );
        page.histograms(
            "etcd_disk_backend_commit_duration_seconds",
            "How long the store's transactions take.",
            [(Vec::new(), &metrics.store_commits)],
        );
        page.histograms(
            "etcd_snap_db_save_total_duration_seconds",
            "How long snapshots from the leader take to come in.",
            [(Vec::new(), &metrics.snapshots)],
        );
        page.gauge(
            "etcd_disk_defrag_inflight",
            "Whether the store is being built anew.",
            f64::from(self.node.defragments().get()),
        );
        for name in [
            "etcd_mvcc_db_total_size_in_bytes",
            "etcd_debugging_mvcc_db_total_size_in_bytes",
        ] {
            page.gauge(name, "Size of the store's file.", status.db_size as f64);
        }
        page.gauge(
            "etcd_mvcc_db_total_size_in_use_in_bytes",
            "What keys and values take of it, every version counted.",
            status.db_size_in_use as f64,
        );
        page.gauge(
            "etcd_server_quota_backend_bytes",
            "How much keys and values may take, every version counted.",
            self.node.config().quota_bytes as f64,
        );
    }

    pub(super) fn add_key_metrics(&self, page: &mut MetricsPage) {
        let (view, entries) = (self.node.view(), &self.node.metrics().entries);
        for (operation, help, count) in [
            ("put", "Keys that were written.", &entries.puts),
            (
                "delete",
                "Deletions, of a key or a range.",
                &entries.deletions,
            ),
            ("range", "Reads of a key or a range.", &entries.ranges),
            (
                "txn",
                "Transactions with more than one operation.",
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
            "The revision of the last compaction; -1 before the first.",
            meta.compact_revision as f64,
        );
        page.gauge(
            "etcd_debugging_auth_revision",
            "How often users, roles and permissions have changed.",
            view.state.auth_revision() as f64,
        );
    }

    pub(super) fn add_watch_and_lease_metrics(&self, page: &mut MetricsPage) {
        let (metrics, watch_counts) = (self.node.metrics(), self.node.watches().stats());
        page.gauge(
            "etcd_debugging_mvcc_watch_stream_total",
            "Streams of watches that are open.",
            watch_counts.streams as f64,
        );
        page.gauge(
            "etcd_debugging_mvcc_watcher_total",
            "Watches that are open.",
            watch_counts.watches as f64,
        );
        page.gauge(
            "etcd_debugging_mvcc_slow_watcher_total",
            "Watches that lag, and read the store to catch up.",
            watch_counts.slow as f64,
        );
        page.gauge(
            "etcd_debugging_mvcc_pending_events_total",
            "Changes of keys that wait to be fetched by watches.",
            watch_counts.pending as f64,
        );
        page.counter(
            "etcd_debugging_mvcc_events_total",
            "Changes of keys that watches were told.",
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
            "Leases that were ended, by a client or because their time was over.",
            entries.leases_revoked.get(),
        );
        page.counter(
            "etcd_debugging_lease_renewed_total",
            "Renewals of leases that clients asked this member for.",
            entries.leases_renewed.get(),
        );
        page.counter(
            "etcd_debugging_server_lease_expired_total",
            "Leases that this member, as leader, ended because their time was over.",
            entries.leases_expired.get(),
        );
    }
}
