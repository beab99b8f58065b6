//! Derives the steps of a race from a history: the calls that a verdict names, the moments at which members decided
//! them, and the delays and faults at those members. The terminal prints the most important steps, and the page draws
//! them as a sequence diagram.

mod calls;
mod disturbances;
mod roles;
mod step;
mod subjects;

use gatehouse_judge::property::Property;
use gatehouse_judge::record::{History, HistoryEventKind};
use gatehouse_judge::verdict::Verdict;

use std::cmp::Reverse;
use step::Importance;
pub(super) use step::RaceStep;
use subjects::RaceSubjects;

/// The properties whose violation a fault of a clock can explain.
const CLOCK_DEPENDENT: [Property; 6] = [
    Property::P6,
    Property::P7,
    Property::P13,
    Property::P17,
    Property::P21,
    Property::P29,
];

/// Returns at most `count` steps of the race behind `finding`, and the [roles] of the members, in time order. The result is empty if the run did not
/// fail, or if nothing in the history is related to the verdict.
pub(super) fn steps(history: &History, finding: &Verdict, count: usize) -> Vec<RaceStep> {
    if !finding.is_failure() {
        return Vec::new();
    }
    let (found, property) = (&finding.subjects, finding.property());
    let subjects = RaceSubjects::new(history, found);
    let mut steps = calls::steps(history, &subjects);
    let mut inconsistency = disturbances::inconsistency(&subjects);
    // It matters to a call only if it came first, so it does not extend that race.
    steps.extend(inconsistency.take_if(|_| subjects.blamed.is_none()));
    // A wrong count in a store belongs to no single log entry.
    if let [member, ..] = subjects.members[..]
        && property == Some(Property::P10)
        && found.indexes.is_empty()
    {
        steps.extend(disturbances::last_removals(history, member));
    }
    let decisive = steps
        .iter()
        .filter(|step| step.importance < Importance::Replication);
    let times = decisive.map(|step| step.at_us);
    let Some(span) = times.clone().min().zip(times.max()) else {
        // A verdict that names a member but no call is often about what the member kept in a crash. Without the members'
        // events, as in a run of the mirror, nothing tells which faults matter.
        let has_entries = history
            .events
            .iter()
            .any(|event| matches!(event.what, HistoryEventKind::Applied(_)));
        let until_us = found.at_us;
        let mut steps = match (has_entries, subjects.members.first()) {
            (true, None) => Vec::new(),
            (true, member) => disturbances::last_faults(history, member.copied(), until_us, count),
            (false, _) => disturbances::last_faults(history, None, until_us, count),
        };
        if property == Some(Property::P22) && steps.len() < count {
            steps.extend(disturbances::lost_messages(history));
            steps.sort_by_key(|step| step.at_us);
        }
        return steps;
    };
    steps.extend(disturbances::delays(history, &subjects, &steps));
    steps.extend(inconsistency);
    let mut faults = disturbances::steps(history, &subjects, span);
    faults.retain(|step| {
        !step.is_clock_fault || property.is_some_and(|it| CLOCK_DEPENDENT.contains(&it))
    });
    steps.extend(faults);
    steps.retain(|step| step.at_us <= span.1);
    // Such a verdict is about something that a member lost after the call.
    if subjects.blamed.is_some() && property == Some(Property::P24) && !found.indexes.is_empty() {
        steps.extend(disturbances::next_replacement(history, &subjects, span.1));
    }
    steps.sort_by_key(|step| (step.importance, Reverse((step.at_us, step.event))));
    steps.truncate(count);
    let is_stream = subjects
        .blamed
        .is_some_and(|it| subjects.calls[&it].has_opened_stream());
    // The opening of a stream is not to blame for what the stream does later.
    let wrong_kind = found.delivery.as_ref().map_or("response", |_| "event");
    for step in &mut steps {
        match found.cause {
            Some(_) => step.is_blamed = step.call == found.cause,
            None => step.is_blamed &= !is_stream || step.kind == wrong_kind,
        }
    }
    steps.extend(roles::steps(history, &steps));
    steps.sort_by_key(|step| (step.at_us, step.event));
    steps
}
