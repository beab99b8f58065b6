//! Measures how long serializable reads were still allowed after a revocation had been acknowledged.
//!
//! Any lagging member can cause this, so it is a metric and not a violation. Once the faults are healed, however, every
//! member must catch up in time.

use super::evidence::{RunEvidence, describe, log_position};
use super::findings::{Findings, PropertyViolation};
use super::view_reads::ReadAfterRevocation;
use crate::record::{Event, What};

/// Maximum time for which a member may serve a state from before a revocation, counted from the healing of the faults
/// or from the revocation's response, whichever is later.
///
/// Recovery was measured to take at most 3 s, mostly to detect dead connections (`sim/src/run/liveness.rs`). An
/// election and a few heartbeats add to that.
const AFTER_HEALING_MAX_US: u64 = 10_000_000;

/// Delay with which revocations reached all members, as observed through serializable reads.
///
/// A revocation is any change that removes a permission or invalidates a token, including a password change, a deletion
/// and an expiry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Staleness {
    /// Longest time between a revocation's response and a later call that was still allowed, in milliseconds.
    pub max_ms: u64,
    /// Largest number of entries that any member had applied beyond a revocation when a call that was still allowed was
    /// sent.
    pub max_entries: u64,
    /// Number of calls that were still allowed after a revocation.
    pub calls: u64,
}

/// Measures the staleness of revocations, and reports stale reads that occur too long after the faults were healed.
pub(super) fn measure(
    evidence: &RunEvidence<'_>,
    stale: &[ReadAfterRevocation],
    findings: &mut Findings,
) -> Staleness {
    let mut staleness = Staleness::default();
    if stale.is_empty() {
        return staleness;
    }
    let answered = acknowledged_indices(evidence);
    let mut events = evidence.history.events.iter();
    let healed = events.find(|e| e.what == What::Healed);
    for ReadAfterRevocation {
        call,
        revoked_at: since,
    } in stale
    {
        let call = evidence.run.call(*call);
        let Some(revoked_us) = first_acknowledged_at(&answered, *since) else {
            continue;
        };
        let sent_us = call.invoked.at_us;
        let entries = evidence.applied_indices.max_before(call.invoked.event);
        staleness.calls += 1;
        staleness.max_ms = staleness
            .max_ms
            .max(sent_us.saturating_sub(revoked_us) / 1000);
        staleness.max_entries = staleness.max_entries.max(entries.saturating_sub(*since));
        let Some(healed) = healed.filter(|healed| healed.at_us <= sent_us) else {
            continue;
        };
        let lasted_us = sent_us.saturating_sub(healed.at_us.max(revoked_us));
        if let (true, Some((end, _))) = (lasted_us > AFTER_HEALING_MAX_US, call.known_outcome()) {
            let sentence = format!(
                "{} was allowed from a state before the revocation at index {since}, after {} ms without faults; \
                 members must catch up within {} ms",
                describe::call(call),
                lasted_us / 1000,
                AFTER_HEALING_MAX_US / 1000
            );
            let violation = PropertyViolation {
                event: end.event,
                property: "P17",
                sentence,
                calls: vec![call.number],
            };
            findings.record(violation);
        }
    }
    staleness
}

/// Returns `(time, index)` for each response that raised the highest acknowledged log index.
fn acknowledged_indices(evidence: &RunEvidence<'_>) -> Vec<(u64, u64)> {
    let mut answered: Vec<(u64, u64)> = Vec::new();
    for Event { at_us, what } in &evidence.history.events {
        let What::Return { call, .. } = what else {
            continue;
        };
        let call = evidence.run.call(*call);
        let position = call
            .known_outcome()
            .and_then(|_| log_position(call, &evidence.log));
        let index = position.map_or(0, |position| position.index);
        if answered.last().map_or(0, |(_, last)| *last) < index {
            answered.push((*at_us, index));
        }
    }
    answered
}

fn first_acknowledged_at(answered: &[(u64, u64)], index: u64) -> Option<u64> {
    let before = answered.partition_point(|(_, reached)| *reached < index);
    answered.get(before).map(|(at_us, _)| *at_us)
}
