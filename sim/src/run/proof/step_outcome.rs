//! A step of a client together with the outcome of its call.

use super::goal::StepPosition;
use crate::run::recorder::Observations;
use gatehouse_judge::calls::{self, Call};
use gatehouse_judge::counterfactual::{self, TestedRemovals};
use gatehouse_judge::record::{History, Outcome};
use gatehouse_judge::words;
use gatehouse_plans::plan::{Plan, PlanStep, TIMEOUT_MS};

pub(super) struct StepOutcome<'r> {
    pub(super) step: &'r PlanStep,
    pub(super) position: StepPosition,
    /// The step's last call, or `None` if it was skipped.
    pub(super) call: Option<Call<'r>>,
    /// Number of that call, or 0.
    pub(super) number: u64,
}

/// Returns the executions of the clients' steps, in the order in which they finished.
pub(super) fn outcomes<'r>(
    plan: &'r Plan,
    history: &'r History,
    observed: &Observations,
) -> Vec<StepOutcome<'r>> {
    let calls = calls::read(history);
    Vec::from_iter(observed.steps.iter().map(|(finished, _)| StepOutcome {
        step: &plan.clients[finished.client].steps[finished.step],
        position: (finished.client, finished.step),
        call: finished.call.and_then(|number| calls.get(&number).copied()),
        number: finished.call.unwrap_or(0),
    }))
}

/// Finds the removals among `steps` on which the refusal of a call depends, or only that of the call `refused`.
pub(super) fn tested_removals(
    history: &History,
    steps: &[StepOutcome<'_>],
    refused: Option<u64>,
) -> TestedRemovals {
    let kept = steps.iter().filter(|it| it.step.when.ends_no_access);
    counterfactual::tested_removals(history, &kept.map(|it| it.number).collect(), refused)
}

impl<'r> StepOutcome<'r> {
    pub(super) fn is(&self, step: &PlanStep) -> bool {
        std::ptr::eq(self.step, step)
    }

    pub(super) fn outcome(&self) -> Option<&'r Outcome> {
        self.call?.outcome
    }

    pub(super) fn has_succeeded(&self) -> bool {
        matches!(self.outcome(), Some(Outcome::Ok(_)))
    }

    pub(super) fn is_answered(&self) -> bool {
        self.call.is_some_and(|call| !call.is_lost())
    }

    pub(super) fn has_expected_failure(&self) -> bool {
        let pair = self.step.when.expect.zip(self.outcome());
        pair.is_some_and(|(expected, it)| expected.is_decided_by(it) && expected.met_by(it))
            && !self.has_succeeded()
    }

    /// Returns whether the call was allowed or its caller denied, or `None` for any other outcome.
    pub(super) fn is_allowed(&self) -> Option<bool> {
        match self.call?.denial() {
            Some(_) => Some(false),
            None => self.has_succeeded().then_some(true),
        }
    }

    pub(super) fn name(&self, plan: &Plan) -> String {
        let client = &plan.clients[self.position.0].name;
        let op = words::describe_op(&self.step.op);
        format!("step {} of client \"{client}\" ({op})", self.position.1 + 1)
    }

    pub(super) fn result(&self) -> String {
        match self.outcome() {
            None => "was skipped".to_owned(),
            Some(Outcome::Ok(_)) => "lost its stream".to_owned(),
            Some(Outcome::Refused { message, .. }) => {
                format!("was refused: {}", message.trim_end_matches(['.', ' ']))
            }
            Some(Outcome::Unknown { code, message }) if code == "DeadlineExceeded" => {
                let timeout_ms = self.step.when.timeout_ms.unwrap_or(TIMEOUT_MS);
                format!("has an unknown outcome: {message} (timeout_ms = {timeout_ms})")
            }
            Some(Outcome::Unknown { message, .. }) => format!("has an unknown outcome: {message}"),
        }
    }
}
