//! Checks the calls that wait in, or observe, the queue of a lock or an election. A member executes them as several
//! key-value requests, so they have no single log entry.

use crate::facts::calls::call_facts::CallFacts;
use crate::facts::etcd::{ClusterState, ReplayedLog};
use crate::model::Refusal;
use crate::model::inconclusive_errors::SESSION_EXPIRED;
use crate::record::calls::Call;
use crate::record::{Op, Outcome, Reply, place_key, words};
use crate::report::causes;
use crate::report::findings::CheckFindings;

pub(crate) fn check(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, findings: &mut CheckFindings) {
    for call in indexed.calls.values() {
        let states = log.states_during(call.interval());
        let objection = match (call.op, call.reply()) {
            (Op::Lock { name, lease } | Op::Campaign { name, lease, .. }, Some(reply)) => {
                check_turn(states, (name, *lease), call.op, reply)
            }
            (Op::Lock { name, lease } | Op::Campaign { name, lease, .. }, None) => {
                if let Some(objection) = check_error(states, (name, *lease), call) {
                    findings.add_call(causes::WRONG_ERROR.of_call(call), call, objection, &[]);
                }
                None
            }
            (Op::Observe { name, .. }, Some(reply)) => check_leaders(states, name, reply),
            _ => None,
        };
        if let Some(objection) = objection {
            findings.add_call(causes::QUEUE_WRONG_HOLDER, call, &objection, &[]);
        }
    }
}

/// Checks that the caller had a key in the queue, and that all older keys were gone when the call returned.
///
/// The key itself may be gone by then: `campaign-without-lease` in `docs/differences.md`. Lock must report that.
fn check_turn(
    states: &[ClusterState],
    (name, lease): (&str, i64),
    op: &Op,
    reply: &Reply,
) -> Option<String> {
    let key = place_key(name, lease);
    if matches!(op, Op::Campaign { .. })
        && reply.kvs.first().is_none_or(|leader| leader.key != *key)
    {
        return Some("its response does not name its own key as the leader".to_owned());
    }
    let created = |state: &ClusterState| Some(state.model.keys().pair(&key)?.create_revision);
    let elected = reply.kvs.first().map(|leader| leader.create_revision);
    let had_turn = (0..states.len()).any(|joined| {
        let Some(own) = created(&states[joined]).filter(|own| elected.is_none_or(|it| it == *own))
        else {
            return false;
        };
        let is_first = |state: &ClusterState| {
            let holder = state.model.keys().holder(name);
            holder.is_none_or(|holder| holder.create_revision >= own)
        };
        let mut later = states[joined..].iter().skip_while(|state| !is_first(state));
        later.any(|state| matches!(op, Op::Campaign { .. }) || created(state).is_some())
    });
    let holder = states.last()?.model.keys().holder(name);
    let holder = holder.map_or_else(|| "empty".to_owned(), words::pair);
    (!had_turn)
        .then(|| format!("its key was never the first in the queue, whose head was {holder}"))
}

fn check_error(
    states: &[ClusterState],
    (name, lease): (&str, i64),
    call: &Call<'_>,
) -> Option<&'static str> {
    let always = |holds: &dyn Fn(&ClusterState) -> bool| states.iter().all(holds);
    let key = place_key(name, lease);
    match call.outcome? {
        _ if call.error() == Some(Refusal::LeaseNotFound) => {
            always(&|state| state.check(&Op::LeaseRevoke { lease }).is_ok())
                .then_some("the lease existed during the whole call")
        }
        Outcome::Unknown { message, .. } if message == SESSION_EXPIRED => {
            let has_key = |state: &&ClusterState| state.model.keys().pair(&key).is_some();
            let mut later = states.iter().skip_while(|state| !has_key(state));
            later
                .all(|state| has_key(&state))
                .then_some("its key was not deleted")
        }
        _ => None,
    }
}

/// Checks that the election had the reported leaders, in that order.
fn check_leaders(mut states: &[ClusterState], name: &str, reply: &Reply) -> Option<String> {
    for leader in &reply.kvs {
        // The keys that one transaction has created are equally old.
        let leads = |state: &ClusterState| {
            let keys = state.model.keys();
            let oldest = keys.holder(name).map(|it| it.create_revision);
            leader.key.starts_with(&format!("{name}/"))
                && keys.pair(&leader.key) == Some(leader)
                && oldest == Some(leader.create_revision)
        };
        let Some(position) = states.iter().position(leads) else {
            return Some(format!(
                "it reported {}, which did not lead then",
                words::pair(leader)
            ));
        };
        states = &states[position..];
    }
    None
}
