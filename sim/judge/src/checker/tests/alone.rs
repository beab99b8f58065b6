//! Tests of histories that contain only the clients' calls, and of the client-only check's comments on complete
//! histories.

use super::script::*;
use super::{breaks, is_undecided, passes};
use crate::judgement::verdict_of;
use crate::model::Refusal;
use crate::record::{Event, GrantKind, History, Op, Outcome, Reply, What};
use crate::verdict::VerdictKind;

/// Returns `history` without the members' records.
fn seen_by_clients(history: &History) -> History {
    let is_seen = |event: &&Event| {
        matches!(
            event.what,
            What::Invoke { .. } | What::Return { .. } | What::Fault { .. } | What::Healed
        )
    };
    History {
        header: history.header.clone(),
        events: history.events.iter().filter(is_seen).cloned().collect(),
    }
}

/// Returns the script's history without the members' records.
fn bare(script: Script) -> History {
    seen_by_clients(&script.history())
}

/// Asserts that the verdict's explanation contains all of `words`.
#[track_caller]
fn explains(history: &History, words: &[&str]) {
    let verdict = verdict_of(history);
    let text = verdict.explanation.join("\n");
    for word in words {
        assert!(text.contains(word), "`{word}` is not in:\n{text}");
    }
}

#[test]
fn a_right_history_needs_no_records() {
    let (mut script, root) = Script::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    script.done("alice", 2, Some(alice), put("/app/x", "1"));
    script.done("root", 1, Some(root), change_password("alice", "new"));
    script.done("alice", 2, Some(alice), put("/app/x", "2"));
    let index = script.index();
    script.read_at("root", 3, Some(root), get("/app/x"), index);
    passes(&bare(script));
}

#[test]
fn a_token_for_the_old_password_must_not_work() {
    let (mut script, root) = Script::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let change = script.done("root", 1, Some(root), change_password("alice", "new"));
    let write = script.forced("alice", 2, Some(alice), put("/app/x", "2"));
    let history = bare(script);
    breaks(
        &history,
        "P6",
        &[alice, change, write],
        &["no order of the calls", "invalid auth token", "[P6]"],
    );
    explains(
        &history,
        &[
            "no order explains the answers of these 3 calls; without any one of them, there is one",
            "change-password alice",
            "alice has password `new`",
            "no place for call",
        ],
    );
}

#[test]
fn a_revoked_right_must_not_be_used() {
    let (mut script, root) = Script::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let revoke = script.done("root", 1, Some(root), revoke_role("alice", "app"));
    let write = script.forced("alice", 2, Some(alice), put("/app/x", "2"));
    let verdict = verdict_of(&bare(script));
    assert_eq!(verdict.kind, VerdictKind::Violation);
    assert_eq!(verdict.property.as_deref(), Some("P2"), "{verdict:?}");
    assert!(verdict.calls.contains(&revoke), "{verdict:?}");
    assert!(verdict.calls.contains(&write), "{verdict:?}");
}

#[test]
fn a_right_that_was_given_must_be_seen() {
    let (mut script, _) = Script::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    let write = script.denied(
        "alice",
        Some(alice),
        put("/app/x", "2"),
        Refusal::PermissionDenied,
    );
    let verdict = verdict_of(&bare(script));
    assert_eq!(verdict.property.as_deref(), Some("P3"), "{verdict:?}");
    assert!(verdict.calls.contains(&write), "{verdict:?}");
}

#[test]
fn a_good_token_must_not_be_called_invalid() {
    let (mut script, _) = Script::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    script.denied(
        "alice",
        Some(alice),
        put("/app/x", "2"),
        Refusal::InvalidToken,
    );
    let verdict = verdict_of(&bare(script));
    assert_eq!(verdict.property.as_deref(), Some("P7"), "{verdict:?}");
}

#[test]
fn an_old_token_may_have_died() {
    let (mut script, _) = Script::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    script.denied(
        "alice",
        Some(alice),
        put("/app/x", "2"),
        Refusal::InvalidToken,
    );
    let mut history = bare(script);
    history.header.tokens.ttl_ms = 1;
    passes(&history);
    history.header.tokens.ttl_ms = 300_000;
    history.header.tokens.per_user_max = 1;
    assert_eq!(
        verdict_of(&history).kind,
        VerdictKind::Violation,
        "it is alone"
    );
}

#[test]
fn a_password_is_right_or_wrong_at_some_moment_of_the_login() {
    let (mut script, root) = Script::with_auth();
    let login_call = script.invoke("alice", 2, None, login("alice", "old"));
    script.done("root", 1, Some(root), change_password("alice", "new"));
    script.end(login_call, Err(Refusal::AuthFailed));
    passes(&bare(script));

    let (mut script, root) = Script::with_auth();
    script.done("root", 1, Some(root), change_password("alice", "new"));
    script.log_in("alice", 2, "alice", "old");
    let verdict = verdict_of(&bare(script));
    assert_eq!(verdict.property.as_deref(), Some("P5"), "{verdict:?}");
}

#[test]
fn a_stale_read_and_a_pair_that_nobody_wrote_are_found() {
    let mut script = Script::new();
    let first = script.done("a", 1, None, put("x", "1"));
    let before = script.index();
    let second = script.done("a", 1, None, put("x", "2"));
    let read = script.read_at("b", 2, None, get("x"), before);
    let history = bare(script);
    breaks(&history, "LIN", &[second, read], &["had ended before"]);
    assert!(first < second);

    let mut history = history;
    for event in &mut history.events {
        if let What::Return { call, outcome } = &mut event.what
            && *call == read
        {
            let mut reply = Reply {
                revision: 3,
                count: 1,
                ..Reply::default()
            };
            reply.kvs.push(crate::record::Pair {
                key: "x".into(),
                value: "3".into(),
                create_revision: 2,
                mod_revision: 3,
                version: 2,
            });
            *outcome = Outcome::Ok(Box::new(reply));
        }
    }
    breaks(&history, "LIN", &[read], &["no call can have written"]);
}

#[test]
fn a_lost_write_may_have_happened_or_not() {
    for happens in [false, true] {
        let mut script = Script::new();
        let lost = script.invoke("a", 1, None, put("x", "1"));
        if happens {
            let request = script.propose(lost);
            script.commit(request).unwrap();
        }
        script.lose(lost);
        let index = script.index();
        script.read_at("b", 2, None, get("x"), index);
        passes(&bare(script));
    }
}

/// The explanation shows the state after all calls, not only after those in the counterexample.
#[test]
fn the_state_of_an_explanation_is_true() {
    let (mut script, _) = Script::with_auth();
    let login = script.log_in("b", 1, "alice", "old");
    script.done("b", 1, Some(login), put("/app/x", "1"));
    let call = script.invoke("b", 1, Some(login), put("/app/x", "2"));
    script.end(call, Err(Refusal::PermissionDenied));
    let history = bare(script);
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
fn an_old_local_read_is_right_and_one_from_the_future_undecided() {
    let mut script = Script::new();
    script.done("a", 1, None, put("x", "1"));
    let before = script.index();
    script.done("a", 1, None, put("x", "2"));
    script.read_at("b", 2, None, local_get("x"), before);
    passes(&bare(script));

    // A member has applied every write that it acknowledged, so it serves no older state unless it restarts.
    let mut script = Script::new();
    script.done("a", 2, None, put("x", "1"));
    let before = script.index();
    script.done("a", 2, None, put("x", "2"));
    script.read_at("b", 2, None, local_get("x"), before);
    is_undecided(&bare(script), "shows no state");

    let mut script = Script::new();
    script.done("a", 1, None, put("x", "1"));
    let read = script.invoke("b", 2, None, local_get("x"));
    let pair = script.model().keys().pair("x").cloned().unwrap();
    script.end(
        read,
        Ok(Reply {
            revision: 7,
            kvs: vec![pair],
            count: 1,
            ..Reply::default()
        }),
    );
    is_undecided(&bare(script), "shows no state");
}

/// Two auth changes are concurrent. Only the reads on a lagging follower reveal which came first.
#[test]
fn local_reads_tell_the_order_of_others() {
    for (is_given_first, keys) in [(false, ["/app/x", "b"]), (true, ["b", "/app/x"])] {
        let (mut script, root) = Script::with_auth();
        let alice = script.log_in("alice", 1, "alice", "old");
        script.done("root", 1, Some(root), Op::RoleAdd { role: "b".into() });
        script.done("root", 1, Some(root), grant("b", GrantKind::Read, "b", ""));
        let taken = script.invoke("root", 1, Some(root), revoke_role("alice", "app"));
        let given = script.invoke("admin", 1, Some(root), grant_role("alice", "b"));
        let (takes, gives) = (script.propose(taken), script.propose(given));
        let (first, last) = if is_given_first {
            ((given, gives), (taken, takes))
        } else {
            ((taken, takes), (given, gives))
        };
        let first = (first.0, script.commit(first.1));
        let between = script.index();
        let last = (last.0, script.commit(last.1));
        script.end(last.0, last.1);
        script.end(first.0, first.1);
        // Between the two changes, alice has either both permissions or neither.
        for key in keys {
            script.read_at("alice", 2, Some(alice), local_get(key), between);
        }
        passes(&bare(script));
    }
}

/// The read is the only evidence that the put took effect.
#[test]
fn a_local_read_may_show_what_no_other_call_has_shown() {
    let mut script = Script::new();
    let lost = script.done("a", 1, None, put("x", "1"));
    let index = script.index();
    script.read_at("b", 2, None, local_get("x"), index);
    let mut history = bare(script);
    history
        .events
        .retain(|event| !matches!(event.what, What::Return { call, .. } if call == lost));
    passes(&history);
}

#[test]
fn a_refusal_that_nobody_knows_is_undecided() {
    let mut script = Script::new();
    let call = script.invoke("a", 1, None, put("x", "1"));
    script.push(What::Return {
        call,
        outcome: Outcome::Refused {
            code: "FailedPrecondition".into(),
            message: "etcdserver: the moon is full".into(),
        },
    });
    is_undecided(&bare(script), "the moon is full");
}

#[test]
fn a_violation_says_whether_clients_could_tell() {
    let (mut script, root) = Script::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    script.done("root", 1, Some(root), revoke_role("alice", "app"));
    script.forced("alice", 2, Some(alice), put("/app/x", "2"));
    explains(
        &script.history(),
        &["the clients' answers alone also show a mistake"],
    );

    // Clients cannot observe that the members' digests differ.
    let mut script = Script::new();
    script.done("a", 1, None, put("x", "1"));
    let mut history = script.history();
    for event in &mut history.events {
        if let What::Applied(applied) = &mut event.what
            && applied.member == 3
            && applied.index == 2
        {
            applied.digest += 1;
        }
    }
    explains(&history, &["only the members' logs show this"]);
}
