//! Tests of member agreement (P9), exactly-once application (P11) and malformed histories.

use super::script::*;
use super::{assert_passes, assert_undecided, assert_violates};
use crate::model::Refusal;
use crate::passes::gatehouse::{CallCounts, count};
use crate::record::{Event, History, HistoryEventKind, Outcome, RefreshedOrExpiredToken};

/// A way to corrupt one field of a history event. The first value is the name that the violation message uses for the
/// field. The second value is a function that corrupts the field.
type FieldCorruption = (&'static str, fn(&mut HistoryEventKind));

/// Returns the history of a three-member cluster that handles one write. Also returns the call number of the write.
fn history_with_one_write() -> (History, u64) {
    let mut script = TestHistoryBuilder::new();
    let call = script.execute("a", 1, None, put("x", "1"));
    (script.history(), call)
}

fn on_member_3(history: &mut History, change: fn(&mut HistoryEventKind)) {
    for event in &mut history.events {
        match &event.what {
            HistoryEventKind::Applied(applied) if applied.member == 3 && applied.index == 2 => {}
            HistoryEventKind::Probe { member: 3, .. } => {}
            _ => continue,
        }
        change(&mut event.what);
    }
}

#[test]
fn members_must_agree_on_every_log_entry() {
    let changes: [FieldCorruption; 4] = [
        ("decision", |what| {
            if let HistoryEventKind::Applied(applied) = what {
                applied.decision = "permission denied".into();
            }
        }),
        ("digest", |what| {
            if let HistoryEventKind::Applied(applied) = what {
                applied.digest += 1;
            }
        }),
        ("key-value revision", |what| {
            if let HistoryEventKind::Applied(applied) = what {
                applied.kv_revision += 1;
            }
        }),
        ("auth flag", |what| {
            if let HistoryEventKind::Applied(applied) = what {
                applied.auth_enabled = true;
            }
        }),
    ];
    for (what, change) in changes {
        let (mut history, call) = history_with_one_write();
        on_member_3(&mut history, change);
        assert_violates(
            &history,
            "P9",
            &[call],
            &["n1 and n3 differ at index 2", what],
        );
    }
}

#[test]
fn verdict_names_the_tokens_if_members_disagree_about_a_token_log_entry() {
    let (mut script, root) = TestHistoryBuilder::with_auth();
    let login = script.model().token(root).unwrap().index;
    let refresh = script.refresh(&[root]);
    let expiry = script.expire(root, 1);
    let history = script.history();
    let on_member_3 = |index: u64, change: fn(&mut Box<[RefreshedOrExpiredToken]>)| {
        let mut history = history.clone();
        for event in &mut history.events {
            if let HistoryEventKind::Applied(applied) = &mut event.what
                && applied.member == 3
                && applied.index == index
            {
                change(&mut applied.tokens);
            }
        }
        history
    };
    let none = on_member_3(refresh, |tokens| *tokens = Box::default());
    let words = format!("n1 and n3 differ at index {refresh}: tokens `{login}` and `none`");
    assert_violates(&none, "P9", &[], &[&words]);
    let more = on_member_3(expiry, |tokens| tokens[0].refresh_count = 2);
    let words = format!("tokens `{login} with 1 refresh` and `{login} with 2 refreshes`");
    assert_violates(&more, "P9", &[], &[&words]);
}

#[test]
fn members_must_have_equal_state_hashes_at_the_end_of_a_run() {
    let changes: [FieldCorruption; 3] = [
        ("keys and values", |what| {
            if let HistoryEventKind::Probe { kv_hash, .. } = what {
                *kv_hash += 1;
            }
        }),
        ("users, roles and tokens", |what| {
            if let HistoryEventKind::Probe { auth_hash, .. } = what {
                *auth_hash += 1;
            }
        }),
        ("applied entries", |what| {
            if let HistoryEventKind::Probe { digest, .. } = what {
                *digest += 1;
            }
        }),
    ];
    for (what, change) in changes {
        let (mut history, _) = history_with_one_write();
        on_member_3(&mut history, change);
        assert_violates(
            &history,
            "P9",
            &[],
            &["n1 and n3 are both at index 2", what],
        );
    }
}

#[test]
fn wrong_auth_revision_is_a_violation_even_if_all_members_agree() {
    let (mut history, call) = history_with_one_write();
    for event in &mut history.events {
        if let HistoryEventKind::Applied(applied) = &mut event.what
            && applied.index == 2
        {
            applied.auth_revision = 2;
        }
    }
    assert_violates(
        &history,
        "P1",
        &[call],
        &["auth revision was 2 and should have been 1"],
    );
}

#[test]
fn request_must_take_effect_at_most_once() {
    let mut script = TestHistoryBuilder::new();
    let call = script.invoke("a", 1, None, put("x", "1"));
    let request = script.propose(call);
    let answer = script.commit(request);
    script.respond(call, answer);
    let _ = script.commit(request);
    assert_violates(
        &script.history(),
        "P11",
        &[call],
        &["took effect twice, at index 2 and again at index 3"],
    );

    // The rule also holds if the call is proposed under two request ids.
    let mut script = TestHistoryBuilder::new();
    let call = script.invoke("a", 1, None, put("x", "1"));
    let requests = [script.propose(call), script.propose(call)];
    let answers = requests.map(|request| script.commit(request));
    script.respond(call, answers[0].clone());
    assert_violates(&script.history(), "P11", &[call], &["took effect twice"]);
}

#[test]
fn running_member_must_apply_each_log_entry_exactly_once() {
    let (mut history, _) = history_with_one_write();
    history.events.retain(|event| {
        !matches!(&event.what, HistoryEventKind::Applied(applied) if applied.member == 2 && applied.index == 1)
    });
    assert_violates(
        &history,
        "P11",
        &[],
        &["n2 skipped entries between index 0 and index 2"],
    );

    let mut script = TestHistoryBuilder::new();
    script.execute("a", 1, None, put("x", "1"));
    script.restart(2, 1);
    assert_passes(&script.history());

    let (mut history, _) = history_with_one_write();
    let again = history
        .events
        .iter()
        .position(|event| matches!(&event.what, HistoryEventKind::Applied(applied) if applied.member == 2))
        .unwrap();
    let copy = history.events[again].clone();
    history.events.insert(again, copy);
    assert_violates(&history, "P11", &[], &["n2 applied index 1 again"]);
}

#[test]
fn entry_reapplied_after_a_restart_must_have_the_same_result() {
    let mut script = TestHistoryBuilder::new();
    let call = script.execute("a", 1, None, put("x", "1"));
    script.restart(2, 1);
    let mut history = script.history();
    let last = history
        .events
        .iter_mut()
        .rev()
        .find_map(|event| match &mut event.what {
            HistoryEventKind::Applied(applied) => Some(applied),
            _ => None,
        });
    last.unwrap().digest += 1;
    assert_violates(&history, "P9", &[call], &["n1 and n2 differ"]);
}

#[test]
fn history_with_a_gap_in_the_log_is_not_accepted() {
    let mut script = TestHistoryBuilder::new();
    for value in ["1", "2", "3"] {
        script.execute("a", 1, None, put("x", value));
    }
    let mut history = script.history();
    history.events.retain(|event| match &event.what {
        HistoryEventKind::Applied(applied) => applied.index != 3,
        HistoryEventKind::Started { .. } => false,
        _ => true,
    });
    let verdict = super::verdict_of(&history);
    assert_ne!(verdict.kind, crate::verdict::VerdictKind::Ok, "{verdict:?}");
}

#[test]
fn log_entry_without_a_matching_proposal_gives_an_undecided_verdict() {
    let (mut history, _) = history_with_one_write();
    history
        .events
        .retain(|event| !matches!(event.what, HistoryEventKind::Proposed { .. }));
    assert_undecided(&history, "belongs to no call that was proposed");
}

#[test]
fn inconsistent_event_sequence_gives_an_undecided_verdict() {
    let at = |what| Event { at_us: 0, what };
    let invoke = |call: u64| HistoryEventKind::Invoke {
        call,
        client: "a".into(),
        member: 1,
        token: None,
        op: Box::new(get("x")),
    };
    let end = |call| HistoryEventKind::Return {
        call,
        outcome: refused(Refusal::UserEmpty),
    };
    let proposed = |call| HistoryEventKind::Proposed {
        member: 1,
        call,
        request_id: 9,
    };
    let rows = [
        (vec![], "contains no client call"),
        (vec![end(1)], "event 0: call 1 ends before it was sent"),
        (
            vec![invoke(1), invoke(1)],
            "event 1: call 1 is sent a second time",
        ),
        (
            vec![invoke(1), invoke(2)],
            "client a sends call 2 while its call 1 is still pending",
        ),
        (
            vec![invoke(1), end(1), end(1)],
            "event 2: call 1 ends a second time",
        ),
        (
            vec![proposed(1)],
            "event 0: call 1 is proposed before it was sent",
        ),
        (
            vec![invoke(1), end(1), invoke(2), proposed(1), proposed(2)],
            "request id 9 is used by both call 1 and call 2",
        ),
    ];
    for (whats, expected) in rows {
        let events = whats.into_iter().map(at).collect();
        let header = crate::record::Header::default();
        assert_undecided(&History { header, events }, expected);
    }
    let (mut history, _) = history_with_one_write();
    history.events[5].at_us = 1;
    assert_undecided(&history, "event 5: time goes back");
}

#[test]
fn contradictory_event_from_a_member_gives_an_undecided_verdict() {
    let (mut history, _) = history_with_one_write();
    for event in &mut history.events {
        if let HistoryEventKind::Proposed { member, .. } = &mut event.what {
            *member = 2;
        }
    }
    assert_undecided(&history, "n2 reports handling call 1, which was sent to n1");
    let (mut history, _) = history_with_one_write();
    for event in &mut history.events {
        if let HistoryEventKind::Applied(applied) = &mut event.what
            && applied.index == 2
        {
            applied.tokens = vec![crate::record::RefreshedOrExpiredToken {
                login_index: 1,
                refresh_count: 0,
            }]
            .into();
        }
    }
    assert_undecided(
        &history,
        "log entry 2 refers to a token issued at log index 1, but no login was applied at that index",
    );
}

/// Returns a history whose only call is a put of `key` that fails.
fn refused_put(key: &str, code: &str, message: &str) -> History {
    let mut script = TestHistoryBuilder::new();
    let call = script.invoke("a", 1, None, put(key, "1"));
    let (code, message) = (code.into(), message.into());
    let outcome = Outcome::Refused { code, message };
    script.push(HistoryEventKind::Return { call, outcome });
    script.history()
}

#[test]
fn error_response_gives_an_undecided_verdict_only_if_the_error_is_unrecognised() {
    assert_undecided(
        &refused_put("x", "Internal", "etcdserver: oops"),
        "refused with `etcdserver: oops`",
    );
    assert_passes(&refused_put("x", "Unavailable", "etcdserver: no leader"));
}

#[test]
fn valid_request_must_not_be_rejected_as_malformed() {
    let refused = |key| refused_put(key, "InvalidArgument", "etcdserver: key is not provided");
    assert_passes(&refused(""));
    assert_violates(&refused("x"), "P28", &[1], &["does not have that defect"]);
}

#[test]
fn calls_are_counted_by_outcome() {
    let (mut script, _) = TestHistoryBuilder::with_auth();
    let alice = script.log_in("alice", 2, "alice", "old");
    script.execute("alice", 2, Some(alice), put("/app/x", "1"));
    script.execute("alice", 2, Some(alice), put("/other", "1"));
    script.execute("alice", 2, None, put("/app/x", "1"));
    let wrong = script.invoke("eve", 1, None, login("alice", "guess"));
    script.respond(wrong, Err(Refusal::AuthFailed));
    let lost = script.invoke("alice", 2, Some(alice), put("/app/x", "2"));
    script.time_out(lost);
    script.invoke("alice", 2, Some(alice), put("/app/x", "3"));
    let expected = CallCounts {
        calls: 15,
        logins_ok: 2,
        logins_refused: 1,
        allowed: 8,
        denied: 2,
        refused_otherwise: 0,
        unknown: 2,
    };
    assert_eq!(count(&script.history()), expected);
}
