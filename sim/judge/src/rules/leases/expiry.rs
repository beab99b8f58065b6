//! Checks when leases expire.
//!
//! A lease must not expire before its TTL has passed on the leader's clock. The TTL counts from the lease's last
//! renewal. If the history's header sets `leader_restarts_leases`, the TTL also starts again when a leader is elected.
//! In a stable cluster, a lease must not outlive its TTL either (P17). A lease must not expire if a renewal was sent in
//! time to a stable cluster (P21).

use crate::facts::clocks::{ROUNDING_US, drift_bounds};
use crate::facts::disturbances::{ClusterInstabilityPeriods, SLACK_US};
use crate::facts::evidence::pass::RaftLogReplayState;
use crate::facts::evidence::{
    AgreedLogEntry, ClientCall, HistoryEventNumberAndTime, IndexedHistory, describe,
};
use crate::property::Property;
use crate::record::{History, HistoryEventKind, Op, SimpleTokenSettings};
use crate::report::findings::{CheckFindings, PropertyViolation};
use std::collections::BTreeMap;

const SECOND_US: u64 = 1_000_000;

/// A renewal must keep its lease alive if the client sends it at least this long before the lease would expire. The
/// value is in microseconds. For comparison, etcd's clients renew a lease with a TTL of 5 s more than 3 s before it
/// would expire.
const RENEWAL_LEAD_US: u64 = 3_000_000;

/// Checks the timing of lease expiries in the replayed part of the log.
pub(crate) fn check(pass: &RaftLogReplayState<'_>, findings: &mut CheckFindings) {
    let IndexedHistory {
        history, run, log, ..
    } = pass.evidence;
    let mut tracker = LeaseTracker {
        disturbances: &pass.evidence.disturbances,
        rules: pass.evidence.token_rules(),
        restarts_us: lease_restarts(history),
        leases: BTreeMap::new(),
        violations: Vec::new(),
    };
    let entries = log.entries().filter(|entry| entry.is_ok());
    for entry in entries.take_while(|entry| entry.applied.index < pass.stop_index) {
        match entry.call {
            Some(call) => tracker.apply_call(entry, run.call(call)),
            None => tracker.apply_expiry(entry, pass.evidence),
        }
    }
    // Check the remaining leases only after a complete replay. An entry that was not replayed may have removed them.
    if pass.stop_index > log.end {
        let end = HistoryEventNumberAndTime {
            event: history.events.len(),
            at_us: history.events.last().map_or(0, |event| event.at_us),
        };
        for lease in std::mem::take(&mut tracker.leases).into_values() {
            tracker.check_not_overdue(&lease, end);
        }
    }
    for violation in tracker.violations {
        findings.record(violation);
    }
}

/// Returns the time at which each raft term's leader was elected, in microseconds, keyed by term. At that time, the
/// leader must reset the remaining time of every lease to its full TTL. The map is empty if the history's header does
/// not require this reset.
fn lease_restarts(history: &History) -> BTreeMap<u64, u64> {
    if !history.header.leader_restarts_leases {
        return BTreeMap::new();
    }
    let elections = history.events.iter().filter_map(|event| match event.what {
        HistoryEventKind::Role { term, leader, .. } if leader => Some((term, event.at_us)),
        _ => None,
    });
    elections.collect()
}

/// A live lease and its last renewal.
struct TrackedLease<'r, 'h> {
    /// The LeaseGrant call that created the lease.
    granted: &'r ClientCall<'h>,
    /// TTL of the lease, in seconds. If the LeaseGrant response stated a TTL, this is that value. Otherwise it is the
    /// requested TTL, and the real TTL may be longer.
    ttl: i64,
    /// Whether the client received a LeaseGrant response that stated the lease's TTL. Without this response the real
    /// TTL is unknown, because a member may grant a longer TTL than the client requested.
    is_ttl_confirmed: bool,
    /// Log index of the lease's last renewal. If the lease was never renewed, this is the log index of its grant.
    renewed_index: u64,
    renewed: HistoryEventNumberAndTime,
}

impl TrackedLease<'_, '_> {
    /// Returns the shortest and longest time that the lease may live without a renewal, in microseconds.
    fn lifetime_bounds(&self, rules: SimpleTokenSettings) -> (u64, u64) {
        let own_us = u128::from(self.ttl.unsigned_abs()) * u128::from(SECOND_US);
        let (least, most) = drift_bounds(own_us, rules);
        (least.saturating_sub(ROUNDING_US), most)
    }
}

/// Tracks the live leases while the checker goes through the raft log. It records a violation for each lease that
/// expires too early or too late.
struct LeaseTracker<'r, 'h> {
    disturbances: &'r ClusterInstabilityPeriods,
    rules: SimpleTokenSettings,
    /// Time at which each raft term's leader was elected, in microseconds, keyed by term. At that time, the leader must
    /// reset the remaining time of every lease to its full TTL. The map is empty if the history does not require this
    /// reset.
    restarts_us: BTreeMap<u64, u64>,
    leases: BTreeMap<i64, TrackedLease<'r, 'h>>,
    violations: Vec<PropertyViolation>,
}

impl<'r, 'h> LeaseTracker<'r, 'h> {
    /// Updates the tracked leases for an accepted LeaseGrant, LeaseKeepAlive or LeaseRevoke call. Other calls are
    /// ignored.
    fn apply_call(&mut self, entry: &AgreedLogEntry<'_>, call: &'r ClientCall<'h>) {
        let (renewed_index, renewed) = (entry.applied.index, entry.first_applied);
        match call.op {
            Op::LeaseGrant { lease, ttl } => {
                let granted_ttl = call.reply().and_then(|reply| reply.ttl);
                let granted = TrackedLease {
                    granted: call,
                    ttl: granted_ttl.unwrap_or(*ttl),
                    is_ttl_confirmed: granted_ttl.is_some(),
                    renewed_index,
                    renewed,
                };
                self.leases.insert(*lease, granted);
            }
            Op::LeaseKeepAlive { lease } => {
                if let Some(before) = self.leases.remove(lease) {
                    self.check_not_overdue(&before, renewed);
                    let lease_now = TrackedLease {
                        renewed_index,
                        renewed,
                        ..before
                    };
                    self.leases.insert(*lease, lease_now);
                }
            }
            Op::LeaseRevoke { lease } => {
                self.leases.remove(lease);
            }
            _ => {}
        }
    }

    /// Applies a `lease-expire` log entry to the tracked leases, and checks that the lease expired neither too early
    /// nor too late. The entry has no effect if the lease was renewed after the entry was proposed.
    fn apply_expiry(&mut self, entry: &AgreedLogEntry<'_>, evidence: &IndexedHistory<'_>) {
        let Some(note) = entry.applied.lease.as_deref() else {
            return;
        };
        let is_due = |lease: &TrackedLease<'_, '_>| lease.renewed_index == note.renewed_index;
        if !self.leases.get(&note.lease).is_some_and(is_due) {
            return;
        }
        let Some(lease) = self.leases.remove(&note.lease) else {
            return;
        };
        self.check_not_overdue(&lease, entry.first_applied);
        self.check_pending_renewals(note.lease, &lease, entry, evidence);
        let (least_us, _) = lease.lifetime_bounds(self.rules);
        // Only the leader of the entry's term can have proposed the expiry.
        let (since_us, event) = match self.restarts_us.get(&entry.applied.term) {
            Some(at_us) if *at_us > lease.renewed.at_us => (*at_us, "the election of the leader"),
            _ => (lease.renewed.at_us, "its last renewal"),
        };
        let lived_us = entry.first_applied.at_us.saturating_sub(since_us);
        if lived_us < least_us {
            let problem = format!(
                "expired at index {}, only {} ms after {event}",
                entry.applied.index,
                lived_us / 1000
            );
            self.report(&lease, entry.first_applied, &problem);
        }
    }

    /// Reports a violation if the lease expired even though a client had sent a renewal early enough and was still
    /// waiting for the response.
    fn check_pending_renewals(
        &mut self,
        id: i64,
        lease: &TrackedLease<'_, '_>,
        expiry: &AgreedLogEntry<'_>,
        evidence: &IndexedHistory<'_>,
    ) {
        let was_in_time = |call: &&ClientCall<'_>| {
            let due_us = call.sent_us.saturating_add(RENEWAL_LEAD_US);
            let decided = evidence.log.deciding_entry(call.number);
            *call.op == Op::LeaseKeepAlive { lease: id }
                && call.invoked() > lease.renewed
                && due_us <= expiry.first_applied.at_us
                && call.returned().is_none_or(|(end, _)| end.at_us >= due_us)
                && decided.is_none_or(|entry| entry.applied.index > expiry.applied.index)
                && self.disturbances.is_stable_at(
                    call.member,
                    call.sent_us,
                    expiry.first_applied.at_us,
                )
        };
        let Some(renewal) = evidence.run.calls.values().find(was_in_time) else {
            return;
        };
        self.violations.push(PropertyViolation {
            event: expiry.first_applied.event,
            property: Property::P21,
            sentence: format!(
                "lease {id} expired at index {}, although the renewal {} had been sent {} ms before the expiry and \
                 the cluster was stable",
                expiry.applied.index,
                describe::call(renewal),
                expiry
                    .first_applied
                    .at_us
                    .saturating_sub(renewal.sent_us)
                    / 1000
            ),
            subjects: vec![renewal.number, lease.granted.number].into(),
        });
    }

    /// Reports a violation if `lease` should have expired before the history event `until`. The caller guarantees that
    /// the lease still existed at this event.
    fn check_not_overdue(
        &mut self,
        lease: &TrackedLease<'_, '_>,
        until: HistoryEventNumberAndTime,
    ) {
        let (_, most_us) = lease.lifetime_bounds(self.rules);
        let length_us = most_us.saturating_add(SLACK_US);
        let due_us = self
            .disturbances
            .first_stable_for(lease.renewed.at_us, length_us);
        // `docs/running.md`: "a lease that becomes due during the deletion expires no earlier than one election timeout
        // after it".
        let due_us = due_us.and_then(|due_us| self.disturbances.extend_for_deletions(due_us));
        if lease.is_ttl_confirmed && due_us.is_some_and(|due_us| due_us < until.at_us) {
            let problem = format!(
                "still existed at {}, but its last renewal was at {} and the cluster had been stable for {} ms",
                describe::time(until),
                describe::time(lease.renewed),
                length_us / 1000
            );
            self.report(lease, until, &problem);
        }
    }

    fn report(
        &mut self,
        lease: &TrackedLease<'_, '_>,
        detected_at: HistoryEventNumberAndTime,
        problem: &str,
    ) {
        let granted = describe::call(lease.granted);
        self.violations.push(PropertyViolation {
            event: detected_at.event,
            property: Property::P17,
            sentence: format!(
                "the lease of {granted} {problem}; its TTL is {} s",
                lease.ttl
            ),
            subjects: vec![lease.granted.number].into(),
        });
    }
}
