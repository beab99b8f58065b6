//! Tests that each behaviour in the table of tolerated deviations passes under etcd's rules, and is a violation under
//! Gatehouse's rules.

use super::script::{
    ANONYMOUS, DENIED, HistoryBuilder, INVALID_TOKEN, events, get, grant, put, revoke_alices_role,
    watch,
};
use crate::black_box::{RuleSet, ToleratedServerBehaviour};
use crate::record::HistoryEventKind;
use serde_json::json;

#[test]
fn etcd_may_reject_a_call_because_of_an_old_auth_revision() {
    HistoryBuilder::new()
        .refused("alice", &put("a", "1"), "revision of auth store is old")
        .assert_tolerated(
            ToleratedServerBehaviour::OldAuthRevision,
            "token/old-auth-revision",
        );
}

#[test]
fn jwt_may_be_rejected_only_after_an_auth_change_or_its_expiry() {
    const OLD: &str = "revision of auth store is old";
    let mut script = HistoryBuilder::new();
    script.use_jwt("alice", 1_000_000);
    let rejected =
        |script: &HistoryBuilder, error| script.clone().refused("alice", &get("a"), error).clone();
    rejected(&script, OLD).assert_findings(&["permission/wrongly-denied"]);
    for what in ["kill n1", "restart n1"] {
        script.push(HistoryEventKind::Fault { what: what.into() });
    }
    rejected(&script, INVALID_TOKEN).assert_findings(&["token/valid-rejected"]);
    script.change(&json!({"do": "role-add", "role": "other"}));
    rejected(&script, OLD).assert_tolerated(
        ToleratedServerBehaviour::OldAuthRevision,
        "token/old-auth-revision",
    );
    script.push(HistoryEventKind::Clock {
        member: 1,
        ahead_us: 1_000_000,
        drift_ppm: 0,
    });
    // Only histories of etcd have JWTs.
    assert!(
        rejected(&script, INVALID_TOKEN)
            .report(RuleSet::Etcd)
            .findings
            .is_empty()
    );
    script.ok("alice", &get("a"), &json!({"revision": 2}));
    let findings = script.report(RuleSet::Etcd).findings;
    assert_eq!(
        findings[0].signature,
        "token/invalid-accepted/kv/jwt/expired"
    );
}

#[test]
fn etcd_member_may_reject_tokens_issued_before_the_member_restarted() {
    let mut script = HistoryBuilder::new();
    for what in ["kill n1", "restart n1"] {
        script.push(HistoryEventKind::Fault { what: what.into() });
    }
    let (mut other_member, mut new_token) = (script.clone(), script.clone());
    script
        .refused("alice", &get("a"), INVALID_TOKEN)
        .assert_tolerated(
            ToleratedServerBehaviour::TokenLostAtRestart,
            "token/valid-rejected",
        );
    other_member.member = 2;
    new_token.log_in("alice");
    for mut script in [other_member, new_token] {
        script
            .refused("alice", &get("a"), INVALID_TOKEN)
            .assert_findings(&["token/valid-rejected"]);
    }
}

#[test]
fn etcd_may_deliver_watch_events_after_the_permission_is_revoked() {
    let mut script = HistoryBuilder::new();
    let call = script.send("alice", &watch("a", ""));
    script.change(&revoke_alices_role()).write("a", "1", 3);
    script.answer(call, &events(&[(3, "a", "1")]));
    script.assert_tolerated(
        ToleratedServerBehaviour::WatchOutlivesPermission,
        "watch/outlives-permission",
    );
}

#[test]
fn lagging_etcd_member_may_use_stale_auth_state_except_for_write_permissions() {
    let lagging = ToleratedServerBehaviour::CheckOnLaggingMember;
    let mut script = HistoryBuilder::new();
    script.member = 2;
    script
        .clone()
        .ok(ANONYMOUS, &json!({"do": "leases"}), &json!({}))
        .assert_tolerated(lagging, "lease/anonymous");
    script
        .clone()
        .refused("alice", &put("a", "1"), "user name is empty")
        .assert_tolerated(lagging, "permission/wrongly-denied");
    script
        .clone()
        .ok(ANONYMOUS, &put("a", "1"), &json!({"revision": 3}))
        .assert_findings(&["kv/permission"]);
    script
        .change(&json!({"do": "change-password", "user": "root", "password": "q"}))
        .member = 1;
    script.change(&revoke_alices_role()).assert_tolerated(
        lagging,
        "token/invalid-accepted/auth/simple/password-changed",
    );
}

#[test]
fn etcd_may_reject_a_correct_password_while_auth_is_being_disabled() {
    let mut script = HistoryBuilder::new();
    let login = script.send(
        ANONYMOUS,
        &json!({"do": "login", "user": "alice", "password": "p"}),
    );
    script.change(&json!({"do": "auth-disable"}));
    script.refuse(login, "authentication failed, invalid user ID or password");
    script.assert_tolerated(
        ToleratedServerBehaviour::LoginDuringAuthDisable,
        "login/wrong-result",
    );
}

#[test]
fn etcd_may_fail_to_replace_a_permission_if_two_granted_ranges_start_at_the_same_key() {
    let (write, written) = (put("a0", "1"), json!({"revision": 3}));
    HistoryBuilder::new()
        .change(&grant("read", "a", "b"))
        .ok("alice", &write, &written)
        .assert_findings(&["kv/permission"]);
    HistoryBuilder::new()
        .change(&grant("read", "a", ""))
        .change(&grant("read", "a", "b"))
        .ok("alice", &write, &written)
        .assert_tolerated(ToleratedServerBehaviour::RepeatedGrantAdds, "kv/permission");
}

#[test]
fn known_etcd_response_quirks_are_tolerated_for_etcd_but_not_for_gatehouse() {
    HistoryBuilder::new()
        .ok(
            ANONYMOUS,
            &json!({"do": "txn"}),
            &json!({"revision": 2, "succeeded": true}),
        )
        .assert_tolerated(ToleratedServerBehaviour::AnonymousEmptyTxn, "kv/permission");
    HistoryBuilder::new()
        .ok(
            "alice",
            &json!({"do": "observe", "name": "x", "for_ms": 1}),
            &json!({}),
        )
        .assert_tolerated(
            ToleratedServerBehaviour::ObserveDeniedSilently,
            "lock/permission",
        );
    HistoryBuilder::new()
        .refused("alice", &json!({"do": "status"}), DENIED)
        .assert_tolerated(
            ToleratedServerBehaviour::ClusterInfoNeedsRoot,
            "permission/wrongly-denied",
        );
    HistoryBuilder::new()
        .refused(
            "alice",
            &json!({"do": "get", "key": "a1", "range_end": "a0"}),
            DENIED,
        )
        .assert_tolerated(
            ToleratedServerBehaviour::EmptyRangeDenied,
            "permission/wrongly-denied",
        );
    HistoryBuilder::new()
        .change(&json!({"do": "role-add", "role": "root"}))
        .ok(
            "root",
            &json!({"do": "role-get", "role": "root"}),
            &json!({}),
        )
        .assert_tolerated(
            ToleratedServerBehaviour::RootRoleListsStoredGrants,
            "order/none",
        );
}

#[test]
fn anonymous_empty_txn_directly_after_auth_enable_is_tolerated_only_for_etcd() {
    let mut history = HistoryBuilder::new();
    history
        .change(&json!({"do": "auth-disable"}))
        .ok(ANONYMOUS, &json!({"do": "auth-enable"}), &json!({}))
        .ok(
            ANONYMOUS,
            &json!({"do": "txn"}),
            &json!({"revision": 2, "succeeded": true}),
        );
    let verdict = |rules| history.report(rules).verdict.kind;
    assert_eq!(
        verdict(crate::black_box::RuleSet::Etcd),
        crate::verdict::VerdictKind::Ok
    );
    assert_ne!(
        verdict(crate::black_box::RuleSet::Gatehouse),
        crate::verdict::VerdictKind::Ok
    );
}

#[test]
fn etcd_may_reject_a_token_while_auth_is_off() {
    let mut script = HistoryBuilder::new();
    script.change(&json!({"do": "auth-disable"}));
    // This write shows that the member does not lag.
    script.write("b", "1", 3);
    script
        .refused("alice", &put("a", "1"), INVALID_TOKEN)
        .assert_tolerated(
            ToleratedServerBehaviour::TokenRejectedWhileOff,
            "permission/wrongly-denied",
        );
}
