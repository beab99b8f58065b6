//! Compares the outcomes of the clients' steps with their `expect`.
//!
//! An unmet expectation is a failure, unless the run was not what the plan describes: the model shows that a lost call can
//! explain it, or the run lacks the timing that it may rest on. The run is then undecided, unless `explore` has chosen its
//! schedule. The checker's properties apply in either case.

use super::goal::Goal;
use super::run_proof::RunProof;
use super::step_outcome::StepOutcome;
use gatehouse_judge::counterfactual::LostCalls;
use gatehouse_judge::operations::{AccessEffect, access_effect};
use gatehouse_judge::property::Property;
use gatehouse_judge::record::{FaultEvent, History, HistoryEventKind, Op, Outcome};
use gatehouse_judge::verdict::Verdict;
use gatehouse_judge::{Refusal, calls, words};
use gatehouse_plans::plan::{DEFAULT_SESSION, ExpectedOutcome, Plan, PlanStep};
use std::cell::LazyCell;
use std::collections::BTreeSet;

/// Number of a client's unmet expectations for which the model replays the history. Further ones stay untested.
const REPLAYED_MAX: usize = 32;

/// Returns the first unmet expectation, and lists all of them in `proof`. `hold` describes a hold without effect.
pub(super) fn check(
    plan: &Plan,
    history: &History,
    steps: &[StepOutcome<'_>],
    hold: Option<&str>,
    proof: &mut RunProof,
) -> Verdict {
    let lost = LazyCell::new(|| LostCalls::of(history));
    let has_lost_call = LazyCell::new(|| calls::in_order(history).any(|call| call.is_lost()));
    let sessions = LazyCell::new(|| stored_sessions(plan));
    let mut verdict = Verdict::ok();
    let mut unmet = BTreeSet::new();
    for it in steps {
        let Some(expected) = it.step.when.expect else {
            continue;
        };
        proof
            .cancelled_watches
            .extend(unexpected_cancellation(plan, it));
        let goal = Goal::Expect(it.position);
        let undecided = |reason: &str| {
            format!(
                "the `expect` of {} was not decided: {reason}",
                it.name(plan)
            )
        };
        let Some(outcome) = it
            .outcome()
            .filter(|outcome| expected.is_decided_by(outcome))
        else {
            proof.miss(goal, || undecided(&format!("it {}", it.result())));
            continue;
        };
        if expected.met_by(outcome) {
            let reason = "its client has no login with its `session`, and it does not set `anonymous = true`";
            proof.require(goal, !lacks_session(it, &sessions[it.position.0]), || {
                undecided(reason)
            });
            continue;
        }
        let own = (it.position.0, 0)..(it.position.0 + 1, 0);
        if *has_lost_call && unmet.range(own).count() >= REPLAYED_MAX {
            proof.miss(goal, || {
                undecided("its client has too many unmet expectations")
            });
            continue;
        }
        if !unmet.insert(it.position) {
            continue;
        }
        let explaining =
            has_lost_call.then(|| lost.explaining(it.number, |answer| meets(answer, expected)));
        let excuse = (explaining
            .flatten()
            .map(|number| lost_call(history, number)))
        .or_else(|| {
            has_lost_call
                .then(|| skipped_premise(plan, it, steps))
                .flatten()
        })
        .or_else(|| delaying_fault(it, history).filter(|_| lost.is_refused(it.number)))
        .or_else(|| overridden_pause(plan, it))
        .or_else(|| hold.map(str::to_owned));
        let Some(reason) = excuse.map(|it| undecided(&it)) else {
            verdict = verdict.or(violation(it, expected, proof));
            continue;
        };
        // Like `[expect]`, the order of the steps describes a run without chosen delays or crashes.
        if !plan.variation.has_schedule() {
            verdict = verdict.or(Goal::verdict([(goal, reason.as_str())]));
        }
        proof.miss(goal, || reason);
    }
    // A step that was refused by mistake is the usual reason for an unmet expectation.
    if verdict.is_failure()
        && let Some(refused) = steps.iter().find(|it| is_refused_premise(it, &verdict))
    {
        verdict.add_remark(&format!(
            "before that, {} {}",
            refused.name(plan),
            refused.result()
        ));
    }
    verdict
}

fn is_refused_premise(it: &StepOutcome<'_>, failure: &Verdict) -> bool {
    let op = &it.step.op;
    (matches!(op, Op::Login { .. }) || access_effect(op) != AccessEffect::None)
        && it.step.when.expect.is_none()
        && it.call.is_some_and(|call| call.is_refused())
        && failure.calls.first() > Some(&it.number)
}

fn meets(answer: &Result<(), Refusal>, expected: ExpectedOutcome) -> bool {
    match expected {
        ExpectedOutcome::Ok | ExpectedOutcome::Open => answer.is_ok(),
        ExpectedOutcome::Refused | ExpectedOutcome::Cancelled => answer.is_err(),
        ExpectedOutcome::Denied => *answer == Err(Refusal::PermissionDenied),
        ExpectedOutcome::InvalidToken => *answer == Err(Refusal::InvalidToken),
        ExpectedOutcome::Unavailable | ExpectedOutcome::Timeout => false,
    }
}

fn lost_call(history: &History, number: u64) -> String {
    let call = calls::read(history)[&number];
    let outcome = call
        .outcome
        .map_or("never answered".to_owned(), words::outcome);
    format!("it rests on {call}, which was {outcome}")
}

/// A step that borrows a token makes no call if the login has failed, so the model does not know it.
fn skipped_premise(
    plan: &Plan,
    unmet: &StepOutcome<'_>,
    steps: &[StepOutcome<'_>],
) -> Option<String> {
    let is_awaited = |it: &StepOutcome<'_>| {
        let label = it.step.when.label.as_deref();
        unmet.step.awaited().any(|awaited| Some(awaited) == label)
            || it.position.0 == unmet.position.0 && it.position < unmet.position
    };
    let skipped = steps
        .iter()
        .find(|it| it.call.is_none() && is_awaited(it))?;
    Some(format!(
        "it rests on {}, which was skipped",
        skipped.name(plan)
    ))
}

/// Names a fault that may have kept a cancellation from a watch. The checker knows whether it was due (P13).
fn delaying_fault(unmet: &StepOutcome<'_>, history: &History) -> Option<String> {
    if unmet.step.when.expect != Some(ExpectedOutcome::Cancelled) || !unmet.has_succeeded() {
        return None;
    }
    let events = history.events.iter().map(|event| &event.what);
    let mut earlier = events.take_while(
        |it| !matches!(it, HistoryEventKind::Return { call, .. } if *call == unmet.number),
    );
    let fault = earlier.find_map(FaultEvent::of)?;
    Some(format!(
        "the fault `{fault}` may have delayed the cancellation"
    ))
}

fn overridden_pause(plan: &Plan, unmet: &StepOutcome<'_>) -> Option<String> {
    plan.variation.order.as_ref()?;
    // Only a pause before that step, or before a racing or an awaited one, decides their order.
    let steps = plan.clients.iter().flat_map(|client| {
        let is_timed = |step: &PlanStep| unmet.is(step) || step.when.label.is_some();
        let last = client.steps.iter().rposition(is_timed);
        &client.steps[..last.map_or(0, |last| last + 1)]
    });
    let pause_ms = steps
        .filter_map(|step| Some(step.when.after_ms?.high))
        .max()?;
    // A shorter pause cannot be relied on, because one delay can outlast it.
    (pause_ms > plan.race.delay_ms)
        .then(|| format!("it may rest on a pause of {pause_ms} ms, which an order overrides"))
}

/// Returns the sessions in which each client stores a token.
fn stored_sessions(plan: &Plan) -> Vec<BTreeSet<&str>> {
    Vec::from_iter(plan.clients.iter().map(|client| {
        let steps = client.steps.iter();
        let storing =
            steps.filter(|it| matches!(it.op, Op::Login { .. }) || it.when.issue.is_some());
        let of_user = client.user.as_ref().map(|_| DEFAULT_SESSION);
        storing.map(PlanStep::session).chain(of_user).collect()
    }))
}

/// Whether a step was refused only because it names none of the `stored` sessions of its client.
fn lacks_session(it: &StepOutcome<'_>, stored: &BTreeSet<&str>) -> bool {
    let when = &it.step.when;
    let is_meant = when.anonymous
        || when.use_token_of.is_some()
        || when.session.is_none() && stored.is_empty();
    it.call.and_then(|call| call.denial()) == Some(Refusal::UserEmpty)
        && !is_meant
        && !stored.contains(it.step.session())
}

/// Describes a watch that has met `expect = "ok"` only because it was created.
fn unexpected_cancellation(plan: &Plan, it: &StepOutcome<'_>) -> Option<String> {
    let Some(Outcome::Ok(reply)) = it.outcome() else {
        return None;
    };
    let reason = reply.watched.as_ref()?.ended.as_ref()?.escape_debug();
    (it.step.when.expect == Some(ExpectedOutcome::Ok))
        .then(|| format!("{} was cancelled with \"{reason}\"", it.name(plan)))
}

fn violation(it: &StepOutcome<'_>, expected: ExpectedOutcome, proof: &mut RunProof) -> Verdict {
    let client = it.call.map_or("", |call| call.client);
    let call = it.number;
    let number = it.position.1 + 1;
    let op = words::describe_op(&it.step.op);
    let expects = format!("expects the outcome \"{}\" for {op}", expected.name());
    let unmet = format!("step {number} of client \"{client}\" {expects}");
    proof.unmet_expectations.insert(unmet);
    let outcome = it.outcome().map(words::outcome).unwrap_or_default();
    let sentence = format!(
        "client \"{client}\", call {call}: the scenario {expects}, but the call was {outcome}"
    );
    Verdict::violation(Property::Scenario, sentence).about(vec![call])
}
