//! Tests of the client-only check, which ignores the members' records. They cover histories that contain only the
//! clients' calls, and the remarks that this check adds to the verdict on a complete history.

use super::script::*;
use super::{assert_passes, assert_undecided, assert_violates};
use crate::judgement::verdict_of;
use crate::model::Refusal;
use crate::record::{Event, GrantKind, History, HistoryEventKind, Op, Outcome, Reply};
use crate::verdict::VerdictKind;

/// Returns a copy of `history` without the events that the members recorded. Only the clients' calls and the fault
/// events remain.
fn seen_by_clients(history: &History) -> History {
    let is_seen = |event: &&Event| {
        matches!(
            event.what,
            HistoryEventKind::Invoke { .. }
                | HistoryEventKind::Return { .. }
                | HistoryEventKind::Fault { .. }
                | HistoryEventKind::Healed
        )
    };
    History {
        header: history.header.clone(),
        events: history.events.iter().filter(is_seen).cloned().collect(),
    }
}

/// Finishes the history in `script`, and returns it without the events that the members recorded. Only the clients'
/// calls and the fault events remain.
fn client_history(script: TestHistoryBuilder) -> History {
    seen_by_clients(&script.history())
}

/// Asserts that the verdict's explanation contains all of `words`.
#[track_caller]
fn assert_explains(history: &History, words: &[&str]) {
    let verdict = verdict_of(history);
    let text = verdict.explanation.join("\n");
    for word in words {
        assert!(text.contains(word), "`{word}` is not in:\n{text}");
    }
}

#[test]
fn correct_history_passes_when_it_contains_only_client_events() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    script.execute("alice", 2, Some(alice), put("/app/x", "1"));
    script.execute("root", 1, Some(root), change_password("alice", "new"));
    script.execute("alice", 2, Some(alice), put("/app/x", "2"));
    let index = script.index();
    script.read_at("root", 3, Some(root), get("/app/x"), index);
    assert_passes(&client_history(script));
}

#[test]
fn serializable_read_must_not_reject_a_valid_token() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 1, "alice", "old");
    let read = script.invoke("alice", 2, Some(alice), local_get("/app/x"));
    script.respond(read, Err(Refusal::InvalidToken));
    let verdict = verdict_of(&client_history(script));
    assert_eq!(
        (verdict.kind, verdict.property.as_deref()),
        (VerdictKind::Violation, Some("P7"))
    );
}

#[test]
fn accepting_a_token_after_a_password_change_is_a_violation() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let change = script.execute("root", 1, Some(root), change_password("alice", "new"));
    let write = script.force_allow("alice", 2, Some(alice), put("/app/x", "2"));
    let history = client_history(script);
    assert_violates(
        &history,
        "P6",
        &[alice, change, write],
        &["no order of the calls", "invalid auth token", "[P6]"],
    );
    assert_explains(
        &history,
        &[
            "no order explains the answers of these 3 calls; removing any one call makes a valid order possible",
            "change-password alice",
            "alice has password `new`",
            "cannot come next in the order",
        ],
    );
}

#[test]
fn write_allowed_after_its_permission_was_revoked_is_a_violation() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let revoke = script.execute("root", 1, Some(root), revoke_role("alice", "app"));
    let write = script.force_allow("alice", 2, Some(alice), put("/app/x", "2"));
    let verdict = verdict_of(&client_history(script));
    assert_eq!(verdict.kind, VerdictKind::Violation);
    assert_eq!(verdict.property.as_deref(), Some("P2"), "{verdict:?}");
    assert!(verdict.calls.contains(&revoke), "{verdict:?}");
    assert!(verdict.calls.contains(&write), "{verdict:?}");
}

#[test]
fn denying_a_permitted_write_is_a_violation() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let write = script.force_deny(
        "alice",
        Some(alice),
        put("/app/x", "2"),
        Refusal::PermissionDenied,
    );
    let verdict = verdict_of(&client_history(script));
    assert_eq!(verdict.property.as_deref(), Some("P3"), "{verdict:?}");
    assert!(verdict.calls.contains(&write), "{verdict:?}");
}

#[test]
fn rejecting_a_valid_token_is_a_violation() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    script.force_deny(
        "alice",
        Some(alice),
        put("/app/x", "2"),
        Refusal::InvalidToken,
    );
    let verdict = verdict_of(&client_history(script));
    assert_eq!(verdict.property.as_deref(), Some("P7"), "{verdict:?}");
}

#[test]
fn token_may_be_rejected_if_the_token_could_have_expired() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    script.force_deny(
        "alice",
        Some(alice),
        put("/app/x", "2"),
        Refusal::InvalidToken,
    );
    let mut history = client_history(script);
    history.header.tokens.ttl_ms = 1;
    assert_passes(&history);
    history.header.tokens.ttl_ms = 300_000;
    history.header.tokens.per_user_max = 1;
    assert_eq!(
        verdict_of(&history).kind,
        VerdictKind::Violation,
        "no other token can have evicted it"
    );
}

#[test]
fn login_result_must_match_the_auth_state_at_some_moment_during_the_login() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let login_call = script.invoke("alice", 2, None, login("alice", "old"));
    script.execute("root", 1, Some(root), change_password("alice", "new"));
    script.respond(login_call, Err(Refusal::AuthFailed));
    assert_passes(&client_history(script));

    let (mut script, root) = TestHistoryBuilder::with_auth();
    script.execute("root", 1, Some(root), change_password("alice", "new"));
    script.log_in("alice", 2, "alice", "old");
    let verdict = verdict_of(&client_history(script));
    assert_eq!(verdict.property.as_deref(), Some("P5"), "{verdict:?}");
}

#[test]
fn reading_a_stale_or_never_written_value_violates_linearizability() {
    let mut script = TestHistoryBuilder::new();
    let first = script.execute("a", 1, None, put("x", "1"));
    let before = script.index();
    let second = script.execute("a", 1, None, put("x", "2"));
    let read = script.read_at("b", 2, None, get("x"), before);
    let history = client_history(script);
    assert_violates(
        &history,
        "LIN",
        &[second, read],
        &["took effect in the opposite order"],
    );
    assert!(first < second);

    let mut history = history;
    for event in &mut history.events {
        if let HistoryEventKind::Return { call, outcome } = &mut event.what
            && *call == read
        {
            let mut reply = Reply {
                revision: 3,
                count: 1,
                ..Reply::default()
            };
            reply.kvs.push(crate::record::ReturnedKeyValue {
                key: "x".into(),
                value: "3".into(),
                create_revision: 2,
                mod_revision: 3,
                version: 2,
            });
            *outcome = Outcome::Ok(Box::new(reply));
        }
    }
    assert_violates(&history, "LIN", &[read], &["no call can have written"]);
}

#[test]
fn write_with_unknown_outcome_may_or_may_not_take_effect() {
    for happens in [false, true] {
        let mut script = TestHistoryBuilder::new();
        let lost = script.invoke("a", 1, None, put("x", "1"));
        if happens {
            let request = script.propose(lost);
            script.commit(request).unwrap();
        }
        script.time_out(lost);
        let index = script.index();
        script.read_at("b", 2, None, get("x"), index);
        assert_passes(&client_history(script));
    }
}

/// The explanation of a violation shows the users and roles that the checker expected. The explanation lists only a few
/// relevant calls, but the checker must compute this state from all calls of the history.
#[test]
fn explanation_of_a_violation_shows_the_auth_state_computed_from_all_calls() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let login = script.log_in("b", 1, "alice", "old");
    script.execute("b", 1, Some(login), put("/app/x", "1"));
    let call = script.invoke("b", 1, Some(login), put("/app/x", "2"));
    script.respond(call, Err(Refusal::PermissionDenied));
    let history = client_history(script);
    let verdict = verdict_of(&history);
    assert_eq!(verdict.kind, VerdictKind::Violation, "{verdict:?}");
    assert!(
        verdict.sentence.contains("should have been allowed"),
        "{verdict:#?}"
    );
    let text = verdict.explanation.join("\n");
    assert!(
        text.contains("alice has password `old` and the roles [app]"),
        "{text}"
    );
}

#[test]
fn serializable_read_may_be_stale_but_must_match_a_possible_state() {
    let mut script = TestHistoryBuilder::new();
    script.execute("a", 1, None, put("x", "1"));
    let before = script.index();
    script.execute("a", 1, None, put("x", "2"));
    script.read_at("b", 2, None, local_get("x"), before);
    assert_passes(&client_history(script));

    // A member has applied every write that it acknowledged, so it serves no older state unless it restarts.
    let mut script = TestHistoryBuilder::new();
    script.execute("a", 2, None, put("x", "1"));
    let before = script.index();
    script.execute("a", 2, None, put("x", "2"));
    script.read_at("b", 2, None, local_get("x"), before);
    assert_undecided(&client_history(script), "matches no state");

    let mut script = TestHistoryBuilder::new();
    script.execute("a", 1, None, put("x", "1"));
    let read = script.invoke("b", 2, None, local_get("x"));
    let pair = script.model().keys().pair("x").cloned().unwrap();
    script.respond(
        read,
        Ok(Reply {
            revision: 7,
            kvs: vec![pair],
            count: 1,
            ..Reply::default()
        }),
    );
    assert_undecided(&client_history(script), "matches no state");
}

/// In this test, two auth changes are concurrent. Only the serializable reads from a lagging follower reveal which
/// change came first.
#[test]
fn serializable_reads_may_reveal_the_order_of_concurrent_auth_changes() {
    for (is_grant_first, keys) in [(false, ["/app/x", "b"]), (true, ["b", "/app/x"])] {
        let (mut script, root) = TestHistoryBuilder::with_auth();
        let alice = script.log_in("alice", 1, "alice", "old");
        script.execute("root", 1, Some(root), Op::RoleAdd { role: "b".into() });
        script.execute("root", 1, Some(root), grant("b", GrantKind::Read, "b", ""));
        let revoke_call = script.invoke("root", 1, Some(root), revoke_role("alice", "app"));
        let grant_call = script.invoke("admin", 1, Some(root), grant_role("alice", "b"));
        let (revoke_request, grant_request) =
            (script.propose(revoke_call), script.propose(grant_call));
        let (first, last) = if is_grant_first {
            ((grant_call, grant_request), (revoke_call, revoke_request))
        } else {
            ((revoke_call, revoke_request), (grant_call, grant_request))
        };
        let first = (first.0, script.commit(first.1));
        let between = script.index();
        let last = (last.0, script.commit(last.1));
        script.respond(last.0, last.1);
        script.respond(first.0, first.1);
        // Between the two changes, alice has either both permissions or neither.
        for key in keys {
            script.read_at("alice", 2, Some(alice), local_get(key), between);
        }
        assert_passes(&client_history(script));
    }
}

/// In this test, the client of a put never gets a response. Only a later serializable read shows that the put took
/// effect.
#[test]
fn serializable_read_may_reveal_an_unacknowledged_write() {
    let mut script = TestHistoryBuilder::new();
    let lost = script.execute("a", 1, None, put("x", "1"));
    let index = script.index();
    script.read_at("b", 2, None, local_get("x"), index);
    let mut history = client_history(script);
    history.events.retain(
        |event| !matches!(event.what, HistoryEventKind::Return { call, .. } if call == lost),
    );
    assert_passes(&history);
}

#[test]
fn unrecognised_error_message_gives_an_undecided_verdict() {
    let mut script = TestHistoryBuilder::new();
    let call = script.invoke("a", 1, None, put("x", "1"));
    script.push(HistoryEventKind::Return {
        call,
        outcome: Outcome::Refused {
            code: "FailedPrecondition".into(),
            message: "etcdserver: the moon is full".into(),
        },
    });
    assert_undecided(&client_history(script), "the moon is full");
}

#[test]
fn verdict_says_whether_clients_could_observe_the_violation() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    script.execute("root", 1, Some(root), revoke_role("alice", "app"));
    script.force_allow("alice", 2, Some(alice), put("/app/x", "2"));
    assert_explains(
        &script.history(),
        &["visible to clients: no order explains the answers of"],
    );

    // Clients cannot observe that the members' digests differ.
    let mut script = TestHistoryBuilder::new();
    script.execute("a", 1, None, put("x", "1"));
    let mut history = script.history();
    for event in &mut history.events {
        if let HistoryEventKind::Applied(applied) = &mut event.what
            && applied.member == 3
            && applied.index == 2
        {
            applied.digest += 1;
        }
    }
    assert_explains(&history, &["the responses alone do not prove this"]);
}
