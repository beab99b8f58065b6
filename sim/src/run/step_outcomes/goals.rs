//! The goals of steps without an `expect`. A mistake in such a step leaves every response correct, so only these goals
//! show that the plan does not test what its author meant.

use super::outcome::StepOutcome;
use super::removals::{FirstRemovals, is_removal};
use crate::run::recorder::RunDiagnostics;
use gatehouse_judge::Refusal;
use gatehouse_judge::operations::is_auth_change;
use gatehouse_judge::record::{Op, Outcome};
use gatehouse_plans::plan::{ExpectedOutcome, Plan, PlanStep, RunExpectations};
use std::collections::{BTreeMap, BTreeSet};

/// Notes the answers to the racing steps, and the goals that `steps` have missed apart from their `expect`.
pub(super) fn note(plan: &Plan, steps: &[StepOutcome<'_>], notes: &mut RunDiagnostics) {
    let racing_label = |it: &StepOutcome<'_>| {
        let label = &it.step.when.label;
        (label.clone()).filter(|_| [&plan.race.from, &plan.race.until].contains(&label))
    };
    let answers = steps
        .iter()
        .filter_map(|it| racing_label(it).zip(it.is_allowed()));
    notes.racing_answers.extend(answers);
    if plan.expect.failing_steps {
        return;
    }

    let is_login = |it: &StepOutcome<'_>| matches!(it.step.op, Op::Login { .. });
    let clients = |is_counted: &dyn Fn(&StepOutcome<'_>) -> bool| {
        BTreeSet::from_iter(
            steps
                .iter()
                .filter(|it| is_counted(it))
                .map(|it| it.position.0),
        )
    };
    let callers = clients(&|it| !is_login(it));
    let removals = FirstRemovals::new(plan, steps, |_| true);
    // An expected denial proves nothing if the client was already denied before it lost any access.
    let needs_success =
        clients(&|it| !is_login(it) && !expects_failure(it) && !removals.precede(it));
    // A plan with minimum counts says itself how many calls may fail.
    let has_counts = plan.expect != RunExpectations::default();
    let race = plan.racing_steps();
    // For each goal, the first step that has missed it, or `None` once a step has reached it.
    let mut goals: BTreeMap<String, Option<&StepOutcome<'_>>> = BTreeMap::new();
    for it in steps {
        let mut require = |goal: String, is_reached: bool| {
            let missed = goals.entry(goal).or_insert(Some(it));
            *missed = missed.filter(|_| !is_reached);
        };
        let has_worked = it.has_succeeded() || it.has_expected_failure();
        let (is_change, is_racing) = (is_auth_change(&it.step.op), racing_label(it).is_some());
        if is_change {
            let is_reached = has_worked || has_counts && !it.is_answered();
            require("access was changed".to_owned(), is_reached);
        }
        if race
            .as_ref()
            .is_some_and(|race| race.change.step == it.step)
        {
            require("the change of the race succeeded".to_owned(), has_worked);
        } else if is_racing {
            let goal = "the call of the race was answered".to_owned();
            require(goal, has_worked || it.is_answered());
        } else if (is_change || is_login(it)) && it.step.when.expect.is_none() {
            let goal = format!(
                "step {} of {} succeeded",
                it.position.1 + 1,
                client(plan, it)
            );
            let is_meant = it.is_allowed() == Some(false) && removals.precede(it);
            require(goal, has_worked || is_meant || !is_mistake(it, steps));
        }
        if !has_counts && (!is_login(it) || !callers.contains(&it.position.0)) {
            let goal = format!("a call of {} succeeded", client(plan, it));
            let is_enough = it.has_succeeded() || !needs_success.contains(&it.position.0);
            require(
                goal,
                has_worked && is_enough || is_racing && it.is_answered(),
            );
        }
    }
    note_missed(plan, goals, notes);
    note_unknown_sessions(plan, steps, notes);
    if !has_counts {
        note_disabled_auth(plan, steps, notes);
        note_untested_removal(plan, steps, notes);
    }
}

/// Notes a missed goal if `steps` take access away, but no call of an affected client ends after that with an answer.
fn note_untested_removal(plan: &Plan, steps: &[StepOutcome<'_>], notes: &mut RunDiagnostics) {
    let is_unchecked = |it: &StepOutcome<'_>| is_removal(it.step) && it.step.when.expect.is_none();
    let Some(first) = steps.iter().find(|it| is_unchecked(it)) else {
        return;
    };
    let removals = FirstRemovals::new(plan, steps, |it| is_removal(it.step));
    // Its client's logins do not tell the user of such a call.
    let may_be_anyone = |it: &StepOutcome<'_>| {
        it.step.when.use_token_of.is_some() || plan.clients[it.position.0].certificate.is_some()
    };
    // A step with an `expect` has a goal of its own.
    let is_test = |it: &StepOutcome<'_>| {
        (removals.precede(it) || may_be_anyone(it) && first.call <= it.latest_call)
            && (it.is_answered() || it.step.when.expect.is_some())
            && !(is_removal(it.step) && it.has_succeeded())
    };
    if !steps.iter().any(is_test) {
        let sentence = format!(
            "no affected client got an answer after {}; add a call that waits for that step, or give the step an `expect`",
            first.name(plan)
        );
        notes
            .missed_goals
            .insert("tested removal".to_owned(), sentence);
    }
}

/// Notes each of `goals` that has a step which missed it.
fn note_missed(
    plan: &Plan,
    goals: BTreeMap<String, Option<&StepOutcome<'_>>>,
    notes: &mut RunDiagnostics,
) {
    // One mistake often makes a step miss several goals.
    let mut named = BTreeSet::new();
    for (goal, first) in goals {
        let Some(first) = first else { continue };
        let sentence = match named.insert(first.position) {
            true => format!(
                "{goal} in no run: {} {}; correct the plan, or state with `expect` what it tests",
                first.name(plan),
                first.result()
            ),
            false => format!("{goal} in no run"),
        };
        notes.missed_goals.insert(goal, sentence);
    }
}

/// Notes a missed goal for each step that was refused because it uses a session in which no step stores a token.
fn note_unknown_sessions(plan: &Plan, steps: &[StepOutcome<'_>], notes: &mut RunDiagnostics) {
    let stored = Vec::from_iter(plan.clients.iter().map(|client| {
        let steps = client.steps.iter();
        let storing =
            steps.filter(|it| matches!(it.op, Op::Login { .. }) || it.when.issue.is_some());
        BTreeSet::from_iter(storing.map(PlanStep::session))
    }));
    for it in steps.iter().filter(|it| it.lacks_credentials()) {
        let (when, stored) = (&it.step.when, &stored[it.position.0]);
        let is_meant = when.anonymous
            || when.use_token_of.is_some()
            || when.session.is_none() && stored.is_empty();
        if !is_meant && !stored.contains(it.step.session()) {
            let goal = format!("{} sent a token", it.name(plan));
            let sentence = format!(
                "{goal} in no run: give it the `session` of a login of its client, or set `anonymous = true`"
            );
            notes.missed_goals.insert(goal, sentence);
        }
    }
}

/// Notes a missed goal if `steps` change access, but nothing enables authentication.
fn note_disabled_auth(plan: &Plan, steps: &[StepOutcome<'_>], notes: &mut RunDiagnostics) {
    let mut all = plan.setup.iter().chain(steps.iter().map(|it| it.step));
    let is_unchecked_change =
        |it: &StepOutcome<'_>| is_auth_change(&it.step.op) && it.step.when.expect.is_none();
    if steps.iter().any(is_unchecked_change) && !all.any(|step| step.op == Op::AuthEnable {}) {
        let sentence =
            "the plan changes access, but authentication is never on; add the step `auth-enable`";
        notes
            .missed_goals
            .insert("auth".to_owned(), sentence.to_owned());
    }
}

fn expects_failure(step: &StepOutcome<'_>) -> bool {
    use ExpectedOutcome::{Denied, InvalidToken, Refused, Unavailable};
    matches!(
        step.step.when.expect,
        Some(Denied | InvalidToken | Refused | Unavailable)
    )
}

/// Whether `step` was refused, although nothing else has had its effect and no fault explains that.
fn is_mistake(step: &StepOutcome<'_>, steps: &[StepOutcome<'_>]) -> bool {
    let Some(Outcome::Refused { message, .. }) = step.outcome else {
        return false;
    };
    let exists = matches!(
        Refusal::from_message(message),
        Some(Refusal::UserExists | Refusal::RoleExists)
    );
    let own = names(&step.step.op);
    let is_lost_premise = |it: &StepOutcome<'_>| {
        !it.is_answered() && names(&it.step.op).iter().any(|name| own.contains(name))
    };
    step.is_answered() && !exists && !steps.iter().any(is_lost_premise)
}

/// Returns the user and the role that a change of access concerns.
fn names(op: &Op) -> Vec<&str> {
    match op {
        Op::GrantRole { user, role } | Op::RevokeRole { user, role } => vec![user, role],
        Op::UserAdd { user, .. } | Op::UserDelete { user } | Op::ChangePassword { user, .. } => {
            vec![user]
        }
        Op::RoleAdd { role }
        | Op::RoleDelete { role }
        | Op::GrantPermission { role, .. }
        | Op::RevokePermission { role, .. } => vec![role],
        Op::AuthEnable {} => vec!["root"],
        _ => Vec::new(),
    }
}

fn client(plan: &Plan, step: &StepOutcome<'_>) -> String {
    format!("client \"{}\"", plan.clients[step.position.0].name)
}
