//! Checks the authentication and authorisation decisions of any system, from its clients' calls alone.
//! `docs/authorisation.md` defines the calls and the two levels.

mod call;
mod constraints;
mod model;
mod race;

pub(crate) use call::{
    AccessKind, AuthCall, AuthOperation, AuthResponse, Caller, Credentials, Grantee, Permission,
    Phase,
};
pub(crate) use model::Auth;

use crate::generic::linearizability::{
    BUDGET, ConstraintOutcome, History, NO_RESPONSES, OVER_BUDGET, RecordedCall, check_constraints,
    undecided,
};
use crate::verdict::{Verdict, VerdictKind};

pub(crate) fn check(model: &Auth, history: &History<Auth>) -> Verdict {
    let (constraints, variables) = constraints::translate(model, history);
    // A wrong decision explains more than a wrong value, and is easier to prove.
    let wrong_decision = || {
        let decisions_only = Auth {
            checks_values: false,
            ..model.clone()
        };
        let verdict = model.checks_values.then(|| check(&decisions_only, history));
        verdict.filter(|verdict| verdict.kind == VerdictKind::Violation)
    };
    match check_constraints(model, history, &constraints, variables.len(), BUDGET) {
        ConstraintOutcome::Linearizable => require_both_decisions(history),
        ConstraintOutcome::NotLinearizable(conflict) => {
            let simpler = race::involves_values(&conflict, &variables).then(wrong_decision);
            simpler.flatten().unwrap_or_else(|| race::verdict(model, history, &conflict, &variables))
        }
        ConstraintOutcome::Undecided => wrong_decision().unwrap_or_else(|| {
            let sentence = "the search ran out of budget: the calls have too many possible orders";
            let advice = "write each value only once, and run the test again with fewer concurrent changes or a longer client timeout";
            undecided(OVER_BUDGET, sentence.to_owned(), vec![advice.to_owned()])
        }),
    }
}

/// Lets each decision happen before its request. `earliest` maps the index of a request's event to that of the first
/// event whose state the decision may use. The effect of a write or a login stays between its request and its response.
pub(crate) fn allow_stale_decisions(
    history: &mut History<Auth>,
    earliest: impl Fn(usize) -> usize,
) {
    for id in 0..history.len() {
        let call = &mut history.calls[id];
        let has_effect = match call.call.operation {
            AuthOperation::Login(_) | AuthOperation::Access(.., AccessKind::Write(_)) => {
                call.answer().is_none_or(AuthResponse::is_allowed)
            }
            AuthOperation::Access(..) => false,
            _ => continue,
        };
        if !has_effect {
            call.sent = earliest(call.sent);
            continue;
        }
        call.call.phase = Phase::Effect(id);
        let decision = RecordedCall {
            client: call.client.clone(),
            call: AuthCall {
                phase: Phase::Decision(id),
                ..call.call.clone()
            },
            sent: earliest(call.sent),
            sent_position: call.sent_position,
            end: call.end.clone(),
        };
        history.calls.push(decision);
    }
}

/// A system that allows everything, or nothing, must not pass. A login counts only if the history has no access.
fn require_both_decisions(history: &History<Auth>) -> Verdict {
    let is_access =
        |call: &RecordedCall<Auth>| matches!(call.call.operation, AuthOperation::Access(..));
    let has_access = history.calls.iter().any(is_access);
    let decisions = history
        .calls
        .iter()
        .filter(|call| call.call.operation.is_decision() && is_access(call) == has_access);
    let mut answers = decisions.filter_map(RecordedCall::answer);
    let (missing, advice) = if !answers.clone().any(AuthResponse::is_allowed) {
        ("allowed", "add calls that the system must allow")
    } else if answers.all(AuthResponse::is_allowed) {
        (
            "denied",
            "add calls that the system must deny, and record a denial with the type `fail` and the error `denied`",
        )
    } else {
        return Verdict::ok();
    };
    let sentence = format!("no informative responses: no access was {missing}");
    undecided(NO_RESPONSES, sentence, vec![advice.to_owned()])
}
