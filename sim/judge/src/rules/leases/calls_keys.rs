//! Checks the keys of leases.

use crate::facts::calls::call_facts::CallFacts;
use crate::facts::calls::writes::{DefiniteOrIndeterminateWrite, KeyOrLeaseMutation};
use crate::facts::requirements;
use crate::record::calls::Call;
use crate::record::{Op, Reply, ReturnedKeyValue, words};
use crate::report::causes;
use crate::report::findings::CheckFindings;
use crate::text::Text;

/// Looks for a call that makes the history impossible to check from the clients' responses alone. Returns the call and
/// the reason.
///
/// Only calls that use leases are examined. An example is a LeaseGrant whose lease may have expired during the history,
/// because clients cannot see when a lease expires.
pub(crate) fn find_uncheckable<'h>(indexed: &CallFacts<'h>) -> Option<(Call<'h>, &'static str)> {
    let end_us = indexed.timeline.end().at_us;
    for call in indexed.calls.values().filter(|call| !call.is_refused()) {
        if let Op::LeaseGrant { ttl, .. } = call.op
            && u64::try_from(*ttl).unwrap_or(0) <= (end_us - call.sent_us) / 1_000_000
        {
            return Some((
                *call,
                "grants a lease that may have expired, which clients cannot see",
            ));
        }
    }
    // The linearization search does not model leases. It treats a revocation as deleting each key whose value was
    // written with the lease, so a key's value must identify its lease.
    let mut puts = indexed.writes.leased_puts();
    let (put, ..) = puts.find(|(_, key, value, lease)| {
        let mut same_value = indexed.writes.sources(key, Some(value)).into_iter();
        same_value.any(|other| !has_lease(other, *lease))
    })?;
    Some((
        put.call,
        "writes a value that another call writes with a different lease",
    ))
}

/// Checks every response that shows the keys of a lease.
pub(crate) fn check(indexed: &CallFacts<'_>, findings: &mut CheckFindings) {
    for call in indexed.calls.values() {
        let Some(reply) = call.reply() else { continue };
        match call.op {
            Op::LeaseTimeToLive { lease, .. } => {
                let leased = indexed.possibly_leased(call);
                let is_foreign = |key: &&Text| {
                    !(leased.iter()).any(|leased| leased.lease == *lease && leased.key == **key)
                };
                if let Some(key) = reply.names.iter().find(is_foreign) {
                    let key = key.escape_debug();
                    let objection =
                        format!("it listed the key {key}, which no call attached to the lease");
                    findings.add_call(causes::LEASE_WRONG_KEYS, call, &objection, &[]);
                }
            }
            Op::Get {
                revision: 0,
                serializable: false,
                ..
            } => {
                for pair in &reply.kvs {
                    check_not_revoked(indexed, call, pair, findings);
                }
            }
            _ => {}
        }
    }
}

fn has_lease(write: &DefiniteOrIndeterminateWrite<'_>, wanted: i64) -> bool {
    matches!(write.effect, KeyOrLeaseMutation::Put { lease, .. } if lease == wanted)
}

/// Checks that no response to LeaseTimeToLive lists a key that the caller could not read.
pub(crate) fn check_disclosure(indexed: &CallFacts<'_>, findings: &mut CheckFindings) {
    for call in indexed.calls.values() {
        if let (Op::LeaseTimeToLive { lease, .. }, Some(reply)) = (call.op, call.reply()) {
            check_listed_keys(indexed, call, *lease, reply, findings);
        }
    }
}

fn check_listed_keys(
    indexed: &CallFacts<'_>,
    call: &Call<'_>,
    lease: i64,
    reply: &Reply,
    findings: &mut CheckFindings,
) {
    let leased = indexed.possibly_leased(call);
    let interval = indexed.lagging_interval(call);
    // If the whole call should have been denied, `calls_decisions` reports that, and single keys are not reported.
    let needed = requirements::of(call.op, &indexed.certainly_leased(call, interval));
    let is_allowed = indexed.token(call).is_some_and(|token| {
        let mut states = indexed.states.during(interval);
        states.any(|state| {
            token.may_be_valid(state) && needed.iter().all(|need| need.is_met(token.user, state))
        })
    });
    if !is_allowed || !indexed.states.cover(interval) {
        return;
    }
    for key in &reply.names {
        let mut attached = leased.iter();
        if let Some(leased) = attached.rfind(|leased| leased.lease == lease && leased.key == *key)
            && !indexed.may_read(call, key, interval)
        {
            let key = key.escape_debug();
            let objection = format!("it listed the key {key}, which the caller may not read");
            let related = leased.attached_by.as_slice();
            findings.add_call(causes::LEASE_UNREADABLE_KEY, call, &objection, related);
        }
    }
}

/// Checks that the linearizable read `call` did not return a key whose lease had already been revoked. `pair` is one of
/// the key-value pairs that the read returned.
fn check_not_revoked(
    indexed: &CallFacts<'_>,
    call: &Call<'_>,
    pair: &ReturnedKeyValue,
    findings: &mut CheckFindings,
) {
    let [put] = indexed.writes.sources(&pair.key, Some(&pair.value))[..] else {
        return;
    };
    let revocation = indexed.writes.iter().find(|write| {
        matches!(write.effect, KeyOrLeaseMutation::Revoke { lease } if has_lease(put, lease))
            && put.interval().to < write.call.sent
            && write.interval().to < call.sent
    });
    if let Some(revocation) = revocation {
        let objection = format!(
            "it returned {}, whose lease had been revoked",
            words::pair(pair)
        );
        let related = [put.call.number, revocation.call.number];
        findings.add_call(causes::LEASE_WRONG_KEYS, call, &objection, &related);
    }
}
