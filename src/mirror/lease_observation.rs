//! Conclusions from the remaining TTL that a member reports for a lease.

use crate::pb::etcdserverpb as pb;
use std::time::Duration;
use tokio::time::Instant;

/// Longest TTL that the mirror calculates with, in seconds. It keeps the addition to an `Instant` from overflowing.
const TTL_MAX: u64 = 1 << 34;

/// Converts a TTL in a response to a duration.
pub(super) fn seconds(ttl: i64) -> Duration {
    Duration::from_secs(u64::try_from(ttl).unwrap_or(0).min(TTL_MAX))
}

/// One response to LeaseTimeToLive for an existing lease.
#[derive(Clone, Copy)]
pub(super) struct LeaseObservation {
    pub(super) sent: Instant,
    received: Instant,
    /// Remaining TTL, rounded down to seconds.
    pub(super) remaining: Duration,
    /// TTL with which the lease was granted, in seconds.
    pub(super) granted: i64,
    pub(super) term: u64,
}

impl LeaseObservation {
    /// Returns `None` if the lease has expired or been revoked.
    pub(super) fn new(
        sent: Instant,
        response: &pb::LeaseTimeToLiveResponse,
    ) -> Option<LeaseObservation> {
        (response.ttl >= 0 && response.granted_ttl > 0).then(|| LeaseObservation {
            sent,
            received: Instant::now(),
            remaining: seconds(response.ttl.min(response.granted_ttl)),
            granted: response.granted_ttl,
            term: response.header.unwrap_or_default().raft_term,
        })
    }

    /// Returns the earliest time at which the lease expires, in the opinion of the member that answered.
    pub(super) fn deadline(self) -> Instant {
        self.sent + self.remaining
    }

    /// Compares this observation with an earlier one from the same member, `reference`. If a client has renewed the
    /// lease in between, returns a time before that renewal. Updates `reference` for the next comparison.
    pub(super) fn renewed_since(self, reference: &mut Option<LeaseObservation>) -> Option<Instant> {
        // A new leader also resets the remaining TTL.
        let earlier = reference.filter(|earlier| earlier.term == self.term);
        let latest_deadline = |seen: LeaseObservation| seen.received + seen.remaining + seconds(1);
        // An overdue lease has no time left however late it is observed.
        let renewed = earlier.filter(|earlier| {
            !self.remaining.is_zero() && self.deadline() > latest_deadline(*earlier)
        });
        if earlier.is_none() || renewed.is_some() {
            *reference = Some(self);
        }
        renewed.map(|earlier| earlier.sent)
    }
}
