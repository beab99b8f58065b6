//! Runs the slice of the matrix.

use super::revocation_table;
use gatehouse::planted::Bug;
use gatehouse_judge::record::{History, HistoryEventKind, Outcome};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::{Diagnosis, calls};
use gatehouse_sim::matrix::{self, Cell, Credential, Phase};
use gatehouse_sim::plan::Plan;
use gatehouse_sim::run::{CellAnswer, FinishedRun, RunOptions, RunSpec, run, run_each};
use std::ops::ControlFlow;

/// Time for which a stream stays open after the run, if its end is reversed.
const STREAM_US: u64 = 2_000_000;

/// Returns the history of a cell with the opposite decision: a denial for a success, and otherwise the response to the warm-up.
fn reversed(cell: &Cell, run: &FinishedRun) -> Option<History> {
    let plan = cell.plan();
    let (step, all) = (plan.labelled("call").unwrap(), calls::read(&run.history));
    let own = Vec::from_iter(all.values().filter(|call| call.client == step.client.name));
    let (warm_up, call) = (own[step.position - 1], own[step.position]);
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
        _ if run.notes.cell_answer == Some(CellAnswer::Allowed) => Outcome::Refused {
            code: "PermissionDenied".into(),
            message: "etcdserver: permission denied".into(),
        },
        Outcome::Refused { .. } if cell.has_warm_up() => warm_up.outcome?.clone(),
        Outcome::Refused { .. } => Outcome::Ok(Box::default()),
        _ if run.notes.cell_answer == Some(CellAnswer::Unavailable) => return None,
        // `docs/auth.md`: "a running call whose token expires" continues, so a held stream may.
        Outcome::Ok(_) if (cell.phase, cell.change.name) == (Phase::Held, "token-expired") => {
            return None;
        }
        // The stream goes on.
        Outcome::Ok(reply) => {
            let mut reply = reply.clone();
            reply.names.clear();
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
            (reply.kvs[0].key, reply.kvs[0].value) = ("/a/2".into(), value.into());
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
    if has_ended_early && run.notes.cell_answer == Some(CellAnswer::Denied) {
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

#[test]
fn slice_passes_and_the_checker_judges_each_decision() {
    let cells = matrix::slice();
    let spec = |number: usize| RunSpec {
        plan: cells[number].plan().into(),
        seed: 1,
        options: RunOptions {
            brief: true,
            ..RunOptions::default()
        },
    };
    let (mut pending, mut problems, mut reversals) = (cells.iter(), Vec::new(), 0);
    let mut allowed = Vec::new();
    run_each(cells.len(), spec, 2, |run| {
        let cell = pending.next().unwrap();
        allowed.extend((run.notes.cell_answer == Some(CellAnswer::Allowed)).then_some(*cell));
        if run.verdict.kind != VerdictKind::Ok || run.notes.cell_answer.is_none() {
            problems.push(format!("replay {}: {}", run.scenario, run.verdict));
        } else if let Some(history) = reversed(cell, &run) {
            reversals += 1;
            let verdict = Diagnosis::briefly(&history).finding.verdict;
            // The manual lets a member answer a local call from any state that it had, so only its record is wrong.
            let is_noticed = verdict
                .sentence
                .contains("the member was allowed to serve it");
            if verdict.kind != VerdictKind::Violation && !is_noticed {
                problems.push(format!(
                    "{}, if not {:?}: {verdict}",
                    run.scenario, run.notes.cell_answer
                ));
            }
        }
        ControlFlow::Continue(())
    });
    assert!(problems.is_empty(), "{problems:#?}");
    assert_eq!(revocation_table::unexcused(&allowed), [""; 0]);
    assert!(reversals * 4 > cells.len() * 3, "{reversals}");
}

#[test]
fn cell_whose_history_lacks_its_situation_is_undecided() {
    let without_faults: fn(&mut Plan) =
        |plan| plan.faults[0].when.at_ms = toml::Value::from(60_000).try_into().unwrap();
    let without_holds: fn(&mut Plan) = |plan| plan.race.holds.clear();
    let without_access: fn(&mut Plan) = |plan| drop(plan.setup.remove(4));
    for (name, edit, gap) in [
        (
            "lagging--after",
            without_faults,
            "was not in the state lagging",
        ),
        (
            "restarted--held",
            without_faults,
            "was not in the state restarted",
        ),
        (
            "caught-up--after",
            without_faults,
            "was not in the state caught-up",
        ),
        ("cut-off--held", without_holds, "the call was not held"),
        (
            "leader--after",
            without_access,
            "the step put a/k was refused",
        ),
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
fn each_phase_finds_a_planted_bug() {
    for (name, bug) in [
        ("put--role-revoked--lagging--after", "stale-member-check/a"),
        ("put--role-revoked--follower--held", "check-at-api-layer/a"),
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
