//! Command-line tests for branches, `why`, `explore` and `replay --until`.

use super::plan_results::write_put_plan;
use super::program::{assert_has, json_result, run_line, with_members};
use super::size::thorough;
use super::{assert_rejected, simulate, stderr, stdout};
use gatehouse_judge::record::Op;
use gatehouse_sim::plan::{self, Plan, scenarios};
use serde_json::{Value, json};
use std::path::Path;

fn history_lines(run: &Value) -> Vec<String> {
    let text = std::fs::read_to_string(run["history"].as_str().unwrap()).unwrap();
    text.lines().skip(1).map(str::to_owned).collect()
}

#[test]
fn run_reseeded_midway_diverges_only_after_the_reseed() {
    let report = tempfile::tempdir().unwrap();
    let replay = |name: &str| {
        json_result(
            report.path(),
            &format!("replay race-login --seed {name}"),
            0,
        )
    };
    let [plain, first, second] = ["1", "1/60:1", "1/60:2"].map(replay);
    let [plain_events, first_events] = [&plain, &first].map(history_lines);
    assert_eq!(plain_events[..60], first_events[..60]);
    assert_ne!(plain_events[60..70], first_events[60..70]);
    assert_ne!(first["trace_hash"], second["trace_hash"]);
    assert_eq!(first["variation"], "/60:1");
    assert_eq!(replay("1/60:1")["trace_hash"], first["trace_hash"]);

    let page = json_result(
        report.path(),
        &format!("report {}", first["history"].as_str().unwrap()),
        0,
    );
    let page = std::fs::read_to_string(page["page"].as_str().unwrap()).unwrap();
    assert!(page.contains("replay race-login:1/60:1"));

    let beyond = simulate(
        report.path(),
        &["replay", "race-login", "--seed", "1/99999:1"],
    );
    assert_eq!(beyond.status.code(), Some(5));
    assert!(
        stdout(&beyond).contains("so it is the same as run 1\n"),
        "{beyond:?}"
    );
    assert_rejected(report.path(), &["replay", "1/60"], "expected EVENT:K");
}

/// Tests the `explore` command on `scenario`. Without a planted bug, every order and every run with one injected delay must
/// pass. With `bug` enabled, `explore` must find the orders that reveal the bug, and `replay` must reproduce that failure.
/// Only a thorough run has more `members` than the bug needs, and tries the delays of several members.
fn assert_race_is_covered(scenario: &str, members: u64, bug: &str, separation: &[[char; 2]]) {
    let report = tempfile::tempdir().unwrap();
    let smaller = with_members(report.path(), scenario, members);
    let scenario = thorough(smaller.as_str(), scenario);
    if thorough(members == 1, true) {
        let clean = json_result(report.path(), &format!("explore {scenario} --delays 1"), 0);
        assert_eq!(
            (&clean["verdict"], &clean["complete"]),
            (&json!("ok"), &json!(true))
        );
        assert_eq!(
            clean["schedules"],
            clean["delay_points"].as_u64().unwrap() + 1
        );
        assert!(clean["preemption_points"].as_u64().unwrap() > 0, "{clean}");
        assert!(clean["orders"]["reached"].as_u64().unwrap() > 1, "{clean}");
        assert_eq!(clean["orders"]["unreached"], json!({}));
    }

    let found = json_result(report.path(), &format!("explore {scenario} --bug {bug}"), 0);
    assert_eq!(found["orders"]["separation"], json!(separation));
    let replay = |name: &str, code| {
        let command = format!("replay {scenario} --seed {name} --bug {bug}");
        json_result(report.path(), &command, code)
    };
    let name = found["run"].as_str().unwrap();
    assert_eq!(replay(name, 0)["property"], found["property"]);
    let without_bug = format!("replay {scenario} --seed {name}");
    assert_eq!(json_result(report.path(), &without_bug, 0)["verdict"], "ok");
    if found["orders"]["runs"].as_u64() < Some(10) {
        let again = format!("explore {}", found["history"].as_str().unwrap());
        assert_eq!(json_result(report.path(), &again, 0)["run"], found["run"]);
    }
    let passing = found["orders"]["passed"]
        .as_array()
        .unwrap()
        .last()
        .unwrap();
    let passing = replay(
        &format!("{}={}", found["seed"], passing.as_str().unwrap()),
        1,
    );
    assert_eq!(
        (&passing["verdict"], &passing["omitted"]),
        (&json!("ok"), &Value::Null)
    );
}

#[test]
fn explore_command_finds_planted_race_between_login_and_password_change() {
    assert_race_is_covered(
        "race-login",
        1,
        "authn-changepw-toctou/a",
        &[['k', 'A'], ['C', 'c']],
    );
}

#[test]
fn explore_command_finds_planted_use_of_stale_permissions_on_a_follower() {
    assert_race_is_covered(
        "race-stale-follower",
        2,
        "stale-member-check/a",
        &[['k', 'A']],
    );
}

#[test]
fn explore_command_finds_planted_rejection_of_a_new_token_by_a_follower() {
    assert_race_is_covered("race-token-lag", 2, "token-activation-lag", &[['k', 'A']]);
}

#[test]
fn explore_command_finds_planted_race_between_write_and_role_revocation() {
    assert_race_is_covered(
        "race-revoked-write",
        1,
        "check-at-api-layer/a",
        &[['k', 'A'], ['C', 'c']],
    );
}

/// Writes a plan for one member into `directory`, and returns its path. It has the steps `first` and `second`, and no `[race]`.
fn write_race(directory: &Path, first: &str, second: &str) -> String {
    let text = format!(
        "version = 1\nname = 'p'\ncluster.members = 1\nsetup = [{{ do = 'lease-grant', lease = 1, ttl = 600 }}]\n\
         client = [{{ name = 'a', steps = [{{ {first}, label = 'first' }}] }},\
         {{ name = 'b', steps = [{{ {second}, wait_for_start = 'first', after_ms = 60, label = 'second' }}] }}]"
    );
    let path = directory.join("p.toml");
    std::fs::write(&path, text).unwrap();
    path.to_str().unwrap().to_owned()
}

#[test]
fn explore_command_finds_a_bug_that_needs_a_preemption() {
    let report = tempfile::tempdir().unwrap();
    let steps = [
        "do = 'lease-time-to-live', lease = 1",
        "do = 'lease-revoke', lease = 1",
    ];
    let plan = write_race(report.path(), steps[0], steps[1]);
    let options = format!("{plan} --bug lease-time-races-revoke");
    let found = json_result(report.path(), &format!("explore {options}"), 0);
    let name = found["run"].as_str().unwrap();
    assert!(name.starts_with("1%"), "{found}");
    json_result(report.path(), &format!("replay {options} --seed {name}"), 0);
}

#[test]
fn explore_command_says_what_it_has_left_out() {
    let report = tempfile::tempdir().unwrap();
    // Only a delay makes this call time out.
    let get = "do = 'get', key = 'k', timeout_ms = 200, expect = 'ok'";
    let plan = write_race(report.path(), get, "do = 'status'");
    let parts = [
        "tried only delays; no violation",
        "not tried: the orders of two calls, which need two steps as `from` and `until` in [race]; crashes",
        "elections and lost messages",
        "the `expect` of step 1 of client \"a\" (get k) was not decided: ",
    ];
    assert_has(
        &stdout(&simulate(report.path(), &["explore", &plan])),
        &parts,
    );
    assert_rejected(
        report.path(),
        &["explore", &plan, "--delays", "0"],
        "needs --crashes 1",
    );
    assert_rejected(
        report.path(),
        &["replay", &plan, "--seed", "1=skrKR"],
        "[race] must name two steps",
    );
}

#[test]
fn order_that_cannot_occur_is_rejected_or_named() {
    let report = tempfile::tempdir().unwrap();
    let replay = |name| ["replay", "race-token-lag", "--seed", name];
    assert_rejected(
        report.path(),
        &replay("1=skrCAR"),
        "cannot have this order; one that they can have is CARskr",
    );
    assert_rejected(report.path(), &replay("1=skr"), "cannot have this order");
    assert_rejected(report.path(), &replay("1=ss"), "expected an order");
    let out = stdout(&simulate(report.path(), &replay("1=CRskrA")));
    assert_has(
        &out,
        &[
            "the order CRskrA, which cannot occur: n2 makes \"read\" wait until it has applied \"login\"",
        ],
    );
}

#[test]
fn explore_command_says_if_there_is_nothing_to_resume() {
    let report = tempfile::tempdir().unwrap();
    let arguments = [
        "explore",
        "race-revoked-write",
        "--shard",
        "900/900",
        "--resume",
    ];
    let output = simulate(report.path(), &arguments);
    let (out, err) = (stdout(&output), stderr(&output));
    assert!(err.contains("nothing to resume in "), "{err}");
    assert!(out.contains("no violation in the only schedule"), "{out}");
}

#[test]
fn replay_command_says_if_no_member_has_started_by_the_given_time() {
    let report = tempfile::tempdir().unwrap();
    let arguments = ["replay", "race-revoked-write", "--until", "0s"];
    let out = stdout(&simulate(report.path(), &arguments));
    assert!(out.contains("at 0.000 s: none has started yet"), "{out}");
}

#[test]
fn commands_describe_a_mirror_plan_correctly() {
    let report = tempfile::tempdir().unwrap();
    for (command, expected) in [
        ("replay --until 4s", "does not record the states"),
        ("explore", "cannot be explored"),
        (
            &format!(
                "shrink --seed 1 --bug mirror-misses-deletion --minutes {}",
                thorough(0, 1)
            ),
            ": reduced to 1 fault(s)",
        ),
    ] {
        let arguments: Vec<&str> = command
            .split(' ')
            .chain(["mirror-early-deletion"])
            .collect();
        let out = stdout(&simulate(report.path(), &arguments));
        assert!(out.contains(expected), "{out}");
    }
}

#[test]
fn explore_command_resumes_an_interrupted_search() {
    let report = tempfile::tempdir().unwrap();
    let command = "explore race-revoked-write --shard 2/8 --bug lock-key-stays";
    // Only the runs of the command itself count as answers.
    let result = |command: &str| {
        let mut result = json_result(report.path(), command, 1);
        result["answers"].take();
        result
    };
    let first = result(command);
    let points = first["delay_points"].as_u64().unwrap();
    assert_eq!(first["schedules"], 1 + (points - 1).div_ceil(8));

    // Simulate a crash that cut off the last line of the file of passed schedules.
    let log = report
        .path()
        .join("explore-race-revoked-write-1-d1-c0-lock-key-stays-2-of-8.runs.jsonl");
    let complete = std::fs::read_to_string(&log).unwrap();
    std::fs::write(&log, &complete[..complete.rfind("passed").unwrap()]).unwrap();
    assert_eq!(result(&format!("{command} --resume")), first);
    let resumed = std::fs::read_to_string(&log).unwrap();
    assert_eq!(resumed.lines().count(), complete.lines().count() + 1);

    std::fs::write(&log, resumed.replace(r#""plan":""#, r#""plan":"0"#)).unwrap();
    let other = format!("{command} --resume");
    assert_rejected(
        report.path(),
        &Vec::from_iter(other.split(' ')),
        "this file was written for a different plan",
    );
}

#[test]
fn shrink_and_why_see_the_steps_of_a_sequence() {
    let report = tempfile::tempdir().unwrap();
    let fields = "cluster.members = 1\nchecks = ['metrics', 'backup-sequence']";
    let plan = write_put_plan(report.path(), "mine", "ok", fields);
    let options = "--bug unchecked-history/b";
    let run = |command| json_result(report.path(), &format!("{command} {plan}:1 {options}"), 0);
    let step = |result: &Value| -> u64 {
        let mut words = result["sentence"].as_str().unwrap().split("at step ");
        words
            .nth(1)
            .unwrap()
            .split(' ')
            .next()
            .unwrap()
            .parse()
            .unwrap()
    };
    let (original, shrunk) = (run("replay"), run("shrink"));
    assert!(step(&shrunk) < step(&original), "{shrunk}");
    let file = shrunk["plan"].as_str().unwrap();
    assert_has(
        &std::fs::read_to_string(file).unwrap(),
        &["checks = [\"backup-sequence\"]"],
    );
    let why = stdout(&run_line(report.path(), &format!("why {file}")));
    let last = format!("step {}", step(&shrunk));
    assert_has(
        &why,
        &[
            &format!("\n    {last}: "),
            &format!("{last} begins at sim/src/sequences/backups/"),
            "seeds to confirm a fix",
        ],
    );
}

#[test]
fn replay_command_shows_member_states_at_the_requested_time() {
    let report = tempfile::tempdir().unwrap();
    let options = "race-token-lag --bug token-activation-lag";
    let found = json_result(report.path(), &format!("explore {options}"), 0);
    let events = history_lines(&found).into_iter();
    let mut events = events.map(|line| serde_json::from_str::<Value>(&line).unwrap());
    let read = events.find(|event| event["op"]["do"] == "get").unwrap();
    let command = format!(
        "replay {options} --seed {} --until {}us",
        found["run"].as_str().unwrap(),
        read["at_us"]
    );
    let replayed = json_result(report.path(), &command, 0);
    let members = replayed["members"].as_array().unwrap();
    let leader = members
        .iter()
        .find(|member| member["role"] == "leader")
        .unwrap();
    let follower = members
        .iter()
        .find(|member| member["member"] == read["member"])
        .unwrap();
    assert_eq!(leader["users"], json!({"alice": ["app"], "root": ["root"]}));
    assert_eq!(
        leader["tokens"],
        json!([{"user": "alice", "login_index": leader["applied_index"]}])
    );
    assert_eq!(
        (&follower["role"], &follower["tokens"]),
        (&json!("follower"), &json!([]))
    );
    assert_eq!(follower["term"], leader["term"]);
}

#[test]
fn every_shard_of_explore_needs_a_call_that_can_be_allowed() {
    let report = tempfile::tempdir().unwrap();
    let mut plan = Plan::clone(&scenarios::built_in("race-stale-follower").unwrap());
    (plan.setup).retain(|step| !matches!(step.op, Op::GrantPermission { .. }));
    let steps = plan.clients.iter_mut().flat_map(|it| &mut it.steps);
    steps.for_each(|step| step.when.expect = None);
    plan.expect.allowed = 0;
    let file = report.path().join("no-grant.toml");
    std::fs::write(&file, plan::text(&plan)).unwrap();
    let found = json_result(
        report.path(),
        &format!("explore {} --shard 2/8", file.display()),
        5,
    );
    assert_has(
        found["sentence"].as_str().unwrap(),
        &["was allowed in no run"],
    );
}

#[test]
fn report_combines_the_shards_of_explore() {
    let report = tempfile::tempdir().unwrap();
    let plan = with_members(report.path(), "race-restart", 1);
    for (shard, code, text) in [
        (2, 5, "no results from explore-race-restart-"),
        (1, 0, "\nok: "),
    ] {
        json_result(
            report.path(),
            &format!("explore {plan} --shard {shard}/2"),
            0,
        );
        let summary = simulate(report.path(), &["report", report.path().to_str().unwrap()]);
        assert_eq!(summary.status.code(), Some(code), "{summary:?}");
        assert_has(&stdout(&summary), &[text]);
    }
}
