//! The contents of `/metrics`. Metrics have etcd's names, so dashboards and alerts made for etcd work unchanged.
//! `docs/metrics.md` describes each metric. Labels never contain user-supplied values.

mod data;
mod grpc;
mod network;
#[cfg(not(simulated))]
mod process;
mod server;

use super::Api;
use crate::metrics::Page;

impl Api {
    /// Renders all metrics in the Prometheus text format. It never waits, so it also works without a leader.
    pub(in crate::api) fn metrics(&self) -> String {
        let mut page = Page::default();
        self.tell_of_server(&mut page);
        self.tell_of_health(&mut page);
        self.tell_of_disk(&mut page);
        self.tell_of_keys(&mut page);
        self.tell_of_watches_and_leases(&mut page);
        self.tell_of_peers(&mut page);
        self.tell_of_calls(&mut page);
        #[cfg(not(simulated))]
        process::tell(&mut page);
        page.text()
    }
}
