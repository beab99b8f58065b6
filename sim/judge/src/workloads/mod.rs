//! Checks the properties that apply to one kind of plan: a healthy cluster, the mirror, or greedy clients.

mod greedy;
mod health;
mod mirror;
pub mod mirror_evidence;

pub use mirror::GAP_MAX;

use crate::finding::RunFinding;
use crate::record::workload::WorkloadRecord;
use crate::record::{History, HistoryEventKind};
use mirror_evidence::MirrorEvidence;

pub(crate) fn check(history: &History) -> RunFinding {
    let records = history.events.iter().flat_map(|event| match &event.what {
        HistoryEventKind::Workload { records } => &records[..],
        _ => &[],
    });
    let (mut found, mut evidence) = (health::check(history), MirrorEvidence::default());
    for record in records {
        match record {
            WorkloadRecord::TimedCall(call) => found = found.or_else(|| greedy::check(call)),
            _ => evidence.add(record.clone()),
        }
    }
    let found = found.or_else(|| mirror::check(&evidence).err());
    found.unwrap_or_default()
}
