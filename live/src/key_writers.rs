//! Finds the calls of a plan that wrote or tried to write a key, for the report of a key in which members differ.

use gatehouse_judge::record::{Event, HistoryEventKind, Op, place_key};
use gatehouse_judge::words::{describe_op, seconds};

/// Maximum number of calls that are named. The summary of a verdict has lines for this many.
const CALLS_MAX: usize = 12;

/// Returns a clause that names the last calls in `events` that wrote or tried to write `key`, whatever their outcome.
/// Also returns their numbers. Each call has the form from which the checker makes a line with the call's outcome.
pub(crate) fn describe(key: &str, events: &[Event]) -> (String, Vec<u64>) {
    let (mut calls, mut leases) = (Vec::new(), Vec::new());
    for event in events {
        if let HistoryEventKind::Invoke {
            call,
            client,
            member,
            op,
            ..
        } = &event.what
            && may_write(op, key, &mut leases)
        {
            let (op, at) = (describe_op(op), seconds(event.at_us));
            calls.push((
                format!("call {call} ({client} {op} on n{member} at {at})"),
                *call,
            ));
        }
    }
    let (named, numbers): (Vec<_>, _) = calls[calls.len().saturating_sub(CALLS_MAX)..]
        .iter()
        .cloned()
        .unzip();
    let named = named.join(", ");
    let text = match calls.len() {
        0 => "no call wrote or tried to write the key".to_owned(),
        1..=CALLS_MAX => format!("{named} wrote or tried to write the key"),
        count => {
            format!("{count} calls wrote or tried to write the key, and the last were {named}")
        }
    };
    (text, numbers)
}

/// Returns whether `op` asks to put or delete `key`. `leases` collects the leases with which the key is put, because
/// revoking one of them deletes the key.
fn may_write(op: &Op, key: &str, leases: &mut Vec<i64>) -> bool {
    let mut put = |written: &str, lease: i64| {
        leases.extend((written == key).then_some(lease));
        written == key
    };
    match op {
        Op::Put { key, lease, .. } => put(key, *lease),
        Op::Lock { name, lease }
        | Op::Unlock { name, lease }
        | Op::Campaign { name, lease, .. }
        | Op::Proclaim { name, lease, .. }
        | Op::Resign { name, lease, .. } => put(&place_key(name, *lease), *lease),
        Op::Delete {
            key: first,
            range_end,
            ..
        } => match range_end.as_str() {
            "" => first.as_str() == key,
            end => first.as_str() <= key && (end == "\0" || key < end),
        },
        Op::LeaseRevoke { lease } => leases.contains(lease),
        Op::Txn {
            success, failure, ..
        } => {
            let ops = success.iter().chain(failure);
            ops.filter(|op| may_write(op, key, leases)).count() > 0
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse_judge::record::{Header, History};
    use gatehouse_judge::summary::VerdictSummary;
    use gatehouse_judge::verdict::Verdict;
    use serde_json::json;

    #[test]
    fn summary_has_a_line_for_each_call_that_may_write_the_key() {
        let ops = [
            json!({"do": "put", "key": "b", "value": "1", "lease": 7}),
            json!({"do": "put", "key": "c", "value": "1", "lease": 8}),
            json!({"do": "get", "key": "b"}),
            json!({"do": "txn", "failure": [{"do": "delete", "key": "a", "range_end": "c"}]}),
            json!({"do": "delete", "key": "a", "range_end": "b"}),
            json!({"do": "lease-revoke", "lease": 7}),
            json!({"do": "lease-revoke", "lease": 8}),
        ];
        let events = (1..).zip(ops).map(|(call, op)| {
            let (client, op) = ("client".into(), serde_json::from_value(op).unwrap());
            let what = HistoryEventKind::Invoke {
                call,
                client,
                member: 1,
                token: None,
                op,
            };
            Event { at_us: 0, what }
        });
        let mut history = History {
            header: Header::new("test", 1),
            events: events.collect(),
        };
        history.finish(Verdict::violation("P9", describe("b", &history.events).0));
        history.header.rules = Some(gatehouse_judge::black_box::RuleSet::Etcd);
        let verdict = gatehouse_judge::verdict_of(&history);
        let details = VerdictSummary::new(&verdict, &history).details;
        assert_eq!(
            details[2].1,
            "call 1, call 4, call 6 wrote or tried to write the key"
        );
        assert_eq!(details.len(), 6);
    }
}
