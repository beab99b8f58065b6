//! Command-line tests for generated plans: running, replaying, resuming, minimising and reporting.

use super::{SINGLE, command, is_refused, json_lines, simulate, stderr, stdout};
use std::path::Path;

#[test]
fn drawn_plans_are_run_replayed_and_compared() {
    let report = tempfile::tempdir().unwrap();
    let fuzz = "fuzz --seeds 1..3 --profile disk --format json";
    let fuzz: Vec<&str> = fuzz.split(' ').collect();
    let runs = simulate(report.path(), &fuzz);
    assert_eq!(runs.status.code(), Some(0), "{}", stdout(&runs));
    let lines = json_lines(&runs);
    assert_eq!(lines.len(), 3);
    let share = [&fuzz[..], &["--shard", "2/2"]].concat();
    let share = json_lines(&simulate(report.path(), &share));
    assert_eq!(share.len(), 1);
    assert_eq!(share[0]["trace_hash"], lines[1]["trace_hash"]);
    let replay = ["replay", "2", "--profile", "disk", "--format", "json"];
    let again = simulate(report.path(), &replay);
    assert_eq!(json_lines(&again)[0]["trace_hash"], lines[1]["trace_hash"]);
    let twice = ["twice", "--profile", "disk", "--seeds", "1..3"];
    assert_eq!(
        stdout(&simulate(report.path(), &twice)),
        "3 runs, each with the same trace hash in both processes\n"
    );
}

#[test]
fn a_drawn_plan_that_fails_is_kept_and_needs_no_seed_any_more() {
    let report = tempfile::tempdir().unwrap();
    let bug = ["--bug", "stale-member-check/a", "--format", "json"];
    let fuzz = [&["fuzz", "--seeds", "1..40", "--profile", "auth"], &bug[..]].concat();
    let runs = simulate(report.path(), &fuzz);
    assert_eq!(runs.status.code(), Some(0), "found: {}", stdout(&runs));
    let lines = json_lines(&runs);
    let found = lines
        .iter()
        .find(|line| line["verdict"] == "violation")
        .unwrap();
    let history = Path::new(found["history"].as_str().unwrap());
    let plan = history.with_extension("toml");
    let replay = [&["replay", plan.to_str().unwrap()], &bug[..]].concat();
    let again = simulate(report.path(), &replay);
    assert_eq!(json_lines(&again)[0]["trace_hash"], found["trace_hash"]);
}

/// The checker's descriptions of the v2 API anomalies that `docs/v2.md` lists as possible in etcd.
const OVER_V2: [&str; 7] = [
    "a read was decided by outdated permissions",
    "a write was decided by outdated permissions",
    "a member had not heard that authentication is on",
    "a member had not heard that the password was changed",
    "a check combined a user's roles and their permissions from different moments",
    "a change of a user or a role was overwritten by a concurrent one",
    "a watch went on after its permission was revoked",
];

#[test]
fn drawn_plans_meet_all_that_goes_wrong_where_members_decide_alone() {
    let report = tempfile::tempdir().unwrap();
    let mut missing = OVER_V2.to_vec();
    for first in (1..500).step_by(20) {
        let seeds = format!("{first}..{}", first + 19);
        let fuzz = ["fuzz", "--profile", "v2", "--seeds", &seeds, "--no-shrink"];
        let bug = ["--bug", "v2-decided-by-receiver", "--format", "json"];
        let runs = json_lines(&simulate(report.path(), &[&fuzz[..], &bug].concat()));
        let said = runs.iter().filter_map(|run| run["sentence"].as_str());
        let said: Vec<&str> = said.collect();
        missing.retain(|name| !said.iter().any(|said| said.contains(name)));
        if missing.is_empty() {
            return;
        }
    }
    panic!("not within 500 seeds: {missing:?}");
}

#[test]
fn what_no_plan_can_be_drawn_from_is_exit_2() {
    let report = tempfile::tempdir().unwrap();
    let rows: [(&[&str], &str); 7] = [
        (
            &["fuzz"],
            "say which seeds (--seeds A..B or --seed N), or for how long (--minutes M)",
        ),
        (
            &["fuzz", "--seed", "1", "--profile", "disc"],
            "there is no such profile, only default, auth, disk",
        ),
        (
            &["replay", SINGLE, "--profile", "disk"],
            "--profile belongs to a bare seed; a plan file says everything",
        ),
        (&["fuzz", "--minutes", "soon"], "invalid float"),
        (
            &["shrink", "1", "--profile", "auth"],
            "fuzz-auth seed 1 does not fail, so there is nothing to reduce: ok",
        ),
        (&["twice", "--profile", "disk"], "--seed"),
        (
            &["twice", SINGLE, "--profile", "disk", "--seed", "1"],
            "cannot be used with",
        ),
    ];
    for (arguments, reason) in rows {
        is_refused(report.path(), arguments, reason);
    }
}

/// Arguments that select JSON output and a planted bug that many generated plans detect.
const BUG: [&str; 4] = ["--bug", "range-merge-edges/b", "--format", "json"];

#[test]
fn a_session_that_was_broken_off_goes_on() {
    let report = tempfile::tempdir().unwrap();
    let fuzz = |seeds: &str, more: &[&str]| {
        let arguments = [&["fuzz", "--seeds", seeds, "--format", "json"], more].concat();
        simulate(report.path(), &arguments)
    };
    let whole = json_lines(&fuzz("1..4", &[]));
    let results = report.path().join("fuzz-default.runs.jsonl");
    let text = std::fs::read_to_string(&results).unwrap();
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    assert_eq!(lines.len(), 4);
    // Simulate a crash while the third result was being written.
    let broken = [lines[0], lines[1], &lines[2][..lines[2].len() / 2]].concat();
    std::fs::write(&results, broken).unwrap();
    let rest = json_lines(&fuzz("1..4", &["--resume"]));
    let hashes = |lines: &[serde_json::Value]| -> Vec<serde_json::Value> {
        lines
            .iter()
            .map(|line| line["trace_hash"].clone())
            .collect()
    };
    assert_eq!(hashes(&rest), hashes(&whole[2..]));
    assert_eq!(
        std::fs::read_to_string(&results).unwrap().lines().count(),
        4
    );
    let refused = |seeds, reason| {
        let arguments = ["fuzz", "--seeds", seeds, "--format", "json", "--resume"];
        is_refused(report.path(), &arguments, reason);
    };
    refused("2..4", "has the results of other seeds, such as 1");
    let fewer = fuzz("1..2", &["--resume"]);
    assert!(json_lines(&fewer).is_empty(), "{}", stdout(&fewer));
    let text = std::fs::read_to_string(&results).unwrap();
    let mut first: serde_json::Value = serde_json::from_str(lines[0]).unwrap();
    first["commit"] = "abc1234".into();
    std::fs::write(&results, text.replace(lines[0], &format!("{first}\n"))).unwrap();
    refused("1..4", "has the results of commit abc1234, and this is");
    std::fs::write(&results, text).unwrap();
    // The report on the whole session has no failure, but four seeds do not reach every coverage point.
    let sum = simulate(report.path(), &["report", report.path().to_str().unwrap()]);
    assert_eq!(sum.status.code(), Some(5), "{}", stderr(&sum));
    assert!(
        stdout(&sum).contains("fuzz-default       4  ok 4"),
        "{}",
        stdout(&sum)
    );
    assert!(
        stdout(&sum).contains("marks that no run reached: "),
        "{}",
        stdout(&sum)
    );
}

#[test]
fn a_second_session_on_the_same_results_is_exit_2() {
    let report = tempfile::tempdir().unwrap();
    let results = report.path().join("fuzz-default.runs.jsonl");
    let first = std::fs::File::create(&results).unwrap();
    first.lock().unwrap();
    let reason = "fuzz-default.runs.jsonl: another session writes its results there";
    for more in [&["--format", "json"][..], &["--resume"]] {
        let fuzz = [&["fuzz", "--seed", "1"], more].concat();
        is_refused(report.path(), &fuzz, reason);
    }
}

#[test]
fn an_interrupted_session_ends_with_what_it_has() {
    use std::io::BufRead as _;
    use std::process::Stdio;
    let report = tempfile::tempdir().unwrap();
    let mut child = command(
        report.path(),
        &["fuzz", "--minutes", "5", "--format", "json"],
    )
    .stdout(Stdio::piped())
    .stderr(Stdio::piped())
    .spawn()
    .unwrap();
    let mut lines = std::io::BufReader::new(child.stdout.take().unwrap()).lines();
    lines.next().unwrap().unwrap();
    let id = child.id().to_string();
    let sent = std::process::Command::new("kill")
        .args(["-INT", &id])
        .status()
        .unwrap();
    assert!(sent.success());
    let told = 1 + lines.map(Result::unwrap).count();
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    assert!(
        stderr(&output).contains("the same command with --resume goes on"),
        "{}",
        stderr(&output)
    );
    let results = std::fs::read_to_string(report.path().join("fuzz-default.runs.jsonl")).unwrap();
    assert_eq!(results.lines().count(), told);
}

#[test]
fn a_planted_bug_is_found_by_chance_and_its_plan_made_smaller() {
    let report = tempfile::tempdir().unwrap();
    let found = simulate(
        report.path(),
        &["bugs", "--random", BUG[1], "--format", "json"],
    );
    assert_eq!(found.status.code(), Some(0), "{}", stdout(&found));
    let line = &json_lines(&found)[0];
    assert_eq!(line["property"], "P14");
    assert_eq!(line["seeds_to_find"], line["seed"]);
    let seed = line["seed"].to_string();
    let shrink = [&["shrink", &seed, "--profile", "auth"], &BUG[..]].concat();
    let shrunk = simulate(report.path(), &shrink);
    assert_eq!(shrunk.status.code(), Some(0), "{}", stderr(&shrunk));
    let line = &json_lines(&shrunk)[0];
    assert!(line["shrunk_ops"].as_u64().unwrap() <= 8, "{line}");
    let plan = Path::new(line["plan"].as_str().unwrap());
    assert!(
        plan.starts_with(report.path()),
        "a planted bug is no real find"
    );
    let replay = ["replay", plan.to_str().unwrap(), "--format", "json"];
    let again = simulate(report.path(), &replay);
    assert_eq!(again.status.code(), Some(0), "{}", stderr(&again));
    let run = &json_lines(&again)[0];
    assert_eq!(
        (&run["verdict"], &run["property"]),
        (&"violation".into(), &"P14".into())
    );
    let page = simulate(report.path(), &["report", run["history"].as_str().unwrap()]);
    assert_eq!(page.status.code(), Some(0), "{}", stderr(&page));
    assert!(stdout(&page).contains("violation P14"), "{}", stdout(&page));
}
