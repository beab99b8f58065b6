//! Converts the events of format version 1, which releases up to 0.8 wrote, to their current form.

use crate::record::words::numbers_after;
use crate::record::{
    Annotation, AnnotationKind, FORMAT_VERSION, History, HistoryEventKind, Op, Outcome, Reply,
    WatchProgress,
};
use crate::text::Text;
use std::collections::BTreeMap;
use std::mem::take;

pub(super) fn from_version_1(history: &mut History) {
    history.header.version = FORMAT_VERSION;
    history.header.was_upgraded = true;
    let mut ops = BTreeMap::new();
    for event in &mut history.events {
        match &mut event.what {
            HistoryEventKind::Invoke { call, op, .. } => {
                ops.insert(*call, &**op);
            }
            HistoryEventKind::Return {
                call,
                outcome: Outcome::Ok(reply),
            } if let Some(op) = ops.get(call) => response(op, reply),
            HistoryEventKind::Annotations { annotations } => {
                annotations.iter_mut().for_each(annotation)
            }
            _ => {}
        }
    }
}

/// The fields `names`, `count` and `responses` stood in for the others.
fn response(op: &Op, reply: &mut Reply) {
    match op {
        Op::Get { .. } | Op::Txn { .. } => {
            reply.more = reply.names.pop_if(|it| it == "more").is_some();
            let lease = |name: &Text| name.strip_prefix("lease ")?.parse::<i64>().ok();
            reply.leases.extend(reply.names.iter().filter_map(lease));
            reply.names.retain(|name| lease(name).is_none());
            reply.responses.iter_mut().for_each(|it| response(op, it));
        }
        Op::LeaseTimeToLive { .. } => reply.remaining_ttl = take(&mut reply.count),
        Op::Status {} => reply.applied_index = take(&mut reply.count),
        Op::Health { .. } => reply.healthy = reply.names.pop().is_some(),
        Op::Watch(_) | Op::Observe { .. } => reply.stream_error = reply.names.pop(),
        _ => {}
    }
    if let Some(watched) = &mut reply.watched {
        watched
            .progress
            .extend(reply.responses.drain(..).map(|it| WatchProgress {
                revision: it.revision,
                events_before: usize::try_from(it.count).unwrap_or(usize::MAX),
            }));
    }
}

/// Only the description had the window and the index.
fn annotation(it: &mut Annotation) {
    match it.kind {
        AnnotationKind::ScheduledDelay
        | AnnotationKind::RandomDelay
        | AnnotationKind::RandomMemberDelay => {
            let window = it
                .description
                .strip_suffix(')')
                .and_then(|it| it.rsplit_once('('));
            it.window = window.map(|(_, name)| name.to_owned());
        }
        AnnotationKind::Inconsistency => it.index = numbers_after("index ", &it.description).next(),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::super::load_history_from;
    use crate::record::{FaultEvent, History, calls, words};
    use serde_json::json;

    fn load(text: &str) -> History {
        load_history_from("h".as_ref(), text.as_bytes(), &|_| None).unwrap()
    }

    const FILE: &str = include_str!("testdata/version-1.jsonl");

    #[test]
    fn calls_of_version_1_get_their_current_form() {
        let history = load(FILE);
        // Some rules apply only to histories with a hash.
        assert_eq!(history.header.plan_hash.as_deref(), Some("00"));
        let calls = calls::read(&history);
        let names = Vec::from_iter(calls.values().map(|it| words::op_name(it.op)));
        assert_eq!(
            names.join(" "),
            "put txn watch lease-time-to-live status health v2"
        );
        assert!((1..=3).all(|number| calls[&number].op.has_options()));
        let replies = Vec::from_iter(calls.values().filter_map(|it| it.reply()));
        let expected = json!([
            {"succeeded": true, "responses": [{"count": 2, "leases": [7], "more": true}]},
            {"stream_error": "denied", "watched": {"progress": [{"revision": 4, "events_before": 1}]}},
            {"names": ["k"], "ttl": 5, "remaining_ttl": 4},
            {"applied_index": 9},
            {"healthy": true},
        ]);
        assert_eq!(json!(replies), expected);
    }

    #[test]
    fn faults_annotations_and_the_failure_of_version_1_become_data() {
        let history = load(FILE);
        let fault = history
            .events
            .iter()
            .find_map(|it| FaultEvent::of(&it.what));
        assert_eq!(fault.unwrap().members(), [2]);
        let notes = Vec::from_iter(
            history
                .annotations()
                .map(|it| (it.window.as_deref(), it.index)),
        );
        assert_eq!(notes, [(Some("check-to-read"), None), (None, Some(4))]);
        let failure = history.recorded_finding();
        assert_eq!((&*failure.headline, failure.calls), ("n2 is down", vec![1]));
        assert_eq!(
            (failure.explanation, failure.subjects.members),
            (vec!["log".to_owned()], vec![2])
        );
        // Still earlier releases stored only the sentence.
        let lines = Vec::from_iter(FILE.lines().filter(|it| !it.contains(r#""found""#)));
        let subjects = load(&lines.join("\n").replace(":16}", ":15}"))
            .recorded_finding()
            .subjects;
        assert_eq!(
            (subjects.members, subjects.related_calls),
            (vec![2], vec![1])
        );
    }
}
