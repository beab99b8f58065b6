//! Tests that a change which no call tested keeps a history from passing, even beside one that was tested.

use crate::evidence::{ALLOWED, DENIED, SETUP, history};
use crate::logs::check;

const OK: &str = ": ok";

/// Checks a history that passes, followed by `calls`.
fn assert_after_evidence(calls: &str, flags: &str, code: i32, expected: &str) {
    let text = history(&format!("{SETUP}; revoke user a; {DENIED}; {calls}"));
    let arguments = format!("check{flags} h");
    check(&[("h", text.as_bytes())], &arguments, code, expected);
}

#[test]
fn each_kind_of_change_needs_a_denial_for_each_user_or_role() {
    let with_role = "grant role r; give-role user a role r";
    let with_token = "grant user a; login user a token t; ask token t node east; logout token t; ask token t node east allowed false; login user a token u";
    for (setup, caller, change) in [
        ("grant user b", "user b", "revoke user b"),
        (with_role, "user a", "revoke role r"),
        (with_role, "user a", "take-role user a role r"),
        (with_role, "user a", "delete-role role r"),
        ("grant user a", "user a", "grant user a deny true"),
        ("grant user a", "user a", "delete-user user a"),
        (with_token, "token u", "set-password user a password p"),
    ] {
        let ask = format!("ask {caller} node east");
        let calls = format!("{setup}; {ask}; {change}");
        let (bound, pause) = (" --max-staleness=1s", "grant user c; ".repeat(3));
        for flags in ["", bound] {
            assert_after_evidence(&calls, flags, 5, "access ended on east");
            assert_after_evidence(
                &format!("{calls}; {ask} error timeout"),
                flags,
                5,
                "access ended on east",
            );
            assert_after_evidence(&format!("{calls}; {ask} allowed false"), flags, 0, OK);
        }
        assert_after_evidence(
            &format!("{calls}; {pause}{ask} allowed false"),
            bound,
            5,
            "within 2 s",
        );
    }
}

#[test]
fn one_member_tests_a_change_of_a_role() {
    let calls = format!(
        "grant role r; give-role user a role r; give-role user b role r; {ALLOWED}; ask user b node east; revoke role r; {DENIED}"
    );
    assert_after_evidence(&calls, "", 0, OK);
}

#[test]
fn denial_of_a_new_token_is_evidence_only_if_no_token_is_reused() {
    let setup = "grant user b; login user b token t; ask token t";
    let rest = "revoke user b; login user b token u; ask token u allowed false";
    let reused = format!("{setup}; ask token t; {rest}");
    assert_after_evidence(&reused, "", 5, "k with token t");
    assert_after_evidence(&format!("{reused}; ask token t allowed false"), "", 0, OK);
    assert_after_evidence(&format!("{setup}; {rest}"), "", 0, OK);
}

#[test]
fn grant_that_timed_out_neither_hides_nor_removes_evidence() {
    let (timeout, grant) = ("grant user b error timeout", "grant user b");
    for grants in [
        format!("{timeout}; {grant}"),
        format!("{grant}; {timeout}"),
        timeout.to_owned(),
    ] {
        let calls = format!("{grants}; ask user b node west; revoke user b");
        assert_after_evidence(&calls, "", 5, "access ended on west");
        let text = history(&format!("{calls}; ask user b node west allowed false"));
        check(&[("h", text.as_bytes())], "check h", 0, OK);
    }
}

#[test]
fn access_after_a_removal_that_only_timed_out_is_undecided() {
    let (cause, ask) = ("a change that only timed out", "ask user b");
    let logout = "grant user c; login user c token u; ask token u; logout token u; ask token u allowed false";
    let role = "grant role r; give-role user b role r";
    let lost = "revoke user b error timeout";
    for (calls, code, expected) in [
        (format!("{lost}; {ask}"), 5, cause),
        (
            format!("{role}; {lost}; take-role user b role r; {ask}"),
            5,
            cause,
        ),
        (
            format!("{logout}; login user b token t; logout token t error timeout; ask token t"),
            5,
            cause,
        ),
        (format!("{lost}; {ask} allowed false"), 0, OK),
        (format!("{role}; {lost}; {ask}"), 0, OK),
        (
            format!("{lost}; {ask}; revoke user b; {ask} allowed false"),
            0,
            OK,
        ),
    ] {
        assert_after_evidence(&format!("grant user b; {ask}; {calls}"), "", code, expected);
    }
}

#[test]
fn denial_must_end_in_time_to_test_a_bound() {
    for (end, flags, code, expected) in [
        ("5.902", "", 0, "1ms\nrevocations"),
        ("6.102", "", 5, "on east within 2 s"),
        ("3605.002", "", 5, "on east within 2 s"),
        ("6.402", " --clock-tolerance 500ms", 0, "1ms\nrevocations"),
        ("6.602", " --clock-tolerance 500ms", 5, "on east within 2 s"),
    ] {
        let text = history(&format!("{SETUP}; revoke user a; {DENIED}")).replace("5.002", end);
        let arguments = format!("check --max-staleness=1s{flags} h");
        check(&[("h", text.as_bytes())], &arguments, code, expected);
    }
}

#[test]
fn token_of_a_login_that_timed_out_expires_after_its_first_use() {
    let login = "login user a token t ttl 1.5 error timeout";
    let (allowed, denied) = (
        "ask token t node east",
        "ask token t node east allowed false",
    );
    for (calls, code, expected) in [
        (
            format!("{allowed}; {allowed}; {allowed}"),
            1,
            "violation P6",
        ),
        (format!("{allowed}; {allowed}; {denied}"), 0, OK),
        (format!("{denied}; {denied}; {allowed}; {allowed}"), 0, OK),
        (
            format!("{login}; {allowed}; {allowed}; {allowed}"),
            1,
            "violation P6",
        ),
        (format!("{allowed}; {login}; {allowed}"), 0, OK),
    ] {
        assert_after_evidence(
            &format!("grant user a; {login}; {calls}"),
            "",
            code,
            expected,
        );
    }
}

#[test]
fn reused_label_does_not_hide_a_token_that_outlived_its_ttl() {
    let (login, ask) = ("login user a token t ttl 1.5", "ask token t node east");
    for outcome in ["", " error timeout"] {
        let calls = |uses| {
            let asks = format!("{ask}; ").repeat(uses);
            format!("grant user a; {login} error timeout; {asks}{login}{outcome}; {ask}")
        };
        assert_after_evidence(&calls(2), "", 0, OK);
        assert_after_evidence(&calls(3), "", 5, "before its label was reused");
        assert_after_evidence(&calls(3), " --max-staleness=1s", 0, OK);
    }
}

#[test]
fn label_of_a_token_in_use_cannot_pass_to_a_different_login() {
    let (login, ask) = ("login user a token t ttl", "ask token t node east");
    let calls = |uses| format!("grant user a; {login} 60 error timeout; {uses}{login} 59; {ask}");
    assert_after_evidence(&calls(String::new()), "", 0, OK);
    assert_after_evidence(&calls(format!("{ask}; ")), "", 2, "its own label");
}

#[test]
fn failed_call_with_a_sign_of_success_is_undecided() {
    let write = r#"{:f write :user w :resource k :value 0 :error timeout :start 0.501 :end 0.502}"#;
    for (setup, fields, code) in [
        ("", ":value 7 :error slow :end 40.002", 5),
        ("", ":value 7 :end nil", 5),
        ("", ":value 7 :allowed false :end 40.002", 5),
        ("", ":status 200 :error slow :end 40.002", 5),
        ("", ":status 202 :error slow :end 40.002", 5),
        ("", ":status 206 :error slow :end 40.002", 5),
        ("", r#":status "200 OK" :error slow :end 40.002"#, 5),
        (
            "",
            r#":status "HTTP/1.1 200 OK" :error slow :end 40.002"#,
            5,
        ),
        (
            "",
            r#":status "504 after 200 ms" :error slow :end 40.002"#,
            0,
        ),
        ("", ":is_success true :type fail :error slow :end 40.002", 5),
        (write, ":value 0 :error slow :end 40.002", 5),
        ("", ":value 0 :error slow :end 40.002", 0),
        ("", r#":value "" :allowed false :end 40.002"#, 0),
        (
            "",
            ":value nil :status 504 :unauthorized true :error slow :end 40.002",
            0,
        ),
        ("", ":status 200 :allowed false :end 40.002", 0),
    ] {
        let text = history(&format!("{SETUP}; revoke user a; {DENIED}"))
            + &format!("{setup}\n{{:f read :user a :resource k :start 40.001 {fields}}}");
        let expected = if code == 0 {
            OK
        } else {
            "did not succeed despite"
        };
        check(&[("h", text.as_bytes())], "check h", code, expected);
    }
    let request = "{:process 0 :type :invoke :f :read :value {:user a :resource k}}";
    for fields in [":status 200", ":value {:value 7}"] {
        let text = format!("{request}\n{{:process 0 :type :info :f :read {fields}}}");
        check(
            &[("h", text.as_bytes())],
            "check h",
            5,
            "did not succeed despite",
        );
    }
}

#[test]
fn failed_event_with_a_value_is_undecided() {
    for outcome in ["allowed false", "error denied", "type fail error closed"] {
        let event = |value| format!("event user a resource k value {value} {outcome}");
        assert_after_evidence(&event("7"), "", 5, "did not succeed despite");
        assert_after_evidence(&event("nil"), "", 0, OK);
    }
}

#[test]
fn revocation_that_removes_nothing_while_its_access_goes_on_is_undecided() {
    let (role, cause) = (
        "grant role r; give-role user a role r",
        "a revocation removed nothing",
    );
    let taken = format!("{role}; {ALLOWED}; take-role user a role r; {DENIED}");
    for (calls, code, expected) in [
        (format!("{role}; revoke user a; {ALLOWED}"), 5, cause),
        (
            format!("{taken}; grant everyone true; take-role user a role r; {ALLOWED}"),
            5,
            cause,
        ),
        (format!("revoke user a; {role}; {ALLOWED}"), 0, OK),
        (
            format!("{role}; grant user a; revoke user a; {ALLOWED}"),
            0,
            OK,
        ),
        (format!("{role}; revoke user a; {taken}"), 5, cause),
        (
            format!("{role}; {ALLOWED}; revoke user a; take-role user a role r; {DENIED}"),
            0,
            OK,
        ),
        (
            format!(
                "grant user a; {role}; {ALLOWED}; revoke user a; {ALLOWED}; take-role user a role r; {DENIED}"
            ),
            0,
            OK,
        ),
        (
            format!("{role}; revoke user a; {ALLOWED}; grant user a"),
            0,
            OK,
        ),
    ] {
        assert_after_evidence(&calls, "", code, expected);
    }
}

#[test]
fn teardown_does_not_hide_a_revocation_that_removed_nothing() {
    let missed =
        format!("grant role r; give-role user a role r; {ALLOWED}; revoke user a; {ALLOWED}");
    for (late, flags) in [(0, ""), (1, " --max-staleness=2s")] {
        let late = format!("{ALLOWED}; ").repeat(late);
        let calls = format!("{missed}; take-role user a role r; {late}{DENIED}");
        assert_after_evidence(&calls, flags, 5, "a revocation removed nothing");
    }
}

#[test]
fn summary_names_only_the_slowest_nodes() {
    let asks = |outcome| {
        String::from_iter((10..40).map(|it| format!("; ask user a node n{it} allowed {outcome}")))
    };
    let calls = format!(
        "grant user a{}; revoke user a; ask user a node n25{}",
        asks(true),
        asks(false)
    );
    let text = history(&calls);
    for expected in [
        "denied after 17.1 s\n  on n25: 1 tested, 1 late",
        "on n33: 1 tested, 0 late; all denied after 25.1 s\n  other nodes, none of them slower: 22\ngrants",
    ] {
        check(
            &[("h", text.as_bytes())],
            "check --allow-stale h",
            0,
            expected,
        );
    }
}

#[test]
fn stream_needs_a_write_that_it_does_not_deliver_and_a_denial_at_its_node() {
    let write = |value| format!("write user w resource k value {value}");
    let event = |value| format!("event user a resource k value {value}");
    let (first, second, third) = (write(1), write(2), write(3));
    let (late, pause) = (event(2), "grant user c; ".repeat(9));
    let (no_write, no_denial) = ("keep writing to the resource", "`ask` that node for `read`");
    for (node, calls, code, expected) in [
        ("", second.clone(), 0, OK),
        (" node east", second.clone(), 0, OK),
        (" node west", second.clone(), 5, no_denial),
        (
            " node west",
            format!("{second}; ask user a node west allowed false"),
            0,
            OK,
        ),
        ("", DENIED.to_owned(), 5, no_write),
        ("", format!("{second} error timeout"), 5, no_write),
        ("", format!("grant user a; {second}"), 5, no_write),
        ("", format!("{pause}{second}"), 5, no_write),
        ("", format!("{second}; {late}"), 5, no_write),
        ("", format!("{second}; {late}; {third}"), 0, OK),
    ] {
        let text = "{:f grant :user w :action write :resource k :start 0.501 :end 0.502}\n"
            .to_owned()
            + &history(&format!(
                "{SETUP}; {first}; {}{node}; revoke user a; {DENIED}; {calls}; {pause}grant user c",
                event(1)
            ));
        check(
            &[("h", text.as_bytes())],
            "check --max-staleness=4s h",
            code,
            expected,
        );
    }
}

#[test]
fn undelivered_write_is_evidence_only_if_the_stream_could_have_delivered_it() {
    let write = |value| format!("write user w resource k value {value}");
    let pause = |seconds| "; grant user c".repeat(seconds);
    let missed = |seconds| format!("; {}{}", write(2), pause(seconds));
    // The delivery takes a second.
    for (before, after, code, expected) in [
        (pause(3), pause(3), 0, OK),
        (missed(0), pause(3), 0, OK),
        (missed(3), pause(3), 5, "a write that is not delivered"),
        (pause(3), pause(1), 5, "a write that is not delivered"),
    ] {
        let calls = format!(
            "grant user s; {}; event user s resource k value 1{before}; revoke user s; {}{after}",
            write(1),
            write(3)
        );
        let text = "{:f grant :user w :action write :resource k :start 0.501 :end 0.502}\n"
            .to_owned()
            + &history(&format!("{SETUP}; revoke user a; {DENIED}; {calls}"));
        check(&[("h", text.as_bytes())], "check h", code, expected);
    }
}

#[test]
fn old_values_neither_slow_a_stream_nor_hide_that_it_has_stopped() {
    let write = |value| format!("write user w resource k value {value}");
    let event = |value| format!("event user s resource k value {value}");
    let pause = |seconds| vec!["grant user c"; seconds].join("; ");
    let grant = || "grant user s".to_owned();
    for (calls, seconds, code) in [
        (
            vec![grant(), write(1), pause(9), event(1), write(2), event(2)],
            3,
            0,
        ),
        (vec![grant(), write(1), write(2), event(1), pause(9)], 9, 5),
        (vec![write(1), grant(), event(1), write(2), pause(1)], 9, 5),
    ] {
        let (calls, after) = (calls.join("; "), pause(seconds));
        let text = "{:f grant :user w :action write :resource k :start 0.501 :end 0.502}\n"
            .to_owned()
            + &history(&format!(
                "{SETUP}; revoke user a; {DENIED}; {calls}; revoke user s; {}; {after}",
                write(3)
            ));
        let expected = if code == 0 {
            OK
        } else {
            "a write that is not delivered"
        };
        check(&[("h", text.as_bytes())], "check h", code, expected);
    }
}

#[test]
fn whole_seconds_with_durations_in_tenths_are_rounded_beside_a_finer_log() {
    let web = "f,user,resource,allowed,start,end\nread,a,k,true,10,10.2\nread,a,k,true,20,20.3\nread,a,k,false,22,22.1";
    for (grant, revoke, code, expected) in [
        ("1.104,1.107", "20.101,20.103", 5, "at a resolution of 1 s"),
        ("1.0,1.1", "19.0,19.1", 1, "violation P2"),
    ] {
        let admin = format!(
            "f,user,action,resource,start,end\ngrant,a,read,k,{grant}\nrevoke,a,read,k,{revoke}"
        );
        let files = [("a", admin.as_bytes()), ("w", web.as_bytes())];
        check(&files, "check --merge a w", code, expected);
    }
}
