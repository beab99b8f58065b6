//! Checks that every member makes progress after the faults are healed (P17). A running member that applies nothing
//! while other members advance is stalled.

use super::describe;
use super::log::Log;
use super::reach::Reach;
use super::run::{Moment, Run};
use crate::checker::findings::Findings;
use crate::record::{Event, History, Op, What};
use crate::words::seconds;
use std::collections::BTreeSet;

/// Time within which a member must apply entries that other members have applied, after the faults are healed. Every
/// member must serve again within this time (`sim/src/run/liveness.rs`).
const WITHIN_US: u64 = 7_000_000;

/// Reports each member that is stalled when the history ends.
pub(super) fn check(
    history: &History,
    run: &Run<'_>,
    log: &Log<'_>,
    reach: &Reach,
    findings: &mut Findings,
) {
    let mut events = history.events.iter();
    let (Some(healed), Some(end)) = (
        events.find(|event| event.what == What::Healed),
        history.events.last(),
    ) else {
        return;
    };
    if end.at_us.saturating_sub(healed.at_us) < WITHIN_US {
        return;
    }
    let removed = removed(run, log);
    for member in up(&history.events).difference(&removed) {
        let Some((last, index)) = reach.last(*member) else {
            continue;
        };
        let Some(beyond) = reach.first_beyond(index) else {
            continue;
        };
        let since_us = last.at_us.max(beyond.at_us).max(healed.at_us);
        if end.at_us.saturating_sub(since_us) < WITHIN_US {
            continue;
        }
        let shown = Moment {
            event: history.events.len() - 1,
            at_us: end.at_us,
        };
        let sentence = format!(
            "n{member} stands still: it is up and the faults were healed at {}, but at {} it had applied nothing behind index \
             {index} since {}, and others had come to {}",
            seconds(healed.at_us),
            describe::time(shown),
            describe::time(last),
            reach.furthest(shown.event)
        );
        findings.violation(shown.event, "P17", &sentence, Vec::new());
    }
}

/// Returns the members that are running when the history ends.
fn up(events: &[Event]) -> BTreeSet<u64> {
    let mut up = BTreeSet::new();
    for Event { what, .. } in events {
        match what {
            What::Started { member, .. } => {
                up.insert(*member);
            }
            What::Fault { what } => up.retain(|member| !ends(what, *member)),
            _ => {}
        }
    }
    up
}

/// Whether a fault event means that `member` is down until its next start (`sim/src/run/cluster/`).
fn ends(what: &str, member: u64) -> bool {
    let name = format!("n{member}");
    if what.strip_prefix("kill ") == Some(&name) {
        return true;
    }
    let said = what.strip_prefix(&name);
    let ends = [" stopped ", " has left ", " is lost"];
    said.is_some_and(|said| ends.iter().any(|end| said.starts_with(end)))
}

/// Returns the members that were removed. The cluster no longer replicates to them.
fn removed(run: &Run<'_>, log: &Log<'_>) -> BTreeSet<u64> {
    let accepted = log.entries().filter(|entry| entry.is_ok());
    accepted
        .filter_map(|entry| match run.call(entry.call?).op {
            Op::MemberRemove { old } => Some(*old),
            _ => None,
        })
        .collect()
}
