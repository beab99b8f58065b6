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
