//! Keeps a minimised plan true, so that it passes once the bug is fixed.
//!
//! The checker's properties hold for every plan. A plan's own expectations hold only because of its other steps, and so
//! do its set-up and its liveness check. There is no correct server to ask, so these rules are conservative.

use crate::run::FinishedRun;
use gatehouse_judge::record::Op;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::plan::{ExpectedOutcome, Fault, FaultKind, Plan, PlanStep};

pub(super) fn without_expectations(plan: &Plan) -> Plan {
    let mut general = plan.clone();
    general.expect.max_gap_ms = None;
    let is_created =
        |name| steps(plan).any(|it| matches!(&it.op, Op::UserAdd { user, .. } if *user == name));
    for step in general.clients.iter_mut().flat_map(|it| &mut it.steps) {
        // A plan must say that the login of an unknown user is intended.
        let is_unknown = matches!(&step.op, Op::Login { user, .. } if !is_created(user.clone()));
        step.when.expect = is_unknown.then_some(ExpectedOutcome::Refused);
    }
    general
}

/// Returns `plan` without the key-value calls that end a client, if they began after the failure in `run`.
pub(super) fn without_later_calls(plan: &Plan, run: &FinishedRun) -> Plan {
    let (mut plan, finished) = (plan.clone(), &run.observations.steps);
    let failed = finished
        .iter()
        .find(|(it, _)| it.call.is_some() && it.call.as_ref() == run.verdict.calls.first());
    let latest_call = failed.map_or(u64::MAX, |(_, latest_call)| *latest_call);
    for (index, client) in plan.clients.iter_mut().enumerate() {
        let earlier = finished
            .iter()
            .filter(|(it, _)| it.client == index && it.call <= Some(latest_call));
        let count = earlier.map(|(it, _)| it.step + 1).max().unwrap_or(0);
        let is_unused = |it: &mut PlanStep| it.op.is_data() && it.when.label.is_none();
        while client.steps.len() > count && client.steps.pop_if(is_unused).is_some() {}
    }
    plan.clients.retain(|client| !client.steps.is_empty());
    plan
}

/// Whether `candidate` has all that can justify the expectations of `plan`. It may lack only temporary disturbances.
pub(super) fn are_kept(plan: &Plan, candidate: &Plan) -> bool {
    let is_lasting = |fault: &Fault| {
        use FaultKind::{ClockDrift, ClockJump, ForceNewCluster};
        fault.when.for_ms.is_none()
            || matches!(
                fault.kind,
                ClockDrift { .. } | ClockJump { .. } | ForceNewCluster { .. }
            )
    };
    let undisturbed = |plan: &Plan| {
        let mut plan = plan.clone();
        plan.faults.retain(is_lasting);
        plan.windows.clear();
        plan
    };
    // A disturbance can be the reason for a rejection, or make a step wait for a change.
    let is_independent = |step: &PlanStep| match step.when.expect {
        // An election extends leases.
        _ if step.op.is_about_leases() => false,
        None | Some(ExpectedOutcome::Ok | ExpectedOutcome::Cancelled | ExpectedOutcome::Open) => {
            true
        }
        Some(expected) => expected == ExpectedOutcome::Denied && step.when.wait_for.is_some(),
    };
    steps(plan).all(is_independent) && undisturbed(plan) == undisturbed(candidate)
}

/// Returns the failure of the set-up or of the final checks, which a violation may hide.
pub(super) fn recorded_failure(run: &FinishedRun) -> Option<(VerdictKind, Option<String>)> {
    let verdict = run.history.end()?.err()?;
    Some((verdict.kind, verdict.property.clone()))
}

/// Whether a failure of the final checks in `candidate` must be the server's, although `plan` has none of that `kind`.
///
/// Those checks report a mistake in a plan as `undecided`, unless it makes the cluster stuck. The lack of a fault can do
/// that only if a spare has to join, or a forced new cluster has to replace it.
pub(super) fn is_due_to_bug(kind: VerdictKind, plan: &Plan, candidate: &Plan) -> bool {
    let lacks_only_faults = candidate.faults.len() < plan.faults.len();
    match kind {
        VerdictKind::Violation => true,
        VerdictKind::Stuck => lacks_only_faults && plan.cluster.spares == 0,
        _ => false,
    }
}

/// Whether the failure is in a call that must succeed. If a bug has allowed it, the fixed server cannot finish the plan.
pub(super) fn blames_required_call(plan: &Plan, run: &FinishedRun) -> bool {
    let calls = gatehouse_judge::calls::read(&run.history);
    let blamed = run.verdict.calls.first().and_then(|it| calls.get(it));
    blamed.is_some_and(|call| !plan.clients.iter().any(|it| it.is_called(call.client)))
}

fn steps(plan: &Plan) -> impl Iterator<Item = &PlanStep> {
    plan.setup
        .iter()
        .chain(plan.clients.iter().flat_map(|it| &it.steps))
}
