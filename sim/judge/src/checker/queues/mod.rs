//! Checks locks and elections (P19).
//!
//! The lease whose key is the oldest in the queue holds the lock or wins the election, so there is one holder at a
//! time. A call that acquires a lock or wins an election must have been first in the queue at some time during the
//! call. Only an elected client that has not resigned may proclaim a value. A client that gives up or is rejected must
//! not leave its key behind, because that key would block all other waiters.

use super::calm::{Calm, SLACK_US};
use super::evidence::{Call, Evidence, describe};
use super::findings::Findings;
use super::pass::Pass;
use crate::checker::evidence::describe::Mistake;
use crate::model::Keyspace;
use crate::noncommittal::{NOT_LEADER, SESSION_EXPIRED};
use crate::record::{Op, Outcome, Pair, place_key};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Time by which a member may lag its client in noticing that a call was abandoned, in microseconds. It exceeds the
/// latency of a stable network.
const IN_FLIGHT_US: u64 = 250_000;

/// Checks lock and election calls during the replay.
#[derive(Default)]
pub(super) struct Queues {
    /// Calls that need a matching state, by the first index of their window.
    opening: BTreeMap<u64, Vec<u64>>,
    /// Calls that need a matching state, by the last index of their window.
    closing: BTreeMap<u64, Vec<u64>>,
    /// Calls whose window is open and that no state has explained yet.
    waiting: Vec<u64>,
    /// Calls that failed with "session is expired", by the last index of their window.
    expired: BTreeMap<u64, Vec<u64>>,
    /// Abandoned or rejected calls, by the index at which their key must be gone.
    left: BTreeMap<u64, Vec<u64>>,
}

impl Queues {
    /// Collects the lock and election calls.
    pub(super) fn of(evidence: &Evidence<'_>) -> Queues {
        let mut queues = Queues::default();
        let calls = evidence.run.calls.values();
        let calls: Vec<&Call<'_>> = calls.filter(|call| call.op.place().is_some()).collect();
        if calls.is_empty() {
            return queues;
        }
        let calm = Calm::of(evidence.history);
        for call in calls {
            let Some((end, outcome)) = call.returned else {
                continue;
            };
            if matches!(outcome, Outcome::Ok(_)) || is_deposed(call.op, outcome) {
                let window = evidence.bounds.window(call.number);
                let opening = queues.opening.entry(window.low).or_default();
                opening.push(call.number);
                let closing = queues.closing.entry(window.high).or_default();
                closing.push(call.number);
            } else if error_text(outcome) == Some(SESSION_EXPIRED) {
                let last = evidence.bounds.window(call.number).high;
                queues.expired.entry(last).or_default().push(call.number);
            } else if wished(call.op).is_some() && !is_unknown_to_member(outcome) {
                // Check only in a stable cluster: a disturbed member may clean up late, and a crashed one never does.
                let over_us = end.at_us.saturating_add(SLACK_US);
                if calm.lasts(call.invoked.at_us, over_us) {
                    let entries = evidence.log.entries();
                    let before = entries.take_while(|entry| entry.seen.at_us <= over_us);
                    let last = before.last().map_or(0, |entry| entry.applied.index);
                    queues.left.entry(last).or_default().push(call.number);
                }
            }
        }
        queues
    }

    /// Checks the calls that depend on the state at `indices`. The model holds the state at the last of these indices.
    pub(super) fn look(
        &mut self,
        pass: &Pass<'_>,
        indices: RangeInclusive<u64>,
        findings: &mut Findings,
    ) {
        let run = pass.evidence.run;
        let keys = pass.model.keys();
        let opening = self.opening.range(indices.clone());
        self.waiting.extend(opening.flat_map(|(_, calls)| calls));
        self.waiting.retain(|call| {
            !is_explained(keys, run.call(*call)) || !may_have_turn(pass, run.call(*call))
        });
        for number in self
            .closing
            .range(indices.clone())
            .flat_map(|(_, calls)| calls)
        {
            let Some(at) = self.waiting.iter().position(|call| call == number) else {
                continue;
            };
            self.waiting.swap_remove(at);
            let call = run.call(*number);
            let Some((end, outcome)) = call.returned else {
                continue;
            };
            let why = match (call.op, wished(call.op)) {
                _ if !may_have_turn(pass, call) => {
                    "its user had lost the permission before its turn came".to_owned()
                }
                (_, Some((name, _))) => match keys.holder(name) {
                    Some(holder) => format!("{} had the turn", holder.key),
                    None => "nobody had the turn".to_owned(),
                },
                (Op::Proclaim { .. }, _) => "its key was not the one that was elected".to_owned(),
                _ => "its key was there all the time".to_owned(),
            };
            let answered = match is_deposed(call.op, outcome) {
                true => {
                    format!("answered \"{NOT_LEADER}\", but its key was the one that was elected")
                }
                false => format!("answered as done, but {why}"),
            };
            let sentence = format!(
                "{} was {answered}",
                describe::wronged(pass.evidence.run, call, Mistake::Answer)
            );
            findings.violation(end.event, "P19", &sentence, vec![*number]);
        }
        for number in self
            .expired
            .range(indices.clone())
            .flat_map(|(_, calls)| calls)
        {
            let call = run.call(*number);
            if let Some((end, _)) = call.returned.filter(|_| has_own_key(pass, call)) {
                let sentence = format!(
                    "{} was answered \"{SESSION_EXPIRED}\", but its key is still in the queue",
                    describe::call(call)
                );
                findings.violation(end.event, "P19", &sentence, vec![*number]);
            }
        }
        for number in self.left.range(indices).flat_map(|(_, calls)| calls) {
            let call = run.call(*number);
            if let Some((end, _)) = call.returned.filter(|_| is_left(pass, call)) {
                let sentence = format!(
                    "{} was given up at {}, and its key is still in the queue {} later",
                    describe::call(call),
                    describe::time(end),
                    crate::words::seconds(SLACK_US)
                );
                findings.violation(end.event, "P19", &sentence, vec![*number]);
            }
        }
    }
}

/// Returns the queue name and the lease of a Lock or Campaign call.
fn wished(op: &Op) -> Option<(&str, i64)> {
    match op {
        Op::Lock { name, lease } | Op::Campaign { name, lease, .. } => Some((name, *lease)),
        _ => None,
    }
}

/// Whether the member reported that it does not know if the key was written, for example because a snapshot replaced
/// the entry.
fn is_unknown_to_member(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Unknown { message, .. } if message == "etcdserver: request timed out")
}

/// Whether the call's key was first in the queue when its client stopped waiting. The response may have been in flight
/// then.
fn may_be_granted(pass: &Pass<'_>, call: &Call<'_>, name: &str, own: &Pair) -> bool {
    let Some((end, Outcome::Unknown { .. })) = call.returned else {
        return false;
    };
    let entries = pass.evidence.log.entries();
    let before =
        entries.take_while(|entry| entry.seen.at_us <= end.at_us.saturating_add(IN_FLIGHT_US));
    let revision = before.last().map_or(0, |entry| entry.applied.kv_revision);
    let holder = pass.model.keys().holder_at(name, revision);
    holder.is_some_and(|holder| holder.key == own.key)
}

/// Whether a Proclaim call was rejected because its client is not the leader.
fn is_deposed(op: &Op, outcome: &Outcome) -> bool {
    matches!(op, Op::Proclaim { .. }) && error_text(outcome) == Some(NOT_LEADER)
}

fn error_text(outcome: &Outcome) -> Option<&str> {
    match outcome {
        Outcome::Refused { message, .. } | Outcome::Unknown { message, .. } => Some(message),
        Outcome::Ok(_) => None,
    }
}

/// Whether the call's key is in the queue, and no other call with the same lease can have rewritten it.
fn has_own_key(pass: &Pass<'_>, call: &Call<'_>) -> bool {
    let Some(((name, lease), (end, _))) = wished(call.op).zip(call.returned) else {
        return false;
    };
    let may_have_written = |other: &Call<'_>| {
        let was_answered_before = other.answer().is_some_and(|(at, _)| at < call.invoked);
        other.number != call.number
            && wished(other.op) == Some((name, lease))
            && other.invoked < end
            && !was_answered_before
    };
    pass.model.keys().pair(&place_key(name, lease)).is_some()
        && !pass.evidence.run.calls.values().any(may_have_written)
}

/// Whether the waiting user still has permission to read the queue and write its key.
fn may_have_turn(pass: &Pass<'_>, call: &Call<'_>) -> bool {
    let (accounts, user) = (pass.model.accounts(), pass.evidence.run.user_of(call));
    let place = wished(call.op).and_then(|_| call.op.place());
    !accounts.is_enabled() || place.is_none_or(|place| accounts.may(user, &place))
}

/// Whether the call's outcome is consistent with the state `keys`.
fn is_explained(keys: &Keyspace, call: &Call<'_>) -> bool {
    let Some((_, outcome)) = call.returned else {
        return true;
    };
    let elected = |name: &str, lease: i64, elected: i64| {
        let pair = keys.pair(&place_key(name, lease));
        pair.filter(|pair| pair.create_revision == elected)
    };
    match call.op {
        Op::Unlock { name, lease } => keys.pair(&place_key(name, *lease)).is_none(),
        Op::Resign {
            name,
            lease,
            elected: at,
        } => elected(name, *lease, *at).is_none(),
        Op::Proclaim {
            name,
            lease,
            value,
            elected: at,
        } => match elected(name, *lease, *at) {
            Some(leader) => !is_deposed(call.op, outcome) && leader.value == *value,
            None => is_deposed(call.op, outcome),
        },
        op => wished(op).is_none_or(|(name, lease)| {
            let first = keys
                .holder(name)
                .filter(|first| first.key == place_key(name, lease));
            // A Campaign response contains the creation revision of the winner's key.
            let told = match outcome {
                Outcome::Ok(reply) => reply.kvs.first(),
                _ => None,
            };
            first.is_some_and(|first| {
                told.is_none_or(|told| told.create_revision == first.create_revision)
            })
        }),
    }
}

/// Whether an abandoned call left its key in the queue without a valid reason.
///
/// The key may stay if it had just become first, if it existed before the call, if the client has requested it again,
/// or if the user could not delete it throughout.
fn is_left(pass: &Pass<'_>, call: &Call<'_>) -> bool {
    let Some((name, lease)) = wished(call.op) else {
        return false;
    };
    let Some(pair) = pass.model.keys().pair(&place_key(name, lease)) else {
        return false;
    };
    let same =
        |other: &&Call<'_>| other.number != call.number && wished(other.op) == Some((name, lease));
    let mut others = pass.evidence.run.calls.values().filter(same);
    let asked_again = others.any(|other| {
        let has_ended = other.returned.map_or(usize::MAX, |(end, _)| end.event);
        has_ended > call.invoked.event
    });
    let entries = pass.evidence.log.entries();
    let mut before = entries.take_while(|entry| entry.seen < call.invoked);
    let had_it = before.any(|entry| entry.applied.kv_revision >= pair.create_revision);
    let unlock = Op::Unlock {
        name: name.into(),
        lease,
    };
    // A member retries the deletion until it is decided. It does not try again when a lost permission is restored.
    let since = pass.evidence.bounds.window(call.number).low;
    let place = call.op.place();
    let in_queue = Call {
        op: place.as_ref().unwrap_or(call.op),
        ..call.clone()
    };
    let was_hindered = pass
        .turn(&in_queue, u64::MAX)
        .is_some_and(|turn| turn.index > since);
    !may_be_granted(pass, call, name, pair)
        && !asked_again
        && !had_it
        && !was_hindered
        && pass.model.decide(call.caller().waiting(), &unlock).is_ok()
}
