//! The goals of a plan's race: its change must decide its call.

use super::goal::Goal;
use super::run_proof::RunProof;
use super::step_outcome::{StepOutcome, tested_removals};
use gatehouse_judge::counterfactual::TestedRemovals;
use gatehouse_judge::operations::{AccessEffect, access_effect};
use gatehouse_judge::record::History;
use gatehouse_plans::plan::{Dependency, ExpectedOutcome, Plan};

/// Returns whether the call of the race was allowed, if it was either allowed or denied.
pub(super) fn answer(plan: &Plan, steps: &[StepOutcome<'_>]) -> Option<bool> {
    let race = plan.racing_steps()?;
    steps.iter().find(|it| it.is(race.call.step))?.is_allowed()
}

pub(super) fn prove(
    plan: &Plan,
    history: &History,
    steps: &[StepOutcome<'_>],
    removals: &TestedRemovals,
    proof: &mut RunProof,
) {
    let Some(race) = plan.racing_steps() else {
        return;
    };
    let outcomes = [race.call, race.change].map(|own| steps.iter().find(|it| it.is(own.step)));
    let [Some(call), Some(change)] = outcomes else {
        return;
    };
    let call_label = race.call.label;
    let change_label = race.change.label;
    let expects_success =
        (call.step.when.expect).map(|it| matches!(it, ExpectedOutcome::Ok | ExpectedOutcome::Open));
    let is_allowed = call.is_allowed() == Some(true);
    let is_denied = call.is_allowed() == Some(false);
    let never_allowed = || format!("\"{call_label}\" was allowed in no run");
    let never_denied =
        || format!("\"{call_label}\" was denied because of \"{change_label}\" in no run");

    if change.is_removal(removals) {
        let depends = is_denied && {
            let of_call = tested_removals(history, steps, Some(call.number));
            of_call.tested.contains(&change.number)
        };
        proof.require(Goal::RacingCall, is_allowed || depends, never_allowed);
        if expects_success != Some(true) {
            proof.require(Goal::DenyingOrder, depends, never_denied);
        }
        return;
    }
    if expects_success != Some(false) {
        proof.require(Goal::AllowingOrder, is_allowed, never_allowed);
    }
    // A call that does not wait for a grant can come before it.
    let is_grant =
        access_effect(&change.step.op) != AccessEffect::None && !change.step.when.ends_no_access;
    if is_grant && expects_success != Some(true) && race.call_needs != Dependency::Return {
        let reason =
            || format!("\"{call_label}\" was denied in no run, not even before \"{change_label}\"");
        proof.require(Goal::DenyingOrder, is_denied, reason);
    }
}
