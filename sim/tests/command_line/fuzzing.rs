//! Command-line tests for generated plans: running, replaying, resuming, minimising and reporting.

use super::size::thorough;
use super::{SINGLE, assert_rejected, command, json_lines, simulate, stderr, stdout};
use std::path::Path;

#[test]
fn fuzz_seed_gives_the_same_trace_hash_in_every_command() {
    let report = tempfile::tempdir().unwrap();
    let profile = thorough("auth", "disk");
    let fuzz = format!("fuzz --seeds 6..7 --profile {profile} --format json");
    let fuzz: Vec<&str> = fuzz.split(' ').collect();
    let runs = simulate(report.path(), &fuzz);
    assert_eq!(runs.status.code(), Some(0), "{}", stdout(&runs));
    let lines = json_lines(&runs);
    assert_eq!(lines.len(), 2);
    let shard = format!("fuzz --seeds 6..8 --shard 2/2 --profile {profile} --format json");
    let shard: Vec<&str> = shard.split(' ').collect();
    let shard = json_lines(&simulate(report.path(), &shard));
    assert_eq!(shard.len(), 1);
    assert_eq!(shard[0]["trace_hash"], lines[1]["trace_hash"]);
    let replay = ["replay", &format!("{profile}:7"), "--format", "json"];
    let again = simulate(report.path(), &replay);
    assert_eq!(json_lines(&again)[0]["trace_hash"], lines[1]["trace_hash"]);
    let twice = ["twice", "--profile", profile, "--seeds", "6..7"];
    assert_eq!(
        stdout(&simulate(report.path(), &twice)),
        "ok: 2 runs, each with the same trace hash in both processes\n"
    );
}

#[test]
fn plan_saved_by_the_fuzzer_can_be_replayed_without_a_seed_argument() {
    let report = tempfile::tempdir().unwrap();
    let bug = ["--bug", "stale-member-check/a", "--format", "json"];
    let violation_of = |seed: u64| {
        let fuzz = ["fuzz", "--seed", &seed.to_string(), "--profile", "auth"];
        let run = simulate(report.path(), &[&fuzz[..], &bug[..]].concat());
        run.status.success().then(|| json_lines(&run).remove(0))
    };
    let found = (1..=40).find_map(violation_of).unwrap();
    assert_eq!(found["verdict"], "violation");
    let history = Path::new(found["history"].as_str().unwrap());
    let plan = history.with_extension("toml");
    let replay = [&["replay", plan.to_str().unwrap()], &bug[..]].concat();
    let again = simulate(report.path(), &replay);
    assert_eq!(json_lines(&again)[0]["trace_hash"], found["trace_hash"]);
}

#[test]
fn commands_exit_2_on_invalid_fuzzing_arguments() {
    let report = tempfile::tempdir().unwrap();
    let rows: [(&[&str], &str); 7] = [
        (
            &["fuzz"],
            "specify the seeds (--seeds A..B or --seed N) or a time limit (--minutes M)",
        ),
        (
            &["fuzz", "--seed", "1", "--profile", "disc"],
            "unknown profile; expected one of default, auth, disk",
        ),
        (&["fuzz", "--minutes", "soon"], "invalid float"),
        (
            &["shrink", "auth:1"],
            "auth:1 does not fail, so there is nothing to minimise: ok",
        ),
        (&["twice", "--profile", "disk"], "--seed"),
        (&["run", "disk:1/60"], "nor a run: expected EVENT:K"),
        (
            &["twice", SINGLE, "--profile", "disk", "--seed", "1"],
            "cannot be used with",
        ),
    ];
    for (arguments, reason) in rows {
        assert_rejected(report.path(), arguments, reason);
    }
}

/// Command-line arguments that enable a planted bug and select JSON output. The bug is one that many generated plans
/// detect.
const BUG_ARGS: [&str; 4] = ["--bug", "range-merge-edges/d", "--format", "json"];

#[test]
fn fuzz_resumes_from_a_truncated_results_file() {
    let report = tempfile::tempdir().unwrap();
    let fuzz = |seeds: &str, more: &[&str]| {
        let arguments = [&["fuzz", "--seeds", seeds, "--format", "json"], more].concat();
        simulate(report.path(), &arguments)
    };
    let whole = json_lines(&fuzz("1..4", &[]));
    let results = report.path().join("fuzz-default.runs.jsonl");
    let text = std::fs::read_to_string(&results).unwrap();
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    // The runs stand between the request and the end.
    assert_eq!(lines.len(), 6);
    // Simulate a crash while the third result was being written.
    let truncated = lines[..3].concat() + &lines[3][..lines[3].len() / 2];
    std::fs::write(&results, truncated).unwrap();
    let rest = json_lines(&fuzz("1..4", &["--resume"]));
    let hashes = |lines: &[serde_json::Value]| -> Vec<serde_json::Value> {
        lines
            .iter()
            .map(|line| line["trace_hash"].clone())
            .collect()
    };
    assert_eq!(hashes(&rest), hashes(&whole[2..]));
    assert_eq!(stored_runs(&results), 4);
    let assert_resume_rejected = |seeds, reason| {
        let arguments = ["fuzz", "--seeds", seeds, "--format", "json", "--resume"];
        assert_rejected(report.path(), &arguments, reason);
    };
    assert_resume_rejected("2..4", "has the results of other seeds, such as 1");
    let fewer = fuzz("1..2", &["--resume"]);
    assert!(json_lines(&fewer).is_empty(), "{}", stdout(&fewer));
    let text = std::fs::read_to_string(&results).unwrap();
    let mut first: serde_json::Value = serde_json::from_str(lines[1]).unwrap();
    first["commit"] = "abc1234".into();
    std::fs::write(&results, text.replace(lines[1], &format!("{first}\n"))).unwrap();
    assert_resume_rejected(
        "1..4",
        "has the results of commit abc1234, but this build is from commit",
    );
    std::fs::write(&results, text).unwrap();
    // The report on the whole session has no failure, but four seeds do not reach every coverage point.
    let summary = simulate(report.path(), &["report", report.path().to_str().unwrap()]);
    assert_eq!(summary.status.code(), Some(5), "{}", stderr(&summary));
    assert!(
        stdout(&summary).contains("fuzz-default       4  ok 4"),
        "{}",
        stdout(&summary)
    );
    assert!(
        stdout(&summary).contains("coverage points that no run reached: "),
        "{}",
        stdout(&summary)
    );
}

#[test]
fn fuzz_command_exits_2_if_the_results_file_is_locked() {
    let report = tempfile::tempdir().unwrap();
    let results = report.path().join("fuzz-default.runs.jsonl");
    let first = std::fs::File::create(&results).unwrap();
    first.lock().unwrap();
    let reason = "fuzz-default.runs.jsonl: locked by another search";
    for more in [&["--format", "json"][..], &["--resume"]] {
        let fuzz = [&["fuzz", "--seed", "1"], more].concat();
        assert_rejected(report.path(), &fuzz, reason);
    }
}

#[test]
fn fuzz_saves_its_results_and_is_undecided_on_sigint() {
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
    let printed = 1 + lines.map(Result::unwrap).count();
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(5), "{}", stderr(&output));
    assert!(
        stderr(&output).contains("run the same command with --resume to continue"),
        "{}",
        stderr(&output)
    );
    assert_eq!(
        stored_runs(&report.path().join("fuzz-default.runs.jsonl")),
        printed
    );
}

fn stored_runs(results: &Path) -> usize {
    let text = std::fs::read_to_string(results).unwrap();
    text.lines()
        .filter(|line| line.contains("trace_hash"))
        .count()
}

/// A plan that shows the bug of [`BUG_ARGS`], and is quick to shrink. Two of its ten calls are needed.
const OPEN_RANGE: &str = r#"
version = 1
name = "gap"
cluster = { members = 1 }
liveness = { user = "root", password = "root-1" }
setup = [
  { do = "user-add", user = "root", password = "root-1" },
  { do = "grant-role", user = "root", role = "root" },
  { do = "role-add", role = "gap" },
  { do = "grant-permission", role = "gap", grant = { key = "g", range_end = "h", kind = "readwrite" } },
  { do = "grant-permission", role = "gap", grant = { key = "i", range_end = "\u0000", kind = "readwrite" } },
  { do = "user-add", user = "bob", password = "bob-1" },
  { do = "grant-role", user = "bob", role = "gap" },
  { do = "auth-enable" },
]

[[client]]
name = "bob"
steps = [
  { do = "login", user = "bob", password = "bob-1" },
  { do = "get", key = "g", repeat = 4 },
  { do = "get", key = "i" },
  { do = "get", key = "g", repeat = 4 },
]
"#;

#[test]
fn planted_bug_is_found_by_fuzzing_and_a_plan_that_shows_it_is_minimised() {
    let report = tempfile::tempdir().unwrap();
    // Seed 37 currently shows the bug.
    let search = ["bugs", "--random", BUG_ARGS[1], "--seeds", "36..1000"];
    let found = simulate(report.path(), &[&search[..], &BUG_ARGS[2..]].concat());
    assert_eq!(found.status.code(), Some(0), "{}", stdout(&found));
    let line = &json_lines(&found)[0];
    assert_eq!(line["property"], "P14");
    assert_eq!(line["seeds_to_find"], line["seed"].as_u64().unwrap() - 35);
    let seed = format!("auth:{}", line["seed"]);
    let small = report.path().join("gap.toml");
    std::fs::write(&small, OPEN_RANGE).unwrap();
    let small = vec![small.to_str().unwrap()];
    let plan = thorough(small, vec![&seed]);
    // The default time limit would make the result depend on the machine's speed.
    let shrink = [&["shrink", "--minutes", "10"], &plan[..], &BUG_ARGS[..]].concat();
    let shrunk = simulate(report.path(), &shrink);
    assert_eq!(shrunk.status.code(), Some(0), "{}", stderr(&shrunk));
    let line = &json_lines(&shrunk)[0];
    assert!(line["shrunk_ops"].as_u64().unwrap() <= 8, "{line}");
    let plan = Path::new(line["plan"].as_str().unwrap());
    assert!(
        plan.starts_with(report.path()),
        "the plan for a planted bug must be saved in the report directory"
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

#[test]
fn failing_run_with_a_seed_above_i64_max_can_be_replayed() {
    const SEED: &str = "18446744073709551615";
    let report = tempfile::tempdir().unwrap();
    let run = |command: &str| {
        let arguments: Vec<&str> = command.split(' ').collect();
        let output = simulate(report.path(), &arguments);
        assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
        json_lines(&output).remove(0)
    };
    let options = "--bug lock-key-stays --format json";
    let shrunk = run(&format!(
        "shrink lock-revoked --seed {SEED} --minutes 0 {options}"
    ));
    let plan = shrunk["plan"].as_str().unwrap();
    let replayed = run(&format!("replay {plan} {options}"));
    assert_eq!(replayed["seed"], u64::MAX);
    assert_eq!(replayed["verdict"], "violation");

    let history = Path::new(replayed["history"].as_str().unwrap());
    simulate(report.path(), &["report", history.to_str().unwrap()]);
    let page = std::fs::read_to_string(history.with_extension("html")).unwrap();
    // A browser would round a JSON number.
    assert!(page.contains(&format!("\"seed\":\"{SEED}\"")));
}

#[test]
fn setting_the_madsim_seed_variable_prints_a_warning() {
    let report = tempfile::tempdir().unwrap();
    let mut command = command(report.path(), &["scenarios"]);
    let output = command.env("MADSIM_TEST_SEED", "7").output().unwrap();
    assert_eq!(output.status.code(), Some(0));
    assert_eq!(
        stderr(&output),
        "gatehouse-sim: warning: MADSIM_TEST_SEED applies only to `cargo test`; use --seed or --seeds here\n"
    );
}
