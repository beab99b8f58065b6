//! Tests of simple tokens: their expiry (P7, P17), the log entries that refresh them (P7), and their eviction by later
//! logins.

use super::script::*;
use super::{assert_passes, assert_undecided, assert_violates};
use crate::model::Refusal;
use crate::record::{HistoryEventKind, Op, Reply, SimpleTokenSettings};

/// Token TTL in these tests, in milliseconds.
const TTL_MS: u64 = 60_000;

fn rules() -> SimpleTokenSettings {
    SimpleTokenSettings {
        ttl_ms: TTL_MS,
        ..SimpleTokenSettings::default()
    }
}

/// Builds a cluster that has a leader and auth enabled. Returns the history builder and the call numbers of root's and
/// alice's logins.
fn logged_in(rules: SimpleTokenSettings) -> (TestHistoryBuilder, u64, u64) {
    let (mut script, root) = TestHistoryBuilder::with_auth_and_rules(rules);
    script.push(HistoryEventKind::Role {
        member: 1,
        term: 1,
        leader: true,
    });
    let alice = script.log_in("alice", 1, "alice", "old");
    (script, root, alice)
}

#[test]
fn expired_token_is_invalid_for_reads_and_writes() {
    let (mut script, _, alice) = logged_in(rules());
    script.wait_ms(TTL_MS * 5 / 4);
    let expired = script.expire(alice, 0);
    let mut correct = script;
    correct.execute("alice", 2, Some(alice), put("/app/x", "1"));
    let read = correct.invoke("alice", 2, Some(alice), get("/app/x"));
    correct.respond(read, Err(Refusal::InvalidToken));
    assert_passes(&correct.history());

    let (mut script, _, alice) = logged_in(rules());
    script.wait_ms(TTL_MS * 5 / 4);
    assert_eq!(script.expire(alice, 0), expired);
    let call = script.force_allow("alice", 2, Some(alice), put("/app/x", "1"));
    let words = [&format!("had expired at index {expired}"), "unused since"];
    assert_violates(
        &script.history(),
        "P6",
        &[call, alice],
        &words.map(|w| w as &str),
    );
}

#[test]
fn token_expiry_proposed_before_the_last_refresh_has_no_effect() {
    let (mut script, _, alice) = logged_in(rules());
    script.wait_ms(TTL_MS);
    script.refresh(&[alice]);
    script.expire(alice, 0);
    script.execute("alice", 2, Some(alice), put("/app/x", "1"));
    let op = put("/app/x", "2");
    let mut wrong = script;
    let call = wrong.force_deny("alice", Some(alice), op, Refusal::InvalidToken);
    assert_violates(&wrong.history(), "P7", &[call, alice], &["was valid"]);
}

#[test]
fn token_must_not_expire_early() {
    let early = |after_ms, drift_ppm| {
        let (mut script, _, alice) = logged_in(SimpleTokenSettings {
            drift_ppm,
            ..rules()
        });
        script.wait_ms(30_000);
        script.refresh(&[alice]);
        script.wait_ms(after_ms);
        script.expire(alice, 1);
        (script.history(), alice)
    };
    assert_passes(&early(75_000, 0).0);
    let (history, alice) = early(74_900, 0);
    let words = ["expired too early", "expected at least 75000 ms"];
    assert_violates(&history, "P7", &[alice], &words);
    // A fast clock reaches the deadline sooner.
    assert_passes(&early(74_000, 100_000).0);
    let (history, alice) = early(60_000, 100_000);
    assert_violates(&history, "P7", &[alice], &["expired too early"]);
}

#[test]
fn unused_token_must_expire_after_the_idle_limit() {
    let idle = |between: &dyn Fn(&mut TestHistoryBuilder), drift_ppm| {
        let (mut script, _, alice) = logged_in(SimpleTokenSettings {
            drift_ppm,
            ..rules()
        });
        script.wait_ms(60_000);
        between(&mut script);
        script.wait_ms(33_000);
        let call = script.execute("alice", 2, Some(alice), put("/app/x", "1"));
        (script.history(), [call, alice])
    };
    let fault = |what: &str| HistoryEventKind::Fault { what: what.into() };
    let (history, calls) = idle(&|_| {}, 0);
    let words = ["should have expired", "the idle limit is 90000 ms"];
    assert_violates(&history, "P17", &calls, &words);
    // A slow clock reaches the deadline later.
    assert_passes(&idle(&|_| {}, 50_000).0);
    // A fault, a restart or a leader change resets the timer.
    assert_passes(&idle(&|script| script.push(fault("kill n2")), 0).0);
    let restart = |script: &mut TestHistoryBuilder| script.restart(2, script.index());
    assert_passes(&idle(&restart, 0).0);
    let leads = |script: &mut TestHistoryBuilder| {
        script.push(HistoryEventKind::Role {
            member: 2,
            term: 2,
            leader: true,
        });
    };
    assert_passes(&idle(&leads, 0).0);
}

#[test]
fn token_stays_valid_while_it_is_refreshed_or_used() {
    for refreshes in [false, true] {
        let (mut script, _, alice) = logged_in(rules());
        script.wait_ms(60_000);
        if refreshes {
            script.refresh(&[alice]);
        } else {
            let call = script.invoke("alice", 2, Some(alice), put("/app/x", "1"));
            script.wait_ms(1000);
            script.time_out(call);
        }
        script.wait_ms(33_000);
        script.execute("alice", 2, Some(alice), put("/app/x", "1"));
        assert_passes(&script.history());
    }
}

#[test]
fn token_must_be_refreshed_soon_after_each_use() {
    let used = |before_ms, after: &dyn Fn(&mut TestHistoryBuilder, u64)| {
        let (mut script, root, alice) = logged_in(rules());
        script.wait_ms(before_ms);
        let call = script.execute("alice", 2, Some(alice), put("/app/x", "1"));
        after(&mut script, alice);
        script.wait_ms(18_000);
        script.execute("root", 1, Some(root), Op::AuthStatus {});
        (script.history(), [call, alice])
    };
    let (history, calls) = used(20_000, &|_, _| {});
    let words = ["no refresh was in the log"];
    assert_violates(&history, "P7", &calls, &words);
    // The login itself counts as a refresh.
    assert_passes(&used(16_000, &|_, _| {}).0);
    let refresh = |script: &mut TestHistoryBuilder, alice: u64| {
        script.wait_ms(16_000);
        script.refresh(&[alice]);
    };
    assert_passes(&used(20_000, &refresh).0);
    let cut = |script: &mut TestHistoryBuilder, _| {
        let what = "cut n1 <-> n2+n3".into();
        script.push(HistoryEventKind::Fault { what });
    };
    assert_passes(&used(20_000, &cut).0);
    let end = |script: &mut TestHistoryBuilder, _| {
        script.execute("alice", 1, None, Op::AuthStatus {});
        let root = script.log_in("root", 1, "root", "r");
        script.execute("root", 1, Some(root), change_password("alice", "new"));
    };
    assert_passes(&used(20_000, &end).0);
}

#[test]
fn login_over_the_per_user_token_limit_evicts_the_least_recently_refreshed_token() {
    let rules = SimpleTokenSettings {
        per_user_max: 2,
        ..rules()
    };
    let three = || {
        let (mut script, _, first) = logged_in(rules);
        let second = script.log_in("alice", 2, "alice", "old");
        script.refresh(&[first]);
        let third = script.log_in("alice", 3, "alice", "old");
        (script, first, second, third)
    };
    let (mut script, first, second, third) = three();
    for token in [first, second, third] {
        script.execute("alice", 2, Some(token), put("/app/x", "1"));
    }
    assert!(!script.model().is_token_valid(second));
    assert_passes(&script.history());

    let (mut script, _, second, third) = three();
    let call = script.force_allow("alice", 2, Some(second), put("/app/x", "1"));
    let words = ["because of the limit on tokens"];
    assert_violates(&script.history(), "P6", &[call, second, third], &words);

    let (mut script, first, ..) = three();
    let op = put("/app/x", "1");
    let call = script.force_deny("alice", Some(first), op, Refusal::InvalidToken);
    assert_violates(&script.history(), "P7", &[call, first], &["was valid"]);
}

#[test]
fn too_many_tokens_error_is_returned_exactly_when_the_limit_is_reached() {
    let full = |total_max, answer: Result<Reply, Refusal>| {
        let (mut script, _, _) = logged_in(SimpleTokenSettings {
            total_max,
            ..rules()
        });
        let call = script.invoke("alice", 1, None, login("alice", "old"));
        let request = script.propose(call);
        let _ = script.commit_as(request, 0, answer);
        script.time_out(call);
        (script.history(), call)
    };
    assert_passes(&full(2, Err(Refusal::TooManyTokens)).0);
    assert_passes(&full(3, Ok(Reply::default())).0);
    let (history, call) = full(2, Ok(Reply::default()));
    assert_violates(
        &history,
        "P1",
        &[call],
        &["the limit of 2 tokens was reached"],
    );
    let (history, call) = full(3, Err(Refusal::TooManyTokens));
    assert_violates(&history, "P1", &[call], &["the limit was not reached"]);
}

#[test]
fn verdict_names_the_lagging_member_that_rejected_a_new_token() {
    let (mut script, _, _) = logged_in(rules());
    script.lagging.insert(3);
    let seen = script.applied(3);
    let alice = script.log_in("alice", 1, "alice", "old");
    let issued = script.model().token(alice).unwrap().index;
    let call = script.invoke("alice", 3, Some(alice), get("/app/x"));
    script.respond(call, Err(Refusal::InvalidToken));
    let words =
        format!("n3 served the state at index {seen}, and the token was issued at index {issued}");
    assert_violates(&script.history(), "P7", &[call, alice], &[&words]);
}

#[test]
fn unknown_result_of_a_token_refresh_gives_an_undecided_verdict() {
    let (mut script, _, alice) = logged_in(rules());
    script.refresh(&[alice]);
    let mut history = script.history();
    for event in &mut history.events {
        if let HistoryEventKind::Applied(applied) = &mut event.what
            && applied.kind == "token-refresh"
        {
            applied.decision = "no".into();
        }
    }
    assert_undecided(&history, "the `token-refresh` entry");
}

#[test]
fn token_must_not_expire_within_one_ttl_of_a_use() {
    let used = |before_expiry_ms| {
        let (mut script, _, alice) = logged_in(rules());
        script.wait_ms(TTL_MS * 5 / 4 - before_expiry_ms);
        let call = script.execute("alice", 2, Some(alice), put("/app/x", "1"));
        script.wait_ms(before_expiry_ms);
        script.expire(alice, 0);
        (script.history(), [call, alice])
    };
    let (history, calls) = used(10_000);
    assert_violates(&history, "P7", &calls, &["expired while in use"]);
    // The expiry may precede the report of a last-moment use in the log.
    assert_passes(&used(1_000).0);
}

#[test]
fn new_leader_does_not_restart_the_lifetime_of_tokens() {
    let expired = |idle_ms| {
        let (mut script, _) = TestHistoryBuilder::with_auth_and_rules(rules());
        let alice = script.log_in("alice", 1, "alice", "old");
        script.wait_ms(idle_ms);
        script.push(HistoryEventKind::Role {
            member: 1,
            term: 1,
            leader: true,
        });
        script.wait_ms(TTL_MS / 2);
        script.expire(alice, 0);
        (script.history(), alice)
    };
    assert_passes(&expired(TTL_MS).0);
    let (history, alice) = expired(TTL_MS / 4);
    assert_violates(&history, "P7", &[alice], &[]);
}

#[test]
fn use_during_a_fault_must_be_reported_afterwards_unless_the_member_restarts() {
    let used = |after: &dyn Fn(&mut TestHistoryBuilder, u64)| {
        let fault = |what: &str| HistoryEventKind::Fault { what: what.into() };
        let (mut script, root, alice) = logged_in(rules());
        script.wait_ms(20_000);
        let call = script.execute("alice", 2, Some(alice), put("/app/x", "1"));
        script.push(fault("isolate n2"));
        script.wait_ms(20_000);
        script.push(fault("rejoin n2"));
        after(&mut script, alice);
        script.wait_ms(20_000);
        script.execute("root", 1, Some(root), Op::AuthStatus {});
        (script.history(), [call, alice])
    };
    let (history, calls) = used(&|_, _| {});
    assert_violates(&history, "P7", &calls, &["no refresh was in the log"]);
    let refresh = |script: &mut TestHistoryBuilder, alice: u64| {
        script.refresh(&[alice]);
    };
    assert_passes(&used(&refresh).0);
    assert_passes(&used(&|script, _| script.restart(2, script.index())).0);
}

#[test]
fn each_member_may_refresh_a_token_once_in_a_quarter_of_its_ttl() {
    let refreshed_twice = |members: [u64; 2], gap_ms| {
        let (mut script, _, alice) = logged_in(rules());
        script.wait_ms(20_000);
        for member in members {
            script.execute("alice", member, Some(alice), put("/app/x", "1"));
            script.refresh(&[alice]);
            script.wait_ms(gap_ms);
        }
        (script.history(), alice)
    };
    assert_passes(&refreshed_twice([2, 2], 15_000).0);
    assert_passes(&refreshed_twice([2, 3], 1_000).0);
    let (history, alice) = refreshed_twice([2, 2], 1_000);
    assert_violates(&history, "P17", &[alice], &["was refreshed 2 times"]);
}

#[test]
fn token_refresh_must_name_a_token_except_once_for_each_member() {
    let with_empty_refreshes = |count| {
        let (mut script, ..) = logged_in(rules());
        for _ in 0..count {
            script.refresh(&[]);
        }
        script.history()
    };
    let members = with_empty_refreshes(0).header.members;
    assert_passes(&with_empty_refreshes(members));
    assert_violates(
        &with_empty_refreshes(members + 1),
        "P17",
        &[],
        &["names no token"],
    );
}

#[test]
fn forged_token_must_be_rejected_without_delay() {
    let forged = || {
        let (mut script, ..) = logged_in(rules());
        script.wait_ms(5_000);
        let rejected = script.invoke("alice", 1, None, login("alice", "wrong"));
        script.respond(rejected, Err(Refusal::AuthFailed));
        let call = script.invoke("alice", 2, Some(rejected), get("/app/x"));
        (script, [call, rejected])
    };
    let (mut script, [call, _]) = forged();
    script.respond(call, Err(Refusal::InvalidToken));
    assert_passes(&script.history());

    let (mut script, calls) = forged();
    script.wait_ms(3_000);
    script.time_out(calls[0]);
    assert_violates(&script.history(), "P17", &calls, &["got no response"]);
}
