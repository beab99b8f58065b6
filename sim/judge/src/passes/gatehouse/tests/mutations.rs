//! Mutation tests: the checker must reject a correct history after one change that makes it incorrect. Changes that no
//! client could observe are skipped, because the history may still be correct.

use super::generated::{RULES, assert_rejected, generate};
use super::script::refused;
use crate::model::{ReferenceModel, Refusal, TokenInvalidationCause};
use crate::record::{EntryAppliedEvent, Event, History, HistoryEventKind, Op, Outcome, Reply};
use crate::support::random::{Rng, thorough};
use std::collections::{BTreeMap, BTreeSet};

/// Number of correct histories that the test generates and then corrupts.
const RUNS: u64 = 40;

/// Upper bound on the call numbers in a generated history.
const CALLS_MAX: u64 = 2000;

/// A function that corrupts a history in one particular way. It returns `false` if the history contains nothing that it
/// can corrupt in this way.
type HistoryMutation = fn(&mut Rng, &mut History) -> bool;

const MUTATIONS: [(&str, HistoryMutation); 8] = [
    ("changed value", change_value),
    ("changed revision", change_revision),
    ("dropped expiry", drop_expiry),
    ("accepted invalid token", accept_invalid_token),
    ("swapped tokens", exchange_tokens),
    ("changed serializable read", change_serializable_read),
    ("denied serializable read", deny_serializable_read),
    ("early expiry", expire_early),
];

#[test]
fn checker_detects_every_corruption_of_a_correct_history() {
    let mut made: BTreeMap<&str, u64> = BTreeMap::new();
    for seed in 0..thorough(RUNS / 4, RUNS) {
        let correct = generate(seed);
        for (name, mutate) in MUTATIONS {
            let mut history = correct.clone();
            if mutate(&mut Rng(seed), &mut history) {
                assert_rejected(&history, name, seed);
                *made.entry(name).or_default() += 1;
            }
        }
    }
    assert!(made.values().sum::<u64>() >= thorough(50, 200), "{made:?}");
    assert_eq!(made.len(), MUTATIONS.len(), "{made:?}");
    assert!(
        made.values().all(|count| *count >= thorough(1, 5)),
        "{made:?}"
    );
}

/// Returns a random element of `choices`, or `None` if it is empty.
fn pick<T>(random: &mut Rng, mut choices: Vec<T>) -> Option<T> {
    if choices.is_empty() {
        return None;
    }
    let chosen = random.below(choices.len() as u64);
    Some(choices.swap_remove(usize::try_from(chosen).unwrap()))
}

/// Returns the token and the operation of every call, by call number. A token is identified by the call number of the
/// login that issued it.
fn calls(history: &History) -> BTreeMap<u64, (Option<u64>, Op)> {
    let sent = history.events.iter().filter_map(|event| match &event.what {
        HistoryEventKind::Invoke {
            call, token, op, ..
        } => Some((*call, (*token, (**op).clone()))),
        _ => None,
    });
    sent.collect()
}

/// Returns the entries of the raft log, each of them once. Each entry comes with the number of the call that proposed
/// it. The number is 0 if no call proposed the entry.
fn entries(history: &History) -> Vec<(EntryAppliedEvent, u64)> {
    let mut requests = BTreeMap::new();
    let mut seen = BTreeSet::new();
    let mut entries = Vec::new();
    for Event { what, .. } in &history.events {
        match what {
            HistoryEventKind::Proposed {
                call, request_id, ..
            } => {
                requests.insert(*request_id, *call);
            }
            HistoryEventKind::Applied(applied) if seen.insert(applied.index) => {
                let call = requests.get(&applied.request_id).copied();
                entries.push(((**applied).clone(), call.unwrap_or(0)));
            }
            _ => {}
        }
    }
    entries
}

/// Returns mutable references to the outcomes of selected calls, so that a test can corrupt them. A call is selected if
/// it succeeded and `choose` returns true for its request and response.
fn replies(history: &mut History, choose: fn(&Op, &Reply) -> bool) -> Vec<&mut Outcome> {
    let calls = calls(history);
    let ends = history.events.iter_mut();
    ends.filter_map(|event| match &mut event.what {
        HistoryEventKind::Return { call, outcome } => match outcome {
            Outcome::Ok(reply) if choose(&calls[call].1, reply) => Some(outcome),
            _ => None,
        },
        _ => None,
    })
    .collect()
}

fn is_local(op: &Op) -> bool {
    matches!(
        op,
        Op::Get {
            serializable: true,
            ..
        }
    )
}

fn change_reply(outcome: Option<&mut Outcome>, change: impl FnOnce(&mut Reply)) -> bool {
    let Some(Outcome::Ok(reply)) = outcome else {
        return false;
    };
    change(reply);
    true
}

fn change_value(random: &mut Rng, history: &mut History) -> bool {
    let candidates = replies(history, |op, reply| !is_local(op) && !reply.kvs.is_empty());
    change_reply(pick(random, candidates), |reply| {
        reply.kvs[0].value = "another".into();
    })
}

fn change_revision(random: &mut Rng, history: &mut History) -> bool {
    let candidates = replies(history, |op, reply| {
        matches!(op, Op::Put { .. } | Op::Get { .. }) && !is_local(op) && reply.revision > 0
    });
    let up = random.chance(50);
    change_reply(pick(random, candidates), |reply| {
        reply.revision += if up { 1 } else { -1 };
    })
}

fn change_serializable_read(random: &mut Rng, history: &mut History) -> bool {
    let candidates = replies(history, |op, reply| is_local(op) && !reply.kvs.is_empty());
    change_reply(pick(random, candidates), |reply| {
        reply.kvs[0].mod_revision -= 1
    })
}

fn deny_serializable_read(random: &mut Rng, history: &mut History) -> bool {
    let allowed = replies(history, |op, _| is_local(op));
    match pick(random, allowed) {
        Some(outcome) => {
            *outcome = refused(Refusal::PermissionDenied);
            true
        }
        None => false,
    }
}

/// Corrupts the history by removing a token from a `token-expire` log entry, so that the token stays valid. The
/// function picks a token for which a later call gets an invalid-token error. After the change, this error is wrong.
fn drop_expiry(random: &mut Rng, history: &mut History) -> bool {
    let (calls, entries) = (calls(history), entries(history));
    let correct = replay(&entries, &calls);
    let mut visible = Vec::new();
    for (at, (expiry, _)) in entries.iter().enumerate() {
        let Some(login) = expired_by(&correct, expiry) else {
            continue;
        };
        let mut changed = entries.clone();
        changed[at].0.tokens = Box::default();
        let without = replay(&changed, &calls);
        if is_refused_while_valid(history, &calls, &without, login, expiry.index) {
            visible.push(expiry.index);
        }
    }
    let Some(chosen) = pick(random, visible) else {
        return false;
    };
    change_entry(history, chosen, |applied| applied.tokens = Box::default());
    true
}

/// Replays `entries` through the reference model. Returns the model's state after each entry, with the entry's log
/// index as the key.
fn replay(
    entries: &[(EntryAppliedEvent, u64)],
    calls: &BTreeMap<u64, (Option<u64>, Op)>,
) -> BTreeMap<u64, ReferenceModel> {
    let mut model = ReferenceModel::with_rules(RULES);
    let mut states = BTreeMap::new();
    for (entry, call) in entries {
        let index = entry.index;
        match calls.get(call).map(|(_, op)| op) {
            _ if entry.decision != "ok" => {}
            Some(Op::Login { user, password }) => {
                model.issue(index, *call, user, password, 0);
            }
            Some(op) => {
                model.perform(index, op);
            }
            None if entry.kind == "token-refresh" => model.refresh(index, &entry.tokens),
            None => {
                model.expire(index, &entry.tokens);
            }
        }
        states.insert(index, model.clone());
    }
    states
}

/// Returns the token that the log entry `entry` caused to expire, if any. The token is identified by the call number of
/// the login that issued it.
fn expired_by(states: &BTreeMap<u64, ReferenceModel>, entry: &EntryAppliedEvent) -> Option<u64> {
    let model = &states[&entry.index];
    let ended = |login: &u64| {
        let token = model.token(*login)?;
        let end = token.invalidation?;
        let named = entry.tokens.first()?.login_index == token.index;
        (named && end.index == entry.index && end.cause == TokenInvalidationCause::Expired)
            .then_some(())
    };
    (0..CALLS_MAX).find(|login| ended(login).is_some())
}

/// Whether `history` contains a call that wrongly got an invalid-token error.
///
/// Only one token is considered: the one that the call numbered `login` issued. Only calls that returned after log
/// index `from` was applied are considered. `states` holds the reference model's state at each log index, and shows
/// whether the token was valid.
fn is_refused_while_valid(
    history: &History,
    calls: &BTreeMap<u64, (Option<u64>, Op)>,
    states: &BTreeMap<u64, ReferenceModel>,
    login: u64,
    from: u64,
) -> bool {
    let mut applied = 0;
    history.events.iter().any(|event| match &event.what {
        HistoryEventKind::Applied(entry) => {
            applied = entry.index.max(applied);
            false
        }
        HistoryEventKind::Return { call, outcome } if applied >= from => {
            calls[call].0 == Some(login)
                && *outcome == refused(Refusal::InvalidToken)
                && states[&applied].is_token_valid(login)
        }
        _ => false,
    })
}

/// Corrupts the history: picks a log entry that was rejected because of an invalid token, and records the entry as
/// accepted. Returns `false` if the history has no such entry.
fn accept_invalid_token(random: &mut Rng, history: &mut History) -> bool {
    let entries = entries(history).into_iter();
    let rejected = entries.filter(|(e, _)| e.decision == Refusal::InvalidToken.text());
    let Some((entry, call)) = pick(random, rejected.collect()) else {
        return false;
    };
    change_entry(history, entry.index, |applied| {
        applied.decision = "ok".into();
    });
    for event in &mut history.events {
        if let HistoryEventKind::Return {
            call: ended,
            outcome,
        } = &mut event.what
            && *ended == call
        {
            *outcome = Outcome::Ok(Box::default());
        }
    }
    true
}

/// Corrupts the history: picks two accepted calls from different users, and swaps the tokens that they presented.
fn exchange_tokens(random: &mut Rng, history: &mut History) -> bool {
    let calls = calls(history);
    let entries = entries(history).into_iter();
    let named: Vec<(EntryAppliedEvent, u64)> = entries
        .filter(|(e, _)| e.decision == "ok" && !e.user.is_empty())
        .collect();
    let Some((one, first)) = pick(random, named.clone()) else {
        return false;
    };
    let others = named.into_iter().filter(|(e, _)| e.user != one.user);
    let Some((_, second)) = pick(random, others.collect()) else {
        return false;
    };
    let tokens = [(first, calls[&second].0), (second, calls[&first].0)];
    for event in &mut history.events {
        if let HistoryEventKind::Invoke { call, token, .. } = &mut event.what
            && let Some((_, other)) = tokens.iter().find(|(number, _)| number == call)
        {
            *token = *other;
        }
    }
    true
}

/// Corrupts the history so that a token expires too early.
///
/// The function picks a `token-expire` log entry that had no effect, because the token had been refreshed less than one
/// TTL earlier. It changes the entry so that the token does expire.
fn expire_early(random: &mut Rng, history: &mut History) -> bool {
    let (calls, entries) = (calls(history), entries(history));
    let mut early = Vec::new();
    for (number, (expiry, _)) in entries.iter().enumerate() {
        if expiry.kind != "token-expire" {
            continue;
        }
        let mut changed = entries.clone();
        changed[number].0.tokens[0].refresh_count += 1;
        let states = replay(&changed, &calls);
        let Some(login) = expired_by(&states, &changed[number].0) else {
            continue;
        };
        let reported = states[&expiry.index].token(login).unwrap().refreshed_at;
        if first_applied_us(history, expiry.index)
            < first_applied_us(history, reported) + RULES.ttl_ms * 1000
        {
            early.push(expiry.index);
        }
    }
    let Some(chosen) = pick(random, early) else {
        return false;
    };
    change_entry(history, chosen, |applied| {
        applied.tokens[0].refresh_count += 1;
    });
    true
}

/// Returns the time at which the entry at `index` was first applied, in microseconds.
fn first_applied_us(history: &History, index: u64) -> u64 {
    let mut events = history.events.iter();
    let first = events
        .find(|e| matches!(&e.what, HistoryEventKind::Applied(applied) if applied.index == index));
    first.unwrap().at_us
}

/// Applies `change` to every member's record of the entry at `index`.
fn change_entry(history: &mut History, index: u64, change: impl Fn(&mut EntryAppliedEvent)) {
    for event in &mut history.events {
        if let HistoryEventKind::Applied(applied) = &mut event.what
            && applied.index == index
        {
            change(applied);
        }
    }
}
