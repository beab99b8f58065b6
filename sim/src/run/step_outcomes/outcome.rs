//! A step of a client together with the outcome of its call.

use crate::run::recorder::RunDiagnostics;
use gatehouse_judge::operations::is_auth_change;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::{FaultEvent, History, HistoryEventKind, Op, Outcome};
use gatehouse_judge::verdict::Verdict;
use gatehouse_judge::{Refusal, calls, words};
use gatehouse_plans::plan::{ExpectedOutcome, Plan, PlanStep, TIMEOUT_MS};

pub(super) struct StepOutcome<'r> {
    pub(super) step: &'r PlanStep,
    /// Indexes of the client and of the step in the plan.
    pub(super) position: (usize, usize),
    /// Name of the client, or of its copy.
    pub(super) client: &'r str,
    /// Number of the login whose token the call presents.
    pub(super) token: Option<u64>,
    /// Number of the call. A skipped step has that of the latest call.
    pub(super) call: u64,
    /// Number of the latest call when the step ended.
    pub(super) latest_call: u64,
    /// `None` if the step was skipped.
    pub(super) outcome: Option<&'r Outcome>,
}

pub(super) fn outcomes<'r>(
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
            token: call.and_then(|call| call.token),
            call: finished.call.unwrap_or(*latest_call),
            latest_call: *latest_call,
            outcome: call.and_then(|call| call.outcome),
        }
    }))
}

impl StepOutcome<'_> {
    pub(super) fn has_succeeded(&self) -> bool {
        matches!(self.outcome, Some(Outcome::Ok(_)))
    }

    pub(super) fn is_answered(&self) -> bool {
        self.is_allowed().is_some()
            || (self.outcome).is_some_and(|it| ExpectedOutcome::Ok.is_decided_by(it))
    }

    pub(super) fn has_expected_failure(&self) -> bool {
        let pair = self.step.when.expect.zip(self.outcome);
        pair.is_some_and(|(expected, it)| expected.is_decided_by(it) && expected.met_by(it))
            && !self.has_succeeded()
    }

    /// Returns whether the call was allowed or its caller denied, or `None` for any other outcome.
    pub(super) fn is_allowed(&self) -> Option<bool> {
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

    pub(super) fn lacks_credentials(&self) -> bool {
        matches!(self.outcome, Some(Outcome::Refused { message, .. })
            if Refusal::from_message(message) == Some(Refusal::UserEmpty))
    }

    /// Whether the call got no answer, and another repetition of its step cannot make up for it.
    pub(super) fn is_lost_repetition(&self) -> bool {
        let op = &self.step.op;
        let is_idempotent = is_auth_change(op) || op.is_get() || matches!(op, Op::Login { .. });
        !is_idempotent
            && !self
                .outcome
                .is_some_and(|it| ExpectedOutcome::Ok.is_decided_by(it))
    }

    /// Describes a watch that has met `expect = "ok"` only because it was created.
    pub(super) fn unexpected_cancellation(&self, plan: &Plan) -> Option<String> {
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

    pub(super) fn awaits(&self, other: &StepOutcome<'_>) -> bool {
        let label = other.step.when.label.as_deref();
        self.step.awaited().any(|awaited| Some(awaited) == label)
    }

    /// Whether this step may have had the expected outcome if `failed` had succeeded.
    pub(super) fn rests_on(&self, failed: &StepOutcome<'_>) -> bool {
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
        let expects_denial = matches!(
            self.step.when.expect,
            Some(Denied | InvalidToken | Cancelled)
        );
        let are_denied = [self, failed]
            .iter()
            .all(|it| it.is_allowed() == Some(false));
        if is_plain(op) && (expects_denial || are_denied && !self.step.op.is_about_leases()) {
            return false;
        }
        let is_refused = failed
            .outcome
            .is_some_and(|it| ExpectedOutcome::Ok.is_decided_by(it));
        // A call without a response may also have held up its client, or let its token expire.
        !is_refused || !op.is_get() && (is_own || !matches!(op, Op::Login { .. }))
    }

    /// Names a fault that may have kept a cancellation from this watch. The checker knows whether it was due (P13).
    pub(super) fn delaying_fault(&self, history: &History) -> Option<String> {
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

    pub(super) fn name(&self, plan: &Plan) -> String {
        let (client, op) = (
            &plan.clients[self.position.0].name,
            words::describe_op(&self.step.op),
        );
        format!("step {} of client \"{client}\" ({op})", self.position.1 + 1)
    }

    pub(super) fn result(&self) -> String {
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

    pub(super) fn violation(
        &self,
        expected: ExpectedOutcome,
        notes: &mut RunDiagnostics,
    ) -> Verdict {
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
