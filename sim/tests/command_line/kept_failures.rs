//! Tests that a failure is kept, can be passed on, and counts until it has passed.

use super::plan_results::write_put_plan;
use super::program::{assert_has, run_line};
use super::{command, json_lines, simulate, stderr, stdout};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{read_to_string, write};
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::Stdio;

#[test]
fn replay_at_another_commit_keeps_the_failure_and_says_whether_it_repeated() {
    let report = tempfile::tempdir().unwrap();
    let found = run_line(
        report.path(),
        "run race-restart --bug token-table-volatile --format json",
    );
    let history = json_lines(&found)[0]["history"]
        .as_str()
        .unwrap()
        .to_owned();
    assert_has(
        &stderr(&simulate(report.path(), &["replay", &history])),
        &[") repeated"],
    );
    let text = read_to_string(history).unwrap();
    let (header, events) = text.split_once('\n').unwrap();
    let mut header: serde_json::Value = header.parse().unwrap();
    (header["commit"], header["bug"]) = ("0a60c8b3".into(), ().into());
    // Blank lines are harmless.
    let text = format!("\n{header}\n \r\n{events}\n");
    let file = report.path().join("race-restart-1.jsonl");
    write(&file, &text).unwrap();
    let on_file = |command| simulate(report.path(), &[command, file.to_str().unwrap()]);
    assert_has(
        &stderr(&on_file("replay")),
        &["from commit 0a60c8b3", "did not repeat"],
    );
    assert_eq!(read_to_string(&file).unwrap(), text);
    assert_eq!(on_file("check").status.code(), Some(1));
}

#[test]
fn report_counts_the_latest_result_of_every_run() {
    let report = tempfile::tempdir().unwrap();
    for (expect, seeds, code, summary) in [
        ("ok", "1..5", 0, "5 of 5 runs passed"),
        ("denied", "2..3", 1, "2 of 2 runs failed"),
        ("ok", "2", 1, "1 of 5 runs failed"),
        ("ok", "1..3", 0, "5 of 5 runs passed"),
    ] {
        let plan = write_put_plan(report.path(), "mine", expect, "");
        simulate(report.path(), &["run", &plan, "--seeds", seeds]);
        let output = simulate(report.path(), &["report", report.path().to_str().unwrap()]);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(
            !stdout(&output).contains(" 0.00 s"),
            "no CPU time: {output:?}"
        );
        assert_has(
            &read_to_string(report.path().join("summary.md")).unwrap(),
            &[summary],
        );
    }
    for (expect, minimum, offers_shrink) in [("ok", 9, false), ("denied", 0, true)] {
        let fields = format!("expect.allowed = {minimum}");
        let plan = write_put_plan(report.path(), "mine", expect, &fields);
        simulate(report.path(), &["run", &plan]);
        simulate(report.path(), &["report", report.path().to_str().unwrap()]);
        let summary = read_to_string(report.path().join("summary.md")).unwrap();
        assert_has(&summary, &[" replay "]);
        assert_eq!(summary.contains(" shrink "), offers_shrink, "{summary}");
    }
}

#[test]
fn pass_of_one_plan_hides_no_failure_of_another_with_its_name() {
    let report = tempfile::tempdir().unwrap();
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let history = report.path().join("mine-1.jsonl").display().to_string();
    // A history beside a plan does not make that plan a copy of another.
    write(folders[1].path().join("mine.jsonl"), "").unwrap();
    for (command, folder, expect, code) in [
        ("run", 0, "denied", 1),
        ("run", 1, "ok", 1),
        ("run", 1, "denied", 1),
        ("replay", 1, "ok", 1),
        ("history", 0, "denied", 1),
        ("replay", 0, "ok", 0),
    ] {
        let plan = write_put_plan(folders[folder].path(), "mine", expect, "");
        match command {
            "history" => simulate(report.path(), &["replay", &history]),
            _ => simulate(report.path(), &[command, &plan]),
        };
        assert_eq!(report_code(report.path()), code, "{command} {folder}");
    }
}

#[test]
fn corrected_plan_clears_its_failure_from_another_checkout() {
    let report = tempfile::tempdir().unwrap();
    for (expect, code) in [("denied", 1), ("ok", 0)] {
        let checkout = tempfile::tempdir().unwrap();
        let plans = checkout.path().join("plans");
        std::fs::create_dir(&plans).unwrap();
        write(checkout.path().join(".git"), "").unwrap();
        simulate(
            report.path(),
            &["run", &write_put_plan(&plans, "mine", expect, "")],
        );
        assert_eq!(report_code(report.path()), code);
    }
}

#[test]
fn search_of_one_plan_hides_no_undecided_search_of_another_with_its_name() {
    let report = tempfile::tempdir().unwrap();
    let plan = write_put_plan(report.path(), "mine", "ok", "cluster.members = 1");
    let late_fault = "[[fault]]\nkind = 'crash'\nmember = 1\nat_ms = 100000\nfor_ms = 10";
    let (text, other) = (
        read_to_string(&plan).unwrap(),
        report.path().join("other.toml"),
    );
    let other = other.to_str().unwrap();
    for (file, addition, flag, code) in [
        (other, late_fault, "--jobs=2", 5),
        (&plan, "", "--jobs=2", 5),
        (other, "", "--general", 5),
        (other, "", "--jobs=2", 0),
    ] {
        write(file, format!("{text}\n{addition}")).unwrap();
        simulate(report.path(), &["explore", file, flag]);
        assert_eq!(report_code(report.path()), code, "{file} {flag}");
    }
}

fn report_code(directory: &Path) -> i32 {
    let output = simulate(directory, &["report", directory.to_str().unwrap()]);
    output.status.code().unwrap()
}

#[test]
fn stored_copy_of_a_plan_stands_for_its_source_until_it_is_edited() {
    let folder = tempfile::tempdir().unwrap();
    let [report, moved] = ["report", "moved"].map(|name| folder.path().join(name));
    let run = |file: &str| simulate(&report, &["run", file]);
    run(&write_put_plan(folder.path(), "mine", "denied", ""));
    let history = report.join("mine-1.jsonl").display().to_string();
    run(&history);
    let copy = history.replace(".jsonl", ".toml");
    let failing = gatehouse_sim::plan::text(&gatehouse_sim::plan::read(history.as_ref()).unwrap());
    write(&copy, &failing).unwrap();
    run(&copy);
    write(&copy, failing.replace("denied", "ok")).unwrap();
    assert!(run(&copy).status.success());
    assert_eq!(report_code(&report), 1);
    run(&write_put_plan(folder.path(), "mine", "ok", ""));
    std::fs::rename(&report, &moved).unwrap();
    assert_eq!(report_code(&moved), 0);
}

#[test]
fn replay_of_an_earlier_version_of_a_plan_leaves_its_result() {
    for (earlier, later, code) in [("ok", "denied", 1), ("denied", "ok", 0)] {
        let folder = tempfile::tempdir().unwrap();
        let [old, report] = ["old", "report"].map(|name| folder.path().join(name));
        for (directory, expect) in [(&old, earlier), (&report, later)] {
            let plan = write_put_plan(folder.path(), "mine", expect, "");
            simulate(directory, &["run", &plan]);
        }
        let history = old.join("mine-1.jsonl");
        let replay = simulate(&report, &["replay", history.to_str().unwrap()]);
        assert_eq!(replay.status.code(), Some(1 - code));
        assert_eq!(report_code(&report), code, "{earlier}");
    }
}

#[test]
fn replay_of_the_current_version_of_a_plan_replaces_its_result() {
    for (earlier, later, code) in [("ok", "denied", 1), ("denied", "ok", 0)] {
        let folder = tempfile::tempdir().unwrap();
        let [report, new] = ["report", "new"].map(|name| folder.path().join(name));
        for (directory, expect) in [(&report, earlier), (&new, later)] {
            let plan = write_put_plan(folder.path(), "mine", expect, "");
            simulate(directory, &["run", &plan]);
        }
        let history = new.join("mine-1.jsonl");
        simulate(&report, &["replay", history.to_str().unwrap()]);
        assert_eq!(report_code(&report), code, "{earlier}");
    }
}

#[test]
fn replay_does_not_wait_for_the_pipe_that_had_the_plan() {
    let report = tempfile::tempdir().unwrap();
    let start = |arguments: &[&str]| {
        let mut command = command(report.path(), arguments);
        let command = command.stdin(Stdio::piped()).stdout(Stdio::null());
        command.spawn().unwrap()
    };
    let plan = read_to_string(write_put_plan(report.path(), "mine", "ok", "")).unwrap();
    let mut run = start(&["run", "/dev/stdin"]);
    run.stdin
        .as_ref()
        .unwrap()
        .write_all(plan.as_bytes())
        .unwrap();
    assert!(run.wait().unwrap().success());
    let history = report.path().join("mine-1.jsonl");
    let mut replay = start(&["replay", history.to_str().unwrap()]);
    let _open = replay.stdin.take();
    assert!(replay.wait().unwrap().success());
}

#[test]
fn fixed_failure_does_not_return_with_another_plan_of_its_name() {
    let report = tempfile::tempdir().unwrap();
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    for (folder, expect, fields, seed, code) in [
        (0, "ok", "limit_ms = 90000", "1", 0),
        (1, "denied", "", "1", 1),
        (1, "ok", "", "1", 0),
        (0, "ok", "limit_ms = 90000", "2", 0),
    ] {
        let plan = write_put_plan(folders[folder].path(), "mine", expect, fields);
        simulate(report.path(), &["run", &plan, "--seed", seed]);
        assert_eq!(report_code(report.path()), code, "{folder} {expect} {seed}");
    }
}

#[test]
fn report_does_not_credit_a_planted_bug_with_a_wrong_expectation() {
    let report = tempfile::tempdir().unwrap();
    let plan = write_put_plan(report.path(), "mine", "denied", "");
    simulate(
        report.path(),
        &["run", &plan, "--bug", "token-activation-lag"],
    );
    let output = simulate(report.path(), &["report", report.path().to_str().unwrap()]);
    assert_has(&stdout(&output), &["found 0 of 1 planted bug"]);
}

#[test]
fn one_word_names_a_generated_run() {
    let report = tempfile::tempdir().unwrap();
    let hash = |line| {
        json_lines(&run_line(report.path(), &format!("{line} --format json")))[0]["trace_hash"]
            .clone()
    };
    let expected = hash("replay v2:4");
    for line in [
        "replay v2:4 --seed 4",
        "run v2:4",
        "fuzz --seed 4 --profile v2",
        "twice v2:4",
    ] {
        assert_eq!(hash(line), expected, "{line}");
    }
    assert_has(
        &stderr(&run_line(report.path(), "replay 4")),
        &["default:4"],
    );
}

#[test]
fn sigterm_keeps_the_results() {
    for (line, code, result) in [
        ("run race-login --seeds 1..9999", 5, "\nundecided: "),
        (
            "fuzz --profile v2 --minutes 5",
            5,
            "\nundecided: interrupted after ",
        ),
        (
            "fuzz --profile v2 --minutes 5 --bug lock-key-stays",
            5,
            "\nundecided: interrupted after ",
        ),
        (
            "run race-login --seeds 1..9999 --bug lock-key-stays",
            5,
            "\nundecided: interrupted after ",
        ),
        (
            "why race-restart --bug token-table-volatile",
            5,
            "\nundecided: interrupted; ",
        ),
        ("bugs --seed 1", 5, "\nundecided: interrupted after "),
        (
            "twice race-login --seeds 1..9999",
            5,
            "undecided: interrupted after ",
        ),
        ("matrix put", 5, "\nundecided: interrupted after "),
        ("explore race-login --delays 3", 5, "--resume continues"),
        (
            "shrink token-lag --bug token-activation-lag",
            0,
            "shrunk.toml",
        ),
    ] {
        let report = tempfile::tempdir().unwrap();
        let mut command = command(report.path(), &Vec::from_iter(line.split(' ')));
        if !line.starts_with("twice") {
            command.args(["--jobs", "1"]);
        }
        command.env("RUST_LOG", "info");
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut log = BufReader::new(child.stderr.take().unwrap()).lines();
        log.next().unwrap().unwrap();
        kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
        drop(log);
        let output = child.wait_with_output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}");
        assert_has(&stdout(&output), &[result]);
        if ["run", "fuzz", "matrix", "explore"]
            .iter()
            .any(|it| line.starts_with(it))
            && !line.contains("--bug")
        {
            let summary = run_line(
                report.path(),
                &format!("report {}", report.path().display()),
            );
            assert_eq!(summary.status.code(), Some(5), "{line}: {summary:?}");
        }
    }
}

#[test]
fn shrink_writes_only_below_the_working_directory() {
    let directory = tempfile::tempdir().unwrap();
    let plan = write_put_plan(directory.path(), "mine", "denied", "");
    let mut shrink = command("out".as_ref(), &["shrink", &plan, "--format", "json"]);
    let output = shrink.current_dir(&directory).output().unwrap();
    assert_eq!(json_lines(&output)[0]["plan"], "out/mine-1-shrunk.toml");
}

#[test]
fn passing_search_hides_no_other_failure_in_its_directory() {
    for (name, is_damaged) in [("fuzz-auth-7", false), ("damaged", true)] {
        let report = tempfile::tempdir().unwrap();
        let plan = write_put_plan(report.path(), name, "denied", "cluster.members = 1");
        let run = simulate(report.path(), &["run", &plan, "--format", "json"]);
        if is_damaged {
            std::fs::write(json_lines(&run)[0]["history"].as_str().unwrap(), "{").unwrap();
        }
        simulate(report.path(), &["fuzz", "--profile", "v2", "--seed", "1"]);
        let summary = simulate(report.path(), &["report", report.path().to_str().unwrap()]);
        assert_eq!(summary.status.code(), Some(1), "{summary:?}");
    }
}
