//! Describes single events of a run, and the calls that are in flight at an event.

use gatehouse_judge::record::{Event, HistoryEventKind};
use gatehouse_judge::words;

/// Returns a sentence for `events[at]`.
pub(super) fn describe(events: &[Event], at: usize) -> String {
    let call = |number: &u64| describe_call(events, *number);
    match &events[at].what {
        HistoryEventKind::Invoke { call: number, .. } => format!("{} is sent", call(number)),
        HistoryEventKind::Return {
            call: number,
            outcome,
        } => format!("{} returns: {}", call(number), words::outcome(outcome)),
        HistoryEventKind::Proposed {
            member,
            call: number,
            ..
        } => format!("n{member} proposes {}", call(number)),
        HistoryEventKind::Served {
            member,
            call: number,
            index,
        } => {
            format!("n{member} evaluates {} at index {index}", call(number))
        }
        HistoryEventKind::Applied(entry) => {
            let proposed = events.iter().find_map(|event| match &event.what {
                HistoryEventKind::Proposed {
                    call: number,
                    request_id,
                    ..
                } if *request_id == entry.request_id => Some(call(number)),
                _ => None,
            });
            let subject = proposed.unwrap_or_else(|| match entry.kind.as_str() {
                "" => "an empty entry".to_owned(),
                kind => format!("an internal {kind} entry"),
            });
            format!(
                "n{} applies {subject} at index {}",
                entry.member, entry.index
            )
        }
        HistoryEventKind::Started { member, index } => format!("n{member} starts at index {index}"),
        HistoryEventKind::Truncated {
            member,
            first_index,
        } => format!("n{member} truncates its log before index {first_index}"),
        HistoryEventKind::SnapshotSent { member, to, index } => {
            format!("n{member} sends n{to} a snapshot of index {index}")
        }
        HistoryEventKind::Installed(snapshot) => format!(
            "n{} installs a snapshot of index {}",
            snapshot.member, snapshot.index
        ),
        HistoryEventKind::Role {
            member,
            term,
            leader: true,
        } => format!("n{member} becomes leader in term {term}"),
        HistoryEventKind::Role { member, term, .. } => {
            format!("n{member} is not the leader in term {term}")
        }
        HistoryEventKind::Fault { what } => format!("fault: {what}"),
        HistoryEventKind::Healed => "all faults end".to_owned(),
        HistoryEventKind::Compared { member, index, .. } => {
            format!("n{member} compares its state at index {index} with its disk")
        }
        other => {
            let fields = serde_json::to_value(other).unwrap_or_default();
            format!(
                "the history records a `{}` event",
                fields["event"].as_str().unwrap_or("unknown")
            )
        }
    }
}

fn describe_call(events: &[Event], number: u64) -> String {
    let described = events.iter().find_map(|event| match &event.what {
        HistoryEventKind::Invoke {
            call,
            client,
            member,
            op,
            ..
        } if *call == number => Some(format!(
            "call {number} ({client}: {} on n{member})",
            words::describe_op(op)
        )),
        _ => None,
    });
    described.unwrap_or_else(|| format!("call {number}"))
}

/// Describes the calls that have been sent but have not returned after the last of `events`.
pub(super) fn calls_in_flight(events: &[Event]) -> Vec<String> {
    let mut open = Vec::new();
    for event in events {
        match &event.what {
            HistoryEventKind::Invoke { call, .. } => open.push(*call),
            HistoryEventKind::Return { call, .. } => open.retain(|other| other != call),
            _ => {}
        }
    }
    open.into_iter()
        .map(|call| describe_call(events, call))
        .collect()
}
