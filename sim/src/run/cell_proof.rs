//! Checks that the history of a cell of the matrix shows what the cell's name says. Otherwise the run proves nothing.

use super::recorder::{CellAnswer, RunDiagnostics};
use gatehouse::platform::UNSENT;
use gatehouse_clients::matrix::{Cell, Phase, State};
use gatehouse_clients::plan::Plan;
use gatehouse_judge::calls::{self, Call};
use gatehouse_judge::record::{
    Annotation, AnnotationKind, Event, FaultEvent, History, HistoryEventKind, Op, Outcome,
};
use gatehouse_judge::words;

/// Says what is missing, if `plan` is that of a cell and its run does not prove the cell. Otherwise notes the caller's answer.
pub(super) fn gap(plan: &Plan, history: &History, notes: &mut RunDiagnostics) -> Option<String> {
    let is_own =
        |cell: &Cell| cell.why_impossible().is_none() && cell.plan().clients == plan.clients;
    let cell =
        Cell::named(&plan.name).filter(|cell| history.header.etcd.is_none() && is_own(cell))?;
    let proof = prove(&cell, plan, history, notes);
    notes.cell_answer = proof.as_ref().ok().copied();
    proof
        .err()
        .map(|gap| format!("the cell is not proved: {gap}"))
}

fn prove(
    cell: &Cell,
    plan: &Plan,
    history: &History,
    notes: &RunDiagnostics,
) -> Result<CellAnswer, String> {
    let all = calls::read(history);
    let (mut labelled, mut warm_up) = (Vec::new(), true);
    for (finished, _) in &notes.steps {
        let step = &plan.clients[finished.client].steps[finished.step];
        let (label, call) = (
            step.when.label.as_deref(),
            finished.call.and_then(|it| all.get(&it)),
        );
        let is_caller = plan.clients[finished.client].name == "alice";
        warm_up &= !(is_caller && label == Some("call"));
        let outcome = call.and_then(|it| it.outcome);
        if (warm_up || !is_caller) && !matches!(outcome, Some(Outcome::Ok(_))) {
            let result = outcome.map_or("skipped".to_owned(), words::outcome);
            return Err(format!(
                "the step {} was {result}",
                words::describe_op(&step.op)
            ));
        }
        labelled.extend(label.zip(call));
    }
    let find = |label| {
        let found = labelled.iter().find(|it| it.0 == label);
        found
            .map(|it| it.1)
            .ok_or(format!("the step \"{label}\" was not made"))
    };
    let (call, change, done) = (find("call")?, find("change")?, find("done")?);
    if !is_in_state(cell.state, history, call, change, done) {
        return Err(format!(
            "n{} was not in the state {}",
            call.member,
            cell.state.name()
        ));
    }
    let is_hold = |it: &Annotation| it.kind == AnnotationKind::Hold && it.member == call.member;
    if cell.phase == Phase::Held && !history.annotations().any(is_hold) {
        return Err("the call was not held".to_owned());
    }
    let answer = answer(cell, history, call)?;
    let open_until = if answer == CellAnswer::Allowed {
        done
    } else {
        find("begin")?
    };
    match cell.phase != Phase::After && call.ended_us < open_until.ended_us {
        true => Err("the call ended too early".to_owned()),
        false => Ok(answer),
    }
}

/// Whether the member of `call` was in `state` when the step `done` returned.
fn is_in_state(
    state: State,
    history: &History,
    call: &Call<'_>,
    change: &Call<'_>,
    done: &Call<'_>,
) -> bool {
    let (mut leaders, mut request, mut index) = (Vec::new(), None, u64::MAX);
    let (mut starts, mut applied, mut installed, mut has_fault) = (0, 0, 0, false);
    for event in history
        .events
        .iter()
        .take_while(|it| it.at_us <= done.ended_us)
    {
        match &event.what {
            HistoryEventKind::Role {
                member,
                leader: true,
                ..
            } => leaders.push(*member),
            HistoryEventKind::Proposed {
                call, request_id, ..
            } if *call == change.number => request = Some(*request_id),
            HistoryEventKind::Started { member, .. } if *member == call.member => starts += 1,
            HistoryEventKind::Installed(it) if it.member == call.member => installed = it.index,
            HistoryEventKind::Applied(it) => {
                index = if Some(it.request_id) == request {
                    it.index
                } else {
                    index
                };
                applied = if it.member == call.member {
                    it.index
                } else {
                    applied
                };
            }
            what => has_fault |= FaultEvent::of(what).is_some(),
        }
    }
    let (is_leader, is_behind) = (
        leaders.last() == Some(&call.member),
        applied.max(installed) < index,
    );
    match state {
        State::Leader => is_leader,
        State::Follower => !is_leader,
        State::Lagging | State::CutOff => is_behind && has_fault && !is_leader,
        State::Deposed => is_behind && !is_leader && leaders.contains(&call.member),
        State::Restarted => starts > 1,
        State::CaughtUp => installed >= index,
        State::Joined => starts == 1 && call.member > 3,
        _ => false,
    }
}

fn answer(cell: &Cell, history: &History, call: &Call<'_>) -> Result<CellAnswer, String> {
    let has_no_quorum = matches!(cell.state, State::CutOff | State::Deposed | State::CaughtUp);
    match call.outcome {
        Some(Outcome::Ok(reply)) => {
            let is_sent = |it: &&Event| matches!(it.what, HistoryEventKind::Invoke { call: number, .. } if number == call.number);
            let sent_us = history.events.iter().find(is_sent).map_or(0, |it| it.at_us);
            let is_ended = match (&reply.watched, call.op) {
                (Some(watched), _) => !watched.left,
                (_, Op::Observe { for_ms, .. }) => call.ended_us - sent_us < for_ms * 1_000,
                _ => false,
            };
            Ok(if is_ended {
                CellAnswer::Denied
            } else {
                CellAnswer::Allowed
            })
        }
        // MoveLeader gets this far only if the caller has access.
        Some(Outcome::Refused { message, .. }) if message == "etcdserver: not leader" => {
            Ok(CellAnswer::Allowed)
        }
        Some(Outcome::Refused { code, .. }) if code != "Unavailable" => Ok(CellAnswer::Denied),
        // `docs/auth.md`: "Without a quorum, the call fails with `Unavailable`".
        Some(Outcome::Refused { code, message } | Outcome::Unknown { code, message })
            if code == "Unavailable" && has_no_quorum && !message.starts_with(UNSENT) =>
        {
            Ok(CellAnswer::Unavailable)
        }
        outcome => Err(format!(
            "the call got no decision: it was {}",
            outcome.map(words::outcome).unwrap_or_default()
        )),
    }
}
