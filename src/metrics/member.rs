//! Metrics of the node: raft, disk, applied entries and watches.

use super::entries::KeyAndLeaseOperationMetrics;
use super::histogram::{DISK_BUCKETS, RANGE_BUCKETS, SNAPSHOT_BUCKETS};
use super::peers::PeerMetricsRegistry;
use super::{Counter, Histogram};
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

#[derive(Debug)]
pub(crate) struct MemberMetrics {
    /// Histogram of the time that it takes to write new log entries to the write-ahead log (WAL) and sync them.
    pub(crate) journal_syncs: Histogram,
    /// Histogram of the durations of store transactions.
    pub(crate) store_commits: Histogram,
    /// Histogram of the time that it takes to receive a raft snapshot.
    pub(crate) snapshots: Histogram,
    /// Histogram of the time that successful reads of a key range take, without the wait for a ReadIndex.
    pub(crate) successful_ranges: Histogram,
    /// Histogram of the time that failed reads of a key range take.
    pub(crate) failed_ranges: Histogram,
    /// Number of leader changes that this member has seen.
    pub(crate) leader_changes: Counter,
    /// Time at which this member learned of the current leader, in nanoseconds since the Unix epoch.
    pub(crate) leader_since: AtomicI64,
    /// Raft's commit index.
    pub(crate) committed: Counter,
    pub(crate) proposals: ProposalMetrics,
    /// Number of batches of log entries that took longer than 100 ms to apply.
    pub(crate) slow_applies: Counter,
    /// Number of ReadIndex requests that were retried after a timeout.
    pub(crate) slow_reads: Counter,
    /// Number of reads that timed out while waiting for a ReadIndex.
    pub(crate) failed_reads: Counter,
    /// Number of heartbeats dropped because the send queue to a follower was full.
    pub(crate) lost_heartbeats: Counter,
    pub(crate) entries: KeyAndLeaseOperationMetrics,
    /// Number of watch events that were sent to clients.
    pub(crate) events: Counter,
    pub(crate) peers: PeerMetricsRegistry,
}

impl Default for MemberMetrics {
    fn default() -> MemberMetrics {
        MemberMetrics {
            journal_syncs: Histogram::new(&DISK_BUCKETS),
            store_commits: Histogram::new(&DISK_BUCKETS),
            snapshots: Histogram::new(&SNAPSHOT_BUCKETS),
            successful_ranges: Histogram::new(&RANGE_BUCKETS),
            failed_ranges: Histogram::new(&RANGE_BUCKETS),
            leader_changes: Counter::default(),
            leader_since: AtomicI64::new(0),
            committed: Counter::default(),
            proposals: ProposalMetrics::default(),
            slow_applies: Counter::default(),
            slow_reads: Counter::default(),
            failed_reads: Counter::default(),
            lost_heartbeats: Counter::default(),
            entries: KeyAndLeaseOperationMetrics::default(),
            events: Counter::default(),
            peers: PeerMetricsRegistry::default(),
        }
    }
}

/// Counts of the pending and the failed raft proposals that originate on this member.
#[derive(Debug, Default)]
pub(crate) struct ProposalMetrics {
    pending: AtomicU64,
    failed: Counter,
}

impl ProposalMetrics {
    /// Counts a proposal as pending until the returned guard is dropped.
    pub(crate) fn begin(&self) -> PendingProposalGuard<'_> {
        self.pending.fetch_add(1, Ordering::Relaxed);
        PendingProposalGuard {
            proposals: self,
            is_answered: false,
        }
    }

    pub(crate) fn pending(&self) -> u64 {
        self.pending.load(Ordering::Relaxed)
    }

    /// Returns the number of proposals that ended with an unknown outcome.
    pub(crate) fn failed(&self) -> u64 {
        self.failed.get()
    }
}

/// Guard that counts one proposal as pending in the metrics for as long as the guard exists.
///
/// Dropping the guard before the proposal has a result means that the caller has stopped waiting. The proposal is then
/// counted as failed.
pub(crate) struct PendingProposalGuard<'m> {
    proposals: &'m ProposalMetrics,
    is_answered: bool,
}

impl PendingProposalGuard<'_> {
    pub(crate) fn answered(mut self) {
        self.is_answered = true;
    }
}

impl Drop for PendingProposalGuard<'_> {
    fn drop(&mut self) {
        self.proposals.pending.fetch_sub(1, Ordering::Relaxed);
        if !self.is_answered {
            self.proposals.failed.add(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ProposalMetrics;

    #[test]
    fn abandoned_proposal_is_counted_as_failed_in_metrics() {
        let proposals = ProposalMetrics::default();
        let (one, other) = (proposals.begin(), proposals.begin());
        assert_eq!((proposals.pending(), proposals.failed()), (2, 0));
        one.answered();
        assert_eq!((proposals.pending(), proposals.failed()), (1, 0));
        drop(other);
        assert_eq!((proposals.pending(), proposals.failed()), (0, 1));
    }
}
