//! Tests of the properties and the calls that verdicts name.

use crate::{Level, report, sequential, thorough, verdict};
use gatehouse_judge::verdict::VerdictKind;
use std::time::Duration;

const GRANT: &str = "grant {:user a :action read :prefix k}";
const REVOKE: &str = "revoke {:user a :action read :prefix k}";
const READ: &str = "read {:user a :resource k1}";
const DENIED: &str = "read {:user a :resource k1} :denied";
const PASSWORD: &str = "set-password {:user a :password p1}";
const CHANGE: &str = "set-password {:user a :password p2}";
const LOGIN: &str = "login {:user a :password p1 :token t}";
const USE: &str = "read {:token t :resource k1}";
const REJECTED: &str = "read {:token t :resource k1} :invalid-token";
const WRITER: &str = "grant {:user b :action write :resource k1}";
const WRITE: &str = "write {:user b :resource k1 :value 1}";
const READ_1: &str = "read {:user a :resource k1 :value 1}";

/// Returns the verdict with the indices of its calls.
fn outline(calls: &[&str], staleness: Option<Duration>) -> String {
    let verdict = verdict(&sequential(calls), staleness);
    let calls = Vec::from_iter(verdict.calls.iter().map(|line| line / 2));
    format!("{} {calls:?}", verdict.property.as_deref().unwrap_or("ok"))
}

#[test]
fn verdict_names_the_race_and_the_fewest_calls() {
    let cases: &[(&[&str], &str)] = &[
        (&[GRANT, READ, REVOKE, DENIED], "ok []"),
        (&[GRANT, READ], "history []"),
        (&[REVOKE, DENIED], "history []"),
        (&[GRANT, REVOKE, GRANT, READ, REVOKE, READ], "P2 [4, 5]"),
        (&[GRANT, "delete-user {:user a}", READ], "P2 [1, 2]"),
        (&[GRANT, REVOKE, GRANT, READ, DENIED], "P3 [2, 4]"),
        (&[PASSWORD, CHANGE, LOGIN], "P5 [1, 2]"),
        (&[GRANT, PASSWORD, LOGIN, CHANGE, USE], "P6 [2, 3, 4]"),
        (&[GRANT, PASSWORD, LOGIN, REJECTED], "P7 [2, 3]"),
        (&[WRITER, READ], "P14 [1]"),
        (&[READ], "P14 [0]"),
        (
            &[
                GRANT,
                PASSWORD,
                LOGIN,
                "read {:token t :resource k1} :Invalid_Token",
            ],
            "P7 [2, 3]",
        ),
        (&[GRANT, READ_1], "LIN [1]"),
    ];
    for (calls, expected) in cases {
        assert_eq!(outline(calls, None), *expected, "{calls:?}");
    }
}

#[test]
fn stale_read_may_return_only_what_was_written_before_the_revocation() {
    let stale = |calls: &[&str]| outline(calls, Some(Duration::MAX));
    assert_eq!(
        stale(&[WRITER, GRANT, WRITE, REVOKE, READ_1, DENIED]),
        "ok []"
    );
    assert_eq!(
        stale(&[WRITER, GRANT, REVOKE, WRITE, READ_1]),
        "P12 [2, 3, 4]"
    );
    assert!(stale(&[PASSWORD, GRANT, REVOKE, LOGIN, USE]).starts_with("P2"));
}

#[test]
fn conflict_names_a_grant_that_came_too_late() {
    let give = "give-role {:user a :role r}";
    let take = "take-role {:user a :role r}";
    let grant = "grant {:role r :action read :prefix k}";
    let stale = |calls: &[&str]| outline(calls, Some(Duration::MAX));
    assert_eq!(stale(&[give, grant, take, READ, DENIED]), "ok []");
    assert_eq!(stale(&[give, take, grant, READ, DENIED]), "P2 [1, 2, 3]");
}

#[test]
fn token_is_called_invalid_only_if_it_was_invalidated_after_its_login() {
    let (delete, create) = (
        "delete-user {:user a}",
        "create-user {:user a :password p1}",
    );
    let cases: &[(&[&str], &str)] = &[
        (&[GRANT, delete, create, LOGIN, USE], "P2"),
        (&[CHANGE, GRANT, REVOKE, PASSWORD, LOGIN, USE], "P2"),
        (&[GRANT, PASSWORD, CHANGE, LOGIN, USE], "P5"),
        (&[PASSWORD, LOGIN, CHANGE, GRANT, USE], "P6"),
        (&[PASSWORD, LOGIN, "logout {:token t}", GRANT, USE], "P6"),
    ];
    for (calls, expected) in cases {
        assert_eq!(
            outline(calls, Some(Duration::MAX))[..2],
            **expected,
            "{calls:?}"
        );
    }
}

#[test]
fn each_kind_of_violation_is_reported_once_and_the_worst_first() {
    let deny = "grant {:everyone true :any-action true :resource k1 :deny true}";
    let event = "event {:user a :resource k1 :value 1}";
    let cases: &[(&[&str], &[&str])] = &[
        (
            &[
                WRITER, GRANT, DENIED, DENIED, REVOKE, READ, READ, WRITE, READ_1,
            ],
            &["leaked", "after a revocation", "after a grant"],
        ),
        (
            &[
                READ, GRANT, PASSWORD, LOGIN, REJECTED, CHANGE, USE, REVOKE, READ,
            ],
            &[
                "without a grant",
                "outlived",
                "after a revocation",
                "token was rejected",
            ],
        ),
        (
            &[GRANT, &format!("{WRITE} :denied"), READ_1],
            &["a denied write took effect"],
        ),
        (&[GRANT, deny, READ], &["despite a deny rule"]),
        (&[WRITER, GRANT, WRITE, REVOKE, event], &[]),
        (
            &[WRITER, GRANT, REVOKE, WRITE, event],
            &["an event without access"],
        ),
        (
            &["grant {:user * :action * :prefix k}", READ],
            &["without a grant"],
        ),
    ];
    for (calls, expected) in cases {
        let found = report(&sequential(calls), Level::Linearizable).violations;
        let found = Vec::from_iter(found.iter().map(|it| it.headline));
        let agrees = found
            .iter()
            .zip(*expected)
            .all(|(it, words)| it.contains(words));
        assert!(
            agrees && found.len() == expected.len(),
            "{calls:?}: {found:?}"
        );
    }
}

#[test]
fn history_with_a_new_role_in_each_round_is_decided_and_names_the_last_revocation() {
    let rounds = thorough(4_000, 20_000);
    let text = String::from_iter((0..rounds).map(|role| {
        let [give, take] = ["give", "take"].map(|f| format!("{f}-role {{:user a :role {role}}}"));
        let grant = format!("grant {{:role {role} :action read :prefix k}}");
        sequential(&[&grant, &give, READ, &take, DENIED])
    }));
    let verdict = verdict(&(text + &sequential(&[READ])), None);
    assert_eq!(
        verdict.calls,
        [10 * rounds - 3, 10 * rounds + 1],
        "{verdict}"
    );
}

#[test]
fn too_many_chains_of_roles_are_undecided() {
    let pairs = (0..400).map(|n| {
        sequential(&[&format!(
            "give-role {{:member-role {} :role {}}}",
            n / 20,
            n % 20
        )])
    });
    let text = String::from_iter(pairs)
        + &sequential(&["give-role {:user a :role 0}", DENIED, GRANT, READ]);
    assert!(
        verdict(&text, None)
            .sentence
            .ends_with("too many chains of roles")
    );
}

#[test]
fn timed_out_login_may_have_issued_its_token() {
    let text = sequential(&[PASSWORD])
        + &format!("1 :invoke :{LOGIN}\n")
        + &sequential(&[DENIED, GRANT, REJECTED, USE]);
    assert_eq!(verdict(&text, None).kind, VerdictKind::Ok);
    let text = text + &sequential(&[CHANGE, USE]);
    assert_eq!(verdict(&text, None).property.as_deref(), Some("P6"));
}

#[test]
fn timed_out_revocation_may_take_effect_much_later_but_only_once() {
    let mut text = format!("1 :invoke :{REVOKE}\n") + &sequential(&[GRANT, READ].repeat(200));
    text += &sequential(&[DENIED]);
    assert!(
        verdict(&text, None)
            .sentence
            .starts_with("a change that timed out")
    );
    text += &sequential(&[GRANT, DENIED]);
    assert_eq!(verdict(&text, None).property.as_deref(), Some("P3"));
}

#[test]
fn counterexample_for_a_mutex_omits_earlier_rounds() {
    let mut calls = ["acquire nil", "release nil"].repeat(30);
    calls.extend(["acquire nil"; 2]);
    assert_eq!(outline(&calls, None), "LIN [60, 61]");
}

#[test]
fn transactions_are_decided_despite_many_timeouts() {
    let mut text = String::from_iter(
        (10..50).map(|lost| format!("{lost} :invoke :txn [[:w {lost} 1] [:w :x {lost}]]\n")),
    );
    // Only the last read shows that the write which was sent first took effect second.
    text += "1 :invoke :txn [[:w :y 1]]\n2 :invoke :txn [[:w :y 2]]\n1 :ok :txn [[:w :y 1]]\n2 :ok :txn [[:w :y 2]]\n";
    text += &sequential(&["txn [[:r :y 1]]"]);
    assert_eq!(verdict(&text, None).kind, VerdictKind::Ok);
    text += &sequential(&["txn [[:r :y 2]]"]);
    assert_eq!(verdict(&text, None).kind, VerdictKind::Violation);
}

#[test]
fn token_may_be_named_in_the_request_of_its_login() {
    let login = format!("1 :invoke :{LOGIN}\n1 :ok :login nil\n");
    let text = sequential(&[PASSWORD, DENIED, GRANT]) + &login + &sequential(&[USE]);
    assert_eq!(verdict(&text, None).kind, VerdictKind::Ok);
}
