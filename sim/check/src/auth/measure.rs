//! Measures how long after each change calls still got the old decision. A call counts only if every order of the
//! changes requires the same decision during the whole call, so the result needs no search.

use super::bounds::{Bounds, UnknownChanges};
use super::call::{AuthResponse, Caller};
use super::conditions::Conditions;
use super::delays::{ChangeDelay, ChangeKind, DelayRange, Delays};
use super::model::{Auth, AuthCallEffects, Level};
use super::recording::Recording;
use gatehouse_judge::linearizability::{RecordedCall, describe_call};
use std::collections::{BTreeMap, BTreeSet};

type Call = RecordedCall<Auth>;

/// Returns `None` if the history has no times, or too many chains of roles.
pub(crate) fn measure(recording: &Recording) -> Option<Delays> {
    recording.times.first()?;
    let (model, history) = (recording.model(Level::Linearizable), &recording.history);
    let describe = |call: &Call| describe_call(&model, history, call);
    let by_response =
        BTreeMap::from_iter(history.calls.iter().map(|it| (it.interval().returned, it)));
    let mut conditions = Conditions::new(&model, history, UnknownChanges::AtAnyTime);
    let mut changes = BTreeMap::new();
    let (classes, mut groups) = (conditions.access_classes(), Vec::new());
    for class in &classes {
        let permission = conditions.paths(class)?.condition();
        let permission = conditions.bounds.of(&permission, class.count_calls());
        groups.extend(class.groups.iter().map(|it| (it, permission.clone())));
    }
    for (group, permission) in groups {
        let mut series: BTreeMap<_, Vec<&Call>> = BTreeMap::new();
        let mut maybe_expired = BTreeSet::new();
        for (caller, ids) in &group.by_caller {
            if matches!(caller, Caller::Token(_)) {
                // A token that was used before, and is never allowed again, may have expired without a `ttl`.
                let later = ids.iter().skip(1).rev().map(|id| &history.calls[*id]);
                let unused = later.take_while(|it| it.answer().is_none() || !it.may_succeed());
                maybe_expired.extend(unused.map(|it| it.sent));
            }
            let is_valid = conditions.is_valid(caller);
            let credential = conditions.bounds.of(&is_valid, ids.len());
            let of_user = matches!(caller, Caller::User(_)).then(|| credential.and(&permission));
            for call in ids.iter().map(|id| &history.calls[*id]) {
                let tested = call.answer().and_then(|answer| match &of_user {
                    Some(access) => permission_change(call, access),
                    None => change_for_token(call, answer, &credential, &permission),
                });
                // Moment 0 is the initial state. Any other period begins just after the response to a change.
                if let Some((kind, since @ 1..)) = tested {
                    let token = (kind == ChangeKind::InvalidatedToken).then_some(caller);
                    let key = (
                        (since - 1, kind, &call.call.node),
                        token,
                        call.call.operation.is_event(),
                    );
                    series.entry(key).or_default().push(call);
                }
            }
        }
        for ((key @ (id, kind, node), ..), calls) in series {
            let (delay, came_back) = delay_of(recording, id, kind, &calls, &maybe_expired);
            let change = changes.entry(key).or_insert_with(|| ChangeDelay {
                id,
                late_responses: Vec::new(),
                kind,
                change: describe(by_response[&id]),
                node: node
                    .as_ref()
                    .map(|it| it.replace(char::is_control, "\u{fffd}")),
                delay,
                came_back: None,
            });
            let late = calls
                .iter()
                .filter(|it| it.may_succeed() != (kind == ChangeKind::Grant));
            change
                .late_responses
                .extend(late.map(|it| it.interval().returned));
            change.delay = change.delay.longer(delay);
            if change.came_back.is_none() {
                change.came_back = came_back.map(|calls| calls.map(describe));
            }
        }
    }
    Some(Delays::new(changes.into_values().collect()))
}

/// Returns the kind of change that `call` tests, and the first moment after that change.
fn permission_change(call: &Call, permission: &Bounds) -> Option<(ChangeKind, usize)> {
    match permission.possible.excludes_since(call.interval()) {
        Some(since) => Some((ChangeKind::Revocation, since)),
        None => Some((
            ChangeKind::Grant,
            permission.certain.covers_since(call.interval())?,
        )),
    }
}

/// Like [`permission_change`], but ignores a denial that may have another cause than the change.
fn change_for_token(
    call: &Call,
    answer: &AuthResponse,
    token: &Bounds,
    permission: &Bounds,
) -> Option<(ChangeKind, usize)> {
    if let Some(since) = token.possible.excludes_since(call.interval()) {
        let revoked = permission.possible.excludes_since(call.interval());
        let has_other_cause =
            *answer == AuthResponse::Denied && revoked.is_some_and(|at| at != since);
        return (!has_other_cause).then_some((ChangeKind::InvalidatedToken, since));
    }
    let valid_since = token.certain.covers_since(call.interval());
    permission_change(call, permission).filter(|(kind, since)| match answer {
        AuthResponse::Allowed(_) => true,
        AuthResponse::Denied => {
            valid_since.is_some_and(|at| *kind == ChangeKind::Revocation || at <= *since)
        }
        AuthResponse::InvalidToken => false,
    })
}

/// Returns the delay that `calls` prove for the change whose response is the event `response`, and two calls between
/// which access came back. The denials whose requests are in `maybe_expired` do not show that it had ended.
fn delay_of<'h>(
    recording: &Recording,
    response: usize,
    kind: ChangeKind,
    calls: &[&'h Call],
    maybe_expired: &BTreeSet<usize>,
) -> (DelayRange, Option<[&'h Call; 2]>) {
    let is_grant = kind == ChangeKind::Grant;
    let (mut new, old): (Vec<&Call>, Vec<_>) = calls
        .iter()
        .partition(|call| call.may_succeed() == is_grant);
    new.sort_by_key(|call| call.interval().returned);
    let last_old = old.into_iter().max_by_key(|call| call.sent);
    let first_new = new
        .iter()
        .find(|new| last_old.is_none_or(|old| old.sent < new.sent));
    let elapsed = |event: usize| recording.times[event] - recording.times[response];
    let error = recording.tolerance + recording.reading.errors()[1];
    let delay = DelayRange {
        at_least: last_old.map(|call| recording.least_time(response, call.sent)),
        at_most: first_new.map(|it| elapsed(it.interval().returned).saturating_add(error)),
    };
    let ended = new.iter().find(|it| !maybe_expired.contains(&it.sent));
    let pair = ended.zip(last_old).map(|(new, old)| [*new, old]);
    let came_back = pair.filter(|[new, old]| !is_grant && new.interval().precedes(old.interval()));
    (delay, came_back)
}
