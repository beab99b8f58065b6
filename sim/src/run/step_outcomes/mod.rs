//! Compares the outcomes of the clients' steps with their `expect`, and finds the steps that tested nothing.
//!
//! An expectation assumes that the steps before it did what they say. If one of those failed, the run is undecided, unless
//! `explore` has chosen its schedule. The checker's properties apply in either case.

mod denials;
mod goals;
mod outcome;
mod removals;

pub(super) use removals::is_removal;

use super::RunOptions;
use super::recorder::RunDiagnostics;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::plan::{ExpectedOutcome, Plan, PlanStep};
use outcome::{StepOutcome, outcomes};
use std::collections::BTreeSet;

/// Returns the first unmet expectation. Lists all of them in `notes`, and the steps that tested nothing.
pub(super) fn check(
    plan: &Plan,
    history: &History,
    options: &RunOptions,
    notes: &mut RunDiagnostics,
) -> Verdict {
    let steps = outcomes(plan, history, notes);
    goals::note(plan, &steps, notes);
    if options.checks_steps() && !plan.expect.failing_steps {
        notes.denials = denials::evidence(plan, &steps);
    }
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
                let Some(reason) = reason.or_else(|| changed_timing(plan, it, notes)) else {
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

/// Says why the run does not have the timing that the expectation of `unmet` may rest on, if that is so.
fn changed_timing(plan: &Plan, unmet: &StepOutcome<'_>, notes: &RunDiagnostics) -> Option<String> {
    // Only a pause before that step, or before a racing or an awaited one, decides their order.
    let steps = plan.clients.iter().flat_map(|client| {
        let is_timed =
            |step: &PlanStep| std::ptr::eq(step, unmet.step) || step.when.label.is_some();
        let last = client.steps.iter().rposition(is_timed);
        &client.steps[..last.map_or(0, |last| last + 1)]
    });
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
