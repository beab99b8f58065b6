//! Checks that every member makes progress after the faults are healed (P17). A running member that applies nothing
//! while other members advance is stalled.

use crate::facts::gatehouse::{AgreedLog, ClientCallTable, GatehouseFacts, describe};
use crate::facts::timeline::Timeline;
use crate::property::Property;
use crate::record::Op;
use crate::record::words::seconds;
use crate::report::findings::CheckFindings;
use crate::subjects::Subjects;
use std::collections::BTreeSet;

/// Maximum time, in microseconds, that a member may take to catch up with the other members after the simulator has
/// healed all faults, unless the plan's network or disks need longer.
const CATCH_UP_LIMIT_US: u64 = 7_000_000;

/// Reports a violation for each member that is stalled at the end of the history. A member is stalled if it is running
/// and all faults are healed, but it does not apply the entries that other members have applied.
pub(crate) fn check(evidence: &GatehouseFacts<'_>, findings: &mut CheckFindings) {
    let (timeline, applied_indices) = (evidence.timeline, &evidence.applied_indices);
    let (Some(healed_us), end) = (timeline.healed_us, timeline.end()) else {
        return;
    };
    let planned_ms = (timeline.history.header.limits)
        .map_or(0, |it| it.recovery_ms.saturating_add(it.commit_ms));
    let limit_us = CATCH_UP_LIMIT_US.max(planned_ms.saturating_mul(1_000));
    let removed = removed(evidence.run, &evidence.log);
    for member in running_members(timeline).difference(&removed) {
        let Some((last, index)) = applied_indices.last(*member) else {
            continue;
        };
        let Some(beyond) = applied_indices.first_beyond(index) else {
            continue;
        };
        let since_us = last.at_us.max(beyond.at_us).max(healed_us);
        if end.at_us.saturating_sub(since_us) < limit_us {
            continue;
        }
        let sentence = format!(
            "n{member} is stalled: it is running and the faults were healed at {}, but at {} it was still at index \
             {index} (unchanged since {}), while other members had reached index {}",
            seconds(healed_us),
            describe::time(end),
            describe::time(last),
            applied_indices.max_before(end.event)
        );
        findings.violation(
            end.event,
            Property::P17,
            &sentence,
            Subjects::at(&[*member], Some(index)),
        );
    }
}

/// Returns the members that are running when the history ends.
fn running_members(timeline: &Timeline<'_>) -> BTreeSet<u64> {
    let running = timeline.starts.iter().filter(|(at, member)| {
        let mut later = timeline.faults.range(at.event..);
        later.all(|(_, it)| it.killed_member().or(it.exited_member()) != Some(*member))
    });
    running.map(|(_, member)| *member).collect()
}

/// Returns the members that a MemberRemove call removed from the cluster. They receive no more log entries.
fn removed(run: &ClientCallTable<'_>, log: &AgreedLog<'_>) -> BTreeSet<u64> {
    let accepted = log.entries().filter(|entry| entry.is_ok());
    accepted
        .filter_map(|entry| match run.call(entry.call?).op {
            Op::MemberRemove { old } => Some(*old),
            _ => None,
        })
        .collect()
}
