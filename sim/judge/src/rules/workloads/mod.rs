//! Checks the properties that apply to one kind of plan: a healthy cluster, the mirror, or greedy clients.

mod greedy;
mod health;
mod mirror;
pub mod mirror_evidence;

pub use mirror::GAP_MAX;

use crate::facts::timeline::Timeline;
use crate::record::workload::WorkloadRecord;
use crate::record::{History, HistoryEventKind};
use crate::report::coverage::{Rule, RuleCoverage};
use crate::verdict::Verdict;
use mirror_evidence::MirrorEvidence;
use std::time::Duration;

fn records(history: &History) -> impl Iterator<Item = &WorkloadRecord> {
    history.events.iter().flat_map(|event| match &event.what {
        HistoryEventKind::Workload { records } => &records[..],
        _ => &[],
    })
}

/// Returns the number of calls among the workload's records.
pub fn count_calls(history: &History) -> usize {
    use WorkloadRecord::{MirrorCall, TimedCall};
    records(history)
        .filter(|it| matches!(it, TimedCall(_) | MirrorCall(_)))
        .count()
}

/// Whether the history has calls, and only among the workload's records.
pub(crate) fn has_all_calls(timeline: &Timeline<'_>) -> bool {
    timeline.calls.is_empty() && count_calls(timeline.history) > 0
}

pub(crate) fn check(history: &History, coverage: &mut RuleCoverage) -> Verdict {
    let (mut found, mut evidence) = (health::check(history), MirrorEvidence::default());
    for record in records(history) {
        match record {
            WorkloadRecord::TimedCall(call) => {
                coverage.count(Rule::OrdinaryCall, true);
                found = found.or_else(|| greedy::check(call));
            }
            _ => evidence.add(record.clone()),
        }
    }
    let copy = Duration::from_millis(history.header.limits.map_or(0, |it| it.copy_ms));
    let found = found.or_else(|| mirror::check(&evidence, copy, coverage).err());
    found.unwrap_or_default()
}
