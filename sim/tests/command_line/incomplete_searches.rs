//! Tests that `explore` goes on after an undecided run, and passes only a search that has reached all orders.

use super::{json_lines, simulate, stdout};
use serde_json::Value;

/// Explores the plan with `fields`, and returns the exit code and the result.
fn explore(fields: &str, arguments: &[&str]) -> (Option<i32>, Value) {
    let report = tempfile::tempdir().unwrap();
    let path = report.path().join("plan.toml");
    std::fs::write(&path, format!("version = 1\nname = 'p'\n{fields}")).unwrap();
    let start = ["explore", path.to_str().unwrap(), "--format", "json"];
    let output = simulate(report.path(), &[&start, arguments].concat());
    (output.status.code(), json_lines(&output).remove(0))
}

#[test]
fn search_that_misses_an_order_is_undecided() {
    let plan = "cluster.members = 2\nrace = { from = 'call', until = 'change' }\nsetup = [{ do = 'put', key = 'k' }]
        client = [{ name = 'a', member = 'follower', steps = [{ do = 'put', key = 'k', label = 'call' }] },
          { name = 'b', member = 'leader', steps = [{ do = 'put', key = 'k', wait_for_start = 'call', label = 'change' }] }]";
    let (code, result) = explore(plan, &["--delays", "0"]);
    assert_eq!(code, Some(5), "{result}");
    assert!(
        result["sentence"]
            .as_str()
            .unwrap()
            .contains("orders were reached")
    );
    assert!(result["answers"]["allowed"].as_u64().unwrap() > 1);
}

#[test]
fn violation_is_found_after_undecided_runs() {
    // The liveness check cannot log in, so every run is undecided. Only a delay lets the put overtake the deletion.
    let plan = "cluster.members = 1\nrace = { from = 'delete', until = 'end' }\nliveness = { user = 'root', password = 'wrong' }
        setup = [{ do = 'user-add', user = 'root', password = 'r' }, { do = 'grant-role', user = 'root', role = 'root' },
          { do = 'lease-grant', lease = 1, ttl = 600 }]
        client = [{ name = 'a', steps = [{ do = 'lease-revoke', lease = 1, label = 'delete' }, { do = 'status', label = 'end' }] },
          { name = 'b', steps = [{ do = 'put', key = 'k', lease = 1, wait_for_start = 'delete', after_ms = 100, expect = 'refused' }] }]";
    let (code, result) = explore(plan, &[]);
    assert_eq!(code, Some(1), "{result}");
}

#[test]
fn steps_that_do_not_overlap_are_delayed() {
    let plan = "cluster.members = 1\nrace = { from = 'read', until = 'write' }
        client = [{ name = 'a', steps = [{ do = 'put', key = 'k', label = 'write' }, { do = 'get', key = 'k', label = 'read' }] }]";
    let (code, result) = explore(plan, &[]);
    assert_eq!(code, Some(0), "{result}");
    assert!(result["delay_points"].as_u64().unwrap() > 0);
}

#[test]
fn report_is_undecided_until_the_search_has_passed() {
    let directory = tempfile::tempdir().unwrap();
    let (path, report) = (directory.path().join("p.toml"), directory.path().join("r"));
    let code = |arguments: &[&str]| simulate(&report, arguments).status.code();
    let plan = "version = 1\nname = 'p'\ncluster.members = 1\nrace = { from = 'read', until = 'write' }
        client = [{ name = 'a', steps = [{ do = 'put', key = 'k', label = 'write' }, { do = 'get', key = 'k', label = 'read' }] }]";
    let unreached = "window = [{ name = 'backup-chunk-to-next', ms = 1 }]";
    for (window, delays, expected) in [(unreached, "1", 5), ("", "2", 0)] {
        std::fs::write(&path, format!("{plan}\n{window}")).unwrap();
        let explore = ["explore", path.to_str().unwrap(), "--delays", delays];
        assert_eq!(code(&explore), Some(expected));
        let summary = simulate(&report, &["report", report.to_str().unwrap()]);
        assert_eq!(summary.status.code(), Some(expected), "{summary:?}");
        assert_eq!(stdout(&summary).contains("never reached"), expected == 5);
    }
}
