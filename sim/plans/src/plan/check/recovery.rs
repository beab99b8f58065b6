//! Validates a plan that forces a new cluster.

use super::value::{CheckResult, invalid};
use crate::plan::{FaultKind, Plan};
use gatehouse_judge::record::Op;

impl Plan {
    /// Checks that the plan has at most one `force-new-cluster` fault. A plan with this fault must not contain
    /// `disk-rot` or `disk-loss` faults, v2 calls, locks or elections.
    pub(super) fn check_forced_recovery(&self) -> CheckResult {
        let kinds = || self.faults.iter().map(|fault| &fault.kind);
        let forces = |kind: &&FaultKind| matches!(kind, FaultKind::ForceNewCluster { .. });
        let loses_store = |kind: &FaultKind| {
            matches!(kind, FaultKind::DiskRot { .. } | FaultKind::DiskLoss { .. })
        };
        let steps = self.clients.iter().flat_map(|client| &client.steps);
        let mut ops = steps.chain(&self.setup).map(|step| &step.op);
        let problem = match kinds().filter(forces).count() {
            0 => return Ok(()),
            2.. => "a plan may have only one force-new-cluster fault",
            1 if kinds().any(loses_store) => {
                "force-new-cluster cannot be used with disk-rot or disk-loss, which could destroy the only member"
            }
            1 if ops.any(|op| matches!(op, Op::V2 { .. }) || op.place().is_some()) => {
                "force-new-cluster cannot be used with v2 calls, locks or elections: the checker cannot follow them \
                 into the new cluster"
            }
            1 => return Ok(()),
        };
        invalid("fault", problem)
    }
}
