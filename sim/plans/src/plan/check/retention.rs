//! Validates a plan's automatic compaction.

use super::value::{CheckResult, invalid};
use crate::plan::Plan;
use gatehouse_judge::record::RecordedCompactionRetention;

/// Range of retention times that a plan may set for automatic compaction, in milliseconds. The time cannot be very
/// short, because a member checks ten times per retention period whether to compact. The upper bound is one hour, the
/// duration of the longest possible run.
const TIME_MS: std::ops::RangeInclusive<u64> = 100..=3_600_000;

/// Maximum value of a plan's auto-compaction retention, in revisions. The value equals the highest revision that a
/// recorded test history can hold.
const REVISIONS_MAX: u64 = u32::MAX as u64;

impl Plan {
    pub(super) fn check_retention(&self) -> CheckResult {
        match self.cluster.retention {
            Some(RecordedCompactionRetention::TimeMs(ms)) if !TIME_MS.contains(&ms) => {
                let problem = format!(
                    "must be {} to {} ms, not {ms}",
                    TIME_MS.start(),
                    TIME_MS.end()
                );
                invalid("cluster.retention.time_ms", problem)
            }
            Some(RecordedCompactionRetention::Revisions(count))
                if !(1..=REVISIONS_MAX).contains(&count) =>
            {
                let problem = format!("must be 1 to {REVISIONS_MAX}, not {count}");
                invalid("cluster.retention.revisions", problem)
            }
            _ => Ok(()),
        }
    }
}
