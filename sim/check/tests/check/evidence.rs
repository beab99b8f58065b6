//! Tests that a history passes only if calls show that access ended, and that the violation of a bound names the delay.

use crate::logs::check;
use crate::{Level, report, thorough};
use fastrand::Rng;
use gatehouse_judge::verdict::VerdictKind;
use std::time::Duration;

pub(crate) const SETUP: &str =
    "ask user a allowed false node east; grant user a; ask user a node east";
pub(crate) const ALLOWED: &str = "ask user a node east";
pub(crate) const DENIED: &str = "ask user a node east allowed false";
const OK: &str = ": ok";
const ON_EAST: &str = "access ended on east";

/// Returns a history in which a call begins every second. Each call has its function, and pairs of a name and a value.
pub(crate) fn history(calls: &str) -> String {
    String::from_iter((1..).zip(calls.split("; ")).map(|(second, call)| {
        let target = match call.split(' ').next() {
            Some("ask" | "grant" | "revoke") => " action read resource k",
            _ => "",
        };
        format!("{{:f {call}{target} start {second}.001 end {second}.002}}\n")
    }))
}

/// Checks each history after `SETUP` with both kinds of bound.
fn assert_results(cases: &[(String, &str)]) {
    for (calls, expected) in cases {
        let text = history(&format!("{SETUP}; {calls}"));
        let code = if *expected == OK { 0 } else { 5 };
        for flag in ["--max-staleness=3s", "--allow-stale=3s"] {
            check(
                &[("h", text.as_bytes())],
                &format!("check {flag} h"),
                code,
                expected,
            );
        }
    }
}

#[test]
fn bound_needs_a_denial_at_each_node_that_allowed_the_access() {
    let on_west = "missing on west: a later denial of";
    assert_results(&[
        (format!("revoke user a; {ALLOWED}; {DENIED}"), OK),
        (ALLOWED.to_owned(), "no allowed access was taken away"),
        (
            format!("revoke user a error timeout; {DENIED}"),
            "always failed or timed out",
        ),
        (
            "revoke user a".to_owned(),
            "after a client: revoke read on k from a (line 4)",
        ),
        (format!("revoke user a; {ALLOWED}"), ON_EAST),
        (format!("revoke user a; {DENIED}; {ALLOWED}"), ON_EAST),
        (
            format!("revoke user a; {ALLOWED}; grant user a; {ALLOWED}"),
            ON_EAST,
        ),
        (
            format!("revoke user a; {DENIED}; grant user a; {ALLOWED}; revoke user a"),
            OK,
        ),
        (
            format!(
                "ask user a node west; revoke user a; {DENIED}; ask user a node west error timeout"
            ),
            on_west,
        ),
        // A denial tests nothing before the node has allowed the access, nor for another user.
        (
            format!(
                "revoke user a; {DENIED}; ask user a node west allowed false; grant user a; ask user a node west; revoke user a"
            ),
            on_west,
        ),
        (
            "grant user b; revoke user a; revoke user b; ask user b node east allowed false"
                .to_owned(),
            ON_EAST,
        ),
        (
            format!("grant user b; ask user b node west; revoke user a; {DENIED}"),
            OK,
        ),
    ]);
}

#[test]
fn logout_or_expiry_tests_a_bound_but_not_for_access_that_another_change_ended() {
    let (token, rejected) = (
        "ask token t node east",
        "ask token t node east error invalid-token",
    );
    assert_results(&[
        (
            format!("login user a token t; {token}; logout token t; {rejected}"),
            OK,
        ),
        (
            format!("login user a token t ttl 1.5; {token}; {rejected}"),
            OK,
        ),
        (
            format!(
                "login user a token t ttl 3.5; {token}; revoke user a; {token}; {token} allowed false"
            ),
            OK,
        ),
        (
            format!("login user a token t ttl 0.5; {token}; revoke user a; {DENIED}"),
            OK,
        ),
        (
            format!(
                "login user a token t; {token}; logout token t; revoke user a; {ALLOWED}; {rejected}"
            ),
            ON_EAST,
        ),
        (
            format!("login user a token t; logout token t; {token}; revoke user a; {DENIED}"),
            ON_EAST,
        ),
        (
            format!("login user a token t; {token}; logout token t; {rejected}; revoke user a"),
            ON_EAST,
        ),
        (
            format!("login user a token t ttl 1.5; {token}; {rejected}; revoke user a"),
            ON_EAST,
        ),
    ]);
}

#[test]
fn bound_on_logins_needs_the_denial_of_a_replaced_password() {
    let setup = "set-password user a password p; login user a password p; login user a password x allowed false; set-password user a password q";
    for (last, code, expected) in [
        (
            "login user a password q",
            5,
            "a later denial of a client: log in as a with password p",
        ),
        ("login user a password p allowed false", 0, ": ok"),
        (
            "login user a password q; login user a password p",
            1,
            "at least 1.9 s",
        ),
    ] {
        let text = history(&format!("{setup}; {last}"));
        check(
            &[("h", text.as_bytes())],
            "check --max-staleness=1s h",
            code,
            expected,
        );
    }
}

#[test]
fn denial_must_follow_within_twice_the_bound() {
    let pause = "grant user b; ".repeat(6);
    let tested = format!("revoke user a; {DENIED}; grant user a; revoke user a");
    assert_results(&[
        (
            format!("revoke user a; {pause}{DENIED}"),
            "on east within 6 s",
        ),
        (format!("{tested}; {pause}{DENIED}"), OK),
        (format!("{tested}; {ALLOWED}; {pause}{DENIED}"), ON_EAST),
        (format!("{tested}; {ALLOWED}; {pause}grant user c"), ON_EAST),
        (
            format!("{tested}; {ALLOWED}; grant user a; {pause}{ALLOWED}"),
            OK,
        ),
    ]);
}

#[test]
fn denial_is_timely_only_if_it_is_for_all_true_times() {
    for (revoked, denied, bound, code, expected) in [
        ("21", "22", "1s", 0, OK),
        ("21", "23", "1s", 5, "within 2 s"),
        ("21.001", "21.201", "10ms", 0, OK),
        ("21.001", "21.301", "10ms", 5, "within 0.25 s"),
    ] {
        let fraction = &revoked[2..];
        let calls = [("grant", "11", ""), ("read", "13", "true")].map(|(f, at, allowed)| {
            format!("{f},a,read,k,{at}{fraction},{at}{fraction},{allowed}\n")
        });
        let text = format!(
            "f,user,action,resource,start,end,allowed\n{}revoke,a,read,k,{revoked},{revoked},\nread,a,read,k,{denied},{denied},false",
            calls.concat()
        );
        let arguments = format!("check --time-unit s --max-staleness={bound} h");
        check(&[("h", text.as_bytes())], &arguments, code, expected);
    }
}

#[test]
fn rejected_token_is_no_evidence_for_a_deleted_user() {
    let calls = "login user a token t; ask token t node east; logout token t; ask token t node east error invalid-token; grant everyone true; ask user b node east; delete-user user b";
    assert_results(&[
        (calls.to_owned(), ON_EAST),
        (format!("{calls}; ask user b node east allowed false"), OK),
    ]);
}

#[test]
fn revocation_of_an_unused_access_is_undecided_without_a_bound_too() {
    let text = history(&format!("{SETUP}; grant user b; revoke user b"));
    check(
        &[("h", text.as_bytes())],
        "check h",
        5,
        "no allowed access was taken away",
    );
}

/// Builds passing histories in which each node and each kind of loss has one witness, and removes one part at a time.
#[test]
fn history_does_not_pass_without_a_part_that_was_its_only_evidence() {
    let revocations = [
        ["grant user a", "revoke user a"],
        ["give-role user a role r", "take-role user a role r"],
        ["give-role user a role r", "delete-role role r"],
        ["grant user a", "grant user a deny true"],
        ["grant user a", "delete-user user a"],
    ];
    let invalidations = [
        ["login user c token t", "logout token t"],
        ["login user c token t", "set-password user c password p"],
    ];
    for seed in 0..thorough(100, 5_000) {
        let rng = &mut Rng::with_seed(seed);
        let mut rounds = vec![(rng.choice(revocations).unwrap(), "user a")];
        rounds.extend(
            rng.bool()
                .then(|| (rng.choice(invalidations).unwrap(), "token t")),
        );
        rng.shuffle(&mut rounds);
        let mut calls = Vec::from(
            [
                "grant role r",
                "grant user c",
                "ask user c",
                "ask user x allowed false",
            ]
            .map(String::from),
        );
        let mut parts = Vec::new();
        for ([give, take], caller) in rounds {
            let asks =
                Vec::from_iter((0..rng.u8(1..4)).map(|node| format!("ask {caller} node n{node}")));
            calls.push(give.to_owned());
            calls.extend(asks.clone());
            parts.extend(calls.len()..=calls.len() + asks.len());
            calls.push(take.to_owned());
            calls.extend(asks.iter().map(|it| format!("{it} allowed false")));
        }
        let bound = Duration::from_secs(2);
        let level = rng
            .choice([
                Level::Linearizable,
                Level::Stale(Duration::MAX),
                Level::Stale(bound),
                Level::Cached(bound),
            ])
            .unwrap();
        let passes = |calls: &[String]| {
            let text = history(&calls.join("; ")).replace(".00", "00000000");
            report(&text, level).verdict.kind == VerdictKind::Ok
        };
        assert!(passes(&calls), "seed {seed}: {calls:?}");
        for part in parts {
            let call = calls[part].trim_end_matches(" allowed false");
            let mut substitutes = vec![format!("{call} type fail error refused")];
            if call.starts_with("ask") {
                substitutes.extend([format!("{call} error timeout"), "grant user b".to_owned()]);
            }
            for substitute in substitutes {
                let mut changed = calls.clone();
                changed[part] = substitute;
                assert!(!passes(&changed), "seed {seed}, {level:?}: {changed:?}");
            }
        }
    }
}

#[test]
fn violation_names_the_bound_and_the_whole_delay() {
    let text = history(&format!(
        "{SETUP}; revoke user a{}",
        "; ask user a".repeat(4)
    ));
    for (flags, expected) in [
        (
            "--max-staleness=1s",
            "    delay:    at least 3.9 s\n    bound:    1s\n",
        ),
        (
            "--allow-stale=1500ms --format json",
            r#""bound_s":1.5,"delay_s":3.998"#,
        ),
        ("--format json", r#""bound_s":null,"delay_s":3.998"#),
    ] {
        check(
            &[("h", text.as_bytes())],
            &format!("check {flags} h"),
            1,
            expected,
        );
    }
}

#[test]
fn passed_bound_warns_of_revocations_that_no_denial_followed_soon() {
    let again = format!("{DENIED}; grant user a; {ALLOWED}; revoke user a");
    let gap = "did not test the bound, because no denial followed within 4 s: 1; the first on east";
    for (calls, expected) in [
        (DENIED.to_owned(), "in steps of 1ms\nrevocations"),
        (
            format!("{again}; {}{DENIED}", "grant user b; ".repeat(4)),
            gap,
        ),
        (format!("{again}; {ALLOWED}"), gap),
        (
            format!("{again}; {ALLOWED} error timeout"),
            "timed out: 1; the first on east is a client: revoke read on k from a (line 8)",
        ),
        (
            format!(
                "ask user b node west allowed false; {DENIED}; ask user a node west error timeout"
            ),
            "timed out: 1; the first on west",
        ),
    ] {
        let text = history(&format!("{SETUP}; revoke user a; {calls}"));
        check(
            &[("h", text.as_bytes())],
            "check --max-staleness=2s h",
            0,
            expected,
        );
    }
}

#[test]
fn grant_that_timed_out_may_take_effect_once_and_has_no_delay() {
    let calls = format!("grant user a error timeout; {SETUP}; revoke user a; {DENIED}; {DENIED}");
    for (last, code, expected) in [
        (ALLOWED.to_owned(), 5, "a change that timed out may hide"),
        (DENIED.to_owned(), 5, "ended on east within 0.25 s"),
        (format!("{ALLOWED}; {DENIED}"), 1, "(line 9)\n    bound:"),
    ] {
        let text = history(&format!("{calls}; {last}"));
        check(
            &[("h", text.as_bytes())],
            "check --max-staleness=100ms h",
            code,
            expected,
        );
    }
}

#[test]
fn token_that_may_have_expired_is_no_access_that_came_back() {
    let logins = "login user a token t; login user a token u; login user a token v; grant user a; ask token t; revoke user a";
    for (calls, has_come_back) in [
        ("ask token t allowed false; ask token u", false),
        ("ask token t allowed false; ask token t; ask token u", true),
        ("ask token v allowed false; ask token u", true),
    ] {
        let text = history(&format!("{logins}; {calls}"));
        let delays = report(&text.replace('.', ""), Level::Linearizable)
            .delays
            .unwrap();
        let found = delays.changes.iter().any(|it| it.came_back.is_some());
        assert_eq!(found, has_come_back, "{calls}");
    }
}
