//! Checks that the history of a cell of the matrix shows what the cell's name says. Otherwise the cell is untested.

use super::member_state::MemberAtMoment;
use crate::run::recorder::Observations;
use gatehouse_judge::calls::{self, Call};
use gatehouse_judge::record::{AnnotationKind, History, Op, Outcome};
use gatehouse_judge::{Refusal, words};
use gatehouse_plans::matrix::{Cell, Phase, State, labels};
use gatehouse_plans::plan::{ExpectedOutcome, Plan, PlanStep};
use std::collections::BTreeMap;

/// The answer that the caller of a cell of the matrix has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum CellAnswer {
    /// The call has succeeded.
    Allowed,
    /// The member has refused the call, or has ended its stream.
    Denied,
    /// The member could not decide.
    Unavailable,
}

/// If `plan` is that of a cell, returns the callers' answers, or the reason why the run has not tested the cell.
pub(super) fn answers(
    plan: &Plan,
    history: &History,
    observed: &Observations,
) -> Option<Result<Vec<(Cell, CellAnswer)>, String>> {
    let cell = Cell::named(&plan.name).filter(|cell| cell.why_impossible().is_none())?;
    let own = match history.header.etcd {
        Some(_) => cell.plan_for_etcd(),
        None => cell.plan(),
    };
    if own.clients != plan.clients {
        return None;
    }
    let all = calls::read(history);
    let proof = labelled_calls(&cell, plan, &all, observed, history.header.etcd.is_some())
        .and_then(|labelled| {
            let run = CellRun {
                cell,
                plan,
                history,
                labelled,
            };
            run.prove(observed)
        });
    Some(proof)
}

/// Returns the calls of the steps with a label, after checking that root's steps and the warm-ups have worked.
fn labelled_calls<'r>(
    cell: &Cell,
    plan: &'r Plan,
    all: &BTreeMap<u64, Call<'r>>,
    observed: &Observations,
    is_etcd: bool,
) -> Result<BTreeMap<&'r str, Call<'r>>, String> {
    let mut labelled = BTreeMap::new();
    for (finished, _) in &observed.steps {
        let client = &plan.clients[finished.client];
        let step = &client.steps[finished.step];
        let call = finished.call.and_then(|it| all.get(&it));
        let outcome = call.and_then(|it| it.outcome);
        if must_work(cell, &client.name, step, is_etcd) && !outcome.is_some_and(has_worked) {
            let result = outcome.map_or("skipped".to_owned(), words::outcome);
            return Err(format!(
                "the step {} was {result}",
                words::describe_op(&step.op)
            ));
        }
        labelled.extend(step.when.label.as_deref().zip(call.copied()));
    }
    Ok(labelled)
}

fn must_work(cell: &Cell, client: &str, step: &PlanStep, is_etcd: bool) -> bool {
    let mut awaited = step.awaited();
    match step.when.label.as_deref() {
        _ if matches!(step.op, Op::Health { .. }) => false,
        Some(labels::BEFORE | labels::AFTER) => false,
        // Some releases of etcd allow these calls only to root.
        Some("warm-status" | "warm-auth-status") if is_etcd => false,
        Some(label) if label.starts_with(labels::WARM) => cell.has_warm_up(),
        _ => client == "admin" || awaited.any(|it| it == labels::ROOT),
    }
}

struct CellRun<'r> {
    cell: Cell,
    plan: &'r Plan,
    history: &'r History,
    labelled: BTreeMap<&'r str, Call<'r>>,
}

impl CellRun<'_> {
    fn call(&self, label: &str) -> Result<&Call<'_>, String> {
        let call = self.labelled.get(label);
        call.ok_or_else(|| format!("the step \"{label}\" was not made"))
    }

    /// Returns the answer to each call of the cell, beginning with the one in its name.
    fn prove(&self, observed: &Observations) -> Result<Vec<(Cell, CellAnswer)>, String> {
        let cell = &self.cell;
        // The checker compares both decisions with those of its model.
        let [before, after] =
            [labels::BEFORE, labels::AFTER].map(|it| self.answer(cell, self.call(it)?));
        let expected = match cell.change.is_gain {
            true => (CellAnswer::Denied, CellAnswer::Allowed),
            false => (CellAnswer::Allowed, CellAnswer::Denied),
        };
        if (before?, after?) != expected {
            return Err(
                "the leader decided a request in the same way before and after the change"
                    .to_owned(),
            );
        }
        if !self.is_in_state(observed)? {
            let member = self.call(labels::CALL)?.member;
            return Err(format!(
                "n{member} was not in the state {}",
                cell.state.name()
            ));
        }
        let calls = cell
            .calls()
            .into_iter()
            .map(|call| (call, cell.label(labels::CALL, call)));
        let calls = calls.filter(|(_, label)| self.plan.labelled(label).is_some());
        let prove = |(call, label): (_, String)| {
            let own = cell.with_call(call);
            let answer = self.prove_call(&own, &label, observed);
            Ok((
                own,
                answer.map_err(|reason| format!("{} {reason}", own.call.name))?,
            ))
        };
        calls.map(prove).collect()
    }

    fn prove_call(
        &self,
        cell: &Cell,
        label: &str,
        observed: &Observations,
    ) -> Result<CellAnswer, String> {
        let (call, change) = (self.call(label)?, self.call(labels::CHANGE)?);
        let is_held = self.history.annotations().any(|it| {
            (it.kind, it.member) == (AnnotationKind::Hold, call.member)
                && (it.from_us <= change.sent_us && change.ended_us <= it.until_us)
                && it.description.starts_with(&format!("\"{label}\""))
        });
        if cell.phase == Phase::Held && !is_held {
            return Err("was not held during the change".to_owned());
        }
        if cell.keeps_stream() && !observed.call_ids.is_on_kept_stream(call.number) {
            return Err("came after the stream of the warm-up had ended".to_owned());
        }
        let answer = self.answer(cell, call)?;
        let open_until = match answer {
            CellAnswer::Allowed => labels::DONE,
            _ => labels::BEGIN,
        };
        match cell.has_call_first() && call.ended_us < self.call(open_until)?.ended_us {
            true => Err("ended too early".to_owned()),
            false => Ok(answer),
        }
    }

    fn answer(&self, cell: &Cell, call: &Call<'_>) -> Result<CellAnswer, String> {
        let lacks_quorum = matches!(cell.state, State::CutOff | State::Deposed | State::Lossy);
        let is_etcd = self.history.header.etcd.is_some();
        // Without a quorum, etcd has many errors, and some of its calls wait as long as their client does.
        let is_excused = lacks_quorum && is_etcd;
        let is_stream = call.op.is_watch() || matches!(call.op, Op::Observe { .. });
        match call.outcome {
            Some(Outcome::Ok(_)) if !is_stream || call.has_left_stream() => Ok(CellAnswer::Allowed),
            Some(Outcome::Ok(reply)) => {
                let is_cancelled = reply.watched.as_ref().is_some_and(|it| it.ended.is_some());
                match cell.state {
                    _ if is_cancelled || reply.stream_error.is_some() => Ok(CellAnswer::Denied),
                    // `docs/auth.md`: "A watch stream also fails with `Unavailable` if its member catches up by installing a snapshot".
                    state if state == State::CaughtUp || is_excused => Ok(CellAnswer::Unavailable),
                    // etcd ends an Observe stream without an error if it denies the caller.
                    _ if is_etcd && !call.op.is_watch() => Ok(CellAnswer::Denied),
                    _ => Err("ended without a reason".to_owned()),
                }
            }
            Some(outcome) if has_worked(outcome) => Ok(CellAnswer::Allowed),
            Some(Outcome::Refused { code, message } | Outcome::Unknown { code, message }) => {
                // `docs/auth.md`: "Without a quorum, the call fails with `Unavailable`".
                let is_unavailable = ExpectedOutcome::is_unavailable(code)
                    && is_from_member(message)
                    && (lacks_quorum || message.contains("interrupted by a snapshot"));
                match call.denial().is_some() {
                    true => Ok(CellAnswer::Denied),
                    false if is_unavailable || is_excused => Ok(CellAnswer::Unavailable),
                    false => Err(format!("got no decision, but {code} \"{message}\"")),
                }
            }
            None => Err("was never answered".to_owned()),
        }
    }

    /// Whether the member was in its state when the calls had reached it, or had been released.
    fn is_in_state(&self, observed: &Observations) -> Result<bool, String> {
        let (cell, call, change) = (
            &self.cell,
            self.call(labels::CALL)?,
            self.call(labels::CHANGE)?,
        );
        let (done, arrived) = (self.call(labels::DONE)?, self.call(labels::ARRIVED)?);
        let moment = match cell.state {
            // A call may move the leadership.
            State::Leader | State::Follower => done.ended_us,
            _ => arrived.ended_us,
        };
        let it = MemberAtMoment::read(
            self.history,
            call.member,
            moment,
            [self.call(labels::BEGIN)?, change],
        );
        let is_first = cell.has_state_first();
        Ok(match cell.state {
            State::Leader => it.is_leader,
            State::Follower => !it.is_leader && observed.injected_faults.is_empty(),
            State::Lagging | State::CutOff | State::Distant => {
                it.lacks_change && !it.believes_to_lead && observed.injected_faults.contains_key(&0)
            }
            State::Deposed => it.lacks_change && it.believes_to_lead && !it.is_leader,
            State::Restarted | State::Upgraded => {
                it.starts > 1
                    && (is_first || it.lacks_change || cell.change.name == "cluster-forced")
            }
            State::CaughtUp => it.has_change_from_snapshot,
            State::Joined => it.starts == 1 && (is_first || it.lacks_change),
            State::Lossy => {
                observed.injected_faults.contains_key(&0)
                    && !observed.ineffective_faults.contains(&0)
            }
            // Root's steps have raised the alarm.
            State::NoSpace => true,
            State::Congested => {
                let unread_ms = self
                    .plan
                    .labelled(labels::CALL)
                    .and_then(|it| it.step.when.unread_ms);
                done.ended_us < call.sent_us + 1_000 * unread_ms.unwrap_or(0)
            }
            _ => false,
        })
    }
}

/// Whether a call has succeeded, or has got an error that only a caller with access gets.
fn has_worked(outcome: &Outcome) -> bool {
    use Refusal::{Compacted, LearnerLags, NoDowngrade, NoSpace, NotALearner, NotLeader};
    match outcome {
        Outcome::Ok(_) => true,
        Outcome::Refused { message, .. } => matches!(
            Refusal::from_message(message),
            Some(NotLeader | LearnerLags | NotALearner | NoDowngrade | NoSpace | Compacted)
        ),
        Outcome::Unknown { .. } => false,
    }
}

/// Whether an error is a member's answer, and not that of a lost connection. The v2 API has no details for users and roles.
fn is_from_member(message: &str) -> bool {
    message.contains("etcdserver: ") || message.starts_with("500 ")
}
