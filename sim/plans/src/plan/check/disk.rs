//! Validates a plan's disk faults.

use super::value::{CheckResult, invalid, latency};
use crate::plan::{FaultKind, Plan, RandomRange};

/// Maximum value of the field `operations` of a `power-cut` fault. That field is the number of disk operations that a
/// member performs before its power is cut. The maximum corresponds to a few thousand database commits.
const OPERATIONS_MAX: u64 = 100_000;
/// Maximum number of bytes that one fault corrupts.
const ROT_BYTES_MAX: u64 = 4_096;
/// Maximum number of disk operations that one `disk-error` fault can cause to fail. This is the upper limit for the
/// fault's field `next`.
const FAILING_MAX: u64 = 1_000_000;
/// Maximum free space that a `disk-full` fault can leave on a disk, in bytes.
const ROOM_BYTES_MAX: u64 = 1 << 30;

impl Plan {
    /// Checks that a quorum of members remains after the plan's `disk-rot` and `disk-loss` faults.
    ///
    /// A member that such a fault hits may never return, and is not replaced. The targets are not known in advance, so
    /// the check assumes the worst case: each fault hits a different member.
    pub(super) fn check_quorum_survives_data_loss(&self) -> CheckResult {
        let loses_store = |kind: &FaultKind| {
            matches!(kind, FaultKind::DiskRot { .. } | FaultKind::DiskLoss { .. })
        };
        let count = self.faults.iter().filter(|fault| loses_store(&fault.kind));
        let count = count.count() as u64;
        let max = (self.cluster.members - 1) / 2;
        if count <= max {
            return Ok(());
        }
        let members = self.cluster.members;
        let problem = format!(
            "the plan has {count} disk-rot or disk-loss faults, but at most {max} of {members} members may lose their store"
        );
        invalid("fault", problem)
    }
}

/// Validates the parameters of a disk fault. Returns `Ok` for any other kind of fault.
pub(super) fn check_fault(field: &str, kind: &FaultKind) -> CheckResult {
    match kind {
        FaultKind::PowerCut { operations, .. } => {
            check_span(&format!("{field}, operations"), *operations, OPERATIONS_MAX)
        }
        FaultKind::DiskRot { bytes, .. } => {
            check_count(&format!("{field}, bytes"), *bytes, ROT_BYTES_MAX)
        }
        FaultKind::DiskError {
            next: Some(next), ..
        } => check_count(&format!("{field}, next"), *next, FAILING_MAX),
        FaultKind::DiskFull { room, .. } => {
            check_span(&format!("{field}, room"), *room, ROOM_BYTES_MAX)
        }
        FaultKind::DiskSlow { ms, .. } => latency(&format!("{field}, ms"), *ms),
        _ => Ok(()),
    }
}

fn check_count(field: &str, number: u64, max: u64) -> CheckResult {
    if (1..=max).contains(&number) {
        Ok(())
    } else {
        invalid(field, format!("must be 1 to {max}, not {number}"))
    }
}

fn check_span(field: &str, span: RandomRange, max: u64) -> CheckResult {
    if span.low > span.high {
        let RandomRange { low, high } = span;
        return invalid(
            field,
            format!("the lower bound must come first in [{low}, {high}]"),
        );
    }
    if span.high > max {
        return invalid(field, format!("must be at most {max}, not {}", span.high));
    }
    Ok(())
}
