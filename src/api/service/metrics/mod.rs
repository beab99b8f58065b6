//! The contents of `/metrics`. Metrics have etcd's names, so dashboards and alerts made for etcd work unchanged.
//! `names.txt` lists the metrics. Labels never contain user-supplied values.

mod audit;
mod data;
mod grpc;
mod jwt;
mod network;
#[cfg(not(simulated))]
mod process;
mod server;

use super::Api;
use crate::metrics::MetricsResponse;

impl Api {
    /// Renders all metrics in the Prometheus text format. The method never waits for other members, so it also works
    /// while the cluster has no leader.
    pub(in crate::api) fn metrics(&self) -> String {
        let mut page = MetricsResponse::default();
        self.add_server_metrics(&mut page);
        self.add_health_metrics(&mut page);
        self.add_jwt_metrics(&mut page);
        self.add_disk_metrics(&mut page);
        self.add_key_metrics(&mut page);
        self.add_range_metrics(&mut page);
        self.add_watch_and_lease_metrics(&mut page);
        self.add_network_metrics(&mut page);
        self.add_grpc_metrics(&mut page);
        audit::add_audit_metrics(&mut page, self.audit.counts());
        #[cfg(not(simulated))]
        process::add_process_metrics(&mut page);
        page.text()
    }
}
