//! Tests the checks of watch events, lease keys and lock holders.

use super::script::{DENIED, HistoryBuilder, events, found, get, watch};
use crate::record::HistoryEventKind;
use crate::verdict::Verdict;
use serde_json::{Value, json};

#[test]
fn watch_must_deliver_the_writes_in_its_range_once_and_in_order() {
    let (first, second, outside) = ((3, "a", "1"), (4, "a0", "2"), (5, "x", "3"));
    let rows: [(&[_], &[&str]); 8] = [
        (&[first, second], &[]),
        (&[first], &[]),
        (&[second], &["watch/wrong-events"]),
        (&[second, first], &["watch/wrong-events"]),
        (&[first, first], &["watch/wrong-events"]),
        (&[(3, "a", "invented")], &["watch/wrong-events"]),
        (&[first, (4, "a", "1")], &["watch/wrong-events"]),
        (&[first, second, outside], &["watch/event-outside-range"]),
    ];
    for (delivered, signatures) in rows {
        let mut script = HistoryBuilder::new();
        let call = script.send("alice", &watch("a", "b"));
        for (revision, key, value) in [first, second, outside] {
            script.write(key, value, revision);
        }
        script.answer(call, &events(delivered));
        script.assert_findings(signatures);
    }
}

#[test]
fn watch_must_not_be_cancelled_while_its_user_has_the_permission() {
    let cancelled = json!({"revision": 2, "watched": {"ended": DENIED}});
    HistoryBuilder::new()
        .ok("alice", &watch("a", ""), &cancelled)
        .assert_findings(&["permission/wrongly-denied"]);
}

#[test]
fn lease_ttl_response_must_list_only_attached_keys_readable_by_the_caller() {
    let list = json!({"do": "lease-time-to-live", "lease": 2, "keys": true});
    HistoryBuilder::new()
        .ok("root", &list, &json!({"names": ["s"]}))
        .assert_findings(&["lease/wrong-keys"]);
    let mut script = HistoryBuilder::new();
    script.send(
        "root",
        &json!({"do": "put", "key": "x", "value": "1", "lease": 2}),
    );
    script
        .ok("root", &list, &json!({"names": ["x"]}))
        .assert_findings(&[]);
    script
        .ok("alice", &list, &json!({"names": ["x"]}))
        .assert_findings(&["lease/unreadable-key"]);
}

#[test]
fn revoking_a_lease_deletes_its_keys() {
    let mut script = HistoryBuilder::new();
    script
        .clone()
        .ok("root", &get("s"), &json!({"revision": 3}))
        .assert_findings(&["order/none"]);
    script.ok(
        "root",
        &json!({"do": "lease-revoke", "lease": 1}),
        &json!({}),
    );
    script
        .clone()
        .ok("root", &get("s"), &json!({"revision": 3}))
        .assert_findings(&[]);
    script
        .ok("root", &get("s"), &found(2, "s", "secret", 2))
        .assert_findings(&["lease/wrong-keys"]);
}

#[test]
fn lock_has_one_holder_until_it_is_released() {
    let call =
        |name: &str, lease: i64| -> Value { json!({"do": name, "name": "a", "lease": lease}) };
    let mut script = HistoryBuilder::new();
    script.ok("alice", &call("lock", 2), &json!({}));
    script.ok("alice", &get("a/2"), &found(3, "a/2", "", 3));
    script
        .clone()
        .ok("root", &call("lock", 3), &json!({}))
        .assert_findings(&["lock/wrong-holder"]);
    script.ok("alice", &call("unlock", 2), &json!({}));
    script
        .ok("root", &call("lock", 3), &json!({}))
        .assert_findings(&[]);
}

#[test]
fn leader_of_an_election_must_have_campaigned() {
    let (leader, reply) = (
        json!({"do": "leader", "name": "a"}),
        found(3, "a/2", "me", 3),
    );
    let mut script = HistoryBuilder::new();
    script
        .clone()
        .ok("alice", &leader, &reply)
        .assert_findings(&["lock/wrong-holder"]);
    script.send(
        "alice",
        &json!({"do": "campaign", "name": "a", "lease": 2, "value": "me"}),
    );
    script.ok("alice", &leader, &reply).assert_findings(&[]);
}

#[test]
fn wrong_responses_with_a_common_cause_are_reported_as_one_violation() {
    let mut script = HistoryBuilder::new();
    script.ok("alice", &watch("a", ""), &events(&[(3, "a", "1")]));
    script.ok("alice", &get("a"), &found(3, "a", "1", 3));
    script.assert_findings(&["order/none"]);
    let failure = Verdict::violation("P9", "n1 and n2 differ".to_owned());
    script.push(HistoryEventKind::Over {
        failure: Some(Box::new(failure)),
    });
    script.assert_findings(&["members/disagree"]);
}

#[test]
fn lock_key_must_not_be_created_after_the_lock_call_has_ended() {
    let lock = json!({"do": "lock", "name": "x", "lease": 2});
    let (mut late, mut denied) = (HistoryBuilder::new(), HistoryBuilder::new());
    late.ok("root", &lock, &json!({}))
        .ok("root", &get("x/2"), &json!({"revision": 2}));
    denied.refused("alice", &lock, DENIED);
    for mut script in [late, denied] {
        script
            .ok("root", &get("x/2"), &found(3, "x/2", "", 3))
            .assert_findings(&["order/none"]);
    }
}
