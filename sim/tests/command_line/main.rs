//! Tests of the command-line interface that scripts rely on: exit codes, JSON fields and error messages for invalid
//! input.

#![expect(clippy::unwrap_used, reason = "tests panic on unexpected errors")]

mod batch;
mod failures;
mod fuzzing;
mod histories;
mod incident;
mod incomplete_searches;
mod kept_failures;
mod matrix;
mod output;
mod plan_results;
#[path = "../program/mod.rs"]
mod program;
mod reports;
mod searches;
#[path = "../size/mod.rs"]
mod size;
mod version;

use program::{assert_rejected, command, json_lines, simulate, stderr, stdout};
use std::path::Path;
use std::process::Command;

const LOGIN: &str = "scenarios/auth/login-vs-change-password.toml";
const SINGLE: &str = "scenarios/cluster/single-member.toml";

#[test]
fn run_command_prints_one_json_line_per_run() {
    let report = tempfile::tempdir().unwrap();
    let output = simulate(
        report.path(),
        &["run", SINGLE, "--seeds", "1..2", "--format", "json"],
    );
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    let lines = json_lines(&output);
    assert_eq!(lines.len(), 2);
    for (line, seed) in lines.iter().zip(1..) {
        assert_eq!(line["scenario"], "single-member");
        assert_eq!(line["seed"], seed);
        assert_eq!(line["verdict"], "ok");
        assert_eq!(line["trace_hash"].as_str().unwrap().len(), 16);
        assert!(line["ops"].as_u64().unwrap() > 0);
        assert!(line["virtual_ms"].as_u64().unwrap() > 0);
        for field in [
            "property",
            "wall_ms",
            "bug",
            "marks",
            "staleness_ms",
            "staleness_entries",
            "explanation",
            "commit",
        ] {
            assert!(line.get(field).is_some(), "{field}");
        }
    }
    let history = lines[0]["history"].as_str().unwrap();
    assert_eq!(
        history,
        report
            .path()
            .join("single-member-1.jsonl")
            .to_str()
            .unwrap()
    );
    assert_eq!(lines[1]["history"], serde_json::Value::Null);
    let checked = simulate(report.path(), &["check", history]);
    assert_eq!(checked.status.code(), Some(0), "{}", stdout(&checked));
    assert!(
        stdout(&checked).contains("calls: ok\n"),
        "{}",
        stdout(&checked)
    );
    let commit = lines[0]["commit"]
        .as_str()
        .map(|hash| format!("commit: {hash}\n"));
    assert!(stdout(&checked).contains(&commit.unwrap_or_default()));
}

#[test]
fn run_command_exits_0_if_the_planted_bug_is_detected() {
    let report = tempfile::tempdir().unwrap();
    let bug = "authn-changepw-toctou/a";
    let output = simulate(
        report.path(),
        &[
            "run",
            LOGIN,
            "--seed",
            "1",
            "--bug",
            bug,
            "--general",
            "--format",
            "json",
        ],
    );
    assert_eq!(output.status.code(), Some(0));
    let line = &json_lines(&output)[0];
    assert_eq!(line["verdict"], "violation");
    assert_eq!(line["property"], "P6");
    assert_eq!(line["bug"], bug);
    // The history names its planted bug, so `check` also treats the violation as expected.
    let checked = simulate(report.path(), &["check", line["history"].as_str().unwrap()]);
    assert_eq!(checked.status.code(), Some(0));
    assert!(String::from_utf8_lossy(&checked.stdout).contains("violation P6"));
}

#[test]
fn run_command_exits_1_if_the_planted_bug_is_not_detected() {
    let report = tempfile::tempdir().unwrap();
    let output = simulate(
        report.path(),
        &[
            "run",
            SINGLE,
            "--seed",
            "1",
            "--bug",
            "authn-changepw-toctou/b",
        ],
    );
    assert_eq!(output.status.code(), Some(1), "{}", stdout(&output));
    let missed = "no run found the planted bug: authn-changepw-toctou/b";
    assert!(stdout(&output).contains(missed), "{}", stdout(&output));
    let history = report
        .path()
        .join("single-member-1-authn-changepw-toctou-b.jsonl");
    let checked = simulate(report.path(), &["check", history.to_str().unwrap()]);
    assert_eq!(checked.status.code(), Some(1), "{}", stdout(&checked));
    let missed = "this history does not show the planted bug authn-changepw-toctou/b";
    assert!(stdout(&checked).contains(missed), "{}", stdout(&checked));
}

#[test]
fn bugs_command_prints_one_line_per_bug_variant() {
    let report = tempfile::tempdir().unwrap();
    let seeds = size::thorough("1", "1..8");
    let line = format!("bugs authn-changepw-toctou --seeds {seeds} --format json");
    let output = program::run_line(report.path(), &line);
    assert_eq!(output.status.code(), Some(0));
    let lines = json_lines(&output);
    assert_eq!(lines.len(), 3);
    for line in lines {
        assert_eq!(line["found"], true);
        assert_eq!(line["scenario"], "login-vs-change-password");
        for field in [
            "bug",
            "property",
            "seeds_to_find",
            "seconds_to_find",
            "shrunk_ops",
        ] {
            assert!(line.get(field).is_some(), "{field}");
        }
    }
}

#[test]
fn replay_command_reproduces_the_trace_hash_of_a_run() {
    let report = tempfile::tempdir().unwrap();
    let run = simulate(
        report.path(),
        &["run", SINGLE, "--seed", "3", "--format", "json"],
    );
    let hash = json_lines(&run)[0]["trace_hash"].clone();
    let bare = ["replay", "single-member:3", "--verbose", "--format", "json"];
    let file = ["replay", SINGLE, "--seed", "3", "--format", "json"];
    let (bare, file) = (
        simulate(report.path(), &bare),
        simulate(report.path(), &file),
    );
    assert_eq!(json_lines(&bare)[0]["trace_hash"], hash);
    assert_eq!(json_lines(&file)[0]["trace_hash"], hash);
    assert!(stderr(&bare).contains("DEBUG"), "{}", stderr(&bare));
    assert_eq!(stderr(&file), "");
}

#[test]
fn determinism_command_compares_trace_hashes_across_two_processes() {
    let report = tempfile::tempdir().unwrap();
    let output = simulate(
        report.path(),
        &["twice", SINGLE, "race-login", "--seeds", "1..2"],
    );
    assert_eq!(output.status.code(), Some(0), "{}", stdout(&output));
    assert_eq!(
        stdout(&output),
        "ok: 4 runs, each with the same trace hash in both processes\n"
    );
}

#[test]
fn invalid_input_exits_2_with_an_error_message() {
    let report = tempfile::tempdir().unwrap();
    let broken = report.path().join("broken.toml");
    std::fs::write(&broken, "version = 1\nname = \"x\"\nmembers = 3\n").unwrap();
    let broken = broken.to_str().unwrap();
    let rows: [(&[&str], &str); 15] = [
        (&["run", "--sead", "1"], "unexpected argument '--sead'"),
        (&["run", "--seed", "one"], "invalid digit"),
        (
            &["run", "--seeds", "9..1"],
            "is larger than the last seed, 1",
        ),
        (
            &["run", "no-such.toml"],
            "no-such.toml: No such file or directory (os error 2); did you mean scenarios/",
        ),
        (
            &["twice", "token-lga"],
            "did you mean scenarios/auth/token-lag.toml?",
        ),
        (&["run", broken], "line 3, column 1"),
        (
            &["replay", "18446744073709551616"],
            "is neither a file nor a seed (a number from 0 to 18446744073709551615): number too large",
        ),
        (&["shrink", "0x10"], "\"0x10\" is neither a file nor a seed"),
        (
            &["run", "--bug", "none"],
            "there is no planted bug \"none\"; did you mean \"",
        ),
        (
            &["bugs", "root-unprotectd"],
            "did you mean \"root-unprotected\"? `gatehouse-sim bugs --list` lists them",
        ),
        (
            &["twice", SINGLE, "--bug", "token-lifetme"],
            "did you mean \"token-lifetime\"?",
        ),
        (
            &["replay", "1", "--bug", "token-lifetime/z"],
            "did you mean \"token-lifetime/a\"?",
        ),
        (
            &["run", "--log-level", "gatehouse=loud"],
            "log level \"gatehouse=loud\"",
        ),
        (&["check", broken], "broken.toml:1:"),
        (&["replay", "new-enmy"], "new-enemy"),
    ];
    for (arguments, reason) in rows {
        assert_rejected(report.path(), arguments, reason);
    }
}

#[test]
fn run_command_accepts_a_scenario_name_instead_of_a_path() {
    let report = tempfile::tempdir().unwrap();
    let arguments = ["run", "single-member", "--seed", "1", "--format", "json"];
    let run = simulate(report.path(), &arguments);
    assert_eq!(run.status.code(), Some(0), "{}", stderr(&run));
    assert_eq!(json_lines(&run)[0]["scenario"], "single-member");
    let found = "mirror-deletion-during-comparison";
    let run = simulate(report.path(), &["run", found, "--format", "json"]);
    assert_eq!(json_lines(&run)[0]["scenario"], found);
}

#[test]
fn virtual_time_of_a_greedy_run_includes_its_unrecorded_calls() {
    let report = tempfile::tempdir().unwrap();
    let arguments = ["run", "greedy-anonymous", "--seed", "1", "--format", "json"];
    let run = simulate(report.path(), &arguments);
    let virtual_ms = json_lines(&run)[0]["virtual_ms"].as_u64().unwrap();
    // The scenario sets `duration_ms = 1500`.
    assert!(virtual_ms > 1500, "{virtual_ms}");
}

#[test]
fn scenarios_command_exports_without_overwriting_modified_files() {
    let report = tempfile::tempdir().unwrap();
    let listed = simulate(report.path(), &["scenarios", "--format", "json"]);
    let names = json_lines(&listed);
    assert!(names.iter().any(|line| line["scenario"] == "token-lag"));
    let directory = report.path().join("own/scenarios");
    let export = ["scenarios", "--export", directory.to_str().unwrap()];
    for _ in 0..2 {
        let output = simulate(report.path(), &export);
        assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
        assert_eq!(stdout(&output).lines().count(), names.len());
    }
    let exported = directory.join("token-lag.toml");
    let original = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/auth/token-lag.toml");
    let text = std::fs::read_to_string(&exported).unwrap();
    assert_eq!(text, std::fs::read_to_string(original).unwrap());
    std::fs::write(&exported, "changed").unwrap();
    let refused = simulate(report.path(), &export);
    assert_eq!(refused.status.code(), Some(2));
    let reason = "token-lag.toml: File exists (os error 17); it differs from the scenario to export and was not overwritten";
    assert!(stderr(&refused).contains(reason), "{}", stderr(&refused));
    assert_eq!(std::fs::read_to_string(&exported).unwrap(), "changed");
}

#[test]
fn command_exits_2_if_a_history_names_an_unknown_planted_bug() {
    let report = tempfile::tempdir().unwrap();
    let run = simulate(
        report.path(),
        &["run", SINGLE, "--seed", "1", "--format", "json"],
    );
    let history = json_lines(&run)[0]["history"].as_str().unwrap().to_owned();
    let text = std::fs::read_to_string(&history).unwrap();
    let misspelt = text.replacen("\"bug\":null", "\"bug\":\"token-activaton-lag\"", 1);
    assert_ne!(misspelt, text);
    std::fs::write(&history, misspelt).unwrap();
    let output = simulate(report.path(), &["check", &history]);
    assert_eq!(output.status.code(), Some(2));
    let reason = "bug: there is no planted bug \"token-activaton-lag\"; did you mean \"token-activation-lag\"?";
    assert!(stderr(&output).contains(&format!("{history}:1:")));
    assert!(stderr(&output).contains(reason), "{}", stderr(&output));
}

#[test]
fn corrupt_history_exits_2_and_reports_the_error_position() {
    let report = tempfile::tempdir().unwrap();
    let run = simulate(
        report.path(),
        &["run", SINGLE, "--seed", "1", "--format", "json"],
    );
    let history = json_lines(&run)[0]["history"].as_str().unwrap().to_owned();
    let whole = std::fs::read(&history).unwrap();
    let lines: Vec<&[u8]> = whole.split_inclusive(|byte| *byte == b'\n').collect();
    let last = lines.len() - 1;
    let swapped = |one: usize, other: usize| {
        let mut lines = lines.clone();
        lines.swap(one, other);
        lines.concat()
    };
    let header = String::from_utf8(lines[0].to_vec()).unwrap();
    let newer = header.replace("\"version\":2", "\"version\":99");
    let damaged: [(&str, Vec<u8>, &str); 10] = [
        ("empty", Vec::new(), ":1:1: the file is empty"),
        (
            "cut in a line",
            whole[..whole.len() / 2].to_vec(),
            "the file is truncated in the middle of this line",
        ),
        (
            "cut between lines",
            lines[..last / 2].concat(),
            "the last line, with the number of events, is missing",
        ),
        (
            "without its end",
            lines[..last].concat(),
            "the last line, with the number of events, is missing",
        ),
        ("header not first", swapped(0, 1), ":1:"),
        (
            "end not last",
            swapped(last - 1, last),
            "the last line declares",
        ),
        (
            "first and last event",
            swapped(1, last - 1),
            "time goes back",
        ),
        (
            "a line twice",
            [
                &whole[..whole.len() - lines[last].len()],
                lines[last - 1],
                lines[last],
            ]
            .concat(),
            "the last line declares",
        ),
        (
            "binary",
            [&[0x7f, b'E', b'L', b'F', 0, 0xff, 0xfe], whole.as_slice()].concat(),
            ":1:6: not text",
        ),
        ("a newer version", newer.into_bytes(), "format version 99"),
    ];
    for (name, bytes, reason) in damaged {
        std::fs::write(&history, bytes).unwrap();
        let output = simulate(report.path(), &["check", &history]);
        assert_eq!(output.status.code(), Some(2), "{name}");
        assert_eq!(stdout(&output), "", "{name}");
        let errors = stderr(&output);
        assert!(errors.contains(&format!("{history}:")), "{name}: {errors}");
        assert!(errors.contains(reason), "{name}: {errors}");
    }
}

#[test]
fn broken_stdout_pipe_exits_2_without_an_error_message() {
    use std::io::Read as _;
    use std::process::Stdio;
    let report = tempfile::tempdir().unwrap();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut child = Command::new(env!("CARGO_BIN_EXE_gatehouse-sim"))
        .args([
            "run", SINGLE, "--seeds", "1..4", "--format", "json", "--report",
        ])
        .arg(report.path())
        .current_dir(root)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    let mut errors = String::new();
    child
        .stderr
        .take()
        .unwrap()
        .read_to_string(&mut errors)
        .unwrap();
    // The unread output may have contained a violation, so the exit code must not be 0.
    assert_eq!(child.wait().unwrap().code(), Some(2));
    // The only line on stderr is the announcement of the planned runs.
    assert!(
        errors.starts_with("4 runs, ") && errors.lines().count() == 1,
        "{errors}"
    );
}

#[test]
fn bugs_command_lists_each_planted_bug_on_one_line() {
    let list = stdout(&simulate("".as_ref(), &["bugs", "--list"]));
    assert_eq!(list.lines().count(), gatehouse::planted::Bug::ALL.len());
    assert!(list.contains("\ntoken-table-volatile: A member forgets all simple tokens"));
}

#[test]
fn commands_reject_a_path_that_is_not_a_regular_file() {
    use std::io::Write as _;
    let report = tempfile::tempdir().unwrap();
    let fifo = report.path().join("fifo");
    let made = Command::new("mkfifo").arg(&fifo).status().unwrap();
    assert!(made.success());
    let fifo = fifo.to_str().unwrap();
    let socket = report.path().join("socket");
    let _listener = std::os::unix::net::UnixListener::bind(&socket).unwrap();
    let socket = socket.to_str().unwrap();
    for (path, reason) in [
        (fifo, "a FIFO, not a file"),
        (socket, "a socket, not a file"),
        ("/dev/zero", "a device, not a file"),
        ("scenarios", "a directory, not a file"),
    ] {
        for name in ["check", "run", "replay", "twice"] {
            if (name, path) == ("check", "scenarios") {
                continue; // `check` accepts directories.
            }
            let output = simulate(report.path(), &[name, path]);
            assert_eq!(output.status.code(), Some(2), "{name} {path}");
            let expected = format!("gatehouse-sim: {path}: {reason}\n");
            assert_eq!(stderr(&output), expected, "{name} {path}");
        }
    }
    // `/dev/stdin` is accepted even if it is a pipe.
    let mut child = command(report.path(), &["run", "/dev/stdin"])
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::null())
        .spawn()
        .unwrap();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let plan = std::fs::read(root.join(SINGLE)).unwrap();
    child.stdin.take().unwrap().write_all(&plan).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

/// Command lines that print to stdout, for testing how each command handles a closed or full stdout.
const COMMANDS_WITH_OUTPUT: [&[&str]; 7] = [
    &["run", SINGLE, "--seed", "1"],
    &["replay", SINGLE, "--seed", "1"],
    &["twice", SINGLE, "--seed", "1"],
    &["bugs", "token-activation-lag", "--seed", "1"],
    &["check"],
    &["bugs", "--help"],
    &["--version"],
];

#[test]
fn commands_exit_2_if_stdout_is_closed_or_full() {
    let report = tempfile::tempdir().unwrap();
    simulate(report.path(), &["run", SINGLE, "--seed", "1"]);
    let history = report.path().join("single-member-1.jsonl");
    for arguments in COMMANDS_WITH_OUTPUT {
        for (redirection, reason) in [
            (">&-", "cannot print results: stdout is closed"),
            (">/dev/full", "No space left on device"),
        ] {
            let direct = command(report.path(), arguments);
            let mut shell = Command::new("sh");
            shell
                .args(["-c", &format!("exec \"$0\" \"$@\" {redirection}")])
                .arg(direct.get_program())
                .args(direct.get_args())
                .current_dir(direct.get_current_dir().unwrap());
            if arguments[0] == "check" {
                shell.arg(&history);
            }
            let output = shell.output().unwrap();
            let errors = stderr(&output);
            assert_eq!(
                output.status.code(),
                Some(2),
                "{arguments:?} {redirection}: {errors}"
            );
            assert!(
                errors.contains(reason),
                "{arguments:?} {redirection}: {errors}"
            );
        }
    }
}

#[test]
fn unusable_report_directory_is_rejected_before_any_run() {
    let report = tempfile::tempdir().unwrap();
    let file = report.path().join("file");
    std::fs::write(&file, "").unwrap();
    for arguments in [&["run", "--all"][..], &["replay", "default:1"]] {
        let output = simulate(&file, arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
        let expected = format!("gatehouse-sim: {}: ", file.display());
        assert!(
            stderr(&output).starts_with(&expected),
            "{}",
            stderr(&output)
        );
        assert_eq!(stdout(&output), "", "{arguments:?}");
    }
    let left: Vec<_> = std::fs::read_dir(report.path()).unwrap().collect();
    assert_eq!(
        left.len(),
        1,
        "the write test of the report directory must leave no files: {left:?}"
    );
}
