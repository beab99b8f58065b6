//! Compares the outcomes of the clients' steps with their `expect`, and finds the steps that tested nothing.
//!
//! An expectation assumes that the steps before it did what they say. If one of those failed, the run is undecided, unless
//! `explore` has chosen its schedule. The checker's properties apply in either case.

use super::RunOptions;
use super::recorder::RunDiagnostics;
use gatehouse_clients::plan::{ExpectedOutcome, Plan, PlanStep, RunExpectations, TIMEOUT_MS};
use gatehouse_judge::operations::is_auth_change;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::{FaultEvent, History, HistoryEventKind, Op, Outcome};
use gatehouse_judge::verdict::Verdict;
use gatehouse_judge::{Refusal, calls, words};
use std::collections::BTreeSet;

/// Returns the first unmet expectation. Lists all of them in `notes`, and the steps that tested nothing.
pub(super) fn check(
    plan: &Plan,
    history: &History,
    options: &RunOptions,
    notes: &mut RunDiagnostics,
) -> Verdict {
    let steps = outcomes(plan, history, notes);
    note_goals(plan, &steps, notes);
    let cancelled = steps
        .iter()
        .filter_map(|it| it.unexpected_cancellation(plan));
    notes.cancelled_watches.extend(cancelled);
    let succeeded = steps.iter().filter(|it| it.has_succeeded());
    let succeeded = BTreeSet::from_iter(succeeded.map(|it| (it.client, it.position)));
    let mut failed = Vec::from_iter(steps.iter().filter(|it| {
        matches!(
            it.step.when.expect,
            None | Some(ExpectedOutcome::Ok | ExpectedOutcome::Open)
        ) && !it.has_succeeded()
            && (!succeeded.contains(&(it.client, it.position)) || it.is_lost_repetition())
    }));
    let (mut finding, mut tested) = (Verdict::default(), BTreeSet::new());
    let mut untested = Vec::new();
    for it in &steps {
        match it.step.when.expect.zip(it.outcome) {
            None if it.has_succeeded() => {
                tested.insert(it.position);
            }
            Some((expected, outcome)) if !expected.met_by(outcome) => {
                let premises = failed.iter().filter(|other| it.rests_on(other));
                let premise = premises.max_by_key(|other| it.awaits(other));
                let reason = premise
                    .map(|it| format!("it rests on {}, which {}", it.name(plan), it.result()));
                let reason = reason.or_else(|| it.delaying_fault(history));
                let Some(reason) = reason.or_else(|| changed_timing(plan, notes)) else {
                    finding = finding.or(it.violation(expected, notes));
                    tested.insert(it.position);
                    // This failure is reported, so it excuses nothing.
                    failed.retain(|other| other.position != it.position);
                    continue;
                };
                // Like `[expect]`, the order of the steps describes a run without chosen delays or crashes.
                if finding.is_ok() && !plan.variation.has_schedule() {
                    let sentence = format!(
                        "the `expect` of {} was not checked: {reason}",
                        it.name(plan)
                    );
                    finding = Verdict::undecided(Property::Coverage, sentence);
                }
                untested.push((it, reason));
            }
            Some((expected, outcome)) if expected.is_decided_by(outcome) => {
                tested.insert(it.position);
            }
            _ => untested.push((it, format!("it {}", it.result()))),
        }
    }
    untested.retain(|(it, _)| tested.insert(it.position));
    for (it, reason) in untested {
        let name = it.name(plan);
        if it.step.when.expect.is_none() {
            notes
                .untested
                .insert(format!("{name} never succeeded"), reason);
            continue;
        }
        let part = format!("the `expect` of {name} was never decided");
        if options.checks_steps() {
            let sentence =
                format!("{part}: {reason}; let the call get an answer, or remove the `expect`");
            notes.missed_goals.insert(name.clone(), sentence);
        }
        notes.undecided.insert(name, reason.clone());
        notes.untested.insert(part, reason);
    }
    finding
}

/// Notes the answers to the racing steps, and the goals that `steps` have missed apart from their `expect`.
fn note_goals(plan: &Plan, steps: &[StepOutcome<'_>], notes: &mut RunDiagnostics) {
    let mut require = |goal: &str,
                       is_meant: &dyn Fn(&PlanStep) -> bool,
                       is_reached: &dyn Fn(&StepOutcome<'_>) -> bool| {
        let mut meant = steps.iter().filter(|it| is_meant(it.step));
        if let Some(first) = meant.clone().next().filter(|_| !meant.any(is_reached)) {
            let (name, result) = (first.name(plan), first.result());
            let sentence = format!(
                "{goal} in no run: {name} {result}; correct the plan, or state with `expect` what it tests"
            );
            notes.missed_goals.insert(goal.to_owned(), sentence);
        }
    };
    // The denial of a user can be the purpose of a change. That of a client whose login has failed is not.
    let is_judged = |it: &StepOutcome<'_>| {
        let is_failed_login = |other: &StepOutcome<'_>| {
            other.client == it.client
                && matches!(other.step.op, Op::Login { .. })
                && other.step.when.expect.is_none()
                && !other.has_succeeded()
        };
        it.has_succeeded()
            || it.is_allowed().is_some() && !steps.iter().any(is_failed_login)
            || it.has_expected_failure()
    };
    let is_answered = |it: &StepOutcome<'_>| it.is_answered() || it.has_expected_failure();
    if let Some(race) = plan.racing_steps() {
        let has_worked = |it: &StepOutcome<'_>| it.has_succeeded() || it.has_expected_failure();
        require(
            "the call of the race was answered",
            &|step| step == race.call.step,
            &is_answered,
        );
        require(
            "the change of the race succeeded",
            &|step| step == race.change.step,
            &has_worked,
        );
    } else if plan.expect == RunExpectations::default() {
        // A plan with minimum counts says itself what its calls must achieve.
        require("a call was answered", &|_| true, &is_answered);
        require(
            "access was changed",
            &|step| is_auth_change(&step.op),
            &is_judged,
        );
    }
    let racing = steps.iter().filter_map(|it| {
        let label = &it.step.when.label;
        let is_racing = [&plan.race.from, &plan.race.until].contains(&label);
        label.clone().filter(|_| is_racing).zip(it.is_allowed())
    });
    notes.racing_answers.extend(racing);
}

/// Says why the run does not have the timing that the plan's expectations may rest on, if that is so.
fn changed_timing(plan: &Plan, notes: &RunDiagnostics) -> Option<String> {
    let steps = plan.clients.iter().flat_map(|client| &client.steps);
    let pause_ms = steps
        .filter_map(|step| Some(step.when.after_ms?.high))
        .max();
    // A shorter pause cannot be relied on, because one delay can outlast it.
    let pause_ms = pause_ms.filter(|ms| *ms > plan.race.delay_ms && plan.variation.order.is_some());
    let pause =
        pause_ms.map(|ms| format!("it may rest on a pause of {ms} ms, which an order overrides"));
    pause.or_else(|| ineffective_hold(plan, notes))
}

/// Describes the first hold of the plan that has not had its effect.
pub(super) fn ineffective_hold(plan: &Plan, notes: &RunDiagnostics) -> Option<String> {
    let (position, problem) = notes.ineffective_holds.first_key_value()?;
    let hold = &plan.race.holds[*position];
    Some(format!(
        "the hold of \"{}\" at {} {problem}",
        hold.step,
        hold.at.name()
    ))
}

struct StepOutcome<'r> {
    step: &'r PlanStep,
    /// Indexes of the client and of the step in the plan.
    position: (usize, usize),
    /// Name of the client, or of its copy.
    client: &'r str,
    /// Number of the call. A skipped step has that of the latest call.
    call: u64,
    /// Number of the latest call when the step ended.
    latest_call: u64,
    /// `None` if the step was skipped.
    outcome: Option<&'r Outcome>,
}

fn outcomes<'r>(
    plan: &'r Plan,
    history: &'r History,
    notes: &RunDiagnostics,
) -> Vec<StepOutcome<'r>> {
    let calls = calls::read(history);
    Vec::from_iter(notes.steps.iter().map(|(finished, latest_call)| {
        let call = finished.call.and_then(|number| calls.get(&number));
        let client = &plan.clients[finished.client];
        StepOutcome {
            step: &client.steps[finished.step],
            position: (finished.client, finished.step),
            client: call.map_or(client.name.as_str(), |call| call.client),
            call: finished.call.unwrap_or(*latest_call),
            latest_call: *latest_call,
            outcome: call.and_then(|call| call.outcome),
        }
    }))
}

impl StepOutcome<'_> {
    fn has_succeeded(&self) -> bool {
        matches!(self.outcome, Some(Outcome::Ok(_)))
    }

    fn is_answered(&self) -> bool {
        self.is_allowed().is_some()
            || (self.outcome).is_some_and(|it| ExpectedOutcome::Ok.is_decided_by(it))
    }

    fn has_expected_failure(&self) -> bool {
        let pair = self.step.when.expect.zip(self.outcome);
        pair.is_some_and(|(expected, it)| expected.is_decided_by(it) && expected.met_by(it))
            && !self.has_succeeded()
    }

    /// Returns whether the call was allowed or its caller denied, or `None` for any other outcome.
    fn is_allowed(&self) -> Option<bool> {
        use Refusal::{AuthFailed, InvalidToken, OldRevision, PermissionDenied, UserEmpty};
        let is_denial = |message: &str| {
            let error = Refusal::from_message(message);
            matches!(
                error,
                Some(AuthFailed | InvalidToken | OldRevision | PermissionDenied | UserEmpty)
            )
        };
        match self.outcome? {
            Outcome::Ok(reply) => {
                let ended = reply.watched.as_ref().and_then(|it| it.ended.as_deref());
                Some(reply.stream_error.is_none() && !ended.is_some_and(is_denial))
            }
            Outcome::Refused { code, message } => {
                (code == "PermissionDenied" || is_denial(message)).then_some(false)
            }
            // A member ends a v2 watch without giving a reason.
            Outcome::Unknown { message, .. } => {
                (message == calls::notes::V2_NO_VALUE).then_some(false)
            }
        }
    }

    /// Whether the call got no answer, and another repetition of its step cannot make up for it.
    fn is_lost_repetition(&self) -> bool {
        let op = &self.step.op;
        let is_idempotent = is_auth_change(op) || op.is_get() || matches!(op, Op::Login { .. });
        !is_idempotent
            && !self
                .outcome
                .is_some_and(|it| ExpectedOutcome::Ok.is_decided_by(it))
    }

    /// Describes a watch that has met `expect = "ok"` only because it was created.
    fn unexpected_cancellation(&self, plan: &Plan) -> Option<String> {
        let (Some(ExpectedOutcome::Ok), Some(Outcome::Ok(reply))) =
            (self.step.when.expect, self.outcome)
        else {
            return None;
        };
        let reason = reply.watched.as_ref()?.ended.as_ref()?;
        Some(format!(
            "{} was cancelled with \"{}\"",
            self.name(plan),
            reason.escape_debug()
        ))
    }

    fn awaits(&self, other: &StepOutcome<'_>) -> bool {
        let label = other.step.when.label.as_deref();
        self.step.awaited().any(|awaited| Some(awaited) == label)
    }

    /// Whether this step may have had the expected outcome if `failed` had succeeded.
    fn rests_on(&self, failed: &StepOutcome<'_>) -> bool {
        use ExpectedOutcome::{Cancelled, Denied, InvalidToken};
        let (op, is_own) = (&failed.step.op, self.position.0 == failed.position.0);
        if failed.call > self.latest_call || is_own && failed.position >= self.position {
            return false;
        }
        if self.awaits(failed) || is_auth_change(op) {
            return true;
        }
        // Access to a key does not depend on other calls to keys, except through the keys of a lease.
        let is_plain =
            |op: &Op| matches!(op, Op::Get { .. } | Op::Watch(_) | Op::Put { lease: 0, .. });
        if matches!(
            self.step.when.expect,
            Some(Denied | InvalidToken | Cancelled)
        ) && is_plain(op)
        {
            return false;
        }
        let is_refused = failed
            .outcome
            .is_some_and(|it| ExpectedOutcome::Ok.is_decided_by(it));
        // A call without a response may also have held up its client, or let its token expire.
        !is_refused || !op.is_get() && (is_own || !matches!(op, Op::Login { .. }))
    }

    /// Names a fault that may have kept a cancellation from this watch. The checker knows whether it was due (P13).
    fn delaying_fault(&self, history: &History) -> Option<String> {
        if self.step.when.expect != Some(ExpectedOutcome::Cancelled) || !self.has_succeeded() {
            return None;
        }
        let events = history.events.iter().map(|event| &event.what);
        let mut earlier = events.take_while(
            |it| !matches!(it, HistoryEventKind::Return { call, .. } if *call == self.call),
        );
        let fault = earlier.find_map(FaultEvent::of)?;
        Some(format!(
            "the fault `{fault}` may have delayed the cancellation"
        ))
    }

    fn name(&self, plan: &Plan) -> String {
        let (client, op) = (
            &plan.clients[self.position.0].name,
            words::describe_op(&self.step.op),
        );
        format!("step {} of client \"{client}\" ({op})", self.position.1 + 1)
    }

    fn result(&self) -> String {
        match self.outcome {
            None => "was skipped".to_owned(),
            Some(Outcome::Ok(_)) => "lost its stream".to_owned(),
            Some(Outcome::Refused { message, .. }) => format!("was refused: {message}"),
            Some(Outcome::Unknown { code, message }) if code == "DeadlineExceeded" => {
                let timeout_ms = self.step.when.timeout_ms.unwrap_or(TIMEOUT_MS);
                format!("has an unknown outcome: {message} (timeout_ms = {timeout_ms})")
            }
            Some(Outcome::Unknown { message, .. }) => format!("has an unknown outcome: {message}"),
        }
    }

    fn violation(&self, expected: ExpectedOutcome, notes: &mut RunDiagnostics) -> Verdict {
        let (client, call, number) = (self.client, self.call, self.position.1 + 1);
        let op = words::describe_op(&self.step.op);
        let expects = format!("expects the outcome \"{}\" for {op}", expected.name());
        let unmet = format!("step {number} of client \"{client}\" {expects}");
        notes.unmet_expectations.insert(unmet);
        let outcome = self.outcome.map(words::outcome).unwrap_or_default();
        let sentence = format!(
            "client \"{client}\", call {call}: the scenario {expects}, but the call was {outcome}"
        );
        Verdict::violation(Property::Scenario, sentence).about(vec![call])
    }
}
