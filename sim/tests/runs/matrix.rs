//! Runs a part of the matrix. `cargo test --test matrix` runs the whole slice.

use gatehouse::planted::Bug;
use gatehouse_sim::matrix::{self, Cell};
use gatehouse_sim::run::{RunOptions, run};

#[test]
fn every_twentieth_cell_of_the_slice_passes() {
    let cells = matrix::slice(1);
    assert!(cells.len() > 200, "{}", cells.len());
    let options = RunOptions {
        brief: true,
        ..RunOptions::default()
    };
    for cell in cells.iter().step_by(20) {
        let run = run(&cell.plan().into(), 1, &options);
        assert!(run.verdict.is_ok(), "{}:1: {}", run.scenario, run.verdict);
        assert!(run.proof.cell_answer().is_some(), "{}", run.scenario);
    }
}

#[test]
fn each_phase_finds_a_planted_bug() {
    for (name, bug) in [
        ("put--role-revoked--lagging--after", "stale-member-check/a"),
        ("put--role-revoked--follower--held", "check-at-api-layer/a"),
        (
            "login--new-password--follower--held",
            "authn-changepw-toctou/a",
        ),
        (
            "login--new-password--leader--held",
            "authn-changepw-toctou/c",
        ),
        ("get--role-deleted--leader--after", "range-merge-edges/d"),
        (
            "get--role-recreated--leader--after",
            "role-delete-keeps-membership",
        ),
        (
            "watch--role-revoked--leader--open",
            "watch-survives-revocation",
        ),
        (
            "serializable-get--new-token--lagging--after",
            "token-activation-lag",
        ),
    ] {
        let cell = Cell::named(&format!("{name}--simple--grpc--unbounded")).unwrap();
        let options = RunOptions {
            bug: Some(Bug::named(bug)[0]),
            ..RunOptions::default()
        };
        let run = run(&cell.plan().into(), 1, &options);
        assert!(run.found_bug(), "{name}: {}", run.verdict);
    }
}
