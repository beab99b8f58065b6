//! Tests that every command describes a failure in the same way, and that what it prints works as an argument.

use super::plan_results::write_put_plan;
use super::program::{assert_has, run_line};
use super::{json_lines, stdout};
use std::collections::BTreeSet;
use std::fs::read_to_string;

/// Returns the lines from the verdict of a run up to the path of its history.
fn block(text: &str) -> Vec<&str> {
    let lines = text.lines().skip_while(|it| !it.contains(": violation "));
    let lines = lines.take_while(|it| !it.starts_with("    history: "));
    lines
        .filter(|it| !it.starts_with("    trace hash"))
        .collect()
}

/// Asserts that the output of `check` begins and ends with the name of the run in `history`.
fn assert_names_run(checked: &str, history: &str) {
    let (first, _) = checked.split_once(',').unwrap();
    assert!(first.starts_with(&format!("{history}:")), "{checked}");
    assert!(checked.ends_with(&format!(": {first}\n")), "{checked}");
}

#[test]
fn every_name_and_command_of_a_failure_repeats_it() {
    let folder = tempfile::tempdir().unwrap();
    let own = write_put_plan(folder.path(), "mine", "denied", "cluster.members = 1");
    for (number, (line, options)) in [
        (format!("run {own} --seed 2"), ""),
        (
            "run scenarios/cluster/race-restart.toml".into(),
            " --bug token-table-volatile",
        ),
        (
            "fuzz --profile auth --seed 6".into(),
            " --bug enabled-flag-lost-on-boot",
        ),
        (
            "explore race-stale-follower".into(),
            " --bug stale-member-check/a",
        ),
        (
            "matrix put role-deleted lagging follower after simple".into(),
            " --bug stale-member-check/a",
        ),
    ]
    .into_iter()
    .enumerate()
    {
        let report = folder.path().join(number.to_string());
        let output = |line: &str| stdout(&run_line(&report, line));
        let first = output(&format!("{line}{options}"));
        let last = first.lines().last().unwrap();
        let words = [
            "violation: ",
            "planted bug found: ",
            "found the planted bug ",
        ];
        assert!(words.iter().any(|it| last.starts_with(it)), "{first}");
        let (name, _) = block(&first)[0].split_once(": ").unwrap();
        assert_eq!(
            block(&output(&format!("run {name}{options}"))),
            block(&first)
        );

        let history = first
            .lines()
            .find_map(|it| it.strip_prefix("    history: "))
            .unwrap();
        let stored = output(&format!("report {history}"));
        let (stored_name, _) = block(&stored)[0].split_once(": ").unwrap();
        assert_eq!(block(&stored.replace(stored_name, name)), block(&first));
        assert_names_run(&output(&format!("check {history}")), history);

        output(&format!("report {}", report.display()));
        let page = read_to_string(history.replace(".jsonl", ".html")).unwrap();
        assert_has(&page, &[&format!("\"name\":\"{stored_name}\"")]);
        let index = read_to_string(report.join("index.html")).unwrap();
        let listed = index
            .split_once("Runs: ")
            .unwrap()
            .1
            .split(['<', ','])
            .next();
        let mut commands = BTreeSet::from([format!("{}{options}", listed.unwrap())]);
        for text in [&first, &stored, &page, &index] {
            let found = text.split("-- replay ").skip(1);
            let found = found.filter_map(|it| it.split(['\n', '"', '<']).next());
            commands.extend(found.map(|it| it.replace(" --verbose", "")));
        }
        for command in commands {
            let run = json_lines(&run_line(
                &report,
                &format!("replay {command} --format json"),
            ));
            let property = run[0]["property"].as_str().unwrap();
            assert_has(block(&first)[0], &[&format!("violation {property}")]);
        }
    }
}
