//! Tests that the simulator reports every plan that failed, missed its planted bug or lacked a fault.

use super::{assert_rejected, command, json_lines, simulate, stdout};
use std::path::Path;

/// Writes a plan of one put that is expected to end as `expect`, with the further `fields`. Returns its path.
pub(super) fn write_put_plan(directory: &Path, name: &str, expect: &str, fields: &str) -> String {
    let put =
        format!("{{ do = 'put', key = 'a', value = '1', after_ms = 100, expect = '{expect}' }}");
    let plan = format!(
        "version = 1\nname = '{name}'\nwhy = 'A test.'\nclient = [{{ name = 'a', steps = [{put}] }}]\n{fields}"
    );
    let path = directory.join(format!("{name}.toml"));
    std::fs::write(&path, plan).unwrap();
    path.to_str().unwrap().to_owned()
}

#[test]
fn plan_that_finds_its_planted_bug_does_not_hide_the_failure_of_another_plan() {
    let report = tempfile::tempdir().unwrap();
    let plan = |name, expect, fields| write_put_plan(report.path(), name, expect, fields);
    let found = report.path().join("found.toml");
    let token_lag = include_str!("../../../scenarios/auth/token-lag.toml");
    let text = token_lag.replace("name = \"token-lag\"", "name = 'found'");
    std::fs::write(&found, format!("bug = 'token-activation-lag'\n{text}")).unwrap();
    let found = found.to_str().unwrap();
    for (other, code) in [
        (plan("passes", "ok", ""), 0),
        (plan("fails", "denied", ""), 1),
        (plan("missed", "ok", "bug = 'authn-changepw-toctou/b'"), 1),
    ] {
        let output = simulate(report.path(), &["run", found, &other, "--seed", "1"]);
        assert_eq!(output.status.code(), Some(code), "{other}: {output:?}");
    }
}

#[test]
fn panic_in_a_history_does_not_count_as_its_planted_bug() {
    let report = tempfile::tempdir().unwrap();
    let plan = write_put_plan(
        report.path(),
        "found",
        "denied",
        "bug = 'token-activation-lag'",
    );
    let run = &json_lines(&simulate(
        report.path(),
        &["run", &plan, "--format", "json"],
    ))[0];
    let path = run["history"].as_str().unwrap();
    let check = || simulate(report.path(), &["check", path]).status.code();
    assert_eq!(check(), Some(0));
    let property = format!(r#""property":{}"#, run["property"]);
    let history = std::fs::read_to_string(path).unwrap();
    std::fs::write(path, history.replace(&property, r#""property":"panic""#)).unwrap();
    assert_eq!(check(), Some(1));
}

#[test]
fn plan_is_undecided_if_its_fault_never_happened() {
    let report = tempfile::tempdir().unwrap();
    // The setup makes the faults wait for a leader.
    let cluster = "cluster.spares = 1\nsetup = [{ do = 'put', key = 'a', value = '0' }]";
    for (kind, fields, is_named) in [
        (
            "power-cut",
            "member = 'last-follower', operations = 0",
            false,
        ),
        ("power-cut", "member = 1, operations = 90000", true),
        ("force-new-cluster", "member = 'leader'", false),
        // This spare has not been started.
        ("force-new-cluster", "member = 4", true),
    ] {
        let fault = format!("{cluster}\nfault = [{{ kind = '{kind}', {fields} }}]");
        let plan = write_put_plan(report.path(), "fault", "ok", &fault);
        let output = simulate(report.path(), &["run", &plan]);
        assert!(!is_named || output.status.code() == Some(5), "{output:?}");
        let line = format!("fault 1 ({kind}) never happened");
        assert_eq!(stdout(&output).contains(&line), is_named, "{output:?}");
    }
}

#[test]
fn own_folder_and_its_mistakes_do_not_hide_the_built_in_scenarios() {
    let directory = tempfile::tempdir().unwrap();
    let scenarios = directory.path().join("scenarios");
    std::fs::create_dir(&scenarios).unwrap();
    write_put_plan(&scenarios, "mine", "ok", "");
    std::fs::write(scenarios.join("broken.toml"), "no plan").unwrap();
    for line in [
        "run race-login",
        "replay race-login:1",
        "replay mine:1",
        "bugs token-activation-lag --seed 1",
    ] {
        let mut command = command(directory.path(), &Vec::from_iter(line.split(' ')));
        let output = command.current_dir(&directory).output().unwrap();
        assert_eq!(output.status.code(), Some(0), "{line}: {output:?}");
    }
}

#[test]
fn bugs_reports_a_plan_that_does_not_show_what_it_lists() {
    let directory = tempfile::tempdir().unwrap();
    let scenarios = directory.path().join("scenarios");
    std::fs::create_dir(&scenarios).unwrap();
    write_put_plan(&scenarios, "mine", "ok", "shows = ['token-activation-lag']");
    let mut command = command(
        directory.path(),
        &["bugs", "token-activation-lag", "--seed", "1"],
    );
    let output = command.current_dir(&directory).output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(stdout(&output).contains("NOT FOUND by "), "{output:?}");
}

#[test]
fn error_in_a_fault_names_its_field() {
    let report = tempfile::tempdir().unwrap();
    for (fields, reason) in [
        ("kind = 'kil'", "\nkind: unknown variant"),
        ("kind = 'kill'\nmember = true", "\nmember: "),
        ("kind = 'heal'\nat_ms = 'soon'", "\nat_ms: "),
    ] {
        let fault = format!("[[fault]]\n{fields}");
        let plan = write_put_plan(report.path(), "wrong", "ok", &fault);
        assert_rejected(report.path(), &["run", &plan], reason);
    }
}

#[test]
fn long_list_of_notes_is_cut() {
    let report = tempfile::tempdir().unwrap();
    let path = report.path().join("notes.toml");
    let faults = "{ kind = 'heal', at_ms = 9000 }, ".repeat(45);
    let plan = format!(
        "version = 1\nname = 'p'\nfault = [{faults}]\nclient = [{{ name = 'c', steps = [{{ do = 'get', key = 'k' }}] }}]"
    );
    std::fs::write(&path, plan).unwrap();
    let output = simulate(report.path(), &["run", path.to_str().unwrap()]);
    assert!(
        stdout(&output).contains("5 more notes not shown"),
        "{output:?}"
    );
}

#[test]
fn text_of_a_plan_is_escaped_and_shortened() {
    let report = tempfile::tempdir().unwrap();
    let path = report.path().join("text.toml");
    let (hostile, long) = (r"\u001b[31m\u202e\nok: 1 run", "k".repeat(50_000));
    for (client, user, code) in [(hostile, "u", 2), ("c", hostile, 1), ("c", &long, 1)] {
        let plan = format!(
            "version = 1\nname = 'p'\n[[client]]\nname = \"{client}\"
            steps = [{{ do = 'user-add', user = \"{user}\", password = 'p', expect = 'denied' }}]"
        );
        std::fs::write(&path, plan).unwrap();
        let output = simulate(report.path(), &["replay", path.to_str().unwrap()]);
        let text = stdout(&output) + &super::stderr(&output);
        assert_eq!(output.status.code(), Some(code), "{text}");
        assert!(
            text.len() < 5_000 && !text.contains(['\x1b', '\u{202e}']) && !text.contains("\nok"),
            "{text}"
        );
    }
}

#[test]
fn history_of_an_earlier_release_does_not_pass_with_another_plan() {
    let report = tempfile::tempdir().unwrap();
    let plan = write_put_plan(report.path(), "old", "ok", "");
    let run = &json_lines(&simulate(
        report.path(),
        &["run", &plan, "--format", "json"],
    ))[0];
    let path = run["history"].as_str().unwrap();
    let history = std::fs::read_to_string(path).unwrap();
    let (header, events) = history.split_once('\n').unwrap();
    let mut header: serde_json::Value = serde_json::from_str(header).unwrap();
    header.as_object_mut().unwrap().remove("plan").unwrap();
    header["version"] = 1.into();
    let write_old_history = || std::fs::write(path, format!("{header}\n{events}")).unwrap();
    write_old_history();
    std::fs::copy(&plan, Path::new(path).with_extension("toml")).unwrap();
    let replay = || simulate(report.path(), &["replay", path]).status.code();
    assert_eq!(replay(), Some(0));
    write_old_history();
    let edited = write_put_plan(report.path(), "old", "ok", "cluster.members = 1");
    std::fs::copy(edited, Path::new(path).with_extension("toml")).unwrap();
    assert_eq!(replay(), Some(5));
}
