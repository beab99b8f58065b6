//! Runs the program `gatehouse-sim`, and reads its output.

use serde_json::Value;
use std::path::Path;
use std::process::{Command, Output};

/// Builds a `gatehouse-sim` command that runs in the repository root. If the subcommand saves histories, it is told to
/// save them in the directory `report`.
pub(crate) fn command(report: &Path, arguments: &[&str]) -> Command {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_gatehouse-sim"));
    command
        .args(arguments)
        .env_remove("RUST_LOG")
        .env_remove("MADSIM_TEST_SEED")
        .current_dir(root);
    if [
        "run", "replay", "fuzz", "shrink", "why", "explore", "matrix",
    ]
    .contains(&arguments[0])
    {
        command.arg("--report").arg(report);
    }
    command
}

pub(crate) fn simulate(report: &Path, arguments: &[&str]) -> Output {
    command(report, arguments).output().unwrap()
}

pub(crate) fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

pub(crate) fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

pub(crate) fn json_lines(output: &Output) -> Vec<serde_json::Value> {
    stdout(output)
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

pub(crate) fn assert_rejected(report: &Path, arguments: &[&str], reason: &str) {
    let output = simulate(report, arguments);
    assert_eq!(output.status.code(), Some(2), "{arguments:?}");
    assert!(
        stderr(&output).contains(reason),
        "{arguments:?}: {}",
        stderr(&output)
    );
    assert_eq!(stdout(&output), "", "{arguments:?}");
}

pub(crate) fn run_line(report: &Path, line: &str) -> Output {
    simulate(report, &Vec::from_iter(line.split(' ')))
}

/// Writes a scenario for fewer members into `directory`, and returns its path. Searches of it take much less time.
pub(crate) fn with_members(directory: &Path, scenario: &str, members: u64) -> String {
    let text = gatehouse_sim::plan::scenarios::text_of(scenario).unwrap();
    let follower = if members == 1 { "1" } else { "\"follower\"" };
    let text = text.replace("\"follower\"", follower);
    let path = directory.join(format!("{scenario}.toml"));
    let mut plan: gatehouse_sim::plan::Plan = toml::from_str(&text).unwrap();
    plan.cluster.members = members;
    std::fs::write(&path, toml::to_string(&plan).unwrap()).unwrap();
    path.to_str().unwrap().to_owned()
}

pub(crate) fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "`{part}` is missing from:\n{text}");
    }
}

/// Returns the name and the history of the first failing run that `explore` finds.
pub(crate) fn explore(report: &Path, options: &str) -> [String; 2] {
    let output = run_line(report, &format!("explore {options} --format json"));
    let found = json_lines(&output).remove(0);
    ["run", "history"].map(|field| found[field].as_str().unwrap().to_owned())
}

/// Removes the end of the race from the scenario at `path`, so that `explore` tries only delays.
pub(crate) fn without_orders(path: &str) -> &str {
    let text = std::fs::read_to_string(path).unwrap();
    let mut plan: gatehouse_sim::plan::Plan = toml::from_str(&text).unwrap();
    plan.race.until = None;
    std::fs::write(path, gatehouse_sim::plan::text(&plan)).unwrap();
    path
}

/// Runs `command` with JSON output, checks its exit code, and returns its first line.
pub(crate) fn json_result(report: &Path, command: &str, code: i32) -> Value {
    let arguments: Vec<&str> = command.split(' ').chain(["--format", "json"]).collect();
    let output = simulate(report, &arguments);
    assert_eq!(
        output.status.code(),
        Some(code),
        "{command}: {}{}",
        stdout(&output),
        stderr(&output)
    );
    json_lines(&output).remove(0)
}
