//! Finds the compactions before cluster version 0.3, which also remove the deletions of the compacted revision.
//! `docs/running.md`: "A watch that starts at exactly that revision misses them."

use crate::facts::gatehouse::{AgreedLogEntry, ClientCall, GatehouseFacts};
use crate::facts::timeline::Timeline;
use crate::record::{FaultEvent, Op};
use std::collections::BTreeSet;

/// Whether such a compaction at `revision` was applied before the watch `call` was created.
pub(super) fn precedes(
    evidence: &GatehouseFacts<'_>,
    revision: i64,
    call: &ClientCall<'_>,
) -> bool {
    is_applied_by(
        evidence,
        revision,
        call.served.map_or(0, |served| served.index),
    )
}

/// Whether such a compaction at `revision` was applied at the log index `index` or earlier.
pub(in crate::rules) fn is_applied_by(
    evidence: &GatehouseFacts<'_>,
    revision: i64,
    index: u64,
) -> bool {
    let last = index.min(upgrade_index(evidence));
    let compacts = |entry: &AgreedLogEntry<'_>| match entry.call {
        Some(call) => *evidence.run.call(call).op == Op::Compact { revision },
        None => entry.applied.compacted == revision,
    };
    (evidence.log.entries())
        .take_while(|entry| entry.applied.index <= last)
        .any(|entry| entry.is_ok() && compacts(entry))
}

/// Whether the watch `call` was created before cluster version 0.3, and before the compaction at the log index `index`.
/// A member that catches up cannot tell whether that compaction was an old one.
pub(super) fn may_follow(evidence: &GatehouseFacts<'_>, index: u64, call: &ClientCall<'_>) -> bool {
    call.served
        .is_some_and(|served| served.index < index.min(upgrade_index(evidence)))
}

/// Returns the log index from which the cluster version is at least 0.3, or `u64::MAX`.
fn upgrade_index(evidence: &GatehouseFacts<'_>) -> u64 {
    let header = &evidence.history.header;
    // A sole member begins at its own version, whereas a cluster of mixed versions begins at the oldest one.
    if !header
        .versions
        .iter()
        .any(|version| header.members > 1 || is_old(version))
    {
        return 0;
    }
    let upgraded = last_upgrade(evidence.timeline);
    (evidence.log.entries())
        .find(|entry| {
            entry.applied.kind == "cluster-version" && entry.first_applied.event > upgraded
        })
        .map_or(u64::MAX, |entry| entry.applied.index)
}

/// Returns the number of the first event from which no member has a version before 0.3, or `usize::MAX`.
fn last_upgrade(timeline: &Timeline<'_>) -> usize {
    let members = (1_u64..).zip(&timeline.history.header.versions);
    let mut old: BTreeSet<u64> = members
        .filter(|(_, version)| is_old(version))
        .map(|(member, _)| member)
        .collect();
    let mut upgraded = 0;
    for (event, fault) in &timeline.faults {
        if let FaultEvent::Install { version, member } = fault
            && !is_old(version)
            && old.remove(member)
        {
            upgraded = *event;
        }
    }
    if old.is_empty() { upgraded } else { usize::MAX }
}

fn is_old(version: &str) -> bool {
    let mut numbers = version.split('.');
    matches!(
        (numbers.next(), numbers.next()),
        (Some("0"), Some("1" | "2"))
    )
}
