//! Tests of the checks of membership calls, alarms and Status.

use super::{Cluster, get, put};
use crate::model::Refusal;
use crate::record::HistoryEventKind;
use serde_json::{Value, json};

impl Cluster {
    /// Adds `report` to the response of the last call.
    pub(super) fn reports(&mut self, report: Value) -> &mut Cluster {
        let (call, cluster) = (self.calls, serde_json::from_value(report).unwrap());
        self.push(HistoryEventKind::Reported { call, cluster });
        self
    }

    #[track_caller]
    pub(super) fn finds_wrong(&self, detail: &str) {
        match detail {
            "" => self.finds(""),
            _ => self.finds(&format!("members/wrong-response/{detail}")),
        }
    }
}

pub(super) fn add_learner(new: u64) -> Value {
    json!({"do": "member-add", "new": new, "learner": true})
}

pub(super) fn with_learner() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.ok(&add_learner(3)).wait(1);
    cluster
}

#[test]
fn membership_call_succeeds_only_if_its_preconditions_hold() {
    let promote = |new| json!({"do": "member-promote", "new": new});
    for (op, detail) in [
        (add_learner(4), "accepted"),
        (promote(2), "accepted"),
        (promote(3), "accepted"),
        (json!({"do": "member-remove", "old": 3}), ""),
        (json!({"do": "member-remove", "old": 4}), "accepted"),
        (json!({"do": "move-leader", "to": 1}), ""),
        (json!({"do": "move-leader", "to": 2}), "accepted"),
    ] {
        with_learner().ok(&op).finds_wrong(detail);
    }
    let (mut cluster, what) = (with_learner(), "restart n3".into());
    cluster.push(HistoryEventKind::Fault { what });
    cluster.ok(&promote(3)).finds("");
}

#[test]
fn rejection_of_a_membership_call_needs_its_reason() {
    #[rustfmt::skip]
    let rows = [
        (add_learner(3), Refusal::MemberKnown, ""),
        (add_learner(4), Refusal::MemberKnown, "rejected"),
        (add_learner(4), Refusal::TooManyLearners, ""),
        (json!({"do": "member-add", "new": 4}), Refusal::TooManyLearners, "rejected"),
        (json!({"do": "member-promote", "new": 2}), Refusal::NotALearner, ""),
        (json!({"do": "member-promote", "new": 3}), Refusal::NotALearner, "rejected"),
        (json!({"do": "member-remove", "old": 4}), Refusal::MemberNotFound, ""),
        (json!({"do": "member-remove", "old": 2}), Refusal::MemberNotFound, "rejected"),
        (json!({"do": "move-leader", "to": 3}), Refusal::BadTransferee, ""),
        (json!({"do": "move-leader", "to": 2}), Refusal::BadTransferee, "rejected"),
        (json!({"do": "move-leader", "to": 2}), Refusal::NotLeader, "rejected"),
    ];
    for (op, error, detail) in rows {
        with_learner().rejected(&op, error).finds_wrong(detail);
    }
}

#[test]
fn responses_list_the_members_and_alarms_of_the_log() {
    let (list, raise) = (
        json!({"do": "alarms"}),
        json!({"do": "alarm-raise", "of": 2}),
    );
    #[rustfmt::skip]
    let rows = [
        (&add_learner(3), json!({"voters": [1, 2], "learners": [3]}), ""),
        (&add_learner(3), json!({"voters": [1, 2, 3]}), "list"),
        (&add_learner(3), json!({"voters": [1, 2]}), "list"),
        (&list, json!({"no_space": [2]}), ""),
        (&list, json!({"no_space": [0, 2]}), "alarms"),
        (&list, json!({"no_space": [2], "other_alarms": [1]}), "alarms"),
        (&list, json!({}), "alarms"),
        (&raise, json!({}), "alarms"),
        (&json!({"do": "alarm-disarm", "of": 2}), json!({"no_space": [2]}), ""),
        (&json!({"do": "alarm-disarm", "of": 1}), json!({"no_space": [2]}), "alarms"),
    ];
    for (op, report, detail) in rows {
        Cluster::new()
            .ok(&raise)
            .ok(op)
            .reports(report)
            .finds_wrong(detail);
    }
}

#[test]
fn full_store_rejects_only_new_data() {
    for (part, signature) in [(put("a", "2"), ""), (get("a"), "call/wrong-error/kv")] {
        let (mut cluster, txn) = (Cluster::new(), json!({"do": "txn", "success": [part]}));
        cluster.ok(&json!({"do": "alarm-raise", "of": 1}));
        cluster
            .refused(&txn, ("ResourceExhausted", Refusal::NoSpace.text()))
            .finds(signature);
    }
}

#[test]
fn each_field_of_a_status_is_checked() {
    for (field, value, detail) in [
        ("quota_bytes", json!(2_u64 << 30), ""),
        ("quota_bytes", json!(0), "quota"),
        ("member", json!(2), "id"),
        ("leader", json!(2), "leader"),
        ("leader", Value::Null, "leader"),
        ("term", json!(2), "term"),
        ("committed", json!(1), "index"),
        ("is_learner", json!(true), "learner"),
        ("used_bytes", json!(9), "size"),
    ] {
        let mut cluster = Cluster::new();
        let index = cluster.index;
        let mut status = json!({"member": 1, "leader": 1, "term": 1, "committed": index, "size_bytes": 8, "used_bytes": 4});
        status[field] = value;
        cluster.call(&json!({"do": "status"}), &json!({"applied_index": index}));
        cluster
            .reports(json!({"status": status}))
            .finds_wrong(detail);
    }
}

#[test]
fn alarm_that_a_member_raises_names_a_member() {
    for (of, detail) in [(1, ""), (0, "alarms")] {
        Cluster::new()
            .commit("", &json!({"do": "alarm-raise", "of": of}))
            .ok(&json!({"do": "alarms"}))
            .reports(json!({"no_space": [of]}))
            .finds_wrong(detail);
    }
}

#[test]
fn hash_fails_only_for_an_unreadable_revision_and_is_repeatable() {
    let at = |revision| json!({"do": "hash-kv-at", "revision": revision});
    let hash = |value, compacted| json!({"hash": {"value": value, "compact_revision": compacted}});
    let mut cluster = Cluster::new();
    cluster.ok(&json!({"do": "compact", "revision": 2}));
    cluster.ok(&json!({"do": "hash-kv"})).reports(hash(7, 2));
    for (revision, report, detail) in [
        (2, hash(7, 2), ""),
        (2, hash(8, -1), ""),
        (2, hash(8, 2), "hash"),
        (2, hash(7, 1), "hash"),
        (1, hash(7, 2), "hash"),
        (3, hash(7, 2), "hash"),
    ] {
        let mut cluster = cluster.clone();
        cluster
            .ok(&at(revision))
            .reports(report)
            .finds_wrong(detail);
    }
    for (revision, error, signature) in [
        (1, Refusal::Compacted, ""),
        (3, Refusal::FutureRevision, ""),
        (2, Refusal::Compacted, "call/wrong-error/maintenance"),
        (2, Refusal::FutureRevision, "call/wrong-error/maintenance"),
    ] {
        let error = ("OutOfRange", error.text());
        cluster
            .clone()
            .refused(&at(revision), error)
            .finds(signature);
    }
}

#[test]
fn forced_new_cluster_has_one_member_and_what_that_had_stored() {
    let lost = "order/none/lost-write";
    for (kept, voters, signature) in [
        (2, json!([1]), ""),
        (1, json!([1]), ""),
        (0, json!([1]), lost),
        (2, json!([1, 2]), "members/wrong-response/list"),
    ] {
        let mut cluster = Cluster::new();
        let (index, revision) = (cluster.index, cluster.revision);
        cluster.ok(&put("b", "1")).ok(&put("c", "1"));
        for what in [
            "kill n2",
            "kill n1",
            "force a new cluster from n1",
            "restart n1",
        ] {
            cluster.push(HistoryEventKind::Fault { what: what.into() });
        }
        (cluster.index, cluster.revision) = (index + kept, revision + kept.cast_signed());
        cluster.is_follower_lagging = true;
        cluster
            .log_in()
            .call(&json!({"do": "member-list"}), &json!({"names": ["n1"]}));
        cluster.reports(json!({"voters": voters})).finds(signature);
    }
}

#[test]
fn update_needs_a_member_and_a_free_url_and_shows_in_the_list() {
    let update = |of| json!({"do": "member-update", "of": of, "second_url": 5});
    let mut cluster = Cluster::new();
    cluster.ok(&update(1)).wait(1);
    for (urls, detail) in [(json!([[1, 5]]), ""), (json!([]), "list")] {
        let report = json!({"voters": [1, 2], "second_urls": urls});
        cluster.clone().reports(report).finds_wrong(detail);
    }
    for (of, accepted, taken, missing) in [
        (1, "", "rejected", "rejected"),
        (2, "accepted", "", "rejected"),
        (3, "accepted", "rejected", ""),
    ] {
        cluster.clone().ok(&update(of)).finds_wrong(accepted);
        for (error, detail) in [
            (Refusal::MemberKnown, taken),
            (Refusal::MemberNotFound, missing),
        ] {
            cluster
                .clone()
                .rejected(&update(of), error)
                .finds_wrong(detail);
        }
    }
}
