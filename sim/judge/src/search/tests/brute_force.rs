//! Brute-force reference checker. It tries every order that respects real time, with every subset of the calls of
//! unknown outcome. It shares only the model with the real search, and uses it without shortcuts.

use crate::model::{Caller, ReferenceModel, Refusal};
use crate::record::{History, HistoryEventKind, Op, Outcome, Reply};
use std::collections::BTreeMap;

struct BruteForceCall<'h> {
    number: u64,
    token: Option<u64>,
    op: &'h Op,
    sent: usize,
    ended: usize,
    outcome: Option<&'h Outcome>,
}

/// State of the model after the brute-force checker has executed some of the calls.
///
/// `issued` maps the call number of each login to two counters, as they were when the login issued its token:
///
/// - the number of auth changes;
/// - the number of times that auth had been disabled.
#[derive(Clone)]
struct BruteForceState {
    model: ReferenceModel,
    issued: BTreeMap<u64, (u64, u64)>,
    disables: u64,
}

/// Returns whether the history is linearizable, by trying every possible order of its calls.
pub(super) fn has_order(history: &History) -> bool {
    let mut calls: Vec<BruteForceCall<'_>> = Vec::new();
    for (event, at) in history.events.iter().enumerate() {
        match &at.what {
            HistoryEventKind::Invoke {
                call, token, op, ..
            } => calls.push(BruteForceCall {
                number: *call,
                token: *token,
                op,
                sent: event,
                ended: usize::MAX,
                outcome: None,
            }),
            HistoryEventKind::Return { call, outcome } => {
                let found = calls.iter_mut().find(|found| found.number == *call);
                let found = found.expect("every return follows its invoke");
                if !matches!(outcome, Outcome::Unknown { .. }) {
                    (found.ended, found.outcome) = (event, Some(outcome));
                }
            }
            _ => {}
        }
    }
    let state = BruteForceState {
        model: ReferenceModel::default(),
        issued: BTreeMap::new(),
        disables: 0,
    };
    extend(&calls, &mut vec![false; calls.len()], &state)
}

fn extend(calls: &[BruteForceCall<'_>], placed: &mut [bool], state: &BruteForceState) -> bool {
    let waiting = || (0..calls.len()).filter(|id| !placed[*id]);
    let deadline = waiting().map(|id| calls[id].ended).min();
    let deadline = deadline.unwrap_or(usize::MAX);
    if waiting().all(|id| calls[id].outcome.is_none()) {
        return true;
    }
    for id in waiting()
        .filter(|id| calls[*id].sent < deadline)
        .collect::<Vec<_>>()
    {
        if let Some(next) = step(&calls[id], state) {
            placed[id] = true;
            let found = extend(calls, placed, &next);
            placed[id] = false;
            if found {
                return true;
            }
        }
    }
    false
}

/// Returns the state after the call, or `None` if the call cannot have produced its response in `state`.
fn step(call: &BruteForceCall<'_>, state: &BruteForceState) -> Option<BruteForceState> {
    let mut next = state.clone();
    let position = next.model.accounts().generation() + 1;
    let answer = match call.op {
        Op::Login { user, password } => log_in(call.number, user, password, &mut next),
        op => {
            let caller = call
                .token
                .map_or(Caller::Anonymous, |login| Caller::Bearer { login });
            next.model.apply(position, caller, op)
        }
    };
    let was_on = state.model.accounts().is_enabled();
    if was_on && !next.model.accounts().is_enabled() {
        next.disables += 1;
    }
    match (call.outcome, answer) {
        (None, Ok(_)) => Some(next),
        // The content of a login's response reveals nothing about the state.
        (Some(Outcome::Ok(_)), Ok(_)) if matches!(call.op, Op::Login { .. }) => Some(next),
        (Some(Outcome::Ok(actual)), Ok(expected)) => {
            let names_revision = matches!(
                call.op,
                Op::Put { .. } | Op::Get { .. } | Op::Delete { .. } | Op::Txn { .. }
            );
            let (mut actual, mut expected) = (actual.clone(), expected);
            if !names_revision && actual.revision == 0 {
                expected.revision = 0;
            }
            actual.permissions.sort();
            expected.permissions.sort();
            (*actual == expected).then_some(next)
        }
        (Some(Outcome::Refused { message, .. }), answer) => {
            let actual =
                Refusal::from_message(message).expect("the generator produces only known errors");
            (answer == Err(actual) || is_excused(call, actual, state)).then(|| state.clone())
        }
        _ => None,
    }
}

/// Returns whether a correct member may return the error `actual`, even though the model would not return that error in
/// `state`.
///
/// The model makes all auth checks of a call on one state. A real member makes some of these checks at different times,
/// so each check can see a different state.
fn is_excused(call: &BruteForceCall<'_>, actual: Refusal, state: &BruteForceState) -> bool {
    let issued = call.token.and_then(|login| state.issued.get(&login));
    let accounts = state.model.accounts();
    match actual {
        // A member checks whether auth is enabled and whether the password is correct at different times.
        Refusal::AuthFailed => match call.op {
            Op::Login { user, password } => {
                let user = accounts.user(user);
                user.is_none_or(|user| user.password != *password)
            }
            _ => false,
        },
        Refusal::InvalidToken => call
            .token
            .is_some_and(|login| !state.model.is_token_valid(login)),
        Refusal::UserEmpty => {
            let was_off = issued.is_none_or(|(_, disables)| state.disables > *disables);
            call.token.is_some() && accounts.is_enabled() && was_off
        }
        _ => false,
    }
}

fn log_in(
    number: u64,
    user: &str,
    password: &str,
    state: &mut BruteForceState,
) -> Result<Reply, Refusal> {
    let accounts = state.model.accounts();
    if !accounts.is_enabled() {
        return Err(Refusal::NotEnabled);
    }
    if accounts
        .user(user)
        .is_none_or(|user| user.password != password)
    {
        return Err(Refusal::AuthFailed);
    }
    let generation = accounts.generation();
    state.issued.insert(number, (generation, state.disables));
    // This checker uses the auth generation as the log index, so the latest state is at the latest generation.
    let index = generation;
    state.model.issue(index, number, user, password, index);
    Ok(Reply::default())
}
