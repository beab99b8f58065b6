//! Compares the table "When a revocation takes effect" of `docs/auth.md` with what the callers of the matrix get.

use crate::bugs::built;
use gatehouse::planted::Bug;
use gatehouse_judge::record::{Op, Outcome};
use gatehouse_judge::{Effort, calls, judge};
use gatehouse_sim::matrix::{Cell, Credential, Phase, Staleness, State};
use gatehouse_sim::plan::Plan;
use gatehouse_sim::run::{CellAnswer, RunOptions, run};
use std::collections::BTreeMap;

/// A row of the table: its first words, the cells in which it lets access last, and cells in which access must last.
type Row = (&'static str, fn(&Cell) -> bool, &'static [&'static str]);

#[rustfmt::skip]
const ROWS: [Row; 14] = [
    ("a write, a linearizable read", |_| false, &[]),
    ("lease, lock, election", |_| false, &[]),
    ("a serializable read, a new watch", |it| is_new(it) && reads_keys(it) && is_stale(it, &[State::Lagging, State::Distant, State::Deposed]), &[
        "serializable-get--role-revoked--lagging--after--simple", "serializable-txn--role-revoked--lagging--after--jwt",
        "serializable-range-stream--role-revoked--lagging--after--simple",
    ]),
    ("Status, a serializable MemberList", |it| is_new(it) && is_diagnosis(it) && is_stale(it, &BEHIND), &[
        "serializable-member-list--user-deleted--cut-off--after--simple", "status--user-deleted--cut-off--after--simple",
    ]),
    ("v2 requests", |_| false, &[]),
    ("an open watch, Observe", |_| false, &[]),
    ("a waiting Lock or Campaign", |_| false, &[]),
    ("a watch with `--watch-auth=create`", |_| false, &["defragment--role-revoked--leader--held--simple", "move-leader--role-revoked--leader--held--simple"]),
    ("a simple token that nobody uses", |_| false, &[]),
    ("a JWT that expires", |_| false, &["put--key-removed--leader--held--jwt"]),
    ("a running call whose token expires", |it| it.change.name.starts_with("token-") && !is_new(it) && it.credential != Credential::ProviderToken, &[
        "watch--token-expired--leader--open--jwt", "lock--token-expired--follower--open--simple", "snapshot--token-evicted--leader--open--simple",
    ]),
    ("a token that its [identity provider]", |_| false, &["put--new-password--leader--after--provider"]),
    ("a client certificate that expires", |_| false, &["put--new-password--leader--after--certificate"]),
    ("a change that the data of", |_| false, &[]),
];

/// Phrases with which a row lets a call succeed after the change.
const LASTING: [&str; 7] = [
    "Access lasts",
    "after a second",
    "runs to its end",
    "A call that was accepted may finish",
    "continues",
    "does not end it",
    "a new password does not",
];

fn is_new(cell: &Cell) -> bool {
    !cell.has_call_first()
}

fn is_diagnosis(cell: &Cell) -> bool {
    ["status", "serializable-member-list"].contains(&cell.call.name)
}

/// Whether the member can answer the call with keys from its own state.
fn reads_keys(cell: &Cell) -> bool {
    cell.call.name.starts_with("serializable") && !is_diagnosis(cell)
        || ["watch", "second-watch"].contains(&cell.call.name)
        || (cell.call.name, cell.change.name) == ("snapshot", "auth-enabled")
}

/// The states in which a member can lack the change. Only the first three can have had a quorum within the last second.
const BEHIND: [State; 5] = [
    State::Lagging,
    State::Distant,
    State::Deposed,
    State::CutOff,
    State::Restarted,
];

/// Whether the member may serve from a state that lacks the change. By default, it may in the states `by_default`.
fn is_stale(cell: &Cell, by_default: &[State]) -> bool {
    match cell.staleness {
        Staleness::Default => by_default.contains(&cell.state),
        Staleness::Unbounded => BEHIND.contains(&cell.state),
        _ => false,
    }
}

/// Returns the rows that let access last, after checking that [`ROWS`] has those of the manual.
fn lasting_rows() -> Vec<Row> {
    let page = include_str!("../../../docs/auth.md");
    let section = page
        .split("## When a revocation takes effect")
        .nth(1)
        .unwrap();
    let lines = section
        .lines()
        .skip_while(|it| !it.starts_with("|---"))
        .skip(1);
    let lines = Vec::from_iter(lines.take_while(|it| it.starts_with('|')));
    assert_eq!(lines.len(), ROWS.len());
    let rows = ROWS
        .into_iter()
        .zip(lines)
        .filter(|((start, _, witnesses), line)| {
            let columns = Vec::from_iter(line.split('|').map(str::trim));
            assert!(columns[1].starts_with(start), "{line}");
            let lasts = LASTING.iter().any(|it| columns[2].contains(it));
            assert_eq!(lasts, !witnesses.is_empty(), "{line}");
            lasts
        });
    rows.map(|(row, _)| row).collect()
}

fn answers(cell: &Cell) -> Vec<(Cell, CellAnswer)> {
    let options = RunOptions {
        brief: true,
        ..RunOptions::default()
    };
    run(&cell.plan().into(), 1, &options).proof.cell_answers
}

fn answer(cell: &Cell) -> Option<CellAnswer> {
    answers(cell).first().map(|it| it.1)
}

/// Returns the cell in which the same call begins after the change, at the leader.
fn control(cell: &Cell) -> Cell {
    let mut control = *cell;
    (control.state, control.phase) = (State::Leader, Phase::After);
    control.staleness = Staleness::Default;
    let name = control.name().replace("second-watch", "watch");
    Cell::named(&name).unwrap()
}

/// Returns those of the `allowed` cells in which access has outlasted a change, although no row says so.
pub(super) fn unexcused(allowed: &[Cell]) -> Vec<String> {
    let rows = lasting_rows();
    let mut controls = BTreeMap::new();
    let cells = allowed.iter().filter(|cell| {
        // The table does not concern a single request that began before the change.
        let is_concerned =
            !cell.change.is_gain && !cell.change.is_undone && cell.phase != Phase::Held;
        let is_control = is_new(cell) && matches!(cell.state, State::Leader | State::Follower);
        let needs_credential = !["auth-status", "login"].contains(&cell.call.name);
        if !is_concerned || is_control || !needs_credential || rows.iter().any(|row| row.1(cell)) {
            return false;
        }
        let control = control(cell);
        // A forced cluster has no leader that has seen the change happen.
        if control.why_impossible().is_some() {
            return cell.affects_credential();
        }
        if !controls.contains_key(&control.name()) {
            controls.extend(
                answers(&control)
                    .into_iter()
                    .map(|(it, answer)| (it.name(), answer)),
            );
        }
        controls.get(&control.name()) != Some(&CellAnswer::Allowed)
    });
    cells.map(Cell::name).collect()
}

#[test]
fn each_access_that_a_row_lets_last_does_last() {
    for name in lasting_rows().iter().flat_map(|row| row.2) {
        let cell = Cell::named(&format!("{name}--grpc--default")).unwrap();
        let mut control = control(&cell);
        if cell.change.name == "new-password" {
            control.credential = Credential::SimpleToken;
        }
        let expected = [CellAnswer::Allowed, CellAnswer::Denied].map(Some);
        assert_eq!([answer(&cell), answer(&control)], expected, "{name}");
    }
}

#[test]
fn member_that_is_cut_off_serves_keys_to_a_revoked_caller_only_without_a_bound() {
    for name in [
        "serializable-get--user-deleted--cut-off",
        "serializable-txn--role-revoked--cut-off",
        "serializable-range-stream--role-revoked--cut-off",
        "watch--role-revoked--cut-off",
        "snapshot--auth-enabled--cut-off",
    ] {
        let is_allowed = ["default", "unbounded"].map(|staleness| {
            let cell = Cell::named(&format!("{name}--after--simple--grpc--{staleness}"));
            answer(&cell.unwrap()).unwrap() == CellAnswer::Allowed
        });
        assert_eq!(is_allowed, [false, true], "{name}");
    }
}

#[test]
fn member_that_stays_cut_off_sends_further_chunks_only_without_a_bound() {
    for call in ["range-stream", "snapshot"] {
        let outcomes = ["default", "unbounded"].map(|staleness| {
            let name = format!("{call}--user-deleted--cut-off--open--simple--grpc--{staleness}");
            let mut plan = Cell::named(&name).unwrap().plan();
            // The last fault would heal the partition.
            plan.faults.pop();
            for hold in plan
                .race
                .holds
                .iter_mut()
                .filter(|it| it.until == "visible")
            {
                hold.until = "done".to_owned();
            }
            // Nothing after the calls concerns this test.
            let last = plan.labelled("arrived").unwrap().position;
            plan.clients[1].steps.truncate(last + 1);
            plan.clients.truncate(2);
            plan.clients[0]
                .steps
                .retain(|it| !it.op.is_get() || it.when.label.as_deref() == Some("begin"));
            outcome(plan, None)
        });
        let expected = [CellAnswer::Unavailable, CellAnswer::Allowed].map(|it| (it, None));
        assert_eq!(outcomes, expected, "{call}");
    }
}

#[test]
fn checker_reports_a_member_that_ignores_the_default_bound() {
    for name in [
        "serializable-get--user-deleted",
        "watch--role-revoked",
        "snapshot--auth-enabled",
    ] {
        let cell = |staleness| {
            Cell::named(&format!(
                "{name}--cut-off--after--simple--grpc--{staleness}"
            ))
            .unwrap()
        };
        let mut history = run(&cell("unbounded").plan().into(), 1, &RunOptions::default()).history;
        history.header.limits = Some(cell("default").plan().time_limits());
        let verdict = judge(&history, Effort::Brief).verdict;
        assert_eq!(verdict.property.as_deref(), Some("P37"), "{name}");
    }
}

#[test]
fn access_that_no_row_allows_is_reported() {
    let names = ["put", "serializable-get", "status"]
        .map(|call| format!("{call}--user-deleted--cut-off--after--simple--grpc--default"));
    let cells = names.each_ref().map(|it| Cell::named(it).unwrap());
    assert_eq!(unexcused(&cells), names[..2]);
}

#[test]
fn deposed_leader_tells_a_revoked_user_nothing_about_a_learner() {
    let cell = Cell::named("member-promote--role-revoked--deposed--after--simple--grpc--default");
    assert_eq!(answer(&cell.unwrap()), Some(CellAnswer::Denied));
}

/// Returns the plan of a cell in which the caller takes backups with `role`.
fn plan_with_role(name: &str, role: &str) -> Plan {
    let cell = Cell::named(&format!("{name}--grpc--default")).unwrap();
    let mut plan = cell.plan();
    let steps = plan.setup.iter_mut().chain(&mut plan.clients[0].steps);
    for step in steps {
        if let Op::GrantRole { role: own, .. } | Op::RevokeRole { role: own, .. } = &mut step.op {
            *own = if &**own == "gatehouse:backup" {
                role.into()
            } else {
                own.clone()
            };
        }
    }
    plan
}

/// Runs the edited plan of a cell, and returns the answer to the call and the violated property.
fn outcome(plan: Plan, bug: Option<Bug>) -> (CellAnswer, Option<String>) {
    let options = RunOptions {
        bug,
        ..RunOptions::default()
    };
    let run = run(&plan.clone().into(), 1, &options);
    let call = calls::read(&run.history)[&run.call_of(&plan, "call").unwrap()];
    let answer = match call.outcome.unwrap() {
        Outcome::Ok(_) => CellAnswer::Allowed,
        Outcome::Refused { code, .. } if code != "Unavailable" => CellAnswer::Denied,
        Outcome::Refused { code, .. } | Outcome::Unknown { code, .. } => {
            assert_eq!(code, "Unavailable");
            CellAnswer::Unavailable
        }
    };
    (answer, run.verdict.property)
}

#[test]
fn revocation_ends_an_open_call_even_if_it_is_undone() {
    use CellAnswer::{Denied, Unavailable};
    for (call, role, state, expected, bug) in [
        (
            "range-stream",
            "app",
            "leader",
            Denied,
            Some("range-stream-checked-once"),
        ),
        ("range-stream", "app", "caught-up", Unavailable, None),
        (
            "snapshot",
            "gatehouse:backup",
            "lagging",
            Denied,
            Some("running-backup/c"),
        ),
        ("snapshot", "root", "caught-up", Unavailable, None),
        ("lock", "app", "lagging", Denied, None),
        ("lock", "app", "caught-up", Unavailable, None),
    ] {
        let name = format!("{call}--role-regranted--{state}--open--simple");
        let plan = plan_with_role(&name, role);
        assert_eq!(outcome(plan.clone(), None), (expected, None), "{name}");
        if let bug @ Some(_) = bug.and_then(built) {
            assert_eq!(outcome(plan, bug).1.as_deref(), Some("P13"), "{name}");
        }
    }
}

#[test]
fn backup_of_an_administrator_ends_with_its_credential() {
    for (change, credential, bug) in [
        ("user-deleted", "simple", "running-backup/a"),
        ("key-removed", "jwt", "key-rotation/f"),
        ("token-expired", "provider", "key-rotation/f"),
    ] {
        let name = format!("snapshot--{change}--leader--open--{credential}");
        let mut plan = plan_with_role(&name, "root");
        let change = plan.labelled("change").unwrap().position;
        // The checker gives a member over a second to notice an expiry.
        let wait = toml::from_str("do='auth-status'\nanonymous=true\nafter_ms=1000");
        plan.clients[0].steps.insert(change + 1, wait.unwrap());
        let denied = (CellAnswer::Denied, None);
        assert_eq!(outcome(plan.clone(), None), denied, "{name}");
        if let bug @ Some(_) = built(bug) {
            let found = outcome(plan, bug).1;
            assert!(matches!(found.as_deref(), Some("P13" | "P16")), "{name}");
        }
    }
}
