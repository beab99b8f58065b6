//! Checks that the history of a cell of the matrix shows what the cell's name says. Otherwise the run proves nothing.

use super::recorder::{CellAnswer, RunDiagnostics};
use gatehouse_clients::matrix::{Cell, Phase, State};
use gatehouse_clients::plan::Plan;
use gatehouse_judge::calls::{self, Call, notes::V2_NO_VALUE};
use gatehouse_judge::record::{
    Annotation, AnnotationKind, FaultEvent, History, HistoryEventKind, Op, Outcome,
};
use gatehouse_judge::{Refusal, words};

/// Says what is missing, if `plan` is that of a cell and its run does not prove the cell. Otherwise notes the caller's answer.
pub(super) fn gap(plan: &Plan, history: &History, notes: &mut RunDiagnostics) -> Option<String> {
    let cell = Cell::named(&plan.name).filter(|cell| cell.why_impossible().is_none())?;
    let own = match history.header.etcd {
        Some(_) => cell.plan_for_etcd(),
        None => cell.plan(),
    };
    if own.clients != plan.clients {
        return None;
    }
    let proof = prove(&cell, plan, history, notes);
    notes.cell_answer = proof.as_ref().ok().copied();
    // The proof has looked at every step, and a denial is no sign of a mistake here.
    notes.untested.clear();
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
        let may_fail = is_caller && !warm_up || label == Some("warm") && cell.has_early_attempt();
        if !may_fail && !outcome.is_some_and(has_worked) {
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
    let spans_change = |it: &Annotation| {
        (it.kind, it.member) == (AnnotationKind::Hold, call.member)
            && it.from_us <= change.sent_us
            && change.ended_us <= it.until_us
    };
    if cell.phase == Phase::Held && !history.annotations().any(spans_change) {
        return Err("the call was not held during the change".to_owned());
    }
    if cell.keeps_stream() && !notes.call_ids.is_on_kept_stream(call.number) {
        return Err("the stream of the warm-up had ended".to_owned());
    }
    let answer = answer(cell, call)?;
    let open_until = if answer == CellAnswer::Allowed {
        done
    } else {
        find("begin")?
    };
    match cell.has_call_first() && call.ended_us < open_until.ended_us {
        true => Err("the call ended too early".to_owned()),
        false => Ok(answer),
    }
}

/// Whether a call has succeeded, or has got an error that only a caller with access gets.
fn has_worked(outcome: &Outcome) -> bool {
    use Refusal::{LearnerLags, NoDowngrade, NotALearner, NotLeader};
    match outcome {
        Outcome::Ok(_) => true,
        Outcome::Refused { message, .. } => matches!(
            Refusal::from_message(message),
            Some(NotLeader | LearnerLags | NotALearner | NoDowngrade)
        ),
        Outcome::Unknown { .. } => false,
    }
}

/// Whether the member of `call` was in `state` when the step `done` returned, or when the call ended before that.
fn is_in_state(
    state: State,
    history: &History,
    call: &Call<'_>,
    change: &Call<'_>,
    done: &Call<'_>,
) -> bool {
    // The entry of the change lies after the first of these indices, and not after the second.
    let (mut leaders, mut before, mut after) = (Vec::new(), 0, 0);
    let (mut starts, mut applied, mut installed, mut has_fault) = (0, 0, 0, false);
    // The start of etcd is recorded only if a fault causes it.
    let is_etcd = history.header.etcd.is_some();
    starts += u64::from(is_etcd && call.member <= 3);
    let until_us = done.ended_us.min(call.ended_us);
    for event in history.events.iter().take_while(|it| it.at_us <= until_us) {
        let (member, index, is_snapshot) = match event.what {
            HistoryEventKind::Applied(ref it) => (it.member, it.index, false),
            HistoryEventKind::Installed(ref it) => (it.member, it.index, true),
            HistoryEventKind::Reached {
                member,
                index,
                snapshot,
            } => (member, index, snapshot),
            HistoryEventKind::Role {
                member,
                leader: true,
                ..
            } => {
                leaders.push(member);
                continue;
            }
            HistoryEventKind::Started { member, .. } => {
                starts += u64::from(member == call.member);
                continue;
            }
            ref what => {
                let (fault, member) = (FaultEvent::of(what), call.member);
                starts += u64::from(is_etcd && fault == Some(FaultEvent::Restart { member }));
                has_fault |= fault.is_some();
                continue;
            }
        };
        for (highest, is_raised) in [
            (&mut before, event.at_us < change.sent_us),
            (&mut after, event.at_us <= change.ended_us),
            (&mut applied, member == call.member),
            (&mut installed, member == call.member && is_snapshot),
        ] {
            if is_raised {
                *highest = index.max(*highest);
            }
        }
    }
    let (is_leader, is_behind) = (leaders.last() == Some(&call.member), applied <= before);
    match state {
        State::Leader => is_leader,
        State::Follower => !is_leader,
        State::Lagging | State::CutOff => is_behind && has_fault && !is_leader,
        State::Deposed => is_behind && !is_leader && leaders.contains(&call.member),
        State::Restarted => starts > 1,
        State::CaughtUp => installed >= after,
        State::Joined => starts == 1 && call.member > 3,
        _ => false,
    }
}

fn answer(cell: &Cell, call: &Call<'_>) -> Result<CellAnswer, String> {
    let has_no_quorum = matches!(cell.state, State::CutOff | State::Deposed);
    let is_stream = call.op.is_watch() || matches!(call.op, Op::Observe { .. });
    match call.outcome {
        Some(Outcome::Ok(_)) if !is_stream || call.has_left_stream() => Ok(CellAnswer::Allowed),
        Some(Outcome::Ok(reply)) => {
            let is_cancelled = reply.watched.as_ref().is_some_and(|it| it.ended.is_some());
            match cell.state {
                _ if is_cancelled || reply.stream_error.is_some() => Ok(CellAnswer::Denied),
                // `docs/auth.md`: "A watch stream also fails with `Unavailable` if its member catches up by installing a snapshot".
                State::CaughtUp => Ok(CellAnswer::Unavailable),
                _ => Err("the stream ended without a reason".to_owned()),
            }
        }
        Some(outcome) if has_worked(outcome) => Ok(CellAnswer::Allowed),
        Some(Outcome::Refused { code, message }) if code != "Unavailable" => {
            match Refusal::from_message(message) {
                Some(
                    Refusal::UserEmpty
                    | Refusal::UserNotFound
                    | Refusal::InvalidToken
                    | Refusal::OldRevision
                    | Refusal::AuthFailed,
                ) => Ok(CellAnswer::Denied),
                _ if code == "PermissionDenied" => Ok(CellAnswer::Denied),
                _ => Err(format!("the call failed for another reason: {message}")),
            }
        }
        // A member ends a v2 watch without giving a reason.
        Some(Outcome::Unknown { message, .. }) if message == V2_NO_VALUE => Ok(CellAnswer::Denied),
        // `docs/auth.md`: "Without a quorum, the call fails with `Unavailable`".
        Some(Outcome::Refused { code, message } | Outcome::Unknown { code, message })
            if code == "Unavailable"
                && is_from_member(message)
                && (has_no_quorum || message.contains("interrupted by a snapshot")) =>
        {
            Ok(CellAnswer::Unavailable)
        }
        outcome => Err(format!(
            "the call got no decision: it was {}",
            outcome.map(words::outcome).unwrap_or_default()
        )),
    }
}

/// Whether an error is a member's answer, and not that of a lost connection. The v2 API has no details for users and roles.
fn is_from_member(message: &str) -> bool {
    message.contains("etcdserver: ") || message.starts_with("500 ")
}
