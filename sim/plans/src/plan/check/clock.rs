//! Validates a plan's clock drifts and clock jumps.

use super::value::{CheckResult, invalid};
use crate::plan::{FaultKind, Plan};

/// Maximum clock drift in either direction, in parts per million. This is 10 %, a hundred times the drift of real
/// clocks.
const DRIFT_PPM_MAX: u64 = 100_000;
/// Maximum jump of a member's wall clock, in milliseconds: one day.
const JUMP_MS_MAX: u64 = 86_400_000;

impl Plan {
    pub(super) fn check_drift(&self) -> CheckResult {
        let drifts = &self.cluster.drift_ppm;
        let field = "cluster.drift_ppm";
        if drifts.len() as u64 > self.cluster.members {
            let (listed, members) = (drifts.len(), self.cluster.members);
            return invalid(
                field,
                format!("lists {listed} clock drifts, but there are only {members} members"),
            );
        }
        drifts
            .iter()
            .try_for_each(|ppm| check_magnitude(field, *ppm, DRIFT_PPM_MAX))
    }
}

/// Validates the size of a clock drift or clock jump. Returns `Ok` for any other kind of fault.
pub(super) fn check_fault(field: &str, kind: &FaultKind) -> CheckResult {
    match kind {
        FaultKind::ClockDrift { ppm, .. } => {
            check_magnitude(&format!("{field}, ppm"), *ppm, DRIFT_PPM_MAX)
        }
        FaultKind::ClockJump { ms, .. } => {
            check_magnitude(&format!("{field}, ms"), *ms, JUMP_MS_MAX)
        }
        _ => Ok(()),
    }
}

fn check_magnitude(field: &str, number: i64, max: u64) -> CheckResult {
    if number.unsigned_abs() <= max {
        Ok(())
    } else {
        invalid(field, format!("must be -{max} to {max}, not {number}"))
    }
}
