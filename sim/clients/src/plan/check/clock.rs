//! Validates a plan's clock drifts and clock jumps.

use super::value::{Checked, wrong};
use crate::plan::{FaultKind, Plan};

/// Maximum clock drift in either direction, in parts per million. This is 10 %, a hundred times the drift of real
/// clocks.
const DRIFT_PPM_MAX: u64 = 100_000;
/// Maximum jump of a member's wall clock, in milliseconds: one day.
const JUMP_MS_MAX: u64 = 86_400_000;

impl Plan {
    /// Checks `cluster.drift_ppm`.
    pub(super) fn check_drift(&self) -> Checked {
        let drifts = &self.cluster.drift_ppm;
        let field = "cluster.drift_ppm";
        if drifts.len() as u64 > self.cluster.members {
            let (named, members) = (drifts.len(), self.cluster.members);
            return wrong(field, format!("{named} clocks for {members} members"));
        }
        drifts
            .iter()
            .try_for_each(|ppm| within(field, *ppm, DRIFT_PPM_MAX))
    }
}

/// Checks the size of a clock drift or clock jump. Accepts all other kinds of faults.
pub(super) fn fault(field: &str, kind: &FaultKind) -> Checked {
    match kind {
        FaultKind::ClockDrift { ppm, .. } => within(&format!("{field}, ppm"), *ppm, DRIFT_PPM_MAX),
        FaultKind::ClockJump { ms, .. } => within(&format!("{field}, ms"), *ms, JUMP_MS_MAX),
        _ => Ok(()),
    }
}

fn within(field: &str, number: i64, most: u64) -> Checked {
    if number.unsigned_abs() <= most {
        Ok(())
    } else {
        wrong(field, format!("-{most} to {most}, not {number}"))
    }
}
