//! Checks locks and elections (P19).
//!
//! Each client that waits for a lock or an election writes a key, and these keys form a queue. The client with the
//! oldest key holds the lock or wins the election, so there is one holder at a time. A call that acquires a lock or
//! wins an election must have been first in the queue at some time during the call. Only an elected client that has not
//! resigned may proclaim a value. A client that gives up or is rejected must not leave its key behind, because that key
//! would block all other waiters.

use crate::facts::gatehouse::describe::ViolationKind;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{AgreedLogEntry, ClientCall, GatehouseFacts, describe};
use crate::model::inconclusive_errors::{NOT_LEADER, SESSION_EXPIRED};
use crate::model::{Keyspace, Refusal};
use crate::property::Property;
use crate::record::{Op, Outcome, ReturnedKeyValue, place_key};
use crate::report::coverage::Rule;
use crate::report::findings::{CheckFindings, PropertyViolation};
use crate::rules::replay_rule::ReplayRule;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Checks the calls to etcd's Lock and Election services. The check runs while the raft log is replayed.
#[derive(Default)]
pub(crate) struct LockQueueChecker {
    /// Call numbers of the lock and election calls whose response must be checked. The map's key is the lowest log
    /// index whose state the call may have seen. The response must be correct in at least one state that the call may
    /// have seen.
    by_first_index: BTreeMap<u64, Vec<u64>>,
    /// Call numbers of the lock and election calls whose response must be checked. The map's key is the highest log
    /// index whose state the call may have seen. The response must be correct in at least one state that the call may
    /// have seen.
    by_last_index: BTreeMap<u64, Vec<u64>>,
    /// Numbers of the lock and election calls that still lack a state in which their response is correct.
    ///
    /// A call is added when the log replay reaches the first state that the call may have seen. It is removed once a
    /// state matches its response, or after the last state that it may have seen.
    unexplained: Vec<u64>,
    /// Call numbers of the lock and election calls that failed with the error "session is expired". The map's key is
    /// the highest log index whose state the call may have seen.
    expired: BTreeMap<u64, Vec<u64>>,
    /// Call numbers of the Lock and Campaign calls that the client gave up on or that the member rejected. Such a call
    /// must remove its etcd key from the queue of waiters. The calls are grouped by the log index by which their etcd
    /// key must be gone.
    abandoned: BTreeMap<u64, Vec<u64>>,
}

impl LockQueueChecker {
    /// Creates the checker, and collects the history's calls to etcd's Lock and Election services.
    pub(crate) fn of(
        evidence: &GatehouseFacts<'_>,
        findings: &mut CheckFindings,
    ) -> LockQueueChecker {
        let mut checker = LockQueueChecker::default();
        let calls = evidence.run.calls.values();
        let calls: Vec<&ClientCall<'_>> = calls.filter(|call| call.op.place().is_some()).collect();
        if calls.is_empty() {
            return checker;
        }
        for call in calls {
            let Some((end, outcome)) = call.returned() else {
                continue;
            };
            check_agrees_with_log(evidence, call, findings);
            if matches!(outcome, Outcome::Ok(_)) || is_rejected_proclaim(call.op, outcome) {
                findings.coverage.count(Rule::LockHolder, true);
                let window = evidence.bounds.of_call(call.number);
                let opening = checker.by_first_index.entry(window.low).or_default();
                opening.push(call.number);
                let closing = checker.by_last_index.entry(window.high).or_default();
                closing.push(call.number);
            } else if error_text(outcome) == Some(SESSION_EXPIRED) {
                let last = evidence.bounds.of_call(call.number).high;
                checker.expired.entry(last).or_default().push(call.number);
            } else if acquire_target(call.op).is_some() && !is_unknown_to_member(evidence, call) {
                // Check only in a stable cluster: a disturbed member may clean up late, and a crashed one never does.
                let response = evidence.deadlines.response_to(call);
                let deadline_us = response.due(end.at_us);
                let is_due = deadline_us <= evidence.deadlines.end_us
                    && response.is_calm(call.sent_us, deadline_us);
                if findings.coverage.count(Rule::LockCleanup, is_due) {
                    let entries = evidence.log.entries();
                    let before =
                        entries.take_while(|entry| entry.first_applied.at_us <= deadline_us);
                    let last = before.last().map_or(0, |entry| entry.applied.index);
                    checker.abandoned.entry(last).or_default().push(call.number);
                }
            }
        }
        checker
    }

    /// Reports each unsuccessful Lock or Campaign call that left its key in the queue of waiters for too long.
    ///
    /// Each such call has a deadline: the log index by which its key must be deleted. This method checks only the calls
    /// whose deadline is in `indices`. `pass.model` must hold the cluster's state at these indices.
    fn check_abandoned(
        &self,
        pass: &RaftLogReplayState<'_>,
        indices: RangeInclusive<u64>,
        findings: &mut CheckFindings,
    ) {
        let run = pass.evidence.run;
        for number in self.abandoned.range(indices).flat_map(|(_, calls)| calls) {
            let call = run.call(*number);
            if let Some((end, _)) = call.returned().filter(|_| is_key_leaked(pass, call)) {
                let sentence = format!(
                    "{} ended without success at {}, but its key was still in the queue at {}",
                    describe::call(call),
                    describe::time(end),
                    crate::record::words::seconds(
                        pass.evidence.deadlines.response_to(call).due(end.at_us)
                    )
                );
                findings.violation(end.event, Property::P19, &sentence, vec![*number]);
            }
        }
    }
}

impl ReplayRule for LockQueueChecker {
    /// Checks lock and election calls against one state of the reference model. `indices` is the range of log indices
    /// that have this state, and `pass.model` must hold this state. A call is checked if it may have seen any of these
    /// indices.
    fn visit_state(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        indices: RangeInclusive<u64>,
        findings: &mut CheckFindings,
    ) {
        let run = pass.evidence.run;
        let keys = pass.model.keys();
        let opening = self.by_first_index.range(indices.clone());
        self.unexplained
            .extend(opening.flat_map(|(_, calls)| calls));
        self.unexplained.retain(|call| {
            !is_explained(keys, run.call(*call)) || !may_acquire(pass, run.call(*call))
        });
        for number in self
            .by_last_index
            .range(indices.clone())
            .flat_map(|(_, calls)| calls)
        {
            let Some(at) = self.unexplained.iter().position(|call| call == number) else {
                continue;
            };
            self.unexplained.swap_remove(at);
            let call = run.call(*number);
            let Some((end, outcome)) = call.returned() else {
                continue;
            };
            let why = match (call.op, acquire_target(call.op)) {
                _ if !may_acquire(pass, call) => {
                    "its user had lost the token or the permission for the lock or election before the call's key became first in the queue"
                        .to_owned()
                }
                (_, Some((name, _))) => match keys.holder(name) {
                    Some(holder) => format!("{} was first in the queue", holder.key),
                    None => "the queue was empty".to_owned(),
                },
                (Op::Proclaim { .. }, _) => "its key was not the election's leader key".to_owned(),
                _ => "its key was still in the queue and stayed there throughout the call".to_owned(),
            };
            let answered = match is_rejected_proclaim(call.op, outcome) {
                true => {
                    format!("answered \"{NOT_LEADER}\", but its key was the election's leader key")
                }
                false => format!("answered with success, but {why}"),
            };
            let violation = PropertyViolation::new(
                end.event,
                Property::P19,
                format!("{call} was {answered}"),
                vec![*number],
            );
            findings.record(violation.with_headline(describe::headline(
                pass.evidence.run,
                call,
                ViolationKind::WrongResponse,
            )));
        }
        for number in self
            .expired
            .range(indices.clone())
            .flat_map(|(_, calls)| calls)
        {
            let call = run.call(*number);
            if let Some((end, _)) = call.returned().filter(|_| has_own_key(pass, call)) {
                let sentence = format!(
                    "{} was answered \"{SESSION_EXPIRED}\", but its key is still in the queue",
                    describe::call(call)
                );
                findings.violation(end.event, Property::P19, &sentence, vec![*number]);
            }
        }
        self.check_abandoned(pass, indices, findings);
    }
}

/// Checks that `call` has succeeded only if the log has accepted a write for it, which the model has then checked like any other
/// write. A call that makes no more than that write must not be denied either.
fn check_agrees_with_log(
    evidence: &GatehouseFacts<'_>,
    call: &ClientCall<'_>,
    findings: &mut CheckFindings,
) {
    let Some((end, outcome)) = call.returned() else {
        return;
    };
    let entries = Vec::from_iter(evidence.step_entries(call).flatten());
    let is_accepted = |entry: &&AgreedLogEntry<'_>| entry.applied.decision == "ok";
    let is_denied = matches!(
        error_text(outcome).and_then(Refusal::from_message),
        Some(Refusal::PermissionDenied | Refusal::InvalidToken | Refusal::UserEmpty)
    );
    let problem = match (outcome, entries.iter().any(is_accepted)) {
        (Outcome::Ok(_), false) => "succeeded, but the log has accepted no write for it",
        (_, true)
            if is_denied
                && acquire_target(call.op).is_none()
                && entries.iter().all(is_accepted) =>
        {
            "was denied, but the log has accepted its write"
        }
        _ => return,
    };
    let violation = PropertyViolation::new(
        end.event,
        Property::P19,
        format!("{call} {problem}"),
        vec![call.number],
    );
    findings.record(violation.with_headline(describe::headline(
        evidence.run,
        call,
        ViolationKind::WrongResponse,
    )));
}

/// Returns the lock name or election name of a Lock or Campaign call, together with the call's lease id. Returns `None`
/// for any other call.
pub(super) fn acquire_target(op: &Op) -> Option<(&str, i64)> {
    match op {
        Op::Lock { name, lease } | Op::Campaign { name, lease, .. } => Some((name, *lease)),
        _ => None,
    }
}

/// Whether the member's response to `call` is etcd's "request timed out" error, which means that even the member does
/// not know whether the call's key was added to the queue of waiters.
///
/// The client may give up before it gets that response. The history then shows that the member skipped the call's log
/// entry by installing a snapshot.
pub(super) fn is_unknown_to_member(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> bool {
    let Some((_, Outcome::Unknown { message, .. })) = call.returned() else {
        return false;
    };
    let is_skipped = |entry: &AgreedLogEntry<'_>| {
        let mut skips = evidence.applied_indices.skips.iter();
        skips.any(|skip| skip.covers(call.member, entry.applied.index) && skip.event >= call.sent)
    };
    message == "etcdserver: request timed out"
        || evidence.first_step_entry(call).is_some_and(is_skipped)
}

/// Whether a Lock or Campaign call with an unknown outcome may in fact have succeeded. This is the case if the call's
/// key `own` was first in the queue when the client stopped waiting. A success response may have been in flight at that
/// time.
fn may_be_granted(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    name: &str,
    own: &ReturnedKeyValue,
) -> bool {
    let Some((end, Outcome::Unknown { .. })) = call.returned() else {
        return false;
    };
    // The member needs this long to notice that the client has given up.
    let noticed_us = pass.evidence.deadlines.delivery_to(call).due(end.at_us);
    let entries = pass.evidence.log.entries();
    let before = entries.take_while(|entry| entry.first_applied.at_us <= noticed_us);
    let revision = before.last().map_or(0, |entry| entry.applied.kv_revision);
    let holder = pass.model.keys().holder_at(name, revision);
    holder.is_some_and(|holder| holder.key == own.key)
}

/// Whether a Proclaim call was rejected because its client is not the election's leader.
fn is_rejected_proclaim(op: &Op, outcome: &Outcome) -> bool {
    matches!(op, Op::Proclaim { .. }) && error_text(outcome) == Some(NOT_LEADER)
}

fn error_text(outcome: &Outcome) -> Option<&str> {
    match outcome {
        Outcome::Refused { message, .. } | Outcome::Unknown { message, .. } => Some(message),
        Outcome::Ok(_) => None,
    }
}

/// Whether the key that this Lock or Campaign call wrote is still in the queue of waiters.
///
/// Returns `false` if the key in the queue may come from another call. This is possible because calls with the same
/// lock or election name and the same lease write the same key.
fn has_own_key(pass: &RaftLogReplayState<'_>, call: &ClientCall<'_>) -> bool {
    let Some(((name, lease), (end, _))) = acquire_target(call.op).zip(call.returned()) else {
        return false;
    };
    let may_have_written = |other: &ClientCall<'_>| {
        let was_answered_before = other
            .known_outcome()
            .is_some_and(|(at, _)| at < call.invoked());
        other.number != call.number
            && acquire_target(other.op) == Some((name, lease))
            && other.invoked() < end
            && !was_answered_before
            && !has_written_nothing(pass.evidence, other)
    };
    pass.model.keys().pair(&place_key(name, lease)).is_some()
        && !pass.evidence.run.calls.values().any(may_have_written)
}

/// Whether `call` was refused, and the log has accepted no write for it.
fn has_written_nothing(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> bool {
    let mut entries = evidence.step_entries(call).flatten();
    call.is_refused() && !entries.any(AgreedLogEntry::is_ok)
}

/// Whether the user that sent a waiting Lock or Campaign call still has the permissions for that call. The user must be
/// allowed to read the queue of waiters, and to write the call's own key in this queue. Its token may have expired, but
/// must not have been revoked.
fn may_acquire(pass: &RaftLogReplayState<'_>, call: &ClientCall<'_>) -> bool {
    let (accounts, user) = (pass.model.accounts(), pass.evidence.run.user_of(call));
    let place = acquire_target(call.op).and_then(|_| call.op.place());
    let is_revoked =
        || pass.model.decide(call.caller().waiting(), call.op) == Err(Refusal::InvalidToken);
    !accounts.is_enabled() || place.is_none_or(|place| accounts.may(user, &place) && !is_revoked())
}

/// Whether the outcome of a lock or election call is correct for one state of the key-value store. `keys` is that
/// state.
fn is_explained(keys: &Keyspace, call: &ClientCall<'_>) -> bool {
    let Some((_, outcome)) = call.returned() else {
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
            Some(leader) => !is_rejected_proclaim(call.op, outcome) && leader.value == *value,
            None => is_rejected_proclaim(call.op, outcome),
        },
        op => acquire_target(op).is_none_or(|(name, lease)| {
            let first = keys
                .holder(name)
                .filter(|first| first.key == place_key(name, lease));
            // A Campaign response contains the winner's key and its creation revision.
            let returned = match outcome {
                Outcome::Ok(reply) => reply.kvs.first(),
                _ => None,
            };
            first.is_some_and(|first| {
                matches!(op, Op::Lock { .. })
                    || returned.is_some_and(|it| {
                        (&it.key, it.create_revision) == (&first.key, first.create_revision)
                    })
            })
        }),
    }
}

/// Whether a Lock or Campaign call wrongly left its key in the queue of waiters. Use this function only for a call that
/// the client gave up on or that the member rejected.
///
/// The key is allowed to stay in the queue in these cases:
/// - The key had just reached the front of the queue.
/// - The key existed before the call.
/// - The client has made another call for the same key.
fn is_key_leaked(pass: &RaftLogReplayState<'_>, call: &ClientCall<'_>) -> bool {
    let Some((name, lease)) = acquire_target(call.op) else {
        return false;
    };
    let Some(pair) = pass.model.keys().pair(&place_key(name, lease)) else {
        return false;
    };
    let same = |other: &&ClientCall<'_>| {
        other.number != call.number && acquire_target(other.op) == Some((name, lease))
    };
    let mut others = pass.evidence.run.calls.values().filter(same);
    let requested_again = others.any(|other| {
        let has_ended = other.returned().map_or(usize::MAX, |(end, _)| end.event);
        has_ended > call.sent && !has_written_nothing(pass.evidence, other)
    });
    let entries = pass.evidence.log.entries();
    let mut before = entries.take_while(|entry| entry.first_applied < call.invoked());
    let existed_before = before.any(|entry| entry.applied.kv_revision >= pair.create_revision);
    !may_be_granted(pass, call, name, pair) && !requested_again && !existed_before
}
