//! Tests of the check of audit logs (P24).

use super::script::*;
use super::{assert_passes, assert_violates};
use crate::record::{History, HistoryEventKind};

/// Builds a history with two auth changes. Call 1 adds the user `a` at log index 2, and call 2 adds the user `b` at log
/// index 3. If `installs_snapshot` is true, member 3 installs a snapshot instead of applying these two entries.
fn two_changes(installs_snapshot: bool) -> TestHistoryBuilder {
    let mut script = TestHistoryBuilder::new();
    script.lagging.extend(installs_snapshot.then_some(3));
    script.execute("admin", 1, None, user_add("a", "p"));
    script.execute("admin", 1, None, user_add("b", "p"));
    if installs_snapshot {
        script.install(3);
    }
    script
}

/// Finishes the history in `script` and returns it. Before that, it records `lines` as the contents of member 3's audit
/// log.
fn with_log(mut script: TestHistoryBuilder, lines: &[&str]) -> History {
    script.wait_ms(1_000);
    let lines = lines.iter().map(|line| (*line).to_owned()).collect();
    script.push(HistoryEventKind::AuditLog { member: 3, lines });
    script.history()
}

const START: &str = r#"{"event":"start","level":"auth"}"#;
const FIRST: &str =
    r#"{"event":"change","call":"UserAdd","target_user":"a","index":2,"auth_revision":2}"#;
const SECOND: &str =
    r#"{"event":"change","call":"UserAdd","target_user":"b","index":3,"auth_revision":3}"#;

#[test]
fn audit_log_must_list_all_auth_changes_in_order() {
    let history = |lines: &[&str]| with_log(two_changes(false), lines);
    assert_passes(&history(&[START, FIRST, SECOND]));
    assert_passes(&history(&[FIRST, "{\"eve", START, FIRST, SECOND]));
    assert_violates(&history(&[SECOND]), "P24", &[1], &["n3 lacks", "index 2"]);
    assert_violates(&history(&[SECOND, FIRST]), "P24", &[1], &["after index 3"]);
    assert_violates(
        &history(&[FIRST, FIRST, SECOND]),
        "P24",
        &[1],
        &["after index 2"],
    );
}

#[test]
fn audit_record_must_agree_with_its_log_entry() {
    for (from, to, words) in [
        ("UserAdd", "RoleAdd", "kind `user-add`"),
        (
            "\"auth_revision\":3",
            "\"auth_revision\":4",
            "is 3 and not 4",
        ),
        ("\"call\"", "\"user\":\"eve\",\"call\"", "not \"eve\""),
        ("\"b\"", "\"a\"", "its target_user is \"b\" and not \"a\""),
    ] {
        let history = with_log(two_changes(false), &[FIRST, &SECOND.replace(from, to)]);
        assert_violates(&history, "P24", &[2], &[words]);
    }
}

#[test]
fn audit_log_must_mark_log_entries_skipped_by_a_snapshot_as_a_gap() {
    let gap = r#"{"event":"gap","first_index":2,"last_index":3}"#;
    assert_passes(&with_log(two_changes(true), &[gap]));
    assert_violates(
        &with_log(two_changes(true), &[START]),
        "P24",
        &[2],
        &["indices 2 to 3"],
    );
    assert_violates(
        &with_log(two_changes(false), &[gap]),
        "P24",
        &[1],
        &["lacks"],
    );
}

#[test]
fn audit_record_may_be_lost_only_after_a_disk_fault() {
    for (has_fault, restart_index, is_excused) in
        [(true, 3, true), (false, 3, false), (true, 2, false)]
    {
        let mut script = two_changes(false);
        if has_fault {
            let what = "disk of n3 stalls".into();
            script.push(HistoryEventKind::Fault { what });
        }
        script.push(HistoryEventKind::AuditLagged {
            member: 3,
            first_index: 3,
            index: 3,
        });
        script.restart(3, restart_index);
        let history = with_log(script, &[FIRST]);
        match is_excused {
            true => assert_passes(&history),
            false => assert_violates(&history, "P24", &[2], &["lacks"]),
        }
    }
}

#[test]
fn audit_log_must_record_each_call_with_its_target_decision_and_index() {
    let history = |level: &str, record: &str| {
        let mut script = TestHistoryBuilder::new();
        script.execute("client", 3, None, put("k", "v"));
        let start = format!(r#"{{"event":"start","level":"{level}"}}"#);
        with_log(script, &[&start, record])
    };
    let record = r#"{"event":"call","credential":"none","call":"Put","keys":[{"access":"readwrite","key":"k"}],
        "decision":"allowed","index":2,"auth_revision":1}"#;
    assert_passes(&history("writes", record));
    assert_passes(&history("auth", ""));
    for (from, to) in [
        (record, ""),
        ("\"k\"", "\"other\""),
        ("\"none\"", "\"jwt\""),
        ("\"allowed\"", "\"denied\""),
        ("\"index\":2", "\"index\":3"),
    ] {
        let history = history("writes", &record.replace(from, to));
        assert_violates(&history, "P24", &[1], &["has no record of call 1"]);
    }
    let denied = history("writes", &record.replace("allowed", "denied"));
    assert_violates(&denied, "P24", &[1], &["has decision \"denied\" instead"]);
}

#[test]
fn each_login_that_its_client_gave_up_needs_its_own_record() {
    let history = |received: usize, lines: &[&str]| {
        let mut script = two_changes(false);
        for number in 0..2 {
            let call = script.invoke("client", 3, None, login("a", "p"));
            if number < received {
                script.push(HistoryEventKind::Received { member: 3, call });
            }
            script.time_out(call);
        }
        script.wait_ms(1_000);
        with_log(script, &[&[START, FIRST, SECOND], lines].concat())
    };
    let record = r#"{"event":"call","call":"Authenticate","user":"a","credential":"password","decision":"unknown"}"#;
    let dropped = r#"{"event":"dropped","count":1}"#;
    assert_passes(&history(2, &[record, record]));
    assert_passes(&history(1, &[record]));
    for lines in [&[record][..], &[record, dropped]] {
        assert_violates(
            &history(2, lines),
            "P24",
            &[4],
            &["has no record of call 4"],
        );
    }
}
