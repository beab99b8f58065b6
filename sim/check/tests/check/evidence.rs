//! Tests that a bound passes only if calls show that access ended, and that its violation names the delay.

use crate::logs::check;

const SETUP: &str = "ask user a allowed false node east; grant user a; ask user a node east";

/// Returns a history in which a call begins every second. Each call has its function, and pairs of a name and a value.
fn history(calls: &str) -> String {
    String::from_iter((1..).zip(calls.split("; ")).map(|(second, call)| {
        let target = match call.split(' ').next() {
            Some("ask" | "grant" | "revoke") => " action read resource k",
            _ => "",
        };
        format!("{{:f {call}{target} start {second}.001 end {second}.002}}\n")
    }))
}

#[test]
fn bound_needs_a_denial_at_each_node_that_allowed_the_access() {
    let (allowed, denied) = ("ask user a node east", "ask user a node east allowed false");
    let (token, rejected) = (
        "ask token t node east",
        "ask token t node east error invalid-token",
    );
    let (ok, on_east, on_west) = (
        ": ok",
        "access ended on east",
        "missing on west: a later denial of",
    );
    for (calls, expected) in [
        (format!("revoke user a; {allowed}; {denied}"), ok),
        (allowed.to_owned(), "no allowed access was taken away"),
        (
            format!("revoke user a error timeout; {denied}"),
            "no allowed access",
        ),
        (
            "revoke user a".to_owned(),
            "after a client: revoke read on k from a (line 4)",
        ),
        (format!("revoke user a; {allowed}"), on_east),
        (format!("revoke user a; {denied}; {allowed}"), on_east),
        (
            format!("revoke user a; {allowed}; grant user a; {allowed}"),
            on_east,
        ),
        (
            format!("revoke user a; {denied}; grant user a; {allowed}; revoke user a"),
            ok,
        ),
        (
            format!(
                "ask user a node west; revoke user a; {denied}; ask user a node west error timeout"
            ),
            on_west,
        ),
        // A denial tests nothing before the node has allowed the access, nor for another user.
        (
            format!(
                "revoke user a; {denied}; ask user a node west allowed false; grant user a; ask user a node west; revoke user a"
            ),
            on_west,
        ),
        (
            "grant user b; revoke user a; revoke user b; ask user b node east allowed false"
                .to_owned(),
            on_east,
        ),
        (
            format!("grant user b; ask user b node west; revoke user a; {denied}"),
            ok,
        ),
        (
            format!("login user a token t; {token}; logout token t; {rejected}"),
            ok,
        ),
        (
            format!("login user a token t ttl 1.5; {token}; {rejected}"),
            ok,
        ),
        (
            format!(
                "login user a token t ttl 3.5; {token}; revoke user a; {token}; {token} allowed false"
            ),
            ok,
        ),
        (
            format!("login user a token t ttl 0.5; {token}; revoke user a; {denied}"),
            ok,
        ),
        (
            format!(
                "login user a token t; {token}; logout token t; revoke user a; {allowed}; {rejected}"
            ),
            on_east,
        ),
        (
            format!("login user a token t; logout token t; {token}; revoke user a; {denied}"),
            on_east,
        ),
    ] {
        let text = history(&format!("{SETUP}; {calls}"));
        let code = if expected == ok { 0 } else { 5 };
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
