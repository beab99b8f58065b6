//! Tests of the program's flags, messages, exit codes and page.

use crate::sequential;
use std::fs;
use std::path::Path;
use std::process::Command;

#[track_caller]
pub(crate) fn assert_output(folder: &Path, arguments: &str, code: i32, expected: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_gatehouse-check"));
    let output = command
        .current_dir(folder)
        .args(arguments.split(' '))
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(text.contains(expected), "{expected}: {text}");
    assert!(!text.contains("s3cret"), "{text}");
    assert_eq!(output.status.code(), Some(code), "{text}");
}

#[test]
fn stale_decision_passes_only_within_the_bound_and_is_drawn() {
    let folder = tempfile::tempdir().unwrap();
    let value = r#""value": {"user": "<b>", "action": "view", "resource": "k"}"#;
    let (ok, denied) = (r#""ok""#, r#""fail", "error": "denied""#);
    let calls = [
        ("grant", 1, ok),
        ("revoke", 2, ok),
        ("ask", 7, ok),
        ("ask", 9, denied),
    ];
    let lines = calls.map(|(f, ms, end)| {
        [r#""invoke""#, end].map(|kind| {
            format!(r#"{{"process": 0, "type": {kind}, "f": "{f}", "time": {ms}000001, {value}}}"#)
        })
    });
    let text = "\u{feff}".to_owned() + &lines.concat().join("\r\n");
    fs::write(folder.path().join("h"), text).unwrap();
    for (arguments, code, expected) in [
        ("check h", 1, "detected as auth, 4 calls: violation P2"),
        ("check --allow-stale h", 0, "4 calls: ok"),
        ("check --allow-stale=5ms --time-unit ns h", 0, "4 calls: ok"),
        ("check --allow-stale=4ms h", 1, "violation P2"),
        ("check --allow-stale=soon h", 2, "invalid value 'soon'"),
        (
            "check --max-staleness=5ms --time-unit ns h",
            0,
            "4 calls: ok",
        ),
        (
            "check --max-staleness=5ms h",
            5,
            "unit of the times is uncertain",
        ),
        (
            "check --max-staleness=9s --time-unit ns h",
            0,
            "4 calls: ok",
        ),
        (
            "check --max-staleness 4ms h",
            1,
            "still allowed after 5.0 ms, denied after 7.0 ms",
        ),
        (
            "check --max-staleness=5ms --allow-stale h",
            2,
            "cannot be used with",
        ),
        ("report h", 0, "page: h.html"),
    ] {
        assert_output(folder.path(), arguments, code, expected);
    }
    let page = fs::read_to_string(folder.path().join("h.html")).unwrap();
    assert_eq!(page.matches("class=\"bar\"").count(), 2);
    assert!(page.contains("as &lt;b>") && !page.contains("<b>"));
    assert_eq!(page.matches("class=\"call wrong\"").count(), 1);
    assert_eq!(page.matches("class=\"axis\"").count(), 2);
    assert_output(folder.path(), "report --allow-stale h", 0, "h: ok");
    let page = fs::read_to_string(folder.path().join("h.html")).unwrap();
    assert!(page.contains("class=\"old\" style=\"width: 62.50%"));
}

#[test]
fn bad_input_is_reported_with_its_line() {
    let folder = tempfile::tempdir().unwrap();
    for (line, expected) in [
        (
            "1 :invoke :logout t",
            "2:19: in the model auth, `:value` is a map",
        ),
        ("1 :invoke :logout {}", "2:1: `:logout` needs `:token`"),
        ("1 :invoke :logout {:token []}", "2:27: a name must be"),
        (
            "1 :invoke :ask {:user a :token t}",
            "2:1: `:ask` needs exactly one",
        ),
        (
            "1 :invoke :login {:user a :pasword p}",
            "2:36: `:pasword` is not an",
        ),
        ("0 :ok :login {:user b}", "2:21: `:user` differs from"),
        ("0 :ok :login nil :denied", "2:1: a denial must have"),
        (
            "0 :ok :login nil",
            "1:1: a bound on staleness needs `:time`",
        ),
    ] {
        let text = format!("0 :invoke :login {{:user a}}\n{line}");
        fs::write(folder.path().join("h"), text).unwrap();
        assert_output(folder.path(), "check --allow-stale=1s h", 2, expected);
    }
}

#[test]
fn transactions_take_an_initial_value() {
    let folder = tempfile::tempdir().unwrap();
    let text = sequential(&["txn [[:r :x 0] [:w :x nil]]", "txn [[:r :x nil]]"]);
    fs::write(folder.path().join("h"), text).unwrap();
    assert_output(folder.path(), "check h", 1, "violation LIN");
    assert_output(folder.path(), "check --initial-value 0 h", 0, ": ok");
    assert_output(
        folder.path(),
        "check --allow-stale h",
        2,
        "only the model auth",
    );
}

#[test]
fn report_of_etcds_robustness_suite_is_recognised() {
    let folder = tempfile::tempdir().unwrap();
    let file = "run/client-1/operations.json";
    fs::create_dir_all(folder.path().join("run/client-1")).unwrap();
    fs::write(folder.path().join(file), "{\n  \"ClientId\": 1\n}\n").unwrap();
    for path in ["run", file] {
        assert_output(
            folder.path(),
            &format!("check {path}"),
            2,
            "that format is not read",
        );
    }
}

#[test]
fn folder_is_searched_for_histories_by_their_contents() {
    let stale = "0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read nil\n";
    for name in ["h.TXT", "h.txt.1", "h.out", "h"] {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(name), stale).unwrap();
        fs::write(folder.path().join("plan.toml"), "# A comment.\n").unwrap();
        assert_output(folder.path(), "check .", 1, "1 history: 1 violation");
    }
}

#[test]
fn verdict_does_not_rest_on_lines_that_contradict_their_times() {
    let call = |process, f, value, [start, end]: [u32; 2]| {
        let event = |kind, time| {
            format!("{{:process {process} :type :{kind} :f :{f} :value {value} :time {time}}}\n")
        };
        event("invoke", start) + &event("ok", end)
    };
    let write = |value, times| call(0, "write", value, times);
    let read = |value, times| call(1, "read", value, times);
    let refusal = "sort the events by their times";
    let first = write(1, [100, 200]);
    let rows = [
        // The read is stale by the times, or early by the lines.
        (read(1, [500, 600]) + &write(2, [300, 400]), 2, refusal),
        (read(2, [400, 500]) + &write(2, [300, 600]), 2, refusal),
        (write(2, [500, 600]) + &write(3, [300, 400]), 2, refusal),
        // Both orders give the same verdict.
        (read(1, [400, 500]) + &write(2, [300, 600]), 0, "ok"),
        // A small inversion is Jepsen's own.
        (write(2, [300, 402]) + &read(1, [400, 500]), 1, "violation"),
    ];
    let folder = tempfile::tempdir().unwrap();
    for (later, code, expected) in rows {
        fs::write(folder.path().join("h"), first.clone() + &later).unwrap();
        assert_output(folder.path(), "check h", code, expected);
    }
}

#[test]
fn register_with_one_line_for_each_call_is_told_to_use_two_events() {
    let folder = tempfile::tempdir().unwrap();
    let row = r#"{"process": 0, "f": "write", "value": 1, "start": 1.0, "end": 1.1}"#;
    fs::write(folder.path().join("h"), row).unwrap();
    assert_output(
        folder.path(),
        "check h",
        2,
        "the other models need two events",
    );
}

#[test]
fn initial_value_is_suggested_only_before_the_first_write() {
    let read = "0 :invoke :read nil\n0 :ok :read \"4\"\n";
    for (earlier, is_suggested) in [("", true), ("0 :invoke :write 4\n0 :ok :write 4\n", false)] {
        let lines = crate::verdict(&format!("{earlier}{read}"), None).explanation;
        let hint = lines.iter().find(|it| it.contains("--initial-value"));
        assert_eq!(
            hint.map(|it| it.contains("saw \"4\",")),
            is_suggested.then_some(true)
        );
    }
}
