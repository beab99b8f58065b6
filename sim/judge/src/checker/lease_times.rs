//! Checks when leases expire.
//!
//! A lease must not expire before its TTL has passed on the leader's clock since its last renewal. In a stable cluster,
//! it must not outlive its TTL either (P17). A leader change or a restart may reset the timer. A lease must not expire
//! if a renewal was sent in time to a stable cluster (P21).

use super::calm::{Calm, SLACK_US};
use super::evidence::{Call, Entry, Evidence, Moment, describe};
use super::findings::{Accusation, Findings};
use super::lifetimes::{ROUNDING_US, counted};
use super::pass::Pass;
use crate::record::{Op, Outcome, TokenRules};
use std::collections::BTreeMap;

/// TTL in seconds above which a lease's remaining time may be checkpointed in the log, rounded to whole seconds.
const NOTED_SECS: i64 = 300;

const SECOND_US: u64 = 1_000_000;

/// Time before a lease's expiry by which a renewal must be sent to count as in time. etcd's clients renew a 5 s lease
/// earlier than that.
const RENEWAL_LEAD_US: u64 = 3_000_000;

/// Checks the timing of lease expiries in the replayed part of the log.
pub(super) fn check(pass: &Pass<'_>, findings: &mut Findings) {
    let Evidence {
        history, run, log, ..
    } = pass.evidence;
    let mut times = Times {
        calm: Calm::of(history),
        rules: pass.evidence.rules(),
        leases: BTreeMap::new(),
        found: Vec::new(),
    };
    let entries = log.entries().filter(|entry| entry.is_ok());
    for entry in entries.take_while(|entry| entry.applied.index < pass.next) {
        match entry.call {
            Some(call) => times.called(entry, run.call(call)),
            None => times.expired(entry, pass.evidence),
        }
    }
    // Check the remaining leases only after a complete replay. An entry that was not replayed may have removed them.
    if pass.next > log.end {
        let end = Moment {
            event: history.events.len(),
            at_us: history.events.last().map_or(0, |event| event.at_us),
        };
        for lease in std::mem::take(&mut times.leases).into_values() {
            times.judge_age(&lease, end);
        }
    }
    for accusation in times.found {
        findings.accuse(accusation);
    }
}

/// A live lease and its last renewal.
struct Lease<'r, 'h> {
    /// The LeaseGrant call that created the lease.
    granted: &'r Call<'h>,
    /// Lower bound of the TTL, in seconds.
    ttl: i64,
    /// Whether a response confirmed the TTL. A member may grant more than was requested.
    is_known: bool,
    /// Log index of the last renewal or of the grant. `renewed` is the time at which that entry was first applied.
    renewed_index: u64,
    renewed: Moment,
}

impl Lease<'_, '_> {
    /// Returns the shortest and longest time that the lease may live without a renewal, in microseconds.
    fn spans(&self, rules: TokenRules) -> (u64, u64) {
        let own_us = u128::from(self.ttl.unsigned_abs()) * u128::from(SECOND_US);
        let (least, most) = counted(own_us, rules);
        let rounding = if self.ttl > NOTED_SECS {
            SECOND_US
        } else {
            ROUNDING_US
        };
        (least.saturating_sub(rounding), most)
    }
}

/// Tracks live leases through the log and collects violations of their TTLs.
struct Times<'r, 'h> {
    calm: Calm,
    rules: TokenRules,
    leases: BTreeMap<i64, Lease<'r, 'h>>,
    found: Vec<Accusation>,
}

impl<'r, 'h> Times<'r, 'h> {
    /// Applies a client's grant, renewal or revocation of a lease.
    fn called(&mut self, entry: &Entry<'_>, call: &'r Call<'h>) {
        let (renewed_index, renewed) = (entry.applied.index, entry.seen);
        match call.op {
            Op::LeaseGrant { lease, ttl } => {
                let told = match call.returned {
                    Some((_, Outcome::Ok(reply))) => reply.ttl,
                    _ => None,
                };
                let granted = Lease {
                    granted: call,
                    ttl: told.unwrap_or(*ttl),
                    is_known: told.is_some(),
                    renewed_index,
                    renewed,
                };
                self.leases.insert(*lease, granted);
            }
            Op::LeaseKeepAlive { lease } => {
                if let Some(before) = self.leases.remove(lease) {
                    self.judge_age(&before, renewed);
                    let lease_now = Lease {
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

    /// Applies a `lease-expire` entry and checks its timing. The entry has no effect if the lease was renewed after it
    /// was proposed.
    fn expired(&mut self, entry: &Entry<'_>, evidence: &Evidence<'_>) {
        let Some(note) = entry.applied.lease.as_deref() else {
            return;
        };
        let is_due = |lease: &Lease<'_, '_>| lease.renewed_index == note.renewed_index;
        if !self.leases.get(&note.lease).is_some_and(is_due) {
            return;
        }
        let Some(lease) = self.leases.remove(&note.lease) else {
            return;
        };
        self.judge_age(&lease, entry.seen);
        self.check_pending_renewals(note.lease, &lease, entry, evidence);
        let (least_us, _) = lease.spans(self.rules);
        let lived_us = entry.seen.at_us.saturating_sub(lease.renewed.at_us);
        if lived_us < least_us {
            let what = format!(
                "was ended for its age at index {}, {} ms after its last renewal",
                entry.applied.index,
                lived_us / 1000
            );
            self.accuse(&lease, entry.seen, &what);
        }
    }

    /// Reports a lease that expired while a renewal that was sent in time was still pending.
    fn check_pending_renewals(
        &mut self,
        id: i64,
        lease: &Lease<'_, '_>,
        expiry: &Entry<'_>,
        evidence: &Evidence<'_>,
    ) {
        let was_in_time = |call: &&Call<'_>| {
            let due_us = call.invoked.at_us.saturating_add(RENEWAL_LEAD_US);
            let decided = evidence.log.decisive(call.number);
            *call.op == Op::LeaseKeepAlive { lease: id }
                && call.invoked > lease.renewed
                && due_us <= expiry.seen.at_us
                && call.returned.is_none_or(|(end, _)| end.at_us >= due_us)
                && decided.is_none_or(|entry| entry.applied.index > expiry.applied.index)
                && self.calm.lasts(call.invoked.at_us, expiry.seen.at_us)
        };
        let Some(renewal) = evidence.run.calls.values().find(was_in_time) else {
            return;
        };
        self.found.push(Accusation {
            event: expiry.seen.event,
            property: "P21",
            sentence: format!(
                "lease {id} expired at index {}, although {} had been sent {} ms earlier and nothing had disturbed the cluster",
                expiry.applied.index,
                describe::call(renewal),
                expiry.seen.at_us.saturating_sub(renewal.invoked.at_us) / 1000
            ),
            calls: vec![renewal.number, lease.granted.number],
        });
    }

    /// Reports a lease that still existed at `until` although it should have expired.
    fn judge_age(&mut self, lease: &Lease<'_, '_>, until: Moment) {
        let (_, most_us) = lease.spans(self.rules);
        let length_us = most_us.saturating_add(SLACK_US);
        let due_us = self.calm.first_after(lease.renewed.at_us, length_us);
        if lease.is_known && due_us.is_some_and(|due_us| due_us < until.at_us) {
            let what = format!(
                "was still there at {}, although nobody had renewed it since {} and nothing had disturbed the cluster \
                 for {} ms",
                describe::time(until),
                describe::time(lease.renewed),
                length_us / 1000
            );
            self.accuse(lease, until, &what);
        }
    }

    fn accuse(&mut self, lease: &Lease<'_, '_>, shown: Moment, what: &str) {
        let granted = describe::call(lease.granted);
        self.found.push(Accusation {
            event: shown.event,
            property: "P17",
            sentence: format!(
                "the lease of {granted} {what}; it was granted for {} s",
                lease.ttl
            ),
            calls: vec![lease.granted.number],
        });
    }
}
