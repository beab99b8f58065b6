//! Tests that a flaw which could hide a violation makes a history undecided, and that the verdict says what to change.

use crate::evidence::{ALLOWED, DENIED, SETUP, history};
use crate::logs::check;

/// Returns a history that passes, followed by a new grant and by `calls`.
fn after_evidence(calls: &str) -> String {
    history(&format!(
        "{SETUP}; revoke user a; {DENIED}; grant user a; {calls}"
    ))
}

#[test]
fn flaw_that_could_hide_a_late_access_is_undecided() {
    let (timed_out, unmatched) = ("a change that timed out may hide", "matched no grant");
    for (calls, expected) in [
        (
            "grant user a error timeout; revoke user a; grant user b; grant user b; ask user a",
            timed_out,
        ),
        (
            "login user a token t error timeout; logout token t; grant user b; grant user b; ask token t",
            timed_out,
        ),
        (
            "revoke user a error timeout; grant user a; grant user b; grant user b; ask user a allowed false",
            timed_out,
        ),
        (
            "revoke user a; ask user a allowed true error slow",
            "despite `allowed: true`",
        ),
        (
            "revoke user a; ask user a allowed true error denied",
            "despite `allowed: true`",
        ),
        ("revoke user A; ask user a", unmatched),
        ("take-role user a role r; ask user a", unmatched),
        ("delete-user user A; ask user a", unmatched),
        ("delete-role role r; ask user a", unmatched),
        ("set-password user A password p; ask user a", unmatched),
        (
            "login user a token t; logout token T; ask token t",
            unmatched,
        ),
        (
            "login user a token t; logout token t error timeout; ask token t",
            "always failed",
        ),
        (
            "set-password user a password p error timeout; ask user a",
            "always failed",
        ),
        (
            "grant user A deny true; ask user a",
            "a deny rule applies to no call",
        ),
        (
            "grant user a effect deny; ask user a",
            "--ignore-fields effect",
        ),
        (
            "login user a token t expires_in 1; ask token t",
            "--ignore-fields expires-in",
        ),
        (
            "ask user a allowed true decision deny",
            "unknown fields: decision",
        ),
        (
            "ask user a node west error timeout",
            "never allowed or denied",
        ),
    ] {
        let text = after_evidence(calls);
        for flags in ["", " --max-staleness=1s", " --allow-stale=1s"] {
            check(
                &[("h", text.as_bytes())],
                &format!("check{flags} h"),
                5,
                expected,
            );
        }
    }
}

#[test]
fn history_passes_once_the_doubt_is_settled() {
    for (calls, flags) in [
        (
            format!("{ALLOWED} expires_in 1 ip x"),
            " --ignore-fields expires_in,ip",
        ),
        (format!("{ALLOWED} request_id 7 status 200 effect nil"), ""),
        (
            format!("grant user a error timeout; {ALLOWED}; revoke user a; {DENIED}"),
            "",
        ),
        (format!("revoke user a; {DENIED} status 403"), ""),
    ] {
        check(
            &[("h", after_evidence(&calls).as_bytes())],
            &format!("check{flags} h"),
            0,
            ": ok",
        );
    }
}

#[test]
fn events_have_the_same_doubts() {
    let call = ":process 0 :f :ask :value {:user a :action read :resource k}";
    for (response, expected) in [
        (":type :ok :effect :deny", "unknown fields: effect"),
        (":type :info :allowed true", "despite `allowed: true`"),
        (":type :fail :error 401", "look like denials"),
    ] {
        let pair =
            |call: &str, response| format!("{{{call} :type :invoke}}\n{{{call} {response}}}\n");
        let text = [
            pair(call, ":type :fail :error :denied"),
            pair(&call.replace("ask", "grant"), ":type :ok"),
            pair(call, ":type :ok"),
            pair(call, response),
        ];
        check(&[("h", text.concat().as_bytes())], "check h", 5, expected);
    }
}

#[test]
fn uncertain_unit_is_a_doubt_if_the_verdict_uses_durations() {
    // Calls of 2 s and of 0.1 µs are both implausible.
    let slow = |calls| {
        after_evidence(calls)
            .replace(".001 ", "0.001 ")
            .replace(".002}", "2.002}")
    };
    let fast = after_evidence(ALLOWED)
        .replace(".001 ", "000.0000001 ")
        .replace(".002}", "000.0000002}");
    let (expiring, lasting) = (
        "login user a token t ttl 60; ask token t",
        "login user a token t; ask token t",
    );
    for (text, flags, code) in [
        (slow(lasting), "", 0),
        (slow(expiring), "", 5),
        (fast.clone(), "", 0),
        (fast, " --clock-tolerance 1ms", 5),
    ] {
        let files = [("h", text.as_bytes())];
        check(
            &files,
            &format!("check{flags} h"),
            code,
            "the unit of the times is uncertain",
        );
        check(&files, &format!("check{flags} --time-unit s h"), 0, ": ok");
    }
}

#[test]
fn files_that_do_not_overlap_need_a_stated_clock_tolerance() {
    let text = after_evidence(ALLOWED);
    let (first, second) = text.split_at(text.rfind('{').unwrap());
    let files = [("a", first.as_bytes()), ("b", second.as_bytes())];
    check(
        &files,
        "check --merge a b",
        5,
        "one file ends before another",
    );
    check(&files, "check --merge --clock-tolerance 0s a b", 0, ": ok");
}

#[test]
fn largest_integer_as_the_end_is_an_unknown_outcome() {
    for end in [
        "9223372036854775807",
        "18446744073709551615",
        "9.223372036854776e18",
        "9007199254740991",
        "2147483647",
    ] {
        let text = after_evidence(ALLOWED)
            + &format!("{{:f ask user a action read resource k start 9.001 end {end}}}");
        check(&[("h", text.as_bytes())], "check h", 0, "1 unknown");
    }
    let text = "{:process 0 :type :invoke :f :logout :value {:token t} :time 1}
        {:process 0 :type :ok :f :logout :time 9223372036854775807}";
    check(
        &[("h", text.as_bytes())],
        "check --max-staleness=1s h",
        2,
        "a call that never returned",
    );
}
