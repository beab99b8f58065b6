//! Counts the outcomes of calls, and finds the signs that a history tests less than its author intended.

use super::call::{AuthOperation, AuthResponse};
use super::effects::{Variable, flag_change};
use super::model::{Auth, AuthCallEffects};
use gatehouse_judge::linearizability::{
    History, NO_RESPONSES, RecordedCall, describe_call, undecided,
};
use gatehouse_judge::verdict::Verdict;
use serde::Serialize;
use std::collections::BTreeMap;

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

pub(super) fn warnings(model: &Auth, history: &History<Auth>) -> Vec<String> {
    let calls = history.calls.iter().filter(|call| call.may_succeed());
    let (mut first_set, mut removals) = (BTreeMap::new(), Vec::new());
    for call in calls.clone() {
        match flag_change(&call.call.operation) {
            None | Some((Variable::Deleted(_), _)) => {}
            Some((flag, value)) if value.is_empty() => removals.push((flag, call)),
            Some((flag, _)) => _ = first_set.entry(flag).or_insert(call.sent),
        }
    }
    removals.retain(|(flag, call)| {
        first_set
            .get(flag)
            .is_none_or(|sent| *sent > call.interval().returned)
    });
    let unmatched = Vec::from_iter(removals.into_iter().map(|(_, call)| call));
    let unknown = Vec::from_iter(calls.filter(|call| is_change(call) && call.answer().is_none()));
    let kinds = [
        (unmatched, "revocations that matched no grant"),
        (
            unknown,
            "changes with an unknown outcome, which can hide later delays",
        ),
    ];
    let warnings = kinds.iter().filter_map(|(calls, what)| {
        let first = describe_call(model, history, calls.first()?);
        Some(format!("{what}: {}; the first is {first}", calls.len()))
    });
    warnings.collect()
}

/// Returns the verdict for a history without a violation. A system that allows everything or nothing must not pass, nor
/// must one that cannot revoke. A login counts only if the history has no access.
pub(super) fn require_evidence(history: &History<Auth>, ignored_denials: usize) -> Verdict {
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
            "add calls that the system must deny, and record a denial with the type `fail` and the error `denied`",
        )
    } else if ignored_denials > 0 {
        (
            "calls were ignored whose errors look like denials",
            "record a denial with the error `denied`, or with `allowed: false`",
        )
    } else if revocations.clone().next().is_some() && revocations.all(is_without_effect) {
        (
            "every revocation failed or timed out",
            "find out why, and run the test again",
        )
    } else {
        return Verdict::ok();
    };
    undecided(NO_RESPONSES, sentence.to_owned(), vec![advice.to_owned()])
}

fn is_change(call: &RecordedCall<Auth>) -> bool {
    !matches!(
        call.call.operation,
        AuthOperation::Access(..) | AuthOperation::Login { .. } | AuthOperation::Expire(_)
    )
}
