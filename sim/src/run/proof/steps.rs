//! The goals of the clients' steps, apart from their `expect`. A mistake in a step leaves every response correct, so only
//! these goals show that a plan does not test what its author meant.

use super::goal::Goal;
use super::run_proof::RunProof;
use super::step_outcome::StepOutcome;
use gatehouse_judge::counterfactual::TestedRemovals;
use gatehouse_judge::operations::{AccessEffect, access_effect};
use gatehouse_judge::record::{History, Op, Outcome};
use gatehouse_judge::{Refusal, calls};
use gatehouse_plans::plan::{ExpectedOutcome, Plan, PlanStep, RunExpectations};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn prove(
    plan: &Plan,
    history: &History,
    steps: &[StepOutcome<'_>],
    removals: &TestedRemovals,
    proof: &mut RunProof,
) {
    let race = plan.racing_steps();
    let tested = last_attempts(history, steps, &removals.tested);
    let is_login = |op: &Op| matches!(op, Op::Login { .. });
    let changes_access = |op: &Op| access_effect(op) != AccessEffect::None;
    let only_logs_in = plan
        .clients
        .iter()
        .map(|it| it.steps.iter().all(|step| is_login(&step.op)));
    let only_logs_in = Vec::from_iter(only_logs_in);
    // A plan with minimum counts says itself how many calls may fail.
    let has_counts = plan.expect != RunExpectations::default();
    let mut has_lost_change = false;
    for it in steps {
        let has_lost_access = removals.refusals.contains(&it.number);
        let has_worked = it.has_succeeded() || it.has_expected_failure() || has_lost_access;
        let result = || format!("{} {}", it.name(plan), it.result());
        let is_racing_call = race.is_some_and(|race| it.is(race.call.step));
        let is_racing_change = race.is_some_and(|race| it.is(race.change.step));
        let is_racing = is_racing_call || is_racing_change;

        if it.is_removal(removals) {
            let goal = if is_racing_change {
                Goal::RacingRemoval
            } else {
                Goal::Removal(it.position)
            };
            proof.require(goal, tested.contains(&it.number), || {
                if it.has_succeeded() {
                    format!("no refusal depends on {}", it.name(plan))
                } else {
                    result()
                }
            });
            proof.require(Goal::Step(it.position), has_worked, result);
        } else if is_racing {
            let is_tested = has_worked || is_racing_call && it.is_answered();
            proof.require(Goal::Step(it.position), is_tested, result);
        } else if has_worked || it.repeats_creation() {
            proof.test(Goal::Step(it.position));
        } else if (is_login(&it.step.op) || changes_access(&it.step.op))
            && it.step.when.expect.is_none()
            && it.is_answered()
            && !has_lost_change
        {
            proof.miss(Goal::Step(it.position), result);
        }
        has_lost_change |= changes_access(&it.step.op) && !it.is_answered();

        let client = it.position.0;
        if !has_counts && (!is_login(&it.step.op) || only_logs_in[client] || has_lost_access) {
            let is_tested = has_worked || is_racing && it.is_answered();
            proof.require(Goal::Client(client), is_tested, result);
        }
    }
}

/// Returns the last call of each step that has made one of the calls in `numbers`. A client that retries makes several.
fn last_attempts(
    history: &History,
    steps: &[StepOutcome<'_>],
    numbers: &BTreeSet<u64>,
) -> BTreeSet<u64> {
    let last_calls = steps.iter().filter_map(|it| it.call);
    let last_calls =
        BTreeMap::from_iter(last_calls.map(|call| ((call.client, call.number), call.op)));
    let attempts = calls::in_order(history).filter(|call| numbers.contains(&call.number));
    let last = attempts.filter_map(|call| {
        let ((client, number), op) = last_calls.range((call.client, call.number)..).next()?;
        (*client == call.client && *op == call.op).then_some(*number)
    });
    last.collect()
}

impl StepOutcome<'_> {
    /// Whether the step is meant to end some access.
    pub(super) fn is_removal(&self, removals: &TestedRemovals) -> bool {
        let PlanStep { op, when } = self.step;
        let removes = match access_effect(op) {
            AccessEffect::Removes => true,
            AccessEffect::Replaces => removals.removals.contains(&self.number),
            AccessEffect::None | AccessEffect::Grants => false,
        };
        removes && !when.ends_no_access && matches!(when.expect, None | Some(ExpectedOutcome::Ok))
    }

    fn repeats_creation(&self) -> bool {
        let Some(Outcome::Refused { message, .. }) = self.outcome() else {
            return false;
        };
        let error = Refusal::from_message(message);
        matches!(error, Some(Refusal::UserExists | Refusal::RoleExists))
    }
}
