//! Compares responses with the states that the log produces. Whether the caller should have been denied is left to
//! [`calls_decisions`](crate::rules::access::calls_decisions).

use crate::facts::calls::call_facts::CallFacts;
use crate::facts::etcd::{ClusterState, ReplayedEntry, ReplayedLog, is_same_result};
use crate::model::Refusal;
use crate::model::call_outcomes::HistoryEventInterval;
use crate::record::calls::Call;
use crate::record::operations::{is_membership_change, key_accesses, leaf_ops, may_write};
use crate::record::{Op, Reply, words};
use crate::report::causes;
use crate::report::findings::CheckFindings;
use crate::report::tolerances::ToleratedServerBehaviour;
use crate::rules::members::response_headers::has_inner_revisions;
use crate::subjects::Subjects;
use std::ops::RangeInclusive;

/// Checks logins, the headers of all responses, and that the log has the entries of the calls and no others.
pub(crate) fn check(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, findings: &mut CheckFindings) {
    for call in indexed.calls.values() {
        check_login(log, call, findings);
        if call.error() == Some(Refusal::NoSpace)
            && (log.index_of(call)).is_some_and(|index| log.entry(index).is_executed)
            && !findings.tolerate(ToleratedServerBehaviour::WriteBeyondQuota)
        {
            let objection = "it took effect";
            findings.add_call(causes::REJECTED_WRITE_APPLIED, call, objection, &[]);
        }
        let Some(reply) = call.reply() else { continue };
        let has_entry = match call.op {
            Op::Login { .. } => log.login_indices(call).is_some(),
            Op::Lock { .. } | Op::Campaign { .. } => true,
            op => !may_write(op) || log.index_of(call).is_some(),
        };
        if !has_entry {
            let objection = "the log had committed no such request";
            findings.add_call(causes::UNCOMMITTED_WRITE, call, objection, &[]);
        } else if let Some(objection) = wrong_header(log, call, reply) {
            findings.add_call(causes::WRONG_HEADER.of_call(call), call, &objection, &[]);
        }
        if lacks_leases(log, call) {
            let objection = "its keys had leases, which the response lacks";
            findings.add_call(causes::MISSING_LEASE, call, objection, &[]);
        }
        if lists_stored_grants_of_root(log, call) {
            findings.tolerate(ToleratedServerBehaviour::RootRoleListsStoredGrants);
        }
    }
    let mut entries = log.entries();
    if let Some((index, entry)) = entries.find(|(_, entry)| is_unrequested(indexed, entry)) {
        let op = entry.op.map(words::describe_op).unwrap_or_default();
        let sentence =
            format!("the entry at index {index} ({op}) belongs to no call, or repeats one");
        findings.add_sentence(
            causes::UNREQUESTED_WRITE,
            sentence,
            Subjects::at(&[], Some(index as u64)),
        );
    }
}

/// Returns the first call to return whose response contradicts the log. Later ones may be its consequences.
pub(crate) fn first_wrong<'i, 'h>(
    indexed: &'i CallFacts<'h>,
    log: &ReplayedLog<'_>,
) -> Option<&'i Call<'h>> {
    let calls = indexed.calls.values();
    let wrong = calls.filter(|call| is_explained(log, &log.states, call) == Some(false));
    wrong.min_by_key(|call| call.ended)
}

/// Returns the indices of the states that can decide `call`.
pub(crate) fn deciding_indices(log: &ReplayedLog<'_>, call: &Call<'_>) -> RangeInclusive<usize> {
    log.indices(match call.op.is_local() {
        true => log.local_interval(call, call.member),
        false => log.deciding_interval(call),
    })
}

/// Returns whether one of the `states` that can decide `call` explains its response. Returns `None` if the response
/// reveals nothing of that state, or if another check covers it.
pub(super) fn is_explained(
    log: &ReplayedLog<'_>,
    states: &[ClusterState],
    call: &Call<'_>,
) -> Option<bool> {
    let entry = log.index_of(call).map(|index| log.entry(index));
    let is_checked = match call.op {
        Op::Lock { .. } | Op::Campaign { .. } | Op::Observe { .. } => false,
        Op::Login { .. } | Op::Health { .. } | Op::Status {} | Op::HashKvAt { .. } => false,
        Op::LeaseKeepAlive { .. } | Op::LeaseTimeToLive { .. } | Op::Leases {} => false,
        Op::MemberList { .. } => call.reply().is_none(),
        // Before 3.7, AuthStatus needs a token: `auth-status-anonymous` in `docs/differences.md`.
        Op::AuthStatus {} => call.reply().is_some(),
        op => !op.is_watch() && !is_membership_change(op),
    };
    let reveals_state = match call.error() {
        Some(error) => !is_denial(error) && !error.is_about_members(),
        None => call.reply().is_some() && (entry.is_some() || !may_write(call.op)),
    };
    if !is_checked || !reveals_state || lists_stored_grants_of_root(log, call) {
        return None;
    }
    // The caller of an auth call gets this error too, if its own user has been deleted.
    if call.error() == Some(Refusal::UserNotFound)
        && entry.is_none_or(|entry| entry.refusal == Some(Refusal::UserNotFound))
    {
        return None;
    }
    let mut deciding = states[deciding_indices(log, call)].iter();
    Some(deciding.any(|state| fits(state, call)))
}

/// Whether the outcome of `call` is right in `state`, apart from [missing leases](lacks_leases).
pub(crate) fn fits(state: &ClusterState, call: &Call<'_>) -> bool {
    let mut expected = expected(state, call);
    let is_same = is_same_result(call, &expected)
        || match &mut expected {
            Ok(reply) => clear_leases(call.op, reply) && is_same_result(call, &expected),
            Err(_) => call.error().is_some_and(|it| has_fault(state, call.op, it)),
        };
    is_same && call.reply().is_none_or(has_inner_revisions)
}

/// Whether the only fault of a response is that its reads of keys alone have no leases. This is a cause of its own,
/// because it would hide all later wrong responses of etcd 3.7.
fn lacks_leases(log: &ReplayedLog<'_>, call: &Call<'_>) -> bool {
    let states = &log.states[deciding_indices(log, call)];
    let is_exact = |state| is_same_result(call, &expected(state, call));
    leaf_ops(call.op).any(is_keys_only)
        && !states.iter().any(is_exact)
        && states.iter().any(|state| fits(state, call))
}

fn is_keys_only(op: &Op) -> bool {
    matches!(op, Op::Get { options: Some(options), .. } if options.keys_only)
}

/// Removes the leases from the reads of keys alone in `reply`. Returns whether there is such a read.
fn clear_leases(op: &Op, reply: &mut Reply) -> bool {
    if let Op::Txn {
        success, failure, ..
    } = op
    {
        let branch = match reply.succeeded {
            Some(true) => success,
            _ => failure,
        };
        let parts = branch.iter().zip(&mut reply.responses);
        return parts.fold(false, |any, (op, reply)| clear_leases(op, reply) | any);
    }
    if is_keys_only(op) {
        reply.leases.fill(0);
    }
    is_keys_only(op)
}

/// Whether `error` applies to a part of `op`. Releases differ in which fault of a request they report first.
fn has_fault(state: &ClusterState, op: &Op, error: Refusal) -> bool {
    leaf_ops(op).any(|part| {
        let revocation = match *part {
            Op::Put { lease, .. } if lease != 0 => Some(Op::LeaseRevoke { lease }),
            _ => None,
        };
        let mut checked = [part].into_iter().chain(&revocation);
        checked.any(|op| state.check(op) == Err(error))
    })
}

pub(crate) fn expected(state: &ClusterState, call: &Call<'_>) -> Result<Reply, Refusal> {
    state.result_of(call.op.place().as_ref().unwrap_or(call.op))
}

pub(crate) fn is_denial(error: Refusal) -> bool {
    use Refusal::{InvalidToken, OldRevision, PermissionDenied, TooManyTokens, UserEmpty};
    matches!(
        error,
        UserEmpty | InvalidToken | OldRevision | PermissionDenied | TooManyTokens
    )
}

fn lists_stored_grants_of_root(log: &ReplayedLog<'_>, call: &Call<'_>) -> bool {
    let (Op::RoleGet { role }, Some(reply)) = (call.op, call.reply()) else {
        return false;
    };
    let mut states = log.states[deciding_indices(log, call)].iter();
    role == "root"
        && states.any(|state| {
            let mut stored = state.model.accounts().grants(role);
            stored.sort_by(|one, other| one.key.cmp(&other.key));
            stored == reply.permissions && state.check(call.op).is_ok()
        })
}

fn check_login(log: &ReplayedLog<'_>, call: &Call<'_>, findings: &mut CheckFindings) {
    let Op::Login { user, password } = call.op else {
        return;
    };
    let error = call.error();
    if call.reply().is_none() && error.is_none_or(|error| error == Refusal::TooManyTokens) {
        return;
    }
    let states = log.states_during(call.interval()).iter();
    let errors = states.map(|state| state.model.accounts().login_error(user, password));
    let errors: Vec<Option<Refusal>> = errors.collect();
    // `decisions` counts this as tolerated behaviour.
    let overlaps_disable = error == Some(Refusal::AuthFailed)
        && errors.contains(&Some(Refusal::NotEnabled))
        && errors.contains(&None);
    if errors.contains(&error) || overlaps_disable {
        return;
    }
    let objection = match errors.last().copied().flatten() {
        Some(expected) => format!("`{}` was expected", expected.text()),
        None => "the password was correct".to_owned(),
    };
    let cause = match error {
        None => causes::LOGIN_ACCEPTED,
        Some(_) => causes::LOGIN_REJECTED,
    };
    findings.add_call(cause, call, &objection, &[]);
}

/// Returns an objection if the revision of `reply`, or the applied index of a status, is not one that its member had.
fn wrong_header(log: &ReplayedLog<'_>, call: &Call<'_>, reply: &Reply) -> Option<String> {
    let may_lack_header = is_membership_change(call.op)
        || matches!(
            call.op,
            Op::Snapshot {}
                | Op::MoveLeader { .. }
                | Op::Defragment {}
                | Op::MemberList { .. }
                | Op::Observe { .. }
                | Op::Health { .. }
        );
    if call.op.is_data() || may_lack_header && reply.revision == 0 {
        return None;
    }
    let first = log.earliest_entry_of(call);
    let (first, last) = log
        .indices(HistoryEventInterval {
            from: first.map_or_else(
                || log.local_interval(call, call.member).from,
                |entry| entry.event,
            ),
            to: call.ended,
        })
        .into_inner();
    let revision = |index: usize| log.states[index].model.kv_revision();
    let (low, high) = (revision(first), revision(last));
    if !(low..=high).contains(&reply.revision) {
        let revision = reply.revision;
        return Some(format!(
            "it has revision {revision}, and its member was at {low} to {high}"
        ));
    }
    let is_applied =
        usize::try_from(reply.applied_index).is_ok_and(|it| (first..=last).contains(&it));
    (*call.op == Op::Status {} && !is_applied).then(|| {
        let index = reply.applied_index;
        format!("it has the applied index {index}, and its member was at {first} to {last}")
    })
}

/// Whether `entry` is a write that neither a client nor the cluster itself had a reason to propose.
fn is_unrequested(indexed: &CallFacts<'_>, entry: &ReplayedEntry<'_>) -> bool {
    let Some(op) = entry.op.filter(|op| may_write(op) && entry.call.is_none()) else {
        return false;
    };
    let is_step_of = |call: &Call<'_>| match call.op {
        Op::Lock { name, .. } | Op::Campaign { name, .. } => {
            let mut accesses = key_accesses(op).into_iter();
            op.is_data() && accesses.all(|access| access.key.starts_with(name.as_str()))
        }
        _ => false,
    };
    // Members expire leases, raise alarms and add the first members. Flags can make them compact too.
    let is_internal = is_membership_change(op)
        || matches!(
            op,
            Op::LeaseRevoke { .. } | Op::AlarmRaise { .. } | Op::Compact { .. }
        );
    let mut earlier = indexed
        .calls
        .values()
        .filter(|call| call.sent < entry.event);
    !is_internal && !earlier.any(is_step_of)
}
