//! What a plan says about compactions that nobody asks for.

use super::value::{Checked, wrong};
use crate::plan::Plan;
use gatehouse_judge::record::Retention;

/// Times that can be kept, milliseconds: members look ten times in one, and a run lasts an hour at most.
const TIME_MS: std::ops::RangeInclusive<u64> = 100..=3_600_000;

/// Most revisions that can be kept: as many as a history can name.
const REVISIONS_MAX: u64 = u32::MAX as u64;

impl Plan {
    pub(super) fn check_retention(&self) -> Checked {
        match self.cluster.retention {
            Some(Retention::TimeMs(ms)) if !TIME_MS.contains(&ms) => {
                let problem = format!("{} to {} ms, not {ms}", TIME_MS.start(), TIME_MS.end());
                wrong("cluster.retention.time_ms", problem)
            }
            Some(Retention::Revisions(count)) if !(1..=REVISIONS_MAX).contains(&count) => {
                let problem = format!("1 to {REVISIONS_MAX}, not {count}");
                wrong("cluster.retention.revisions", problem)
            }
            _ => Ok(()),
        }
    }
}
