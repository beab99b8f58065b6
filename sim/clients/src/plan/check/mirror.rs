//! Validation of the section `[mirror]`.

use super::value::{CheckResult, invalid, span, time};
use crate::plan::{ClusterSpec, Plan, RunExpectations};

/// Maximum number of clients, and of faults.
const ITEMS_MAX: usize = 64;

/// Maximum TTL of a client's leases, in seconds. The run waits for them to expire.
const LEASE_S_MAX: u64 = 30;

impl Plan {
    pub(super) fn check_mirror(&self) -> CheckResult {
        let Some(mirror) = &self.mirror else {
            return Ok(());
        };
        let supported = ClusterSpec {
            members: self.cluster.members,
            heartbeat_ms: self.cluster.heartbeat_ms,
            election_ms: self.cluster.election_ms,
            ..ClusterSpec::default()
        };
        let unsupported = [
            ("setup", !self.setup.is_empty()),
            ("client", !self.clients.is_empty()),
            ("fault", !self.faults.is_empty()),
            ("window", !self.windows.is_empty()),
            ("checks", !self.checks.is_empty()),
            ("liveness", self.liveness.is_some()),
            ("expect", self.expect != RunExpectations::default()),
            (
                "network.bandwidth_kbit",
                self.network.bandwidth_kbit.is_some(),
            ),
        ];
        if let Some((field, _)) = unsupported.iter().find(|(_, is_set)| *is_set) {
            return invalid(*field, "cannot be used in a plan with [mirror]");
        }
        if self.cluster != supported {
            let problem = "a plan with [mirror] can set only members, heartbeat_ms and election_ms";
            return invalid("cluster", problem);
        }
        if !(2..=128).contains(&mirror.max_txn_ops) {
            return invalid("mirror.max_txn_ops", "must be 2 to 128");
        }
        if mirror.clients.len().max(mirror.faults.len()) > ITEMS_MAX {
            let problem = format!("can have at most {ITEMS_MAX} clients and {ITEMS_MAX} faults");
            return invalid("mirror", problem);
        }
        time("mirror.duration_ms", mirror.duration_ms)?;
        for (number, client) in (1..).zip(&mirror.clients) {
            let field = |name| format!("mirror, client {number}, {name}");
            span(&field("pause_ms"), client.pause_ms)?;
            time(&field("pause_ms"), client.pause_ms.high)?;
            time(&field("move_ms"), client.move_ms.unwrap_or(1))?;
            if !(1..=LEASE_S_MAX).contains(&client.lease_s.unwrap_or(1)) {
                return invalid(field("lease_s"), format!("must be 1 to {LEASE_S_MAX}"));
            }
        }
        for (number, fault) in (1..).zip(&mirror.faults) {
            for (name, ms) in [("at_ms", fault.at_ms), ("for_ms", fault.for_ms)] {
                time(&format!("mirror, fault {number}, {name}"), ms.max(1))?;
            }
        }
        Ok(())
    }
}
