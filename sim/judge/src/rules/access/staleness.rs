//! Measures for how long serializable reads still succeeded after their permission or token had been revoked.
//!
//! Any lagging member can allow such reads, so they are measured and are not a violation. Once the faults are healed,
//! however, every member must catch up within a time limit.

use crate::facts::gatehouse::{GatehouseFacts, describe, log_position};
use crate::property::Property;
use crate::report::diagnosis::RevokedAccessStats;
use crate::report::findings::{CheckFindings, PropertyViolation};

/// Maximum time for which a lagging member may keep serving reads with access that has been revoked, in microseconds.
/// The time starts when all faults are healed, or when the revocation is acknowledged if that is later.
///
/// In measurements, recovery from faults took at most 3 s, mostly to detect dead connections (see
/// `sim/src/run/probes/liveness.rs`). The limit also leaves time for a leader election and a few heartbeats.
const AFTER_HEALING_MAX_US: u64 = 10_000_000;

/// A serializable read that succeeded although the caller's access had already been revoked when the read was sent. The
/// revocation either removed a permission or invalidated the caller's token.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadAfterRevocation {
    pub(crate) call: u64,
    /// Log index of the change that revoked the caller's access.
    pub(crate) revoked_at: u64,
}

/// Measures for how long clients could still read after their access had been revoked. `stale` lists these reads.
///
/// Such a read is normally allowed, because a member may lag. The function reports a violation only if the read was
/// sent too long after the simulator had healed all faults.
pub(crate) fn measure(
    evidence: &GatehouseFacts<'_>,
    stale: &[ReadAfterRevocation],
    findings: &mut CheckFindings,
) -> RevokedAccessStats {
    let mut staleness = RevokedAccessStats::default();
    if stale.is_empty() {
        return staleness;
    }
    let answered = acknowledged_indices(evidence);
    for ReadAfterRevocation {
        call,
        revoked_at: since,
    } in stale
    {
        let call = evidence.run.call(*call);
        let Some(revoked_us) = first_acknowledged_at(&answered, *since) else {
            continue;
        };
        let sent_us = call.sent_us;
        let entries = evidence.applied_indices.max_before(call.sent);
        staleness.calls += 1;
        staleness.max_ms = staleness
            .max_ms
            .max(sent_us.saturating_sub(revoked_us) / 1000);
        staleness.max_entries = staleness.max_entries.max(entries.saturating_sub(*since));
        let Some(healed_us) = evidence.timeline.healed_us.filter(|it| *it <= sent_us) else {
            continue;
        };
        let lasted_us = sent_us.saturating_sub(healed_us.max(revoked_us));
        if let (true, Some((end, _))) = (lasted_us > AFTER_HEALING_MAX_US, call.known_outcome()) {
            let sentence = format!(
                "{} was allowed by a stale state from before the revocation at index {since}, although there had \
                 been no faults for {} ms; members must catch up within {} ms",
                describe::call(call),
                lasted_us / 1000,
                AFTER_HEALING_MAX_US / 1000
            );
            let violation =
                PropertyViolation::new(end.event, Property::P17, sentence, vec![call.number]);
            findings.record(violation);
        }
    }
    staleness
}

/// Returns a `(time in microseconds, log index)` pair for each response that acknowledged a higher log index than all
/// earlier responses did.
fn acknowledged_indices(evidence: &GatehouseFacts<'_>) -> Vec<(u64, u64)> {
    let mut answered: Vec<(u64, u64)> = Vec::new();
    let mut calls = Vec::from_iter(evidence.run.calls.values());
    calls.sort_by_key(|call| call.ended);
    for call in calls {
        let position = call
            .known_outcome()
            .and_then(|_| log_position(call, &evidence.log));
        let index = position.map_or(0, |position| position.index);
        if answered.last().map_or(0, |(_, last)| *last) < index {
            answered.push((call.ended_us, index));
        }
    }
    answered
}

fn first_acknowledged_at(answered: &[(u64, u64)], index: u64) -> Option<u64> {
    let before = answered.partition_point(|(_, reached)| *reached < index);
    answered.get(before).map(|(at_us, _)| *at_us)
}
