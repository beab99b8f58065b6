//! Validates a plan's settings for network bandwidth, disk sync duration and CPU time.

use super::value::{CheckResult, invalid, latency};
use crate::plan::Plan;

/// Maximum value of the plan field `network.bandwidth_kbit`. The maximum is 100 Gbit/s.
const BANDWIDTH_KBIT_MAX: u64 = 100_000_000;

/// Maximum value of the plan field `cluster.row_us`, which is the CPU time per database row in microseconds. The
/// maximum is one second.
const ROW_US_MAX: u64 = 1_000_000;

impl Plan {
    pub(super) fn check_costs(&self) -> CheckResult {
        if let Some(kbit) = self.network.bandwidth_kbit
            && !(1..=BANDWIDTH_KBIT_MAX).contains(&kbit)
        {
            let problem = format!("must be 1 to {BANDWIDTH_KBIT_MAX}, not {kbit}");
            return invalid("network.bandwidth_kbit", problem);
        }
        if let Some(span) = self.cluster.row_us
            && (span.low > span.high || span.high > ROW_US_MAX)
        {
            let (low, high) = (span.low, span.high);
            let problem = format!(
                "must be a range [low, high] with 0 <= low <= high <= {ROW_US_MAX}, not [{low}, {high}]"
            );
            return invalid("cluster.row_us", problem);
        }
        let sync_ms = self.cluster.sync_ms;
        sync_ms.map_or(Ok(()), |span| latency("cluster.sync_ms", span))
    }
}
