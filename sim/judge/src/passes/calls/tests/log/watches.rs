//! Tests of the checks of watches against the log.

use super::{Cluster, get, put, value};
use crate::record::HistoryEventKind;
use serde_json::{Value, json};

#[test]
fn stream_may_end_in_the_same_microsecond_as_its_member() {
    let mut cluster = Cluster::new();
    let call = cluster.send(&json!({"do": "watch", "key": "a", "for_ms": 3_000}));
    let what = "kill n1".into();
    cluster.wait(1).push(HistoryEventKind::Fault { what });
    cluster.now_us -= 100;
    cluster.answer(call, &json!({"watched": {}})).finds("");
}

#[test]
fn watch_delivers_exactly_the_events_from_its_start() {
    let event =
        |revision, value: Option<&str>| json!({"revision": revision, "key": "a", "value": value});
    let (old, first, deletion) = (event(2, Some("1")), event(3, Some("2")), event(4, None));
    let last = event(5, Some("3"));
    let compacted = "etcdserver: mvcc: required revision has been compacted";
    let left = |changes: &[&Value]| json!({"changes": changes, "left": true});
    let rows = [
        (left(&[&first, &deletion, &last]), ""),
        (left(&[&first, &last]), "events/missing-deletion"),
        (left(&[&deletion, &last]), "events/missing-put"),
        (left(&[&first, &deletion]), "events/missing-put/overdue"),
        (
            left(&[&old, &first, &deletion, &last]),
            "events/before-start",
        ),
        (left(&[&event(3, Some("9"))]), "events/unexpected"),
        (json!({"changes": [&first], "ended": compacted}), "end"),
        (json!({"changes": [&first]}), "end"),
    ];
    for (watched, wrong) in rows {
        let mut cluster = Cluster::new();
        let call = cluster.send(&json!({"do": "watch", "key": "a", "for_ms": 3_000}));
        cluster.ok(&put("a", "2"));
        cluster.call(&json!({"do": "delete", "key": "a"}), &json!({"count": 1}));
        cluster.ok(&put("a", "3")).wait(3);
        cluster.answer(call, &json!({"revision": 2, "watched": watched}));
        match wrong {
            "" => cluster.finds(""),
            _ => cluster.finds(&format!("watch/wrong-{wrong}")),
        }
    }
}

#[test]
fn compaction_does_not_end_an_idle_watch_that_has_caught_up() {
    for (seconds, finding) in [(0, ""), (2, "watch/wrong-end")] {
        let mut cluster = Cluster::new();
        let call =
            cluster.send(&json!({"do": "watch", "key": "b", "start_revision": 1, "for_ms": 3_000}));
        cluster
            .wait(seconds)
            .ok(&json!({"do": "compact", "revision": 2}));
        let ended = "etcdserver: mvcc: required revision has been compacted";
        cluster
            .answer(call, &json!({"watched": {"ended": ended}}))
            .finds(finding);
    }
}

#[test]
fn wrong_read_hides_only_the_watches_that_end_after_it() {
    let watch = json!({"do": "watch", "key": "a", "for_ms": 1});
    let (lost, wrong) = (json!({"watched": {}}), "order/none/wrong-response/kv");
    let mut cluster = Cluster::new();
    cluster
        .call(&get("a"), &value("9", 2))
        .call(&watch, &lost)
        .finds(wrong);
    let mut cluster = Cluster::new();
    cluster.call(&watch, &lost).call(&get("a"), &value("9", 2));
    cluster.finds(&format!("{wrong} watch/wrong-end"));
}

#[test]
fn each_response_on_a_watch_stream_is_checked() {
    let event = |version, lease| json!([{"key": "a", "mod_revision": 3, "create_revision": 2, "version": version, "lease": lease}]);
    let rows = [
        (json!({"revision": 3, "events": event(2, 0)}), ""),
        (
            json!({"watch_id": -1, "created": true, "canceled": true}),
            "",
        ),
        (json!({"created": true, "canceled": true}), "refusal-id"),
        (json!({"revision": 3, "events": event(1, 0)}), "metadata"),
        (json!({"revision": 3, "events": event(2, 5)}), "metadata"),
        (json!({"revision": 2, "events": event(2, 0)}), "header"),
        (json!({"revision": 4, "events": event(2, 0)}), "header"),
        (json!({"watch_id": 7, "events": event(2, 0)}), "not-open"),
        (json!({"created": true}), "duplicate-id"),
        (json!({"watch_id": 7, "created": true}), "not-cancelled"),
        (json!({"compact_revision": 2}), "compact-revision"),
    ];
    for (response, detail) in rows {
        let mut cluster = Cluster::new();
        let call = cluster.send(&json!({"do": "watch", "key": "a", "for_ms": 4_000}));
        cluster.ok(&put("a", "2")).wait(4);
        let responses = serde_json::from_value(json!([{"created": true}, response])).unwrap();
        cluster.push(HistoryEventKind::WatchStream { call, responses });
        let watched = json!({"changes": [{"revision": 3, "key": "a", "value": "2"}], "left": true});
        cluster.answer(call, &json!({"revision": 2, "watched": watched}));
        match detail {
            "" => cluster.finds(""),
            _ => cluster.finds(&format!("watch/wrong-response/{detail}")),
        }
    }
}

/// Returns a cluster in which a watch with `options` has got the puts of revisions 3 and 4, and the `further` responses.
fn with_watch_stream(options: &Value, further: &[Value]) -> Cluster {
    let mut cluster = Cluster::new();
    let watch = json!({"do": "watch", "key": "a", "for_ms": 4_000, "options": options});
    let call = cluster.send(&watch);
    cluster.ok(&put("a", "2")).ok(&put("a", "2")).wait(4);
    let responses = [&[json!({"created": true})], further].concat();
    let responses = serde_json::from_value(responses.into()).unwrap();
    cluster.push(HistoryEventKind::WatchStream { call, responses });
    let changes = [3, 4].map(|revision| json!({"revision": revision, "key": "a", "value": "2"}));
    let progress = json!([{"revision": 4, "events_before": 2}]);
    let watched = json!({"changes": changes, "left": true, "progress": progress});
    cluster.answer(call, &json!({"revision": 2, "watched": watched}));
    cluster
}

#[test]
fn twin_of_a_watch_gets_its_events_in_order() {
    for (created, revisions, signature) in [
        (2, vec![3, 4], ""),
        (3, vec![4], ""),
        (2, vec![4], "watch/wrong-events/missing-put"),
        (2, vec![4, 3], "watch/wrong-events/out-of-order"),
        (2, vec![3, 3], "watch/wrong-events/unexpected"),
        (3, vec![3, 4], "watch/wrong-events/before-start"),
    ] {
        let event = |at: i64| json!({"key": "a", "mod_revision": at, "create_revision": 2, "version": at - 1});
        let events = Vec::from_iter(revisions.into_iter().map(event));
        let responses = [
            json!({"watch_id": 7, "revision": created, "created": true}),
            json!({"watch_id": 7, "revision": 4, "events": events}),
            json!({"watch_id": 7, "canceled": true}),
        ];
        with_watch_stream(&json!({"twin": true}), &responses).finds(signature);
    }
}

#[test]
fn periodic_notification_does_not_answer_a_progress_request() {
    for (id, signature) in [(-1, ""), (0, "watch/wrong-progress/overdue")] {
        let notification = json!({"watch_id": id, "revision": 4});
        with_watch_stream(&json!({"progress": true}), &[notification]).finds(signature);
    }
}

#[test]
fn progress_notification_follows_the_events_before_it() {
    let watch = json!({"do": "watch", "key": "a", "for_ms": 4_000, "options": {"progress": true}});
    let rows = [
        (json!([{"revision": 3, "events_before": 1}]), ""),
        (
            json!([{"revision": 3, "events_before": 0}]),
            "watch/wrong-progress/before-events",
        ),
        (
            json!([{"revision": 9, "events_before": 1}]),
            "watch/wrong-progress/unexpected",
        ),
        (json!([]), "watch/wrong-progress/overdue"),
    ];
    for (notifications, signature) in rows {
        let mut cluster = Cluster::new();
        let call = cluster.send(&watch);
        let changes = json!([{"revision": 3, "key": "a", "value": "2"}]);
        let watched = json!({"changes": changes, "left": true, "progress": notifications});
        let reply = json!({"revision": 2, "watched": watched});
        cluster.ok(&put("a", "2")).wait(4).answer(call, &reply);
        cluster.finds(signature);
    }
}
