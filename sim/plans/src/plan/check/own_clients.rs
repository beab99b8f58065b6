//! Validation that the sections with their own clients share: `[mirror]` and `[greedy]`.

use super::value::{CheckResult, invalid};
use crate::plan::{ClusterSpec, Plan, RunExpectations};

impl Plan {
    /// Checks that the plan sets nothing that a run of `section` would ignore.
    pub(super) fn check_only_section(&self, section: &str) -> CheckResult {
        let supported = ClusterSpec {
            members: self.cluster.members,
            heartbeat_ms: self.cluster.heartbeat_ms,
            election_ms: self.cluster.election_ms,
            signed_tokens: (self.mirror.as_ref()).and(self.cluster.signed_tokens.clone()),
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
            return invalid(*field, format!("cannot be used in a plan with {section}"));
        }
        if self.cluster != supported {
            let jwts = self.mirror.as_ref().map_or("", |_| " signed_tokens,");
            let problem = format!(
                "a plan with {section} can set only members,{jwts} heartbeat_ms and election_ms"
            );
            return invalid("cluster", problem);
        }
        Ok(())
    }
}
