//! Tests that each call is authorised by the state at its own log index (P1 to P3), and that the order of log entries
//! is linearizable.

use super::script::*;
use super::{assert_passes, assert_undecided, assert_violates};
use crate::model::Refusal;
use crate::record::{Compare, CompareTargetValue, GrantKind, HistoryEventKind, Op, Outcome, Reply};

#[test]
fn history_with_every_kind_of_call_passes() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let root = Some(root);
    let writes = [
        (Some(alice), put("/app/x", "1")),
        (Some(alice), put("/other", "1")),
        (None, put("/app/x", "1")),
        (root, put("/other", "2")),
        (root, Op::RoleAdd { role: "app".into() }),
        (root, Op::RoleAdd { role: "".into() }),
        (root, user_add("root", "x")),
        (root, user_delete("root")),
        (root, user_delete("nobody")),
        (root, revoke_role("root", "root")),
        (root, revoke_role("alice", "root")),
        (root, grant_role("alice", "nothing")),
        (root, grant_role("alice", "app")),
        (root, grant("app", GrantKind::Read, "b", "a")),
        (root, grant("app", GrantKind::Read, "/other", "")),
        (Some(alice), user_add("eve", "e")),
        (
            root,
            Op::RoleDelete {
                role: "root".into(),
            },
        ),
        (root, Op::AuthEnable {}),
    ];
    for (token, op) in writes {
        script.execute("client", 1, token, op);
    }
    let user = |user: &str| Op::UserGet { user: user.into() };
    let role = |role: &str| Op::RoleGet { role: role.into() };
    let reads = [
        (Some(alice), get("/app/x")),
        (Some(alice), get("/other")),
        (Some(alice), get("/secret")),
        (None, get("/app/x")),
        (None, Op::AuthStatus {}),
        (Some(alice), user("alice")),
        (Some(alice), user("root")),
        (root, user("nobody")),
        (Some(alice), role("app")),
        (Some(alice), role("root")),
        (root, role("app")),
        (root, Op::UserList {}),
        (root, Op::RoleList {}),
        (Some(alice), Op::RoleList {}),
    ];
    for (token, op) in reads {
        let index = script.index();
        script.read_at("client", 3, token, op, index);
    }
    assert_passes(&script.history());
}

#[test]
fn compare_in_a_nested_txn_needs_read_permission() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    script.execute("root", 1, Some(root), put("/secret", "42"));
    let alice = script.log_in("alice", 2, "alice", "old");
    let txn = |compare, success| Op::Txn {
        compare,
        success,
        failure: vec![],
    };
    let guess = Compare::equals("/secret", CompareTargetValue::Value("42".into()));
    let inner = txn(vec![guess], vec![put("/app/x", "right")]);
    let call = script.force_allow("alice", 2, Some(alice), txn(vec![], vec![inner]));
    let words = [
        "txn of txn of compare /secret, put /app/x",
        "has ever granted read access to /secret",
    ];
    assert_violates(&script.history(), "P12", &[call], &words);
}

#[test]
fn write_sent_after_an_acknowledged_revocation_must_be_denied() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let revocation = script.execute("root", 1, Some(root), revoke_role("alice", "app"));
    let put = script.force_allow("alice", 2, Some(alice), put("/app/x", "1"));
    let words = [
        "was allowed at index",
        "had ended alice's write access to /app/x",
        "root revoke-role alice app on n1",
    ];
    assert_violates(&script.history(), "P2", &[put, revocation], &words);
}

#[test]
fn write_is_checked_against_the_permissions_at_its_log_index() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let call = script.invoke("alice", 2, Some(alice), put("/app/x", "1"));
    let request = script.propose(call);
    let revocation = script.execute("root", 1, Some(root), revoke_role("alice", "app"));
    let now = script.model().accounts().revision();

    // Allowing the write is wrong. It is not P2, because the write was sent before the revocation returned.
    let mut wrong = script;
    let answer = wrong.commit_as(request, now, Ok(Reply::default()));
    wrong.respond(call, answer);
    assert_violates(
        &wrong.history(),
        "P12",
        &[call, revocation],
        &["was allowed"],
    );

    // Denying the write is correct.
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let revision = script.model().accounts().revision();
    let alice = script.log_in("alice", 2, "alice", "old");
    let call = script.invoke("alice", 2, Some(alice), put("/app/x", "1"));
    let request = script.propose(call);
    script.execute("root", 1, Some(root), revoke_role("alice", "app"));
    let answer = script.commit_stamped(request, revision);
    assert_eq!(answer, Err(Refusal::PermissionDenied));
    script.respond(call, answer);
    assert_passes(&script.history());
}

#[test]
fn write_sent_after_an_acknowledged_grant_must_be_allowed() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let grant = script.execute(
        "root",
        1,
        Some(root),
        grant("app", GrantKind::Readwrite, "/b", ""),
    );
    let call = script.force_deny(
        "alice",
        Some(alice),
        put("/b", "1"),
        Refusal::PermissionDenied,
    );
    assert_violates(
        &script.history(),
        "P3",
        &[call, grant],
        &["had given alice the access"],
    );
}

#[test]
fn change_to_an_unrelated_user_must_not_cause_an_old_auth_revision_error() {
    // The log entry is rejected, once for a permitted key and once for a forbidden one.
    for key in ["/app/x", "/elsewhere"] {
        let (mut script, root) = TestHistoryBuilder::with_auth();
        let alice = script.log_in("alice", 2, "alice", "old");
        let call = script.invoke("alice", 2, Some(alice), put(key, "1"));
        let request = script.propose(call);
        let stamp = script.model().accounts().revision();
        let unrelated_change = script.execute("root", 1, Some(root), user_add("bob", "b"));
        let answer = script.commit_as(request, stamp, Err(Refusal::OldRevision));
        script.respond(call, answer);
        let words = ["revision of auth store is old", "no auth change justifies"];
        assert_violates(&script.history(), "P18", &[call, unrelated_change], &words);
    }
}

#[test]
fn invalid_token_error_for_a_call_without_a_token_is_a_violation() {
    let mut script = TestHistoryBuilder::new();
    let call = script.invoke("nobody", 1, None, put("/app/x", "1"));
    let request = script.propose(call);
    let answer = script.commit_as(request, 0, Err(Refusal::InvalidToken));
    script.respond(call, answer);
    let words = ["invalid auth token", "no token was presented"];
    assert_violates(&script.history(), "P7", &[call], &words);
}

#[test]
fn proposed_write_may_succeed_despite_an_unrelated_auth_change() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let call = script.invoke("alice", 2, Some(alice), put("/app/x", "1"));
    let request = script.propose(call);
    let stamp = script.model().accounts().revision();
    script.execute("root", 1, Some(root), user_add("bob", "b"));
    let answer = script.commit_stamped(request, stamp);
    assert!(answer.is_ok());
    script.respond(call, answer);
    assert_passes(&script.history());
}

#[test]
fn write_that_returned_an_error_must_not_take_effect() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let call = script.invoke("alice", 2, Some(alice), put("/app/x", "1"));
    let request = script.propose(call);
    let _ = script.commit(request);
    script.respond(call, Err(Refusal::PermissionDenied));
    assert_violates(
        &script.history(),
        "P1",
        &[call],
        &["was refused", "but took effect"],
    );
}

#[test]
fn rejected_write_must_not_return_success() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let call = script.invoke("alice", 2, Some(alice), put("/other", "1"));
    let request = script.propose(call);
    let _ = script.commit(request);
    script.respond(call, Ok(Reply::default()));
    assert_violates(
        &script.history(),
        "P1",
        &[call],
        &["returned success, but was refused"],
    );
}

#[test]
fn write_with_unknown_outcome_is_allowed_to_commit_or_be_lost() {
    for commits in [false, true] {
        let (mut script, _) = TestHistoryBuilder::with_auth();
        let alice = script.log_in("alice", 2, "alice", "old");
        let call = script.invoke("alice", 2, Some(alice), put("/app/x", "1"));
        let request = script.propose(call);
        script.time_out(call);
        if commits {
            let _ = script.commit(request);
        }
        let index = script.index();
        script.read_at("alice", 1, Some(alice), get("/app/x"), index);
        assert_passes(&script.history());
    }
}

#[test]
fn applying_an_unauthorised_write_is_a_violation_even_if_the_client_timed_out() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let call = script.invoke("alice", 2, Some(alice), put("/other", "1"));
    let request = script.propose(call);
    script.time_out(call);
    let revision = script.model().accounts().revision();
    let _ = script.commit_as(request, revision, Ok(Reply::default()));
    // The put requests the previous value, so its response would have disclosed a key that alice may not read.
    assert_violates(
        &script.history(),
        "P12",
        &[call],
        &["none of alice's roles has ever granted write access to /other"],
    );
}

#[test]
fn revisions_of_concurrent_writes_must_follow_the_log_order() {
    let mut script = TestHistoryBuilder::new();
    let first = script.invoke("a", 1, None, put("x", "1"));
    let early = script.propose(first);
    let second = script.invoke("b", 1, None, put("y", "1"));
    let late = script.propose(second);
    let _ = script.commit(late);
    let answer = script.commit(early);
    script.respond(first, answer);
    // The two writes overlap, so either order is correct.
    let reply = Reply {
        revision: 2,
        ..Reply::default()
    };
    script.respond(second, Ok(reply));
    assert_passes(&script.history());

    // The revisions in their responses must match the log order, however.
    let mut script = TestHistoryBuilder::new();
    let slow = script.invoke("a", 1, None, put("x", "1"));
    let early = script.propose(slow);
    let quick = script.invoke("b", 1, None, put("y", "1"));
    let late = script.propose(quick);
    let answers = [early, late].map(|request| script.commit(request));
    let [first, second] = answers;
    script.respond(quick, second);
    script.respond(slow, first);
    let mut history = script.history();
    swap_entries(&mut history, 2, 3);
    assert_violates(
        &history,
        "LIN",
        &[quick],
        &["revision 3", "at index 2 the model returns"],
    );
}

#[test]
fn log_order_must_respect_real_time_order() {
    // Both calls are rejected, so only real time constrains their order.
    let mut script = TestHistoryBuilder::new();
    script.execute("a", 1, None, user_delete("x"));
    script.execute("b", 1, None, user_delete("y"));
    let mut history = script.history();
    assert_passes(&history);
    swap_entries(&mut history, 2, 3);
    // An entry that is applied before it is proposed makes the history inconsistent.
    assert_undecided(&history, "is proposed after it was applied");

    // The first call returns before it is applied, and is then applied after a call that was sent later.
    let mut script = TestHistoryBuilder::new();
    let first = script.invoke("a", 1, None, user_delete("x"));
    let early = script.propose(first);
    script.respond(first, Err(Refusal::UserNotFound));
    let second = script.invoke("b", 1, None, user_delete("y"));
    let late = script.propose(second);
    let answer = script.commit(late);
    let _ = script.commit(early);
    script.respond(second, answer);
    assert_violates(
        &script.history(),
        "LIN",
        &[second, first],
        &["although it was sent after call"],
    );
}

#[test]
fn responding_to_a_write_before_it_is_applied_violates_linearizability() {
    let mut script = TestHistoryBuilder::new();
    let call = script.invoke("a", 1, None, put("x", "1"));
    let request = script.propose(call);
    let reply = Reply {
        revision: 2,
        ..Reply::default()
    };
    script.respond(call, Ok(reply));
    let _ = script.commit(request);
    assert_violates(
        &script.history(),
        "LIN",
        &[call],
        &["before any member had applied it"],
    );
}

#[test]
fn acknowledged_write_that_is_never_applied_is_a_violation() {
    let mut script = TestHistoryBuilder::new();
    let call = script.invoke("a", 1, None, put("x", "1"));
    script.propose(call);
    script.respond(call, Ok(Reply::default()));
    assert_violates(
        &script.history(),
        "P11",
        &[call],
        &["no member ever applied it"],
    );
}

#[test]
fn wrong_response_content_violates_linearizability() {
    let corruptions: [fn(&mut Reply); 3] = [
        |reply| reply.revision += 1,
        |reply| reply.kvs.clear(),
        |reply| reply.kvs[0].version += 1,
    ];
    for corrupt in corruptions {
        let mut script = TestHistoryBuilder::new();
        script.execute("a", 1, None, put("x", "1"));
        let call = script.execute("a", 1, None, put("x", "2"));
        let mut history = script.history();
        for event in &mut history.events {
            if let HistoryEventKind::Return {
                call: ended,
                outcome: Outcome::Ok(reply),
            } = &mut event.what
                && *ended == call
            {
                corrupt(reply);
            }
        }
        assert_violates(&history, "LIN", &[call], &["the model returns"]);
    }
}

/// Swaps the log entries at the indices `one` and `other` in every member's records. Only the requests and their
/// results move. The revisions and the running hash of applied entries stay at their original indices.
pub(super) fn swap_entries(history: &mut crate::record::History, one: u64, other: u64) {
    let entry = |index: u64, history: &crate::record::History| {
        history.events.iter().find_map(|event| match &event.what {
            HistoryEventKind::Applied(applied) if applied.index == index => Some(applied.clone()),
            _ => None,
        })
    };
    let (first, second) = (entry(one, history).unwrap(), entry(other, history).unwrap());
    for event in &mut history.events {
        let HistoryEventKind::Applied(applied) = &mut event.what else {
            continue;
        };
        let source = match applied.index {
            index if index == one => &second,
            index if index == other => &first,
            _ => continue,
        };
        applied.request_id = source.request_id;
        applied.kind.clone_from(&source.kind);
        applied.user.clone_from(&source.user);
        applied.header_auth_revision = source.header_auth_revision;
        applied.decision.clone_from(&source.decision);
    }
}
