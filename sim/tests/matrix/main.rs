//! Runs the slice of the matrix, and tests its proofs. `cargo test` runs only the cells of `../runs/matrix.rs`.

#![expect(clippy::unwrap_used, reason = "tests panic on unexpected errors")]

#[path = "../bugs/mod.rs"]
mod bugs;
mod revocation_table;
#[path = "../size/mod.rs"]
mod size;

use gatehouse_judge::calls;
use gatehouse_judge::record::{History, HistoryEventKind, Op, Outcome};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::{Effort, judge};
use gatehouse_sim::description::RunDescription;
use gatehouse_sim::matrix::{self, Cell, Credential, Phase};
use gatehouse_sim::plan::{AuditLevel, Plan};
use gatehouse_sim::run::{CellAnswer, FinishedRun, RunOptions, RunSpec, run, run_each};
use size::thorough;
use std::ops::ControlFlow;

/// Time for which a stream stays open after the run, if its end is reversed.
const STREAM_US: u64 = 2_000_000;

fn refused(code: &str, message: &str) -> Outcome {
    Outcome::Refused {
        code: code.into(),
        message: format!("etcdserver: {message}").into(),
    }
}

fn unknown(message: &str) -> Outcome {
    Outcome::Unknown {
        code: "Unavailable".into(),
        message: message.into(),
    }
}

/// Returns the histories of a cell with the opposite decision: one for each way to deny an allowed call, and otherwise one with
/// the response to the warm-up.
fn reversals(cell: &Cell, run: &FinishedRun) -> Vec<History> {
    let mut denials = vec![refused("PermissionDenied", "permission denied")];
    // After the other changes, a member may reject the token.
    let keeps_token = match cell.change.name {
        "role-revoked" | "permission-revoked" | "role-deleted" => true,
        "token-expired" | "token-evicted" => {
            cell.phase == Phase::Open && ["lock", "campaign"].contains(&cell.call.name)
        }
        _ => cell.change.is_gain,
    };
    if run.proof.cell_answer() == Some(CellAnswer::Allowed) && keeps_token && !cell.call.is_v2() {
        denials.push(refused("Unauthenticated", "invalid auth token"));
    }
    let histories = denials.into_iter().map(|it| reversed(cell, run, it));
    histories.flatten().collect()
}

fn reversed(cell: &Cell, run: &FinishedRun, denial: Outcome) -> Option<History> {
    let (plan, all) = (cell.plan(), calls::read(&run.history));
    let labelled = |label| all.get(&run.call_of(&plan, label)?);
    let call = labelled("call")?;
    let warm_up = labelled("warm").unwrap_or(call);
    let opposite = match call.outcome? {
        // The history of a v2 call has no log position, and the manual allows both answers to one that overlaps the change.
        _ if cell.call.is_v2() && cell.phase == Phase::Held => return None,
        // A v2 watch is decided when it is answered, and the name in a certificate may have lost and regained access by then.
        _ if cell.call.is_v2()
            && (cell.phase, cell.change.name, cell.credential)
                == (Phase::Open, "user-recreated", Credential::Certificate) =>
        {
            return None;
        }
        _ if run.proof.cell_answer() == Some(CellAnswer::Allowed) => denial,
        Outcome::Refused { .. } if cell.has_warm_up() => warm_up.outcome?.clone(),
        Outcome::Refused { .. } => Outcome::Ok(Box::default()),
        _ if run.proof.cell_answer() == Some(CellAnswer::Unavailable) => return None,
        // `docs/auth.md`: "a running call whose token expires" continues, so a held stream may.
        Outcome::Ok(_) if cell.phase == Phase::Held && cell.change.name.starts_with("token-") => {
            return None;
        }
        // The stream goes on.
        Outcome::Ok(reply) => {
            let mut reply = reply.clone();
            reply.stream_error = None;
            if let Some(watched) = &mut reply.watched {
                (watched.ended, watched.left) = (None, true);
            }
            Outcome::Ok(reply)
        }
        // The v2 watch gets its event.
        Outcome::Unknown { .. } => {
            let mut reply = match warm_up.outcome? {
                Outcome::Ok(reply) => reply.clone(),
                _ => return None,
            };
            let value = if cell.phase == Phase::Open { "3" } else { "0" };
            (reply.kvs[0].key, reply.kvs[0].value) = ("/a/watched2".into(), value.into());
            Outcome::Ok(reply)
        }
    };
    let mut history = run.history.clone();
    let events = &mut history.events;
    events.retain(
        |it| !matches!(it.what, HistoryEventKind::WatchStream { call: number, .. } if number == call.number),
    );
    let mut position = events.iter().position(
        |it| matches!(it.what, HistoryEventKind::Return { call: number, .. } if number == call.number),
    )?;
    let has_ended_early = !matches!(call.outcome?, Outcome::Refused { .. });
    if has_ended_early && run.proof.cell_answer() == Some(CellAnswer::Denied) {
        // A client has one call at a time.
        for later in &mut events[position..] {
            if let HistoryEventKind::Invoke { client, .. } = &mut later.what
                && client == call.client
            {
                *client = "later".into();
            }
        }
        let (mut event, last) = (events.remove(position), events.last()?);
        (event.at_us, position) = (last.at_us + STREAM_US, events.len());
        events.push(event);
    }
    events[position].what = HistoryEventKind::Return {
        call: call.number,
        outcome: opposite,
    };
    Some(history)
}

fn run_cell(cell: &Cell) -> FinishedRun {
    run(&cell.plan().into(), 1, &RunOptions::default())
}

fn describe(cell: &Cell) -> String {
    let (run, mut text) = (run_cell(cell), Vec::new());
    let name = format!("{}:1", run.scenario);
    let description = RunDescription::of_run(&name, &run, "cargo run --", "");
    description.print(&mut text).unwrap();
    String::from_utf8(text).unwrap()
}

#[test]
fn slice_passes_and_the_checker_judges_each_decision() {
    let cells = matrix::slice(1);
    let spec = |number: usize| RunSpec {
        plan: cells[number].plan().into(),
        seed: 1,
        options: RunOptions {
            brief: true,
            ..RunOptions::default()
        },
    };
    let (mut pending, mut problems, mut reversed_cells) = (cells.iter(), Vec::new(), 0);
    let (mut allowed, mut failed, mut decisions) = (Vec::new(), Vec::new(), 0);
    run_each(cells.len(), spec, 2, |run| {
        let cell = pending.next().unwrap();
        let answers = run.proof.cell_answers.iter();
        allowed.extend(answers.filter_map(|it| (it.1 == CellAnswer::Allowed).then_some(it.0)));
        decisions += run.auth_decisions();
        if run.verdict.kind != VerdictKind::Ok || run.proof.cell_answer().is_none() {
            failed.push((run.verdict.kind != VerdictKind::Violation, cell));
            return ControlFlow::Continue(());
        }
        let histories = reversals(cell, &run);
        reversed_cells += usize::from(!histories.is_empty());
        if reversed_cells % thorough(3, 1) != 0 {
            return ControlFlow::Continue(());
        }
        for history in histories {
            let verdict = judge(&history, Effort::Brief).verdict;
            // The manual lets a member answer a local call from any state that it had, so only its record is wrong.
            let is_noticed = verdict
                .sentence
                .contains("the member was allowed to serve it");
            if verdict.kind != VerdictKind::Violation && !is_noticed {
                problems.push(format!(
                    "{}, if not {:?}: {verdict}",
                    run.scenario,
                    run.proof.cell_answer()
                ));
            }
        }
        ControlFlow::Continue(())
    });
    if let Some((_, example)) = failed.iter().min_by_key(|it| it.0) {
        let names = Vec::from_iter(failed.iter().map(|(_, cell)| cell.name())).join("\n");
        let (example, count, all) = (describe(example), failed.len(), cells.len());
        panic!(
            "{example}\n{count} of {all} cells fail; `cargo run -- matrix` says what they have in common:\n{names}"
        );
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
    assert_eq!(revocation_table::unexcused(&allowed), [""; 0]);
    assert!(reversed_cells * 4 > cells.len() * 3, "{reversed_cells}");
    assert!(decisions >= 50_000, "{decisions}");
}

#[test]
fn error_that_stands_for_a_decision_is_judged() {
    let lags = "can only promote a learner member which is in sync with leader";
    #[rustfmt::skip]
    let cases = [
        ("member-add--role-revoked--deposed--after--simple--grpc", unknown("etcdserver: unhealthy cluster"), "P2"),
        ("member-promote--role-revoked--deposed--after--simple--grpc", refused("FailedPrecondition", lags), "P2"),
        ("move-leader--role-revoked--follower--after--simple--grpc", refused("FailedPrecondition", "not leader"), "P2"),
        ("lock--token-expired--leader--open--jwt--grpc", refused("Unauthenticated", "invalid auth token"), "P7"),
        ("campaign--token-expired--follower--open--simple--grpc", refused("Unauthenticated", "invalid auth token"), "P7"),
        ("v2-watch--role-granted--leader--after--password--json", unknown(calls::notes::V2_NO_VALUE), "P20"),
    ];
    for (name, error, property) in cases {
        let cell = Cell::named(&format!("{name}--unbounded")).unwrap();
        let mut plan = cell.plan();
        // The audit record of the original answer would reveal the change.
        plan.cluster.audit = None;
        let run = run(&plan.clone().into(), 1, &RunOptions::default());
        let (last, mut history) = (run.call_of(&plan, "call").unwrap(), run.history);
        history
            .events
            .retain(|it| !matches!(it.what, HistoryEventKind::Served { call, .. } if call == last));
        for event in &mut history.events {
            if let HistoryEventKind::Return { call, outcome } = &mut event.what
                && *call == last
            {
                *outcome = error.clone();
            }
        }
        let verdict = judge(&history, Effort::Brief).verdict;
        assert_eq!(verdict.property.as_deref(), Some(property), "{name}");
    }
}

#[test]
fn each_member_must_record_a_v2_change_with_its_caller() {
    let name = "v2-grant--new-user--leader--after--password--json--unbounded";
    let mut plan = Cell::named(name).unwrap().plan();
    plan.cluster.audit = Some(AuditLevel::Reads);
    let history = run(&plan.into(), 1, &RunOptions::default()).history;
    let remove: fn(&str) -> Option<String> = |_| None;
    let hide_caller: fn(&str) -> Option<String> = |line| {
        let mut record: serde_json::Value = serde_json::from_str(line).unwrap();
        record["credential"] = "unknown".into();
        record.as_object_mut().unwrap().remove("user");
        Some(record.to_string())
    };
    for (members, edit) in [
        (1..=3, remove),
        (2..=2, remove),
        (3..=3, remove),
        (1..=3, hide_caller),
    ] {
        let mut history = history.clone();
        for event in &mut history.events {
            if let HistoryEventKind::AuditLog { member, lines } = &mut event.what
                && members.contains(member)
            {
                let edited = lines.iter().cloned().filter_map(|line| {
                    match line.contains(r#""event":"change""#) {
                        true => edit(&line),
                        false => Some(line),
                    }
                });
                *lines = edited.collect();
            }
        }
        let verdict = judge(&history, Effort::Brief).verdict;
        assert_eq!(verdict.property.as_deref(), Some("P24"), "{members:?}");
    }
}

#[test]
fn cell_whose_history_lacks_its_situation_is_undecided() {
    let without_faults: fn(&mut Plan) = |plan| {
        let never = toml::Value::from(60_000).try_into().unwrap();
        plan.faults.iter_mut().for_each(|it| it.when.at_ms = never);
    };
    let healed_early: fn(&mut Plan) = |plan| {
        let heal = plan
            .faults
            .iter_mut()
            .find(|it| it.when.wait_for.as_deref() == Some("arrived"));
        heal.unwrap().when.wait_for = Some("change".to_owned());
    };
    let without_holds: fn(&mut Plan) = |plan| plan.race.holds.retain(|it| it.step != "call-get");
    let without_access: fn(&mut Plan) = |plan| {
        let is_grant = |op: &Op| matches!(op, Op::GrantRole { user, role } if user == "alice" && role == "app");
        plan.setup.retain(|it| !is_grant(&it.op));
    };
    for (name, edit, gap) in [
        ("lagging--after", without_faults, "not in the state lagging"),
        ("lagging--after", healed_early, "not in the state lagging"),
        ("deposed--after", healed_early, "not in the state deposed"),
        (
            "restarted--held",
            without_faults,
            "not in the state restarted",
        ),
        (
            "caught-up--after",
            without_faults,
            "not in the state caught-up",
        ),
        ("lossy--after", without_faults, "not in the state lossy"),
        ("follower--held", without_holds, "get was not held"),
        ("leader--after", without_access, "was refused"),
    ] {
        let name = format!("put--user-deleted--{name}--simple--grpc--unbounded");
        let mut plan = Cell::named(&name).unwrap().plan();
        edit(&mut plan);
        let verdict = run(&plan.into(), 1, &RunOptions::default()).verdict;
        assert!(
            verdict.kind == VerdictKind::Undecided && verdict.sentence.contains(gap),
            "{name}: {verdict}"
        );
    }
}

#[test]
fn cell_whose_change_changes_nothing_is_undecided() {
    let cell = Cell::named("put--role-revoked--leader--after--simple--grpc--default");
    let mut plan = cell.unwrap().plan();
    let grant =
        "do='grant-permission'\nrole='app2'\ngrant={kind='readwrite',key='a/',range_end='a0'}";
    plan.setup
        .insert(plan.setup.len() - 1, toml::from_str(grant).unwrap());
    let verdict = run(&plan.into(), 1, &RunOptions::default()).verdict;
    assert!(
        verdict.sentence.contains("same way before and after"),
        "{verdict}"
    );
}
