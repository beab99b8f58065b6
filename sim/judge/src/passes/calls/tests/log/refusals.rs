//! Tests of the causes that refusals, failures and lost answers need.

use super::members::{add_learner, with_learner};
use super::{Cluster, DENIED, INVALID_TOKEN, ROOT, check, get, put, value, with_lease};
use crate::black_box::RuleSet;
use crate::model::Refusal;
use crate::property::Property;
use crate::record::{HistoryEventKind, Outcome};
use crate::verdict::Verdict;
use serde_json::{Value, json};

const REJECTED: &str = "token/valid-rejected/login-applied";
const UNHEALTHY: (&str, &str) = ("Unavailable", "unhealthy cluster");
const DEADLINE: (&str, &str) = ("DeadlineExceeded", "no answer in time");

impl Cluster {
    fn fault(&mut self, what: &str) -> &mut Cluster {
        self.push(HistoryEventKind::Fault { what: what.into() });
        self
    }

    /// Ends `call` with an unknown outcome.
    fn fail(&mut self, call: u64, (code, message): (&str, &str)) -> &mut Cluster {
        let (code, message) = (code.into(), message.into());
        let outcome = Outcome::Unknown { code, message };
        self.push(HistoryEventKind::Return { call, outcome });
        self
    }

    /// Commits `op`, and then rejects its call.
    fn rejected_in_log(&mut self, op: &Value, error: Refusal) -> &mut Cluster {
        let call = self.send(op);
        self.commit(ROOT, op).fail(call, ("Unknown", error.text()))
    }
}

#[test]
fn write_that_fills_the_store_takes_effect_and_raises_the_alarm() {
    let mut cluster = Cluster::new();
    let call = cluster.send(&put("a", "2"));
    cluster.commit(ROOT, &put("a", "2"));
    let mut without_alarm = cluster.clone();
    cluster.commit("", &json!({"do": "alarm-raise", "of": 1}));
    for cluster in [&mut cluster, &mut without_alarm] {
        let (code, message) = ("ResourceExhausted".into(), Refusal::NoSpace.text().into());
        let outcome = Outcome::Refused { code, message };
        cluster.push(HistoryEventKind::Return { call, outcome });
        cluster.call(&get("a"), &value("2", 3));
    }
    cluster.finds("");
    let strict = check(&cluster.history, RuleSet::Gatehouse).findings;
    assert_eq!(strict[0].signature, "order/none/rejected-write-applied");
    without_alarm.finds("call/wrong-error/kv");
    cluster.ok(&json!({"do": "alarm-disarm", "of": 1}));
    cluster.rejected(&put("a", "3"), Refusal::NoSpace);
    cluster.finds("call/wrong-error/kv");
}

#[test]
fn error_needs_its_code_and_a_request_that_can_cause_it() {
    let future = json!({"do": "get", "key": "a", "revision": 9});
    let large = put("a", &"x".repeat(2_000));
    let remove = json!({"do": "member-remove", "old": 4});
    let local = json!({"do": "get", "key": "a", "serializable": true});
    #[rustfmt::skip]
    let rows = [
        (&future, ("OutOfRange", Refusal::FutureRevision.text()), ""),
        (&future, ("NotFound", Refusal::FutureRevision.text()), "call/wrong-error/kv"),
        (&large, ("InvalidArgument", "request is too large"), ""),
        (&large, ("NotFound", "request is too large"), "call/wrong-error/kv"),
        (&local, ("InvalidArgument", "request is too large"), "call/wrong-error/kv"),
        (&local, UNHEALTHY, "call/wrong-error/kv"),
        (&local, ("Unavailable", "no leader"), "call/unanswered/kv"),
        (&remove, ("OutOfRange", Refusal::MemberNotFound.text()), "call/wrong-error/membership"),
        (&remove, ("NotFound", Refusal::LeaseNotFound.text()), "call/wrong-error/membership"),
        (&json!({"do": "auth-status"}), DENIED, "call/wrong-error/auth"),
    ];
    for (op, error, signature) in rows {
        Cluster::new().refused(op, error).finds(signature);
    }
}

#[test]
fn nobody_is_denied_while_authentication_is_off() {
    for error in [
        DENIED,
        INVALID_TOKEN,
        ("InvalidArgument", "user name is empty"),
    ] {
        let mut cluster = Cluster::new();
        cluster.ok(&json!({"do": "auth-disable"})).token = None;
        cluster.refused(&json!({"do": "alarms"}), error);
        cluster.finds("permission/wrongly-denied");
    }
}

#[test]
fn only_a_deposed_leader_cannot_proclaim() {
    for (revision, signature) in [(4, "call/wrong-error/lock"), (3, "")] {
        let mut cluster = with_lease();
        cluster.ok(&json!({"do": "put", "key": "e/1", "value": "v", "lease": 1}));
        let call = cluster.send(
            &json!({"do": "proclaim", "name": "e", "lease": 1, "value": "w", "elected": revision}),
        );
        cluster
            .fail(call, ("Unknown", "election: not leader"))
            .finds(signature);
    }
}

#[test]
fn cluster_is_unhealthy_only_after_a_start_or_a_fault() {
    let (add, remove) = (
        json!({"do": "member-add", "new": 3}),
        json!({"do": "member-remove", "old": 2}),
    );
    for op in [&add, &remove] {
        Cluster::new().refused(op, UNHEALTHY).finds("");
        let mut cluster = Cluster::new();
        cluster.wait(6);
        cluster
            .clone()
            .refused(op, UNHEALTHY)
            .finds_wrong("rejected");
        cluster
            .clone()
            .rejected(op, Refusal::NotEnoughStarted)
            .finds_wrong("rejected");
        cluster.fault("kill n2").refused(op, UNHEALTHY).finds("");
    }
    let mut cluster = Cluster::new();
    cluster
        .ok(&add)
        .wait(6)
        .rejected(&remove, Refusal::NotEnoughStarted);
    cluster.finds("");
}

#[test]
fn learner_that_has_caught_up_is_promoted_and_serves_only_local_reads() {
    let promote = json!({"do": "member-promote", "new": 3});
    let mut cluster = with_learner();
    cluster
        .clone()
        .rejected(&promote, Refusal::LearnerLags)
        .finds("");
    let mut missing = cluster.clone();
    missing
        .rejected(&promote, Refusal::MemberNotFound)
        .finds_wrong("rejected");
    cluster.history.header.members = 3;
    cluster.reach(3, false).wait(1);
    cluster
        .clone()
        .rejected(&promote, Refusal::LearnerLags)
        .finds_wrong("rejected");
    cluster.member = 3;
    let local = json!({"do": "get", "key": "a", "serializable": true});
    cluster.clone().call(&local, &value("1", 2)).finds("");
    cluster
        .clone()
        .call(&get("a"), &value("1", 2))
        .finds_wrong("accepted");
    cluster.refused(
        &local,
        ("FailedPrecondition", "rpc not supported for learner"),
    );
    cluster.finds("call/wrong-error/kv");
}

#[test]
fn rejected_membership_change_has_no_effect() {
    let mut cluster = Cluster::new();
    cluster
        .clone()
        .rejected_in_log(&add_learner(3), Refusal::TooManyLearners)
        .finds_wrong("rejected");
    // The second addition has the ID of the first.
    cluster
        .ok(&add_learner(3))
        .ok(&json!({"do": "member-remove", "old": 3}));
    cluster.rejected_in_log(&add_learner(3), Refusal::MemberNotFound);
    for (names, detail) in [(json!(["n1", "n2"]), ""), (json!(["n1"]), "list")] {
        let mut cluster = cluster.clone();
        cluster.call(&json!({"do": "member-list"}), &json!({"names": names}));
        cluster
            .reports(json!({"voters": [1, 2]}))
            .finds_wrong(detail);
    }
}

#[test]
fn compaction_ends_only_a_watch_that_can_be_behind() {
    let wrong = "watch/wrong-end";
    for (buffer, reported, signature) in [(128, 5, wrong), (1, 5, ""), (1, 2, wrong)] {
        let mut cluster = Cluster::new();
        cluster.history.header.timing.as_mut().unwrap().watch_buffer = Some(buffer);
        cluster.ok(&json!({"do": "compact", "revision": 2}));
        let call = cluster.send(&json!({"do": "watch", "key": "a", "for_ms": 3_000}));
        cluster
            .ok(&put("a", "2"))
            .ok(&put("b", "1"))
            .ok(&put("b", "2"));
        cluster.ok(&json!({"do": "compact", "revision": 5}));
        let responses =
            json!([{"created": true}, {"canceled": true, "compact_revision": reported}]);
        let responses = serde_json::from_value(responses).unwrap();
        cluster.push(HistoryEventKind::WatchStream { call, responses });
        let changes = json!([{"revision": 3, "key": "a", "value": "2"}]);
        let watched = json!({"changes": changes, "ended": Refusal::Compacted.text()});
        cluster
            .answer(call, &json!({"revision": 2, "watched": watched}))
            .finds(signature);
    }
}

#[test]
fn call_does_not_time_out_before_its_deadline() {
    let timed_out = ("Unavailable", "etcdserver: request timed out");
    for (fault, error) in [(None, DEADLINE), (Some("kill n2"), timed_out)] {
        let mut cluster = Cluster::new();
        let call = cluster.send(&get("a"));
        if let Some(fault) = fault {
            cluster.fault(fault);
        }
        cluster.fail(call, error).finds("call/unanswered/kv");
    }
}

#[test]
fn fault_suspends_a_deadline_until_the_member_can_answer() {
    let (lost, write) = ("call/unanswered/kv", put("b", "1"));
    let local = json!({"do": "get", "key": "a", "serializable": true});
    // Each row has the request, the entry that is committed after the faults, and the finding.
    let rows = [
        (&local, ["pause n1", "resume n1"], None, lost),
        (&local, ["kill n1", "restart n1"], None, ""),
        (&get("a"), ["pause n2", "resume n2"], None, ""),
        (
            &get("a"),
            ["pause n2", "resume n2"],
            Some(&json!({"do": "alarms"})),
            lost,
        ),
        (&write, ["pause n2", "kill n2"], None, ""),
        (&write, ["pause n2", "kill n2"], Some(&write), lost),
    ];
    for (op, [first, second], entry, signature) in rows {
        let mut cluster = Cluster::new();
        let call = cluster.send(op);
        cluster.fault(first).wait(1).fault(second);
        if let Some(entry) = entry {
            cluster.commit(ROOT, entry);
        }
        cluster.wait(2).fail(call, DEADLINE).finds(signature);
    }
}

#[test]
fn member_that_has_not_served_since_its_start_may_leave_calls_unanswered() {
    let mut cluster = Cluster::new();
    let watch = cluster.send(&json!({"do": "watch", "key": "a", "for_ms": 1}));
    cluster
        .fault("kill n1")
        .fault("restart n1")
        .answer(watch, &json!({"watched": {}}));
    let call = cluster.send(&json!({"do": "status"}));
    cluster.wait(3).fail(call, DEADLINE).finds("");
}

#[test]
fn initial_member_may_leave_calls_unanswered_if_the_first_leader_is_replaced_at_once() {
    for (response_ms, signature) in [(1_500, ""), (1_000, "call/unanswered/kv")] {
        let mut cluster = Cluster::new();
        cluster.history.header.timing.as_mut().unwrap().response_ms = response_ms;
        let (member, term, leader) = (2, 2, true);
        cluster.push(HistoryEventKind::Role {
            member,
            term,
            leader,
        });
        cluster.wait(1).ok(&put("a", "2")).member = 2;
        let call = cluster.wait(1).send(&put("b", "1"));
        cluster.wait(2).fail(call, DEADLINE).finds(signature);
    }
}

#[test]
fn single_voter_cannot_answer_until_its_second_has_joined() {
    let mut cluster = Cluster::new();
    cluster
        .ok(&json!({"do": "member-remove", "old": 2}))
        .is_follower_lagging = true;
    let call = cluster
        .ok(&json!({"do": "member-add", "new": 3}))
        .wait(1)
        .send(&get("a"));
    cluster.wait(3).fail(call, DEADLINE).finds("");
}

#[test]
fn negative_start_of_a_watch_is_rejected_before_its_caller() {
    let mut cluster = Cluster::new();
    cluster.token = None;
    let watch = json!({"do": "watch", "key": "a", "start_revision": -1, "for_ms": 1});
    cluster.rejected(&watch, Refusal::Compacted).finds("");
    let reply = json!({"watched": {"ended": Refusal::Compacted.text()}});
    Cluster::new().call(&watch, &reply).finds("");
}

#[test]
fn campaign_is_told_that_it_does_not_lead_only_if_its_key_existed() {
    for (key, signature) in [("e/1", ""), ("e/2", "call/wrong-error/lock")] {
        let mut cluster = with_lease();
        let call = cluster
            .ok(&put(key, "v"))
            .send(&json!({"do": "campaign", "name": "e", "lease": 1, "value": "w"}));
        cluster
            .fail(call, ("Unknown", "election: not leader"))
            .finds(signature);
    }
}

#[test]
fn membership_change_is_dropped_only_beside_another() {
    let remove = json!({"do": "member-remove", "old": 4});
    let mut cluster = Cluster::new();
    let call = cluster.send(&remove);
    cluster
        .clone()
        .wait(3)
        .fail(call, DEADLINE)
        .finds("call/unanswered/membership");
    cluster.rejected(&remove, Refusal::MemberNotFound);
    cluster.wait(3).fail(call, DEADLINE).finds("");
}

#[test]
fn member_may_reset_a_waiting_call_at_its_deadline() {
    for (holder, signature) in [("l/2", ""), ("other/2", "call/unanswered/lock")] {
        let mut cluster = with_lease();
        let call = cluster
            .ok(&put(holder, ""))
            .send(&json!({"do": "lock", "name": "l", "lease": 1}));
        cluster
            .wait(2)
            .fail(call, ("Unavailable", "the stream was reset"))
            .finds(signature);
    }
}

#[test]
fn denial_of_the_watch_of_a_lock_call_is_an_answer() {
    for (error, signature) in [
        ("permission denied", ""),
        ("no leader", "call/unanswered/lock"),
    ] {
        let mut cluster = with_lease();
        let call = cluster.send(&json!({"do": "lock", "name": "l", "lease": 1}));
        let message = format!("rpc error: code = PermissionDenied desc = etcdserver: {error}");
        cluster.fail(call, ("Unknown", &message)).finds(signature);
    }
}

#[test]
fn wrong_refusal_is_one_finding_even_if_its_step_expects_success() {
    for (offset, signatures) in [
        (0, REJECTED.to_owned()),
        (1, format!("{REJECTED} plan/unmet-expectation")),
    ] {
        let mut cluster = Cluster::new();
        let call = cluster.refused(&get("a"), INVALID_TOKEN).calls - offset;
        let unmet = Verdict::violation(Property::Scenario, String::new());
        cluster.history.finish(unmet.about(vec![call]));
        cluster.finds(&signatures);
    }
}

#[test]
fn missing_permission_check_during_an_alarm_has_its_own_signature() {
    for (op, signature) in [
        ("alarm-raise", "kv/permission/during-alarm"),
        ("alarm-disarm", "kv/permission"),
    ] {
        let mut cluster = Cluster::new();
        cluster.ok(&json!({"do": "user-add", "user": "u", "password": "p"}));
        cluster.ok(&json!({"do": op, "of": 1}));
        cluster.token = Some(
            cluster
                .ok(&json!({"do": "login", "user": "u", "password": "p"}))
                .calls,
        );
        let delete = json!({"do": "delete", "key": "a"});
        let call = cluster.send(&delete);
        cluster
            .commit("u", &delete)
            .answer(call, &json!({"count": 1}))
            .finds(signature);
    }
}

#[test]
fn entry_without_a_member_belongs_to_the_alarm_call_for_a_spare() {
    let (mut cluster, disarm) = (Cluster::new(), |of| json!({"do": "alarm-disarm", "of": of}));
    let [spare, member] = [3, 1].map(|of| cluster.send(&disarm(of)));
    cluster.commit(ROOT, &disarm(0)).commit(ROOT, &disarm(1));
    cluster
        .answer(member, &json!({}))
        .answer(spare, &json!({}))
        .finds("");
}
