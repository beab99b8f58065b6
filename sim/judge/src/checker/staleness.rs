//! Measures for how long serializable reads still succeeded after their permission or token had been revoked.
//!
//! Any lagging member can allow such reads, so they are measured and are not a violation. Once the faults are healed,
//! however, every member must catch up within a time limit.

use super::evidence::{IndexedHistory, describe, log_position};
use super::findings::{CheckFindings, PropertyViolation};
use super::view_reads::ReadAfterRevocation;
use crate::record::{Event, What};

/// Maximum time for which a member may keep serving a state from before a revocation, in microseconds. It counts from
/// when the faults were healed or when the revocation was acknowledged, whichever is later.
///
/// Recovery was measured to take at most 3 s, mostly to detect dead connections (see `sim/src/run/liveness.rs`). An
/// election and a few heartbeats add to that.
const AFTER_HEALING_MAX_US: u64 = 10_000_000;

/// Measurements of how long revoked access remained usable through serializable reads on lagging members.
///
/// A revocation is any change that removes a permission or invalidates a token, including a password change, a deletion
/// and a token expiry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Staleness {
    /// Longest time from the acknowledgement of a revocation to the sending of a read that still succeeded with the
    /// revoked access, in milliseconds.
    pub max_ms: u64,
    /// Largest lag in log entries. For each read that succeeded with revoked access, the lag is the number of entries
    /// that the most advanced member had applied after the revocation when the read was sent.
    pub max_entries: u64,
    /// Number of reads that succeeded although their access had already been revoked.
    pub calls: u64,
}

/// Measures how long revoked access remained usable. Reports a violation for a read that still used it too long after
/// the faults were healed.
pub(super) fn measure(
    evidence: &IndexedHistory<'_>,
    stale: &[ReadAfterRevocation],
    findings: &mut CheckFindings,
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
fn acknowledged_indices(evidence: &IndexedHistory<'_>) -> Vec<(u64, u64)> {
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
