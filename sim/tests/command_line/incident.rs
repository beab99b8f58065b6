//! Follows the tutorial from a plan to a regression test, in which only the history leaves the author's folder.

use crate::program::{assert_has, command, stderr, stdout};
use std::fs;
use std::path::Path;

const BUG: &str = "stale-member-check/a";

fn tutorial_plan() -> &'static str {
    let mut blocks = include_str!("../../../scenarios/README.md").split("```");
    blocks.find_map(|it| it.strip_prefix("toml")).unwrap()
}

/// Runs the command `line` in `folder`, and returns its output.
fn succeed(folder: &Path, line: &str) -> String {
    let arguments = Vec::from_iter(line.split(' '));
    let output = command("out".as_ref(), &arguments)
        .current_dir(folder)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{line}: {}{}",
        stdout(&output),
        stderr(&output)
    );
    stdout(&output)
}

fn field<'t>(text: &'t str, name: &str) -> &'t str {
    text.lines()
        .find_map(|it| it.trim().strip_prefix(name))
        .unwrap()
}

#[test]
fn history_alone_gives_a_colleague_the_failure_and_a_test_for_any_seed() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [author, colleague] = folders.each_ref().map(tempfile::TempDir::path);
    let fault = "fault = [{ kind = 'clock-jump', member = 'leader', ms = 5 }]";
    fs::write(
        author.join("incident.toml"),
        format!("{fault}{}", tutorial_plan()),
    )
    .unwrap();
    let found = succeed(author, &format!("explore incident.toml --bug {BUG}"));
    fs::copy(
        author.join(field(&found, "history: ")),
        colleague.join("failure.jsonl"),
    )
    .unwrap();

    let replayed = succeed(colleague, "replay failure.jsonl");
    assert_eq!(field(&replayed, "observed: "), field(&found, "observed: "));
    for text in [replayed, succeed(colleague, "report failure.jsonl")] {
        let (_, printed) = field(&text, "again: ").split_once("replay ").unwrap();
        assert_has(
            &succeed(colleague, &format!("replay {printed}")),
            &["violation P2"],
        );
    }
    let condition = "fails whenever \"write\" is checked before \"revoke\" is applied";
    for command in ["explore", "why"] {
        let text = succeed(colleague, &format!("{command} failure.jsonl"));
        assert!(
            text.contains(condition) && !text.contains("branches"),
            "{text}"
        );
    }

    let shrunk = succeed(colleague, "shrink failure.jsonl");
    assert_has(&shrunk, &["not needed: the fault clock-jump of the leader"]);
    let plan =
        fs::read_to_string(colleague.join("out/incident-1-stale-member-check-a-shrunk.toml"))
            .unwrap();
    assert_has(
        &plan,
        &[
            "variation = \"=CRskcAar\"",
            "users.billing",
            "\"leader\"",
            "\"follower\"",
        ],
    );
    fs::write(
        colleague.join("test.toml"),
        plan.replace(&format!("bug = \"{BUG}\""), ""),
    )
    .unwrap();
    assert_has(
        &succeed(colleague, "run test.toml --seeds 1..10"),
        &["ok: 10 runs"],
    );
}

#[test]
fn explore_shows_the_least_overlap_and_counts_each_property_apart() {
    let folder = tempfile::tempdir().unwrap();
    let plan = tutorial_plan().replace("wait_for = \"revoke\"", "expect = \"ok\"");
    fs::write(folder.path().join("p.toml"), plan).unwrap();
    let text = succeed(folder.path(), &format!("explore p.toml --bug {BUG}"));
    assert!(text.starts_with("p.toml:1=CRsk"), "{text}");
    let parts = [
        "violation P1 (",
        "violation P2 (2)",
        "violation scenario (",
        "violates a property whenever",
    ];
    assert_has(&text, &parts);
}

#[test]
fn shrunk_plan_whose_call_times_out_after_the_fix_passes() {
    let folder = tempfile::tempdir().unwrap();
    succeed(
        folder.path(),
        "shrink max-staleness:1 --bug max-staleness/a",
    );
    let path = folder
        .path()
        .join("out/max-staleness-1-max-staleness-a-shrunk.toml");
    let plan = fs::read_to_string(path)
        .unwrap()
        .replace("bug = \"max-staleness/a\"", "");
    fs::write(folder.path().join("test.toml"), plan).unwrap();
    assert_has(
        &succeed(folder.path(), "run test.toml --seeds 1..10"),
        &["ok: 10 runs"],
    );
}
