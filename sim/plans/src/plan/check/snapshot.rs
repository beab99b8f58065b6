//! Validates a plan's log truncation threshold and snapshot part size.

use super::value::{CheckResult, invalid};
use crate::plan::Plan;

/// Maximum value of the plan field `cluster.snapshot_part_bytes`. Each part of a snapshot must fit in one request to a
/// member.
const PART_BYTES_MAX: usize = 1 << 20;

impl Plan {
    pub(super) fn check_snapshots(&self) -> CheckResult {
        let cluster = &self.cluster;
        if cluster.snapshot_count == 0 {
            return invalid("cluster.snapshot_count", "must be at least 1");
        }
        let bytes = cluster.snapshot_part_bytes;
        if !(1..=PART_BYTES_MAX).contains(&bytes) {
            let problem = format!("must be 1 to {PART_BYTES_MAX}, not {bytes}");
            return invalid("cluster.snapshot_part_bytes", problem);
        }
        Ok(())
    }
}
