//! Tests that each missing permission check is reported with its own cause, and that races are not reported.

use super::script::{
    ANONYMOUS, DENIED, HistoryBuilder, INVALID_TOKEN, found, get, put, revoke_alices_role, txn,
    txn_reply, watch,
};
use crate::black_box::RuleSet;
use crate::verdict::{VerdictKind, ViolationImpact};
use serde_json::{Value, json};

/// Returns key-value calls that alice has no permission to make. Each tuple holds the request, a successful response,
/// and the signature (cause identifier) of the violation that this response must produce.
fn forbidden_key_value_calls() -> Vec<(Value, Value, &'static str)> {
    let with_previous = json!({"do": "put", "key": "w", "value": "1", "prev_kv": true});
    let with_lease = json!({"do": "put", "key": "a", "value": "1", "lease": 1});
    let (written, in_txn) = (json!({"revision": 3}), txn_reply(3, &json!({})));
    vec![
        (put("x", "1"), written.clone(), "kv/permission"),
        (txn(&put("x", "1")), in_txn.clone(), "kv/permission"),
        (
            txn(&txn(&put("x", "1"))),
            txn_reply(3, &in_txn),
            "txn/nested",
        ),
        (txn(&with_previous), in_txn.clone(), "txn/prev-kv"),
        (txn(&with_lease), in_txn, "txn/lease"),
        (with_previous, written.clone(), "kv/prev-kv"),
        (with_lease, written, "put/lease"),
    ]
}

/// Returns calls that alice has no permission to make, apart from key-value calls. Each tuple holds the request, and
/// the signature (cause identifier) of the violation that must be reported if the call succeeds.
fn other_forbidden_calls() -> Vec<(Value, &'static str)> {
    vec![
        (watch("a", "c"), "watch/permission"),
        (watch("s", "\0"), "watch/permission"),
        (watch("a", "\0"), "watch/open-ended"),
        (
            json!({"do": "lease-revoke", "lease": 1}),
            "lease-revoke/keys",
        ),
        (
            json!({"do": "lease-keep-alive", "lease": 1}),
            "lease-keep-alive/keys",
        ),
        (
            json!({"do": "lease-time-to-live", "lease": 1, "keys": true}),
            "lease-time-to-live/keys",
        ),
        (json!({"do": "leases"}), "leases/keys"),
        (
            json!({"do": "lock", "name": "x", "lease": 2}),
            "lock/permission",
        ),
        (json!({"do": "lock", "name": "a", "lease": 1}), "txn/lease"),
        (
            json!({"do": "resign", "name": "x", "lease": 2}),
            "lock/permission",
        ),
        (
            json!({"do": "compact", "revision": 2}),
            "compact/permission",
        ),
        (json!({"do": "alarm-disarm", "of": 1}), "alarm/permission"),
        (
            json!({"do": "member-remove", "old": 2}),
            "membership/permission",
        ),
        (json!({"do": "snapshot"}), "snapshot/permission"),
        (json!({"do": "defragment"}), "maintenance/permission"),
        (json!({"do": "role-add", "role": "mine"}), "auth/permission"),
    ]
}

#[test]
fn privileged_call_must_be_allowed_for_root_and_denied_for_an_ordinary_user() {
    let others = other_forbidden_calls()
        .into_iter()
        .map(|(op, signature)| (op, json!({}), signature));
    for (op, reply, signature) in forbidden_key_value_calls().into_iter().chain(others) {
        HistoryBuilder::new()
            .ok("alice", &op, &reply)
            .assert_findings(&[signature]);
        HistoryBuilder::new()
            .refused("alice", &op, DENIED)
            .assert_findings(&[]);
        HistoryBuilder::new()
            .ok("root", &op, &reply)
            .assert_findings(&[]);
        HistoryBuilder::new()
            .refused("root", &op, DENIED)
            .assert_findings(&["permission/wrongly-denied"]);
    }
}

#[test]
fn lease_and_cluster_status_calls_must_not_succeed_without_a_token() {
    for (op, signature) in [
        (
            json!({"do": "lease-grant", "lease": 4, "ttl": 600}),
            "lease/anonymous",
        ),
        (
            json!({"do": "lease-time-to-live", "lease": 1}),
            "lease/anonymous",
        ),
        (json!({"do": "status"}), "cluster-info/anonymous"),
        (json!({"do": "alarms"}), "cluster-info/anonymous"),
    ] {
        HistoryBuilder::new()
            .ok(ANONYMOUS, &op, &json!({}))
            .assert_findings(&[signature]);
        HistoryBuilder::new()
            .ok("alice", &op, &json!({}))
            .assert_findings(&[]);
    }
}

#[test]
fn unauthorised_call_must_fail_with_an_auth_error_rather_than_another_error() {
    let remove = json!({"do": "member-remove", "old": 2});
    HistoryBuilder::new()
        .refused("alice", &remove, "member not found")
        .assert_findings(&["membership/permission"]);
}

#[test]
fn report_lists_one_violation_per_cause_in_order_of_severity() {
    let mut script = HistoryBuilder::new();
    script.refused("alice", &get("a"), INVALID_TOKEN);
    for (revision, key) in [(3, "x"), (4, "y")] {
        let reply = txn_reply(revision, &txn_reply(0, &json!({})));
        script.ok("alice", &txn(&txn(&put(key, "1"))), &reply);
    }
    script.ok("alice", &watch("a", "\0"), &json!({}));
    script.ok("root", &get("x"), &json!({"revision": 4}));
    script.assert_findings(&[
        "watch/open-ended",
        "txn/nested",
        "order/none",
        "token/valid-rejected",
    ]);
    assert_eq!(
        script.report(RuleSet::Etcd).findings[0].impact,
        Some(ViolationImpact::DataDisclosed)
    );
}

#[test]
fn call_that_overlaps_a_revocation_may_be_allowed_or_denied() {
    let mut script = HistoryBuilder::new();
    let revocation = script.send("root", &revoke_alices_role());
    script.ok("alice", &put("a", "1"), &json!({"revision": 3}));
    script.refused("alice", &put("a", "2"), DENIED);
    script.answer(revocation, &json!({}));
    script.assert_findings(&[]);
    script
        .ok("alice", &put("a", "3"), &json!({"revision": 4}))
        .assert_findings(&["kv/permission"]);
}

#[test]
fn token_is_invalid_after_a_password_change() {
    let mut script = HistoryBuilder::new();
    script.change(&json!({"do": "change-password", "user": "alice", "password": "q"}));
    script
        .clone()
        .refused("alice", &get("a"), INVALID_TOKEN)
        .assert_findings(&[]);
    script
        .ok("alice", &get("a"), &json!({"revision": 2}))
        .assert_findings(&["token/invalid-accepted/kv/simple/password-changed"]);
}

#[test]
fn successful_login_with_a_wrong_password_is_a_violation() {
    let login = json!({"do": "login", "user": "alice", "password": "guess"});
    HistoryBuilder::new()
        .ok(ANONYMOUS, &login, &json!({}))
        .assert_findings(&["login/wrong-result"]);
}

#[test]
fn unanswered_forbidden_write_is_a_violation_once_a_read_returns_the_written_value() {
    let mut script = HistoryBuilder::new();
    script.send("alice", &txn(&txn(&put("x", "1"))));
    script.assert_findings(&[]);
    script
        .ok("root", &get("x"), &found(3, "x", "1", 3))
        .assert_findings(&["txn/nested"]);
}

#[test]
fn possibly_lagging_member_may_accept_a_watch_despite_a_revoked_permission() {
    let mut script = HistoryBuilder::new();
    script.change(&revoke_alices_role()).member = 2;
    script
        .ok("alice", &watch("a", ""), &json!({}))
        .assert_findings(&[]);
    script.log_in("alice");
    script
        .ok("alice", &watch("a", ""), &json!({}))
        .assert_findings(&["watch/permission"]);
}

#[test]
fn lease_renewal_needs_no_permission_on_a_key_possibly_detached_from_the_lease() {
    let mut script = HistoryBuilder::new();
    script.send("root", &put("s", "unleased"));
    script
        .ok(
            "alice",
            &json!({"do": "lease-keep-alive", "lease": 1}),
            &json!({}),
        )
        .assert_findings(&[]);
}

#[test]
fn verdict_is_undecided_if_the_responses_are_not_enough_to_check_the_history() {
    let mut lost_changes = HistoryBuilder::new();
    for number in 0..13 {
        lost_changes.send(
            "root",
            &json!({"do": "role-add", "role": format!("r{number}")}),
        );
    }
    lost_changes.ok("alice", &json!({"do": "defragment"}), &json!({}));
    let (mut expiring, mut ambiguous, mut unknown_error) = (
        HistoryBuilder::new(),
        HistoryBuilder::new(),
        HistoryBuilder::new(),
    );
    expiring.ok(
        "root",
        &json!({"do": "lease-grant", "lease": 4, "ttl": 0}),
        &json!({}),
    );
    ambiguous.write("s", "secret", 3);
    unknown_error.refused("root", &json!({"do": "leases"}), "out of cheese");
    for script in [lost_changes, expiring, ambiguous, unknown_error] {
        assert_eq!(
            script.report(RuleSet::Etcd).verdict.kind,
            VerdictKind::Undecided
        );
    }
}
