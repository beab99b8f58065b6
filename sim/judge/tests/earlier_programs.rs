//! A program that uses the history types and functions of release 0.3.0 still builds and gets the same results.

#![expect(deprecated, reason = "the program predates the successors")]

use gatehouse_judge::history::{
    Event, FORMAT_VERSION, Header, History, Op, Outcome, TokenRules, What,
};
use gatehouse_judge::history_file::{FORMAT, load_history, read_history, write_history};
use gatehouse_judge::search::{Budget, Settled, settle};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::{examine, examine_briefly, judge, marks, record, synthetic, words};

/// Returns a history in which a put is denied although authentication is off.
fn wrongly_denied_put() -> History {
    // Every field is named, so a new one would break this program.
    let header = Header {
        format: FORMAT.to_owned(),
        version: FORMAT_VERSION,
        scenario: "denied".to_owned(),
        seed: u64::MAX,
        bug: None,
        commit: None,
        members: 1,
        tokens: TokenRules::default(),
        signed: None,
        retention: None,
    };
    let op = Box::new(Op::Put {
        key: "k".into(),
        value: "1".into(),
        prev_kv: false,
        lease: 0,
    });
    let outcome = Outcome::Refused {
        code: "PermissionDenied".into(),
        message: "etcdserver: permission denied".into(),
    };
    let events = [
        What::Invoke {
            call: 1,
            client: "alice".into(),
            member: 1,
            token: None,
            op,
        },
        What::Return { call: 1, outcome },
    ];
    let events = events
        .into_iter()
        .zip(1..)
        .map(|(what, at_us)| Event { at_us, what });
    History {
        header,
        events: events.collect(),
    }
}

/// Returns the request of an `Invoke` event. `What` is the name that release 0.3.0 used for the kind of an event. A new
/// variant of `What` would break programs written for that release. The `match` has no wildcard arm, so that a new
/// variant breaks this test too.
fn call_of(what: &What) -> Option<&Op> {
    match what {
        What::Invoke { op, .. } => Some(op),
        What::Return { .. }
        | What::Proposed { .. }
        | What::Served { .. }
        | What::Applied(_)
        | What::Started { .. }
        | What::Truncated { .. }
        | What::SnapshotSent { .. }
        | What::Installed(_)
        | What::Compared { .. }
        | What::Role { .. }
        | What::Fault { .. }
        | What::Certified { .. }
        | What::Signed(_)
        | What::Clock { .. }
        | What::Healed
        | What::Probe { .. }
        | What::Messages { .. }
        | What::Over { .. } => None,
    }
}

#[test]
fn deprecated_functions_still_find_the_violation_in_a_history() {
    let history = wrongly_denied_put();
    let verdict = judge(&history);
    assert_eq!(
        (verdict.kind, &verdict.calls[..]),
        (VerdictKind::Violation, &[1][..])
    );
    assert_eq!(examine(&history).verdict, verdict);
    assert!(matches!(
        settle(
            &history,
            Budget {
                steps: 1_000,
                states: 1_000
            }
        ),
        Settled::Impossible(_)
    ));
    let op = call_of(&history.events[0].what).unwrap();
    assert_eq!(
        (words::kind(op), words::op(op)),
        ("put", "put k".to_owned())
    );
    assert!(op.is_data() && !op.is_local() && op.place().is_none());
}

#[test]
fn deprecated_and_current_history_types_share_one_file_format() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("history.jsonl");
    for mut history in [wrongly_denied_put(), synthetic::history(500, 1)] {
        history.events.push(history.ending(None));
        write_history(&file, &history).unwrap();
        assert_eq!(read_history(&file).unwrap(), history);
        assert_eq!(
            load_history(&file).unwrap(),
            record::History::from(&history)
        );
        assert_eq!(history.end(), Some(Ok(())));
    }
}

#[test]
fn deprecated_reader_skips_annotations() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut history = record::History::from(&wrongly_denied_put());
    let mut last = history.ending(None);
    last.what = record::HistoryEventKind::Annotations {
        annotations: Box::default(),
    };
    history.events.push(last);
    gatehouse_judge::history_file::save_history(file.path(), &history).unwrap();
    assert_eq!(read_history(file.path()).unwrap(), wrongly_denied_put());
}

#[test]
fn deprecated_functions_give_the_same_results_for_a_generated_history() {
    let history = synthetic::history(500, 2);
    assert_eq!(examine_briefly(&history).verdict.kind, VerdictKind::Ok);
    assert_eq!(
        marks::of_history(&history),
        marks::count(&synthetic::generate(500, 2))
    );
}

#[test]
fn deprecated_reader_keeps_the_verdict_of_workload_records() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut history = synthetic::generate(20, 1);
    let unanswered = record::workload::WorkloadRecord::TimedCall(Default::default());
    let (mut event, records) = (history.ending(None), [unanswered].into());
    event.what = record::HistoryEventKind::Workload { records };
    history.events.extend([event, history.ending(None)]);
    gatehouse_judge::history_file::save_history(file.path(), &history).unwrap();
    let verdict = examine_briefly(&read_history(file.path()).unwrap()).verdict;
    assert_eq!(verdict.property.as_deref(), Some("P32"));
}
