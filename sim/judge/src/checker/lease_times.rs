//! The time of leases: none ends before the time for which it was granted, counted from its last renewal by the clock of
//! whoever leads, and none goes on after that, as far as nothing disturbed the cluster (P17). A change of leader and a restart
//! may count it anew. A lease whose renewal was sent in time to an undisturbed cluster does not expire (P21).

use super::calm::{Calm, SLACK_US};
use super::evidence::{Call, Entry, Evidence, Moment, describe};
use super::findings::{Accusation, Findings};
use super::lifetimes::{ROUNDING_US, counted};
use super::pass::Pass;
use crate::record::{Op, Outcome, TokenRules};
use std::collections::BTreeMap;

/// What is left of a lease that is longer than this may have been noted in the log, in whole seconds.
const NOTED_SECS: i64 = 300;

const SECOND_US: u64 = 1_000_000;

/// A renewal that is sent this long before its lease expires is in time. etcd's clients renew a lease of 5 s earlier than that.
const RENEWAL_LEAD_US: u64 = 3_000_000;

/// Holds the leases' ends against time, as far as the pass has come.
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
    // What the pass has not reached may have ended the others.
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

/// A lease since its last renewal.
struct Lease<'r, 'h> {
    /// The call that asked for it.
    granted: &'r Call<'h>,
    /// For how long at least, seconds.
    ttl: i64,
    /// Whether a client was told for how long: a member may grant more than was asked for.
    is_known: bool,
    /// The last renewal, or the grant: its index, and when it was first applied.
    renewed_index: u64,
    renewed: Moment,
}

impl Lease<'_, '_> {
    /// The least and the most that it may live without a renewal, microseconds.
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

/// The leases that are there, as far as the pass has come.
struct Times<'r, 'h> {
    calm: Calm,
    rules: TokenRules,
    leases: BTreeMap<i64, Lease<'r, 'h>>,
    found: Vec<Accusation>,
}

impl<'r, 'h> Times<'r, 'h> {
    /// What a client's entry does to a lease.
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

    /// What an entry of the cluster's own does: it ends a lease, unless that was renewed after what the entry has seen.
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

    /// Objects to the expiry of a lease while a renewal that was sent in time had not been decided.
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

    /// Objects to a lease that was still there at `until` and should not have been.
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
