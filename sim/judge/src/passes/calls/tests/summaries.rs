//! Tests the headlines and call lines with which findings are printed.

use super::script::{ANONYMOUS, HistoryBuilder, found, get, put, txn, txn_reply};
use crate::black_box::RuleSet;
use crate::verdict::ViolationImpact;
use serde_json::json;

#[test]
fn headline_names_the_cause_and_the_kind_of_call() {
    let mut nested = HistoryBuilder::new();
    let reply = txn_reply(3, &txn_reply(3, &json!({"revision": 3})));
    nested.ok("alice", &txn(&txn(&put("s", "1"))), &reply);
    assert_eq!(
        nested.summary().headline,
        "violation P1: a nested transaction succeeded without the permission for its keys (txn on n1)"
    );
    let mut snapshot = HistoryBuilder::new();
    snapshot.ok("alice", &json!({"do": "snapshot"}), &json!({}));
    let summary = snapshot.summary();
    assert_eq!(
        summary.headline,
        "violation P16: Snapshot was allowed to a caller who is not an administrator (snapshot on n1)"
    );
    assert!(
        summary.details[2].1.starts_with("call 15 succeeded, but"),
        "{summary}"
    );
}

#[test]
fn headline_of_a_stale_read_names_the_calls_that_contradict_each_other() {
    let mut history = HistoryBuilder::new();
    history.write("s", "new", 3).member = 2;
    history.ok("root", &get("s"), &found(2, "s", "secret", 2));
    assert_eq!(
        history.summary().headline,
        "violation LIN: the responses to put on n1 and get on n2 contradict each other"
    );
}

#[test]
fn only_calls_without_a_token_are_marked_as_anonymous() {
    let marks = |user| {
        let mut history = HistoryBuilder::new();
        history.ok(user, &json!({"do": "snapshot"}), &json!({}));
        let lines = history.summary().details.into_iter();
        let marked =
            lines.filter(|(_, text)| text.contains(", anonymous (no token), acknowledged"));
        marked.map(|(label, _)| label).collect::<Vec<_>>()
    };
    assert!(marks(ANONYMOUS).contains(&"call 15".to_owned()));
    // Call 14 is alice's login, and call 15 presents its token.
    assert!(
        !marks("alice")
            .iter()
            .any(|label| label == "call 14" || label == "call 15")
    );
}

#[test]
fn wrongly_allowed_call_that_returned_another_error_is_explained() {
    let mut history = HistoryBuilder::new();
    history.refused(
        ANONYMOUS,
        &json!({"do": "move-leader", "to": 4}),
        "not leader",
    );
    let summary = history.summary().to_string();
    for part in [
        "an auth error was expected",
        "n4 is deliberately not a member",
        "with \"etcdserver: not leader\"",
    ] {
        assert!(summary.contains(part), "{summary}");
    }
}

#[test]
fn anonymous_lease_call_is_ranked_by_whether_it_writes() {
    for (op, impact) in [
        (json!({"do": "leases"}), ViolationImpact::DataDisclosed),
        (
            json!({"do": "lease-grant", "lease": 9, "ttl": 600}),
            ViolationImpact::UnauthorisedWrite,
        ),
    ] {
        let report = HistoryBuilder::new()
            .ok(ANONYMOUS, &op, &json!({}))
            .report(RuleSet::Etcd);
        let finding = &report.findings[0];
        assert_eq!(
            (&*finding.signature, finding.impact),
            ("lease/anonymous", Some(impact))
        );
    }
}

#[test]
fn subjects_of_a_wrongly_allowed_write_include_an_active_alarm() {
    let mut history = HistoryBuilder::new();
    history.change(&json!({"do": "alarm-raise", "of": 1}));
    history.ok("alice", &put("s", "1"), &json!({"revision": 3}));
    let verdict = history.report(RuleSet::Etcd).verdict;
    assert_eq!(verdict.subjects.calls[0], 16);
    assert_eq!(verdict.subjects.related_calls.last(), Some(&15));
    assert_eq!(verdict.expected, "a call needs the permission for its keys");
}

#[test]
fn subjects_include_the_second_of_two_changes() {
    let mut history = HistoryBuilder::new();
    history.change(&json!({"do": "user-delete", "user": "alice"}));
    history.change(&json!({"do": "user-add", "user": "alice", "password": "p"}));
    history.ok("alice", &put("a", "1"), &json!({"revision": 3}));
    let subjects = history.report(RuleSet::Gatehouse).verdict.subjects;
    assert_eq!(
        (subjects.calls, subjects.related_calls),
        (vec![17, 14, 15], vec![16])
    );
}
