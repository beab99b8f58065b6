//! Tests of what the text output says, and of what it leaves out.

use super::plan_results::write_put_plan;
use super::program::{assert_has, run_line};
use super::{command, simulate, stderr, stdout};
use std::fs::{create_dir, write};

#[test]
fn run_and_explore_name_the_parts_that_tested_nothing() {
    let report = tempfile::tempdir().unwrap();
    let file = report.path().join("plan.toml");
    let plan = "version = 1\nname = 'idle'\ncluster.members = 1\n\
        fault = [{ kind = 'crash', member = 1, wait_for = 'a' }, { kind = 'heal', at_ms = 9000 }]\n\
        window = [{ name = 'commit-to-publish', ms = 1 }, { name = 'backup-chunk-to-next', ms = 1 }]\n\
        [[client]]\nname = 'c'\nsteps = [{ do = 'role-delete', role = 'r', label = 'a' },\
        { do = 'get', key = 'k', after_ms = 50, expect = 'denied' }]";
    write(&file, plan).unwrap();
    for (command, verdict) in [("run", "parts left out: 2"), ("explore", "undecided: ")] {
        let parts = [
            "step 1 of client \"c\" (role-delete r) was refused",
            "step 2 of client \"c\" (get k) was not decided",
            "fault 2 (heal), which never happened",
            "window 2 (backup-chunk-to-next), which was never reached",
            verdict,
        ];
        assert_has(
            &stdout(&simulate(report.path(), &[command, file.to_str().unwrap()])),
            &parts,
        );
    }
}

#[test]
fn run_of_all_scenarios_has_a_row_for_each_folder_and_ends_with_the_races() {
    let directory = tempfile::tempdir().unwrap();
    let scenarios = directory.path().join("scenarios");
    create_dir(&scenarios).unwrap();
    write(
        scenarios.join("b.toml"),
        include_str!("../../../scenarios/races/race-login.toml"),
    )
    .unwrap();
    // The last two have the names of built-in scenarios in the folder `cluster`.
    for name in ["mine", "single-member", "power-cuts"] {
        write_put_plan(&scenarios, name, "ok", "cluster.members = 1");
    }
    let run_all = |arguments: &[&str]| {
        let mut command = command(directory.path(), arguments);
        stdout(&command.current_dir(&directory).output().unwrap())
    };
    let rows = |text: &str| -> Vec<String> {
        let table = text.lines().skip_while(|it| !it.starts_with("scenario "));
        let rows = table.filter(|line| line.contains(" s  "));
        let start = |row: &str| Vec::from_iter(row.split_whitespace().take(4)).join(" ");
        rows.map(start).collect()
    };
    let text = run_all(&["run"]);
    let expected = ["cluster/ 2 ok 2", "mine 1 ok 1", "race-login 1 ok 1"];
    assert_eq!(rows(&text), expected, "{text}");
    let [.., next, total] = Vec::from_iter(text.lines())[..] else {
        panic!("{text}");
    };
    assert_has(&text, &["old password"]);
    assert_has(next, &["explore race-login"]);
    assert_eq!(total, "ok: 4 runs, 10 auth decisions checked");
    assert_eq!(
        rows(&run_all(&["run", "power-cuts"])),
        ["power-cuts 1 ok 1"]
    );
    assert_eq!(run_all(&["run", "--format", "json"]).lines().count(), 4);

    write_put_plan(&scenarios, "power-cuts", "denied", "cluster.members = 1");
    let text = run_all(&["run"]);
    let expected = [
        "cluster/ 1 ok 1",
        "mine 1 ok 1",
        "power-cuts 1 violation 1",
        "race-login 1 ok 1",
    ];
    assert_eq!(rows(&text), expected, "{text}");
    assert!(!text.contains("explore race-login"), "{text}");
}

#[test]
fn failure_has_its_proof_only_with_verbose() {
    let report = tempfile::tempdir().unwrap();
    let replay = "replay race-revoked-write --seed 1+4 --bug check-at-api-layer/a";
    for (flag, has_proof) in [("", false), (" --verbose", true)] {
        let text = stdout(&run_line(report.path(), &format!("{replay}{flag}")));
        assert_has(&text, &["observed:", "the race:", "again:"]);
        for proof in ["no order explains", "call 10:"] {
            assert_eq!(text.contains(proof), has_proof, "{text}");
        }
    }
}

#[test]
fn log_lines_name_their_seed_and_their_member() {
    let report = tempfile::tempdir().unwrap();
    let log = stderr(&run_line(
        report.path(),
        "run race-login --seeds 1..2 --log-level gatehouse::node=info",
    ));
    assert_has(&log, &["seed-1 [", "seed-2 ["]);
    assert!(
        log.lines()
            .all(|it| it.starts_with("seed-") && it.contains("name=\"n")),
        "{log}"
    );
}

#[test]
fn help_fits_80_columns() {
    for name in ["--general", "run", "fuzz", "replay", "bugs"] {
        let help = stdout(&simulate("".as_ref(), &[name, "--help"]));
        assert_has(&help, &["Usage:"]);
        assert!(help.lines().all(|it| it.chars().count() <= 80), "{help}");
    }
}

#[test]
fn stuck_run_names_its_open_calls_and_what_they_wait_for() {
    let report = tempfile::tempdir().unwrap();
    let client = |lease, own, other| {
        format!(
            "[[client]]\nname = 'c{lease}'\nsteps = [{{ do = 'lease-grant', lease = {lease}, ttl = 600 }},\
             {{ do = 'lock', name = '{own}', lease = {lease}, label = '{own}' }},\
             {{ do = 'lock', name = '{other}', lease = {lease}, wait_for = '{other}', timeout_ms = 99000 }}]\n"
        )
    };
    let (file, clients) = (
        report.path().join("p.toml"),
        client(1, "x", "y") + &client(2, "y", "x"),
    );
    let head = "version = 1\nname = 'p'\nlimit_ms = 60000\ncluster.members = 1";
    write(&file, format!("{head}\n{clients}")).unwrap();
    assert_has(
        &stdout(&simulate(report.path(), &["run", file.to_str().unwrap()])),
        &[
            "undecided P17: the run did not finish",
            "waits for y, which c2 holds",
            "waits for x, which c1 holds",
        ],
    );
}

#[test]
fn signatures_are_listed_with_their_meanings() {
    let report = tempfile::tempdir().unwrap();
    let all = simulate(report.path(), &["signatures", "--format", "json"]);
    let mut names = Vec::new();
    for line in stdout(&all).lines() {
        let entry: serde_json::Value = serde_json::from_str(line).unwrap();
        let details = entry["details"].as_array().unwrap();
        for explained in details.iter().chain([&entry]) {
            assert!(
                explained["meaning"].as_str().unwrap().contains(' '),
                "{line}"
            );
        }
        names.push(entry["signature"].as_str().unwrap().to_owned());
    }
    for name in ["kv/permission", "member/crash", "cluster/stuck"] {
        assert!(names.iter().any(|it| it == name), "{name}");
    }

    let misspelt = simulate(report.path(), &["signatures", "token/valid"]);
    assert_eq!(misspelt.status.code(), Some(2));
    assert_has(&stderr(&misspelt), &["no finding has the signature"]);
}

#[test]
fn manual_shows_what_signatures_prints() {
    let manual = include_str!("../../../docs/testing-etcd.md");
    let (_, example) = manual.split_once("$ cargo run -- signatures ").unwrap();
    let (example, _) = example.split_once("```").unwrap();
    let (signature, shown) = example.split_once('\n').unwrap();
    let report = tempfile::tempdir().unwrap();
    let printed = simulate(report.path(), &["signatures", signature]);
    assert_eq!(stdout(&printed), shown);
}
