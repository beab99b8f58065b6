//! Names the property that a set of conflicting calls violates.

use super::call::{AuthOperation, AuthResponse, Caller, Credentials, Phase};
use super::constraints::Problem;
use super::effects::Variable;
use super::model::{Auth, AuthCallEffects};
use gatehouse_judge::linearizability::{Conflict, History, RecordedCall};
use std::collections::BTreeSet;

/// The kinds of violation, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RaceKind {
    Leak,
    LeakedEvent,
    DeniedWrite,
    NoGrant,
    UnissuedToken,
    WrongLogin,
    InvalidatedToken,
    ExpiredToken,
    IgnoredDenyRule,
    RevokedAccess,
    WrongValue,
    RejectedLogin,
    RejectedToken,
    WrongDenial,
}

impl RaceKind {
    /// Returns the property and the headline.
    pub(super) fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::Leak => (
                "P12",
                "a value leaked, because its reader had no access to it during the read",
            ),
            Self::LeakedEvent => ("P13", "a stream delivered an event without access"),
            Self::DeniedWrite => ("LIN", "a denied write took effect"),
            Self::NoGrant => ("P14", "access without a grant"),
            Self::UnissuedToken => ("P6", "a token that no login had issued was accepted"),
            Self::WrongLogin => ("P5", "a login with invalid credentials succeeded"),
            Self::InvalidatedToken => ("P6", "a token outlived its password or session"),
            Self::ExpiredToken => ("P6", "an expired token was accepted"),
            Self::IgnoredDenyRule => ("P2", "access despite a deny rule"),
            Self::RevokedAccess => ("P2", "access after a revocation"),
            Self::WrongValue => ("LIN", "a read returned a wrong value"),
            Self::RejectedLogin => ("P5", "the right password was rejected"),
            Self::RejectedToken => ("P7", "a valid token was rejected"),
            Self::WrongDenial => ("P3", "a denial after a grant"),
        }
    }

    pub(super) fn rule(self) -> &'static str {
        match self {
            Self::Leak | Self::LeakedEvent => "a caller gets only values that it may read",
            Self::DeniedWrite => "a denied call has no effect",
            Self::NoGrant => "a call needs a grant of its action on its resource",
            Self::WrongLogin | Self::RejectedLogin => {
                "a login succeeds exactly with the user's current password"
            }
            Self::UnissuedToken
            | Self::InvalidatedToken
            | Self::ExpiredToken
            | Self::RejectedToken => {
                "a token works from its login until it expires or is invalidated"
            }
            Self::IgnoredDenyRule => "a deny rule overrides every grant",
            Self::RevokedAccess => "a call cannot use access that was removed before it began",
            Self::WrongValue => "a read returns a value that the resource held",
            Self::WrongDenial => "a call can use access that was granted before it began",
        }
    }
}

pub(super) struct Race {
    pub(super) kind: RaceKind,
    /// The recorded call that has the wrong response.
    pub(super) culprit: usize,
    pub(super) calls: BTreeSet<usize>,
}

impl Race {
    pub(super) fn of(problem: &Problem<'_>, conflict: &Conflict) -> Race {
        let history = problem.history;
        let conditions = conflict.conditions.iter().map(|(id, numbers)| {
            let variables = numbers.iter().map(|number| problem.variables[*number]);
            (*id, Vec::from_iter(variables))
        });
        // Of several decisions that contradict each other, the last one is reported.
        let (id, wrong) = conditions
            .filter(|(id, _)| !matches!(history.calls[*id].call.phase, Phase::Effect(_)))
            .max_by_key(|(id, wrong)| (!are_only_values(wrong), problem.whole(*id)))
            .expect("effects alone cannot conflict, because each can follow its decision");
        let call = &history.calls[id];
        let ids = conflict
            .calls
            .iter()
            .copied()
            .chain(origins(history, call, &wrong))
            .chain(late_changes(problem, conflict));
        let calls = BTreeSet::from_iter(ids.map(|id| problem.whole(id)));
        let recorded = &problem.recorded.calls;
        let listed = Vec::from_iter(calls.iter().map(|id| &recorded[*id]));
        let token_fault = token_fault(recorded, &recorded[problem.whole(id)], &listed);
        Race {
            kind: kind(call, &wrong, &listed, token_fault),
            culprit: problem.whole(id),
            calls,
        }
    }
}

fn kind(
    call: &RecordedCall<Auth>,
    wrong: &[Variable<'_>],
    listed: &[&RecordedCall<Auth>],
    token_fault: Option<RaceKind>,
) -> RaceKind {
    let is_login = call.call.operation.is_login();
    let has_wrong_token = wrong.iter().any(Variable::is_credential);
    let has_removal = listed.iter().map(|it| &it.call.operation).any(|it| {
        it.is_revocation()
            || it.password_change().is_some()
            || matches!(it, AuthOperation::Logout(_))
    });
    let is_deny_rule =
        |it: &Variable<'_>| matches!(it, Variable::Granted(_, rule) if rule.is_deny_rule);
    match call.answer() {
        Some(AuthResponse::InvalidToken) => RaceKind::RejectedToken,
        Some(AuthResponse::Denied) if is_login => RaceKind::RejectedLogin,
        Some(AuthResponse::Denied) => RaceKind::WrongDenial,
        _ if is_login => RaceKind::WrongLogin,
        _ if are_only_values(wrong) => RaceKind::WrongValue,
        _ if call.call.operation.is_event() => RaceKind::LeakedEvent,
        _ if wrong.iter().any(Variable::is_value) => RaceKind::Leak,
        _ if wrong.iter().any(|it| matches!(it, Variable::Expired(_))) => RaceKind::ExpiredToken,
        _ if has_wrong_token && let Some(fault) = token_fault => fault,
        _ if has_wrong_token && !has_removal => RaceKind::UnissuedToken,
        _ if wrong.iter().any(is_deny_rule) => RaceKind::IgnoredDenyRule,
        _ if has_removal => RaceKind::RevokedAccess,
        _ => RaceKind::NoGrant,
    }
}

/// Returns the reason why the token of `culprit` is invalid. If it is valid, it is in a conflict only because the
/// permission had ended before its login.
fn token_fault(
    calls: &[RecordedCall<Auth>],
    culprit: &RecordedCall<Auth>,
    listed: &[&RecordedCall<Auth>],
) -> Option<RaceKind> {
    let AuthOperation::Access(Caller::Token(token), ..) = &culprit.call.operation else {
        return None;
    };
    let mut begun = calls
        .iter()
        .filter(|it| !culprit.interval().precedes(it.interval()));
    let login = begun.find_map(|it| Some((it, it.issued_token().filter(|it| it.0 == token)?.1)));
    let Some((login, Credentials { user, password })) = login else {
        return Some(RaceKind::UnissuedToken);
    };
    let is_earlier = |call: &RecordedCall<Auth>| call.interval().precedes(login.interval());
    let new_password = |call: &RecordedCall<Auth>| {
        let change = call.call.operation.password_change();
        Some(change.filter(|it| it.0 == user)?.1.cloned())
    };
    let logout = AuthOperation::Logout(token.clone());
    let mut later = listed.iter().filter(|it| !is_earlier(it));
    if later.any(|it| it.call.operation == logout || new_password(it).is_some()) {
        return Some(RaceKind::InvalidatedToken);
    }
    let mut earlier = calls.iter().rev().filter(|it| is_earlier(it));
    let current = earlier.find_map(new_password)?;
    (password.is_some() && *password != current).then_some(RaceKind::WrongLogin)
}

/// Returns the write of the wrong value and the login of the wrong token of `culprit`. The contradiction does not need
/// their responses, but depends on when they ran.
fn origins(
    history: &History<Auth>,
    culprit: &RecordedCall<Auth>,
    wrong: &[Variable<'_>],
) -> Vec<usize> {
    let AuthOperation::Access(caller, ..) = &culprit.call.operation else {
        return Vec::new();
    };
    let last = |is_origin: &dyn Fn(&RecordedCall<Auth>) -> bool| {
        history.calls.iter().rposition(|call| {
            let has_effect = call.may_succeed() && !matches!(call.call.phase, Phase::Decision(_));
            has_effect && !culprit.interval().precedes(call.interval()) && is_origin(call)
        })
    };
    let write = last(&|call| call.call.operation.written() == culprit.revealed());
    let login = last(&|call| {
        call.issued_token()
            .is_some_and(|(token, _)| *caller == Caller::Token(token.clone()))
    });
    let write =
        write.filter(|_| culprit.call.operation.is_event() || wrong.iter().any(Variable::is_value));
    let login = login.filter(|_| wrong.iter().any(Variable::is_credential));
    write.into_iter().chain(login).collect()
}

/// Returns the changes that the conditions of `conflict` need, but that began too late to meet them. A reader would take the
/// other calls for consistent if such a change had come first.
fn late_changes(problem: &Problem<'_>, conflict: &Conflict) -> BTreeSet<usize> {
    let calls = &problem.history.calls;
    let mut late = BTreeSet::new();
    for (id, variables) in &conflict.conditions {
        let changes = conflict
            .calls
            .iter()
            .filter(|it| !conflict.conditions.contains_key(it));
        let first_end = changes.map(|it| calls[*it].interval().returned).min();
        let between = (0..calls.len()).filter(|it| {
            first_end.is_some_and(|end| end < calls[*it].sent)
                && !calls[*id].interval().precedes(calls[*it].interval())
        });
        let mut open = BTreeSet::from_iter(
            variables
                .iter()
                .filter(|it| !problem.variables[**it].is_value()),
        );
        late.extend(between.filter(|it| {
            problem.writes[*it]
                .iter()
                .any(|(variable, _)| open.remove(variable))
        }));
    }
    late
}

fn are_only_values(variables: &[Variable<'_>]) -> bool {
    !variables.is_empty() && variables.iter().all(Variable::is_value)
}
