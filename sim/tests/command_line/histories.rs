//! Command-line tests for the checking of history files, including those of other systems. They cover the detection of
//! the data model (such as a register) and the checking of many files at once.

use super::{SINGLE, assert_rejected, command, json_lines, simulate, stderr, stdout};
use std::io::Write as _;
use std::process::Stdio;

/// Directory of the checker's example histories. Half of them are correct, and the other half contain a violation.
const EXAMPLES: &str = "sim/check/tests/jepsen/examples";

#[test]
fn check_command_infers_the_data_model_unless_the_model_flag_is_given() {
    let report = tempfile::tempdir().unwrap();
    let stale = format!("{EXAMPLES}/stale-read.edn");
    let inferred = simulate(report.path(), &["check", &stale]);
    assert_eq!(inferred.status.code(), Some(1), "{}", stderr(&inferred));
    let said = format!(
        "{stale}: EDN, detected as register, 4 calls: violation LIN: the responses are not linearizable\n    property: LIN"
    );
    assert!(
        stdout(&inferred).starts_with(&said),
        "{}",
        stdout(&inferred)
    );
    let named = "\n      process 2: read 1 (lines 9 to 10)\n";
    assert!(stdout(&inferred).contains(named), "{}", stdout(&inferred));
    let arguments = [
        "check",
        "--model",
        "cas-register",
        &stale,
        "--format",
        "json",
    ];
    let said = simulate(report.path(), &arguments);
    assert_eq!(said.status.code(), Some(1), "{}", stderr(&said));
    let line = &json_lines(&said)[0];
    assert_eq!(line["history"], stale);
    assert_eq!(line["model"], "cas-register");
    assert_eq!(line["verdict"], "violation");
    assert_eq!(line["ops"], 4);
    let refused = format!("{stale}:2:32: the model kv does not support `:write`");
    assert_rejected(report.path(), &["check", "--model", "kv", &stale], &refused);
    let unknown = "unknown model; expected one of register, cas-register, kv";
    assert_rejected(
        report.path(),
        &["check", "--model", "queue", &stale],
        unknown,
    );
}

#[test]
fn check_command_exits_with_the_worst_result_of_several_histories() {
    let report = tempfile::tempdir().unwrap();
    simulate(report.path(), &["run", SINGLE, "--seed", "1"]);
    let report_dir = report.path().to_str().unwrap();
    let all = simulate(report.path(), &["check", report_dir, EXAMPLES]);
    assert_eq!(all.status.code(), Some(1), "{}", stderr(&all));
    let last = "14 histories: 7 ok, 7 violation\n";
    assert!(stdout(&all).ends_with(last), "{}", stdout(&all));
    let history = report.path().join("single-member-1.jsonl");
    let history = history.to_str().unwrap();
    let arguments = ["check", "--model", "kv", history];
    assert_rejected(
        report.path(),
        &arguments,
        "--model cannot be used with a history in Gatehouse's own JSON lines format",
    );
    // An unreadable file is reported, and the remaining files are still checked.
    let broken = report.path().join("broken.edn");
    std::fs::write(&broken, "{:process 0\n :type}").unwrap();
    std::fs::write(report.path().join("empty.edn"), "").unwrap();
    std::fs::write(report.path().join("jepsen.log"), "INFO jepsen.core - Run").unwrap();
    let correct = format!("{EXAMPLES}/late-write.edn");
    let mixed = simulate(report.path(), &["check", report_dir, &correct]);
    assert_eq!(mixed.status.code(), Some(2));
    let expected = format!(
        "gatehouse-sim: {}:2:2: `:type` has no value",
        broken.display()
    );
    assert!(stderr(&mixed).starts_with(&expected), "{}", stderr(&mixed));
    let last = "5 histories: 1 empty, 2 ok, 1 undecided, 1 unreadable\n";
    assert!(stdout(&mixed).ends_with(last), "{}", stdout(&mixed));
    let none = "scenarios: no history in this directory";
    assert_rejected(report.path(), &["check", "scenarios"], none);
}

#[test]
fn check_command_reads_a_history_from_a_pipe() {
    let report = tempfile::tempdir().unwrap();
    let mut child = command(report.path(), &["check", "/dev/stdin"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let mut input = child.stdin.take().unwrap();
    for line in [
        "{:process 0, :type :invoke, :f :write, :value 1}\n",
        "{:process 0, :type :ok, :f :write, :value 1}\n",
    ] {
        input.write_all(line.as_bytes()).unwrap();
    }
    drop(input);
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

#[test]
fn check_command_reports_whether_the_recorded_run_finished() {
    let report = tempfile::tempdir().unwrap();
    let text = std::fs::read_to_string(format!("../{SINGLE}")).unwrap();
    let unknown_end_note = "undecided coverage: the history lacks its last event";
    let unfinished = ": undecided P17: the run did not finish";
    for (limit_ms, code, expected) in [(60_000, 0, ": ok"), (100, 5, unfinished)] {
        let plan = report.path().join(format!("limited-{limit_ms}.toml"));
        let limited = text.replacen(
            "version = 1",
            &format!("version = 1\nlimit_ms = {limit_ms}"),
            1,
        );
        std::fs::write(&plan, limited).unwrap();
        let arguments = [
            "run",
            plan.to_str().unwrap(),
            "--seed",
            "1",
            "--format",
            "json",
        ];
        let run = simulate(report.path(), &arguments);
        assert_eq!(run.status.code(), Some(code), "{}", stderr(&run));
        let history = json_lines(&run)[0]["history"].as_str().unwrap().to_owned();
        let checked = simulate(report.path(), &["check", &history]);
        assert_eq!(checked.status.code(), Some(code), "{}", stdout(&checked));
        assert!(stdout(&checked).contains(expected), "{}", stdout(&checked));
        assert!(
            !stdout(&checked).contains(unknown_end_note),
            "{}",
            stdout(&checked)
        );
        if code != 0 {
            continue;
        }
        // Rewrite the history without its final `over` event.
        let text = std::fs::read_to_string(&history).unwrap();
        let mut lines: Vec<&str> = text.lines().collect();
        let (end, over) = (lines.pop().unwrap(), lines.pop().unwrap());
        assert!(over.contains("\"over\""), "{over}");
        let events = lines.len() - 1;
        assert_eq!(end, format!("{{\"end\":{}}}", events + 1));
        let cut = report.path().join("cut.jsonl");
        std::fs::write(
            &cut,
            format!("{}\n{{\"end\":{events}}}\n", lines.join("\n")),
        )
        .unwrap();
        let checked = simulate(report.path(), &["check", cut.to_str().unwrap()]);
        assert_eq!(checked.status.code(), Some(5), "{}", stdout(&checked));
        assert!(
            stdout(&checked).contains(unknown_end_note),
            "{}",
            stdout(&checked)
        );
    }
}

#[test]
fn report_command_summarises_a_directory_and_writes_a_page_per_history() {
    let report = tempfile::tempdir().unwrap();
    let report_dir = report.path().to_str().unwrap();
    simulate(report.path(), &["run", SINGLE, "--seed", "1"]);
    let bug = [
        "run",
        "new-enemy",
        "--bug",
        "serializable-no-recheck/a",
        "--seed",
        "1",
    ];
    simulate(report.path(), &bug);
    // By file name, the history of the planted bug lies between these two.
    for seed in ["0", "2"] {
        simulate(report.path(), &["run", "new-enemy", "--seed", seed]);
    }
    let summary = simulate(report.path(), &["report", report_dir]);
    assert_eq!(summary.status.code(), Some(0), "{}", stderr(&summary));
    for expected in [
        "single-member ",
        "ok 1",
        "ok 2",
        "new-enemy +serializable-no-recheck/a",
        "violation 1",
    ] {
        assert!(
            stdout(&summary).contains(expected),
            "{expected}: {}",
            stdout(&summary)
        );
    }
    for name in ["single-member-1", "new-enemy-1-serializable-no-recheck-a"] {
        assert!(
            report.path().join(format!("{name}.html")).is_file(),
            "{name}"
        );
    }
    let empty = tempfile::tempdir().unwrap();
    let path = empty.path().to_str().unwrap();
    assert_rejected(report.path(), &["report", path], "nor history files");
}

#[test]
fn run_command_prefers_a_scenario_to_a_directory_of_the_same_name() {
    let report = tempfile::tempdir().unwrap();
    let here = tempfile::tempdir().unwrap();
    let scenarios = here.path().join("scenarios");
    std::fs::create_dir(&scenarios).unwrap();
    std::fs::create_dir(here.path().join("single-member")).unwrap();
    std::fs::copy(format!("../{SINGLE}"), scenarios.join("single-member.toml")).unwrap();
    let mut run = command(report.path(), &["run", "single-member", "--seed", "1"]);
    let run = run.current_dir(here.path()).output().unwrap();
    assert_eq!(run.status.code(), Some(0), "{}", stderr(&run));
}

#[test]
fn check_command_reads_only_one_history_per_jepsen_run_directory() {
    let store = tempfile::tempdir().unwrap();
    let run = store.path().join("lin-kv/20260101T000000");
    std::fs::create_dir_all(run.join("node-logs")).unwrap();
    let files = [
        ("history.txt", "0\t:invoke\t:read\tnil\n0\t:ok\t:read\t1\n"),
        ("jepsen.log", "INFO jepsen.core: Running test\n"),
        ("results.edn", "{:valid? false}"),
        ("node-logs/n1.log", "started"),
        ("../settings.json", "{}"),
        (
            "../other.json",
            r#"{"process":0,"type":"invoke","f":"read"} {"process":0,"type":"ok","f":"read","value":null}"#,
        ),
    ];
    for (name, text) in files {
        std::fs::write(run.join(name), text).unwrap();
    }
    let output = simulate(
        store.path(),
        &["check", store.path().to_str().unwrap(), "--format", "json"],
    );
    assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
    let formats: Vec<_> = json_lines(&output)
        .into_iter()
        .map(|line| line["format"].clone())
        .collect();
    assert_eq!(formats, ["Jepsen's text", "JSON"]);
}

#[test]
fn check_command_applies_the_rule_set_named_in_the_history_header() {
    let report = tempfile::tempdir().unwrap();
    let file = report.path().join("live-1.jsonl");
    let events = r#"{"at_us":1,"event":"invoke","call":1,"client":"alice","member":1,"op":{"do":"get","key":"a"}}
{"at_us":2,"event":"return","call":1,"outcome":{"outcome":"refused","code":"InvalidArgument","message":"etcdserver: revision of auth store is old"}}
{"end":2}"#;
    for (rules, code, line) in [
        (
            "gatehouse",
            1,
            "finding token/old-auth-revision (wrong refusal)",
        ),
        ("etcd", 0, "tolerated by the rules of etcd: rejected with"),
    ] {
        let header = format!(
            r#"{{"format":"gatehouse-history","version":1,"scenario":"live","seed":1,"bug":null,"members":1,"rules":"{rules}"}}"#
        );
        std::fs::write(&file, format!("{header}\n{events}\n")).unwrap();
        let output = simulate(report.path(), &["check", file.to_str().unwrap()]);
        assert_eq!(output.status.code(), Some(code), "{}", stderr(&output));
        assert!(stdout(&output).contains(line), "{}", stdout(&output));
    }
}

#[test]
fn counterexample_shows_the_failing_call_and_a_failed_write_that_explains_it() {
    let call = |process, f, value, end| {
        format!("{process} :invoke :{f} {value}\n{process} :{end} :{f} {value}\n")
    };
    let writes = String::from_iter((0..300).map(|it| call(0, "write", it % 3, "ok")));
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("history.txt");
    for (end, read, expected) in [
        ("ok", 1, "\n      process 7: read 1 (lines 603 to 604)"),
        ("fail", 9, "process 5: write 9 (line 601) would explain it"),
    ] {
        let last = call(5, "write", 9, end) + &call(7, "read", read, "ok");
        std::fs::write(&file, writes.clone() + &last).unwrap();
        let text = stdout(&simulate(folder.path(), &["check", file.to_str().unwrap()]));
        assert!(text.contains(expected), "{text}");
    }
}
