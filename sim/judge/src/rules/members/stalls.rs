//! Checks that every member makes progress after the faults are healed (P17). A running member that applies nothing
//! while other members advance is stalled.

use crate::facts::gatehouse::{
    AgreedLog, AppliedIndices, ClientCallTable, HistoryEventNumberAndTime, describe,
};
use crate::finding::Subjects;
use crate::property::Property;
use crate::record::words::seconds;
use crate::record::{Event, FaultEvent, History, HistoryEventKind, Op};
use crate::report::findings::CheckFindings;
use std::collections::BTreeSet;

/// Maximum time, in microseconds, that a member may take to catch up with the other members after the simulator has
/// healed all faults. Every member must serve requests again within this time (see `sim/src/run/probes/liveness.rs`).
const CATCH_UP_LIMIT_US: u64 = 7_000_000;

/// Reports a violation for each member that is stalled at the end of the history. A member is stalled if it is running
/// and all faults are healed, but it does not apply the entries that other members have applied.
pub(crate) fn check(
    history: &History,
    run: &ClientCallTable<'_>,
    log: &AgreedLog<'_>,
    applied_indices: &AppliedIndices,
    findings: &mut CheckFindings,
) {
    let mut events = history.events.iter();
    let (Some(healed), Some(end)) = (
        events.find(|event| event.what == HistoryEventKind::Healed),
        history.events.last(),
    ) else {
        return;
    };
    if end.at_us.saturating_sub(healed.at_us) < CATCH_UP_LIMIT_US {
        return;
    }
    let removed = removed(run, log);
    for member in running_members(&history.events).difference(&removed) {
        let Some((last, index)) = applied_indices.last(*member) else {
            continue;
        };
        let Some(beyond) = applied_indices.first_beyond(index) else {
            continue;
        };
        let since_us = last.at_us.max(beyond.at_us).max(healed.at_us);
        if end.at_us.saturating_sub(since_us) < CATCH_UP_LIMIT_US {
            continue;
        }
        let detected_at = HistoryEventNumberAndTime {
            event: history.events.len() - 1,
            at_us: end.at_us,
        };
        let sentence = format!(
            "n{member} is stalled: it is running and the faults were healed at {}, but at {} it was still at index \
             {index} (unchanged since {}), while other members had reached index {}",
            seconds(healed.at_us),
            describe::time(detected_at),
            describe::time(last),
            applied_indices.max_before(detected_at.event)
        );
        findings.violation(
            detected_at.event,
            Property::P17,
            &sentence,
            Subjects::at(&[*member], Some(index)),
        );
    }
}

/// Returns the members that are running when the history ends.
fn running_members(events: &[Event]) -> BTreeSet<u64> {
    let mut running = BTreeSet::new();
    for Event { what, .. } in events {
        match what {
            HistoryEventKind::Started { member, .. } => {
                running.insert(*member);
            }
            HistoryEventKind::Fault { what } => {
                let fault = FaultEvent::parse(what);
                if let Some(member) = fault.killed_member().or(fault.exited_member()) {
                    running.remove(&member);
                }
            }
            _ => {}
        }
    }
    running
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
