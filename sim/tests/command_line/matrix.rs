//! Command-line tests for `matrix`, and for the names of its cells.

use super::program::{assert_has, run_line};
use super::{assert_rejected, json_lines, stdout};

const CELLS: &str = "matrix put role-deleted user-deleted lagging follower after simple";

/// Two cells whose runs are short.
const TWO_CELLS: &str = "matrix put role-deleted leader follower after simple";

#[test]
fn failure_says_what_its_cells_have_in_common_and_repeats_from_its_name() {
    let report = tempfile::tempdir().unwrap();
    let output = run_line(
        report.path(),
        &format!("{CELLS} --bug stale-member-check/a"),
    );
    let text = stdout(&output);
    assert_eq!(output.status.code(), Some(0), "{text}");
    let first = "2 of 4 cells fail. They have in common: state lagging\n";
    assert!(text.starts_with(first), "{text}");
    assert_has(
        &text,
        &[
            "the race:",
            "\nfound the planted bug stale-member-check/a: 4 cells with seed 1; 2 failed",
        ],
    );
    let again = text
        .split_once("replay ")
        .unwrap()
        .1
        .split(" --verbose")
        .next()
        .unwrap();
    for command in ["replay", "run"] {
        assert_has(
            &stdout(&run_line(report.path(), &format!("{command} {again}"))),
            &["violation P2"],
        );
    }
    let page = std::fs::read_to_string(report.path().join("matrix.html")).unwrap();
    let before = page.split_once("\",\"result\":\"failed\"").unwrap().0;
    let link = before.rsplit('"').next().unwrap();
    assert_has(
        &std::fs::read_to_string(report.path().join(link)).unwrap(),
        &["P2"],
    );
}

#[test]
fn exit_code_agrees_with_the_last_line() {
    let report = tempfile::tempdir().unwrap();
    for (options, code, last) in [
        (
            "",
            0,
            "ok: 2 cells with seed 1; 0 failed, 0 untested; the caller was denied in 2,",
        ),
        (" --shard 3/3", 0, "nothing to run: this shard is empty"),
        (
            " --shard 2/2 --bug lock-key-stays",
            1,
            "no cell found the planted bug lock-key-stays: 1 cell",
        ),
    ] {
        let output = run_line(report.path(), &format!("{TWO_CELLS}{options}"));
        assert_eq!(output.status.code(), Some(code));
        assert!(
            stdout(&output).lines().last().unwrap().starts_with(last),
            "{}",
            stdout(&output)
        );
    }
    let lines = json_lines(&run_line(
        report.path(),
        &format!("{TWO_CELLS} --shard 1/2 --format json"),
    ));
    assert_eq!((lines.len(), &lines[0]["answer"]), (1, &"denied".into()));
}

#[test]
fn unknown_value_and_impossible_cell_are_rejected() {
    let report = tempfile::tempdir().unwrap();
    assert_rejected(
        report.path(),
        &["replay", "put--role-revoked--laging:1"],
        "state: leader follower lagging",
    );
    assert_rejected(
        report.path(),
        &["matrix", "laging"],
        "state: leader follower lagging",
    );
    assert_rejected(
        report.path(),
        &["matrix", "put", "open"],
        "no cell has the values put open",
    );
    let filter = "matrix put role-deleted token-expired lagging after certificate";
    assert_rejected(
        report.path(),
        &Vec::from_iter(filter.split(' ')),
        "no cell has the values token-expired",
    );
    let cell = "put--role-revoked--leader--open--jwt--grpc--bounded";
    assert_rejected(
        report.path(),
        &["replay", cell],
        "the call does not stay open",
    );
}

#[test]
fn report_combines_the_shards_of_the_matrix() {
    let report = tempfile::tempdir().unwrap();
    for (shard, code, text) in [
        (2, 5, "no results from matrix-put-"),
        (1, 0, "\nok: 2 of 2 runs"),
    ] {
        let output = run_line(report.path(), &format!("{TWO_CELLS} --shard {shard}/2"));
        assert_eq!(output.status.code(), Some(0), "{output:?}");
        let line = format!("report {}", report.path().display());
        let summary = run_line(report.path(), &line);
        assert_eq!(summary.status.code(), Some(code), "{summary:?}");
        assert_has(&stdout(&summary), &[text]);
    }
}
