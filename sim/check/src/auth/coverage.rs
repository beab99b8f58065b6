//! Counts the outcomes of calls, and finds the signs that a history tests less than its author intended.

use super::call::{AuthOperation, AuthResponse, Caller, Grantee};
use super::effects::flag_change;
use super::model::{Auth, AuthCallEffects};
use super::recording::Recording;
use gatehouse_judge::linearizability::{
    History, NO_RESPONSES, RecordedCall, describe_call, undecided,
};
use gatehouse_judge::verdict::Verdict;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

/// Numbers of calls by outcome. Each call is counted once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct CallCounts {
    /// Accesses and logins that succeeded.
    pub allowed: usize,
    /// Accesses and logins that were denied.
    pub denied: usize,
    /// Calls that may or may not have taken effect.
    pub unknown: usize,
    /// Calls that failed for another reason.
    pub ignored: usize,
    /// Grants, revocations and other changes that succeeded.
    pub changes: usize,
}

/// A flaw of a history that could hide a violation. A history with one cannot pass.
#[derive(Clone)]
pub(crate) struct Doubt {
    pub(crate) cause: String,
    pub(crate) advice: String,
}

impl Doubt {
    pub(crate) fn new(cause: impl Into<String>, advice: impl Into<String>) -> Doubt {
        Doubt {
            cause: cause.into(),
            advice: advice.into(),
        }
    }

    pub(super) fn verdict(&self) -> Verdict {
        undecided(NO_RESPONSES, self.cause.clone(), vec![self.advice.clone()])
    }
}

pub(super) fn count(history: &History<Auth>) -> CallCounts {
    let mut counts = CallCounts::default();
    for call in &history.calls {
        match call.answer() {
            _ if matches!(call.call.operation, AuthOperation::Expire(_)) => {}
            None if call.is_withdrawn() => counts.ignored += 1,
            None => counts.unknown += 1,
            Some(_) if is_change(call) => counts.changes += 1,
            Some(AuthResponse::Allowed(_)) => counts.allowed += 1,
            Some(_) => counts.denied += 1,
        }
    }
    counts
}

pub(super) fn unknown_changes_warning(model: &Auth, history: &History<Auth>) -> Option<String> {
    let what = "changes with an unknown outcome, after which delays may not be measured";
    summary(model, history, what, |call| {
        is_change(call) && call.may_succeed() && call.answer().is_none()
    })
}

/// Returns the signs that a change or a node was recorded wrongly, or never worked.
pub(super) fn doubts(model: &Auth, recording: &Recording) -> Vec<Doubt> {
    let history = &recording.history;
    let answered = history.calls.iter().filter(|it| it.answer().is_some());
    let accesses = answered.clone().filter(|it| it.call.operation.is_access());
    let nodes = BTreeSet::from_iter(accesses.map(|it| &it.call.node));
    let unmatched = unmatched_removals(model, history);
    let unanswered = summary(
        model,
        history,
        "calls to a node that never allowed or denied one",
        |call| {
            call.call.operation.is_access()
                && call.call.node.is_some()
                && !nodes.contains(&call.call.node)
        },
    );
    // A kind of change that was tried and never worked was not tested.
    let kind = |call: &RecordedCall<Auth>| {
        (
            discriminant(&call.call.operation),
            call.call.operation.is_revocation(),
        )
    };
    let mut worked = Vec::new();
    for call in answered {
        worked.extend(Some(kind(call)).filter(|it| !worked.contains(it)));
    }
    let failed = summary(
        model,
        history,
        "changes of a kind that always failed or timed out",
        |call| {
            let operation = &call.call.operation;
            (operation.is_revocation()
                || matches!(
                    operation,
                    AuthOperation::SetPassword(_) | AuthOperation::Logout(_)
                ))
                && !worked.contains(&kind(call))
        },
    );
    let retry = "find out why these calls failed or timed out, and run the test again";
    let doubts = [
        (
            unmatched,
            "record each with exactly the fields of the grant, role, user or token that it removes; leave out those that were meant to remove nothing",
        ),
        (unanswered, retry),
        (failed, retry),
        (
            uses_after_expiry(model, recording),
            "give each login its own token label",
        ),
    ];
    Vec::from_iter(
        doubts
            .into_iter()
            .filter_map(|(cause, advice)| Some(Doubt::new(cause?, advice))),
    )
}

/// Describes the calls that were allowed more than a `ttl` after the first use of their token, and before another login
/// reused its label. The model has one lifetime for each label, so it cannot judge them.
fn uses_after_expiry(model: &Auth, recording: &Recording) -> Option<String> {
    let Recording { history, times, .. } = recording;
    let mut logins: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for call in &history.calls {
        if let AuthOperation::Login { ttl: Some(ttl), .. } = call.call.operation
            && let Some((token, _)) = call.issued_token()
        {
            logins.entry(token).or_default().push((call.sent, ttl));
        }
    }
    // Returns the request and the `ttl` of the last login before an allowed call, if another login follows.
    let login_of = |call: &RecordedCall<Auth>| {
        let AuthOperation::Access(Caller::Token(token), ..) = &call.call.operation else {
            return None;
        };
        let logins = logins.get(token)?;
        let next = logins.partition_point(|(sent, _)| *sent < call.interval().returned);
        let is_allowed = call.answer()?.is_allowed();
        (is_allowed && (1..logins.len()).contains(&next)).then(|| logins[next - 1])
    };
    let mut first_uses = BTreeMap::new();
    for call in &history.calls {
        if let Some(login) = login_of(call) {
            let end = times[call.interval().returned];
            let first = first_uses.entry(login).or_insert(end);
            *first = end.min(*first);
        }
    }
    let bound = model.level.bound().unwrap_or_default();
    let what = "calls with a token that may have expired before its label was reused";
    summary(model, history, what, |call| {
        login_of(call).is_some_and(|login @ (_, ttl)| {
            let start = times[call.sent] + recording.reading.errors()[1];
            start.saturating_sub(first_uses[&login]) > ttl.saturating_add(bound)
        })
    })
}

/// Describes the calls that remove something which no call of the history creates or uses.
fn unmatched_removals(model: &Auth, history: &History<Auth>) -> Option<String> {
    let (mut flags, mut names) = (BTreeSet::new(), BTreeSet::new());
    for call in &history.calls {
        let operation = &call.call.operation;
        let set =
            flag_change(operation).filter(|(_, value)| !value.is_empty() && call.may_succeed());
        flags.extend(set.map(|(flag, _)| flag));
        match operation {
            AuthOperation::Grant(grantee, _) => _ = names.insert(grantee.clone()),
            AuthOperation::GiveRole { member, role } => {
                names.extend([member.clone(), role.clone()])
            }
            AuthOperation::Access(Caller::User(user), ..) => {
                _ = names.insert(Grantee::User(user.clone()))
            }
            AuthOperation::CreateUser(credentials) | AuthOperation::Login { credentials, .. } => {
                names.insert(Grantee::User(credentials.user.clone()));
            }
            _ => {}
        }
    }
    summary(
        model,
        history,
        "revocations that matched no grant",
        |call| {
            call.answer().is_some()
                && match &call.call.operation {
                    AuthOperation::Delete(grantee) => !names.contains(grantee),
                    AuthOperation::SetPassword(new) => {
                        !names.contains(&Grantee::User(new.user.clone()))
                    }
                    AuthOperation::CreateUser(_) => false,
                    other => flag_change(other)
                        .is_some_and(|(flag, value)| value.is_empty() && !flags.contains(&flag)),
                }
        },
    )
}

/// Counts the calls that `is_selected` accepts, and describes the first.
fn summary(
    model: &Auth,
    history: &History<Auth>,
    what: &str,
    is_selected: impl Fn(&RecordedCall<Auth>) -> bool,
) -> Option<String> {
    let mut calls = history.calls.iter().filter(|call| is_selected(call));
    let first = describe_call(model, history, calls.next()?);
    Some(format!(
        "{what}: {}; the first is {first}",
        1 + calls.count()
    ))
}

/// Returns the most basic lack of evidence, if there is one. A system that allows everything or nothing must not pass, nor
/// must one that cannot revoke. A login counts only if the history has no access.
pub(super) fn require_evidence(history: &History<Auth>) -> Option<Doubt> {
    let calls = history.calls.iter();
    let has_access = calls.clone().any(|call| call.call.operation.is_access());
    let decisions = calls.clone().filter(|call| {
        call.call.operation.is_decision() && call.call.operation.is_access() == has_access
    });
    let mut answers = decisions.filter_map(RecordedCall::answer);
    let mut revocations = calls.filter(|call| {
        call.call.operation.is_revocation()
            || matches!(call.call.operation, AuthOperation::Logout(_))
    });
    let denials = history
        .calls
        .iter()
        .filter(|it| it.answer().is_some() && !it.may_succeed());
    let last_denial = denials.map(|call| call.interval().returned).max();
    let is_without_effect = |call: &RecordedCall<Auth>| {
        call.is_withdrawn() || call.answer().is_none() && last_denial < Some(call.sent)
    };
    let (sentence, advice) = if !answers.clone().any(AuthResponse::is_allowed) {
        (
            "no informative responses: no access was allowed",
            "add calls that the system must allow",
        )
    } else if answers.all(AuthResponse::is_allowed) {
        (
            "no informative responses: no access was denied",
            "add calls that the system must deny, and record a denial with the error `denied`, or with `allowed: false`",
        )
    } else if revocations.clone().next().is_some() && revocations.all(is_without_effect) {
        (
            "every revocation failed or timed out",
            "find out why, and run the test again",
        )
    } else {
        return None;
    };
    Some(Doubt::new(sentence, advice))
}

fn is_change(call: &RecordedCall<Auth>) -> bool {
    !matches!(
        call.call.operation,
        AuthOperation::Access(..) | AuthOperation::Login { .. } | AuthOperation::Expire(_)
    )
}
