//! Tests of logins, tokens and caller identities (P5 to P8).

use super::script::*;
use super::{assert_passes, assert_undecided, assert_violates};
use crate::model::Refusal;
use crate::record::{HistoryEventKind, Op, Outcome, Reply};

/// Builds a history in which a login overlaps a password change. A client sends a login with alice's old password. Her
/// password is changed while the login is in flight, and the login then issues a token.
///
/// Returns the history builder, the call number of the login, and the call number of the password change.
fn login_overlapping_password_change() -> (TestHistoryBuilder, u64, u64) {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let login = script.invoke("mallory", 2, None, login("alice", "old"));
    let request = script.propose(login);
    let change = script.execute("root", 1, Some(root), change_password("alice", "new"));
    let answer = script.commit_as(request, 0, Ok(Reply::default()));
    script.respond(login, answer);
    (script, login, change)
}

#[test]
fn login_concurrent_with_a_password_change_may_succeed() {
    let (mut script, login, _) = login_overlapping_password_change();
    // The token is invalid from the start, so the put must be rejected.
    script.execute("mallory", 2, Some(login), put("/app/x", "1"));
    assert_passes(&script.history());
}

#[test]
fn token_issued_for_an_old_password_must_not_allow_a_write() {
    let (mut script, login, change) = login_overlapping_password_change();
    let put = script.force_allow("mallory", 2, Some(login), put("/app/x", "1"));
    let words = [
        &format!("call {put} (mallory put /app/x on n2 at "),
        "was allowed at index",
        &format!(
            "had ended the password `old` and its tokens, before login {login} issued this one"
        ),
        &format!("call {change} (root change-password alice on n1 at "),
        "acknowledged at",
        "[P6]",
    ];
    assert_violates(&script.history(), "P6", &[put, login, change], &words);
}

#[test]
fn token_issued_for_an_old_password_must_not_allow_a_read() {
    let (mut script, login, change) = login_overlapping_password_change();
    let read = script.invoke("mallory", 2, Some(login), get("/app/x"));
    let index = script.index();
    let _ = script.serve(read, index);
    let revision = script.model().kv_revision();
    let reply = Reply {
        revision,
        ..Reply::default()
    };
    script.respond(read, Ok(reply));
    assert_violates(
        &script.history(),
        "P6",
        &[read, login, change],
        &["state at index"],
    );
}

#[test]
fn member_may_retry_a_login_after_a_concurrent_password_change() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let login = script.invoke("mallory", 2, None, login("alice", "old"));
    let request = script.propose(login);
    script.execute("root", 1, Some(root), change_password("alice", "new"));
    script.commit_login_retry(request);
    let index = script.index();
    let _ = script.serve(login, index);
    script.respond(login, Err(Refusal::AuthFailed));
    assert_passes(&script.history());
}

#[test]
fn change_to_an_unrelated_user_must_not_cause_a_login_retry() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let login = script.invoke("alice", 2, None, login("alice", "old"));
    let request = script.propose(login);
    script.execute("root", 1, Some(root), user_add("bob", "b"));
    script.commit_login_retry(request);
    let request = script.propose(login);
    let answer = script.commit_as(request, 0, Ok(Reply::default()));
    script.respond(login, answer);
    assert_violates(&script.history(), "P17", &[login], &["was retried"]);
}

#[test]
fn accepting_the_old_password_after_a_password_change_is_a_violation() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let change = script.execute("root", 1, Some(root), change_password("alice", "new"));
    let login = script.log_in("mallory", 2, "alice", "old");
    assert_violates(
        &script.history(),
        "P5",
        &[login, change],
        &["password `old`, which was not alice's"],
    );
}

#[test]
fn lagging_member_must_not_reject_the_new_password() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let old_index = script.index();
    script.lagging.insert(3);
    let change = script.execute("root", 1, Some(root), change_password("alice", "new"));
    let login = script.invoke("alice", 3, None, login("alice", "new"));
    let _ = script.serve(login, old_index);
    script.respond(login, Err(Refusal::AuthFailed));
    script.catch_up(3);
    let words = ["was refused, but", "had made `new` alice's password"];
    assert_violates(&script.history(), "P5", &[login, change], &words);
}

#[test]
fn login_during_a_password_change_may_fail_with_the_old_or_the_new_password() {
    for password in ["old", "new"] {
        let (mut script, root) = TestHistoryBuilder::with_auth();
        let login = script.invoke("alice", 3, None, login("alice", password));
        script.execute("root", 1, Some(root), change_password("alice", "new"));
        script.respond(login, Err(Refusal::AuthFailed));
        assert_passes(&script.history());
    }
}

#[test]
fn auth_not_enabled_error_is_allowed_only_while_auth_is_disabled() {
    let mut script = TestHistoryBuilder::new();
    let early = script.invoke("alice", 1, None, login("alice", "old"));
    script.respond(early, Err(Refusal::NotEnabled));
    assert_passes(&script.history());

    let (mut script, _) = TestHistoryBuilder::with_auth();
    let late = script.invoke("alice", 1, None, login("alice", "old"));
    script.respond(late, Err(Refusal::NotEnabled));
    assert_violates(
        &script.history(),
        "P5",
        &[late],
        &["as if auth were disabled"],
    );
}

#[test]
fn token_stays_invalid_after_its_user_is_deleted_and_recreated() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let login = script.log_in("alice", 1, "alice", "old");
    let deletion = script.execute("root", 1, Some(root), user_delete("alice"));
    script.execute("root", 1, Some(root), user_add("alice", "old"));
    script.execute("root", 1, Some(root), grant_role("alice", "app"));
    let put = script.force_allow("alice", 2, Some(login), put("/app/x", "1"));
    assert_violates(
        &script.history(),
        "P6",
        &[put, login, deletion],
        &["root user-delete alice"],
    );
}

#[test]
fn disabling_auth_invalidates_tokens() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let login = script.log_in("alice", 1, "alice", "old");
    let off = script.execute("root", 1, Some(root), Op::AuthDisable {});
    script.execute("root", 1, None, Op::AuthEnable {});
    let put = script.force_allow("alice", 2, Some(login), put("/app/x", "1"));
    assert_violates(
        &script.history(),
        "P6",
        &[put, login, off],
        &["root auth-disable"],
    );
}

#[test]
fn rejecting_a_valid_token_is_a_violation() {
    // The token is rejected at a log entry.
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let login = script.log_in("alice", 1, "alice", "old");
    let op = put("/app/x", "1");
    let call = script.force_deny("alice", Some(login), op, Refusal::InvalidToken);
    assert_violates(&script.history(), "P7", &[call, login], &["was valid"]);

    // The token is rejected without an entry on a lagging member, with and without a reported view.
    for is_served in [false, true] {
        let (mut script, _) = TestHistoryBuilder::with_auth();
        script.lagging.insert(3);
        let login = script.log_in("alice", 1, "alice", "old");
        let call = script.invoke("alice", 3, Some(login), get("/app/x"));
        if is_served {
            let index = script.applied(3);
            let _ = script.serve(call, index);
        }
        script.respond(call, Err(Refusal::InvalidToken));
        script.catch_up(3);
        assert_violates(
            &script.history(),
            "P7",
            &[call, login],
            &["was valid, and nothing had ended it"],
        );
    }
}

#[test]
fn invalid_token_error_is_allowed_only_if_the_token_was_invalidated() {
    let changes = [
        change_password("alice", "new"),
        user_delete("alice"),
        Op::AuthDisable {},
    ];
    for change in changes {
        let (mut script, root) = TestHistoryBuilder::with_auth();
        let login = script.log_in("alice", 1, "alice", "old");
        let early = script.invoke("alice", 2, Some(login), get("/app/x"));
        script.execute("root", 1, Some(root), change);
        script.respond(early, Err(Refusal::InvalidToken));
        assert_passes(&script.history());
    }
    // Neither a change to another user nor a restart justifies the error.
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let login = script.log_in("alice", 1, "alice", "old");
    script.execute("root", 1, Some(root), user_add("bob", "b"));
    script.restart(2, 3);
    let call = script.invoke("alice", 2, Some(login), get("/app/x"));
    script.respond(call, Err(Refusal::InvalidToken));
    assert_violates(&script.history(), "P7", &[call, login], &[]);
}

#[test]
fn log_entry_must_carry_the_user_of_the_presented_token() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let login = script.log_in("alice", 1, "alice", "old");
    let call = script.execute("alice", 2, Some(login), put("/app/x", "1"));
    let mut history = script.history();
    for event in &mut history.events {
        if let HistoryEventKind::Applied(applied) = &mut event.what
            && applied.kind == "put"
        {
            applied.user = "root".into();
        }
    }
    assert_violates(
        &history,
        "P8",
        &[call],
        &["names root, but the token from login call"],
    );
}

#[test]
fn token_may_be_ignored_if_auth_was_disabled_during_the_call() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let login = script.log_in("alice", 1, "alice", "old");
    let call = script.invoke("alice", 2, Some(login), put("/app/x", "1"));
    let request = script.propose(call);
    script.execute("root", 1, Some(root), Op::AuthDisable {});
    script.execute("root", 1, None, Op::AuthEnable {});
    let answer = script.commit_as(request, 0, Err(Refusal::UserEmpty));
    script.respond(call, answer);
    let mut history = script.history();
    for event in &mut history.events {
        if let HistoryEventKind::Applied(applied) = &mut event.what
            && applied.request_id == request
        {
            applied.user = "".into();
        }
    }
    assert_passes(&history);
}

#[test]
fn login_with_unknown_outcome_may_or_may_not_issue_a_token() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let lost = script.invoke("alice", 1, None, login("alice", "old"));
    let request = script.propose(lost);
    script.time_out(lost);
    let _ = script.commit_as(request, 0, Ok(Reply::default()));
    let other = script.invoke("bob", 1, None, login("alice", "old"));
    script.propose(other);
    script.time_out(other);
    assert_passes(&script.history());
}

#[test]
fn login_that_returned_an_error_must_not_issue_a_token() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let call = script.invoke("alice", 1, None, login("alice", "old"));
    let request = script.propose(call);
    let _ = script.commit_as(request, 0, Ok(Reply::default()));
    script.respond(call, Err(Refusal::AuthFailed));
    assert_violates(
        &script.history(),
        "P1",
        &[call],
        &["but its token was issued"],
    );
}

#[test]
fn token_without_a_matching_login_gives_an_undecided_verdict() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let call = script.invoke("alice", 1, Some(1), get("/app/x"));
    let message = "etcdserver: invalid auth token".into();
    let code = "Unauthenticated".into();
    let outcome = Outcome::Refused { code, message };
    script.push(HistoryEventKind::Return { call, outcome });
    assert_undecided(&script.history(), "which is not a login");
}
