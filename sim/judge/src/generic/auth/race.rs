//! Names the property that a set of conflicting calls violates.

use super::call::{AccessKind, AuthOperation, AuthResponse, Caller, Phase};
use super::constraints::{Variable, issued_token};
use super::model::Auth;
use crate::generic::linearizability::{
    Conflict, History, RecordedCall, describe_call, violation_of_calls,
};
use crate::verdict::Verdict;
use std::collections::BTreeSet;

/// Returns whether the conflict depends on a value that was read.
pub(super) fn involves_values(conflict: &Conflict, variables: &[Variable<'_>]) -> bool {
    conflict
        .conditions
        .values()
        .flatten()
        .any(|number| is_value(&variables[*number]))
}

pub(super) fn verdict(
    model: &Auth,
    history: &History<Auth>,
    conflict: &Conflict,
    variables: &[Variable<'_>],
) -> Verdict {
    let conditions = conflict.conditions.iter().map(|(id, numbers)| {
        (
            &history.calls[*id],
            Vec::from_iter(numbers.iter().map(|number| variables[*number])),
        )
    });
    // Of several decisions that contradict each other, the last one is reported.
    let (culprit, wrong) = conditions
        .filter(|(call, _)| !matches!(call.call.phase, Phase::Effect(_)))
        .max_by_key(|(call, wrong)| (!are_only_values(wrong), call.sent_position))
        .expect("effects alone cannot conflict, because each can follow its decision");
    let mut ids = conflict.calls.clone();
    ids.extend(origins(history, culprit, &wrong));
    let whole = |id: usize| match history.calls[id].call.phase {
        Phase::Decision(whole) => whole,
        Phase::Whole | Phase::Effect(_) => id,
    };
    let ids = BTreeSet::from_iter(ids.into_iter().map(whole));
    let listed = Vec::from_iter(ids.iter().map(|id| &history.calls[*id].call.operation));
    let (property, race) = name(culprit, &wrong, &listed);
    let sentence = format!("{race}: {}", describe_call(model, history, culprit));
    let mut verdict = violation_of_calls(model, history, property, sentence, &ids);
    if ids.len() == 1 {
        let advice = "the history must include the calls that set up permissions, passwords, tokens and values; names and values must match exactly, so 3 is not \"3\", and a prefix has no `*`";
        verdict.explanation.push(advice.to_owned());
    }
    verdict
}

fn name(
    call: &RecordedCall<Auth>,
    wrong: &[Variable<'_>],
    listed: &[&AuthOperation],
) -> (&'static str, &'static str) {
    let is_login = matches!(call.call.operation, AuthOperation::Login(_));
    let has_wrong_value = wrong.iter().any(is_value);
    let has_wrong_token = wrong.iter().any(is_credential);
    let has_revocation = listed.iter().any(|it| {
        matches!(
            it,
            AuthOperation::Revoke(..) | AuthOperation::TakeRole { .. }
        )
    });
    let has_invalidation = listed
        .iter()
        .any(|it| it.password_change().is_some() || matches!(it, AuthOperation::Logout(_)));
    let has_removal = has_revocation || has_invalidation;
    match call.answer() {
        Some(AuthResponse::InvalidToken) => ("P7", "a valid token was rejected"),
        Some(AuthResponse::Denied) if is_login => ("P5", "the right password was rejected"),
        Some(AuthResponse::Denied) => ("P3", "a denial after a grant"),
        _ if is_login => ("P5", "a login with invalid credentials succeeded"),
        _ if are_only_values(wrong) => ("LIN", "a read returned a wrong value"),
        _ if has_wrong_value => (
            "P12",
            "a value leaked, because its reader had no access to it during the read",
        ),
        _ if has_wrong_token && !has_removal => {
            ("P6", "a token that no login had issued was accepted")
        }
        _ if has_wrong_token && has_invalidation => {
            ("P6", "a token outlived its password or session")
        }
        _ if has_removal => ("P2", "access after a revocation"),
        _ => ("P14", "access without a grant"),
    }
}

/// Returns the write of the wrong value and the login of the wrong token of `culprit`. The contradiction does not need
/// their responses, but depends on when they ran.
fn origins(
    history: &History<Auth>,
    culprit: &RecordedCall<Auth>,
    wrong: &[Variable<'_>],
) -> Vec<usize> {
    let AuthOperation::Access(caller, read, _) = &culprit.call.operation else {
        return Vec::new();
    };
    let last = |is_origin: &dyn Fn(&RecordedCall<Auth>) -> bool| {
        history.calls.iter().rposition(|call| {
            let has_effect = !call.is_withdrawn()
                && call.answer().is_none_or(AuthResponse::is_allowed)
                && !matches!(call.call.phase, Phase::Decision(_));
            has_effect && !culprit.interval().precedes(call.interval()) && is_origin(call)
        })
    };
    let value = culprit.answer().and_then(AuthResponse::result);
    let write = last(&|call| match &call.call.operation {
        AuthOperation::Access(_, target, AccessKind::Write(written)) => {
            target.resource == read.resource && value == Some(written)
        }
        _ => false,
    });
    let login = last(&|call| {
        issued_token(call).is_some_and(|(token, _)| *caller == Caller::Token(token.clone()))
    });
    let write = write.filter(|_| wrong.iter().any(is_value));
    let login = login.filter(|_| wrong.iter().any(is_credential));
    write.into_iter().chain(login).collect()
}

fn are_only_values(variables: &[Variable<'_>]) -> bool {
    !variables.is_empty() && variables.iter().all(is_value)
}

fn is_value(variable: &Variable<'_>) -> bool {
    matches!(variable, Variable::Value(_) | Variable::WasWritten(..))
}

fn is_credential(variable: &Variable<'_>) -> bool {
    matches!(variable, Variable::ValidToken(_) | Variable::Password(_))
}
