//! Checks when leases expire.
//!
//! A lease must not expire before its TTL has passed on the leader's clock. The TTL counts from the lease's last
//! renewal. If the history's header sets `leader_restarts_leases`, the TTL also starts again when a leader is elected,
//! but counts at most `lease_restart_max_s`. With `restarts_leases_once`, only the first leader after the renewal counts.
//! In a stable cluster, a lease must not outlive its TTL either (P17). A lease must not expire if a renewal was sent in
//! time to a stable cluster (P21).

use crate::facts::clocks::{ROUNDING_US, drift_bounds};
use crate::facts::gatehouse::leases::LeasePeriod;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{AgreedLogEntry, ClientCall, GatehouseFacts, describe};
use crate::property::Property;
use crate::record::{Op, words};
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;

const SECOND_US: u64 = 1_000_000;

pub(super) fn check(
    pass: &RaftLogReplayState<'_>,
    lease: &LeasePeriod<'_>,
    findings: &mut CheckFindings,
) {
    let evidence = pass.evidence;
    let own_us = u128::from(lease.ttl.unsigned_abs()) * u128::from(SECOND_US);
    let (least_us, most_us) = drift_bounds(own_us, evidence.token_rules());
    let (event, end_us) = match lease.end {
        Some(end) => (end.first_applied.event, end.first_applied.at_us),
        // An entry that was not replayed may have removed the lease.
        None if pass.stop_index <= evidence.log.end => return,
        None => (evidence.timeline.end().event + 1, evidence.deadlines.end_us),
    };
    let (renewed_us, due_us) = (
        lease.start.first_applied.at_us,
        due_us(evidence, lease, most_us),
    );
    if lease.end.is_none_or(|end| end.call.is_none())
        && renewed_us.saturating_add(least_us) <= end_us
    {
        findings
            .coverage
            .count(Rule::LeaseExpiry, due_us < evidence.deadlines.end_us);
    }
    let mut problem = (due_us < end_us).then(|| {
        let [end, renewed, due] = [end_us, renewed_us, due_us].map(words::seconds);
        format!("still existed at {end}, but its last renewal was at {renewed} and it had to expire by {due}")
    });
    if let Some(expiry) = lease.end.filter(|end| end.call.is_none()) {
        check_pending_renewals(evidence, lease, expiry, findings);
        // Only the leader of the entry's term can have proposed the expiry.
        let mut term = expiry.applied.term;
        let header = &evidence.history.header;
        if header.restarts_leases_once {
            let later = (lease.start.applied.index..expiry.applied.index)
                .filter_map(|index| Some(evidence.log.entry(index)?.applied.term))
                .find(|term| *term > lease.start.applied.term);
            term = later.unwrap_or(term);
        }
        let election = evidence.elections.get(&term);
        let restart = election
            .filter(|_| header.leader_restarts_leases)
            .map(|(_, elected)| {
                let max_s = header.lease_restart_max_s.unwrap_or(u64::MAX);
                let own_us = own_us.min(u128::from(max_s) * u128::from(SECOND_US));
                let least_us = drift_bounds(own_us, evidence.token_rules()).0;
                (elected.at_us, least_us, "the election of the leader")
            });
        let renewal = (renewed_us, least_us, "its last renewal");
        // The start that gives the later end decides.
        let (since_us, least_us, start) = restart
            .filter(|it| it.0.saturating_add(it.1) > renewed_us.saturating_add(least_us))
            .unwrap_or(renewal);
        let (index, lived_us) = (expiry.applied.index, end_us.saturating_sub(since_us));
        if lived_us < least_us.saturating_sub(ROUNDING_US) {
            problem = Some(format!(
                "expired at index {index}, only {} ms after {start}",
                lived_us / 1000
            ));
        }
    }
    if let Some(problem) = problem {
        let sentence = format!(
            "the lease of {} {problem}; its TTL is {} s",
            describe::call(lease.grant),
            lease.ttl
        );
        findings.violation(event, Property::P17, &sentence, vec![lease.grant.number]);
    }
}

/// Returns the time by which `lease` must have expired. Only an election starts its TTL again, or in a history without
/// limits any disturbance.
fn due_us(evidence: &GatehouseFacts<'_>, lease: &LeasePeriod<'_>, ttl_us: u64) -> u64 {
    let (commit, mut due_us) = (&evidence.deadlines.commit, u64::MAX);
    match evidence.history.header.limits {
        None if lease.is_ttl_known => {
            let end_of = |start_us: u64| commit.due(start_us.saturating_add(ttl_us));
            return commit
                .unstable
                .first_gap(lease.start.first_applied.at_us, end_of);
        }
        None => return due_us,
        Some(_) => {}
    }
    for (leader, elected) in evidence
        .elections
        .range(lease.start.applied.term..)
        .map(|it| it.1)
    {
        if due_us < elected.at_us {
            break;
        }
        // A new leader counts from its first commit.
        let applied = &evidence.applied_indices;
        let index = lease
            .start
            .applied
            .index
            .max(applied.max_before(elected.event).saturating_add(1));
        let known = applied.first_reaching(*leader, index, elected.event);
        due_us = known.map_or(u64::MAX, |it| {
            commit.due(commit.resumed(it.at_us).saturating_add(ttl_us))
        });
    }
    due_us
}

/// Reports a violation if the lease expired even though a client had sent a renewal early enough and was still waiting
/// for the response.
fn check_pending_renewals(
    evidence: &GatehouseFacts<'_>,
    lease: &LeasePeriod<'_>,
    expiry: &AgreedLogEntry<'_>,
    findings: &mut CheckFindings,
) {
    let (id, index, expired) = (lease.id, expiry.applied.index, expiry.first_applied);
    let was_in_time = |call: &&ClientCall<'_>| {
        *call.op == Op::LeaseKeepAlive { lease: id }
            && call.invoked() > lease.start.first_applied
            && evidence.deadlines.renewal_due(call.member, call.sent_us)
                <= expired.at_us.min(call.ended_us)
            && evidence
                .log
                .deciding_entry(call.number)
                .is_none_or(|entry| entry.applied.index > index)
            && evidence
                .deadlines
                .response_to(call)
                .is_calm(call.sent_us, expired.at_us)
    };
    if let Some(renewal) = evidence.run.calls.values().find(was_in_time) {
        let sentence = format!(
            "lease {id} expired at index {index}, although the renewal {} had been sent {} ms before the expiry and \
             the cluster was stable",
            describe::call(renewal),
            expired.at_us.saturating_sub(renewal.sent_us) / 1000
        );
        let calls = vec![renewal.number, lease.grant.number];
        findings.violation(expired.event, Property::P21, &sentence, calls);
    }
}
