//! Time-based truncation of the raft log when automatic compaction is enabled. Without it, a store that keeps only five
//! minutes of key history would still hold ten thousand log entries, and would hardly shrink. This module reads no
//! clock; the caller passes in the time.

use crate::config::AutoCompactionRetention;
use std::collections::VecDeque;
use std::time::Duration;

/// Minimum time for which an applied entry is kept in the raft log, so that lagging members can catch up from the log.
/// A member that is down for longer than this receives a snapshot instead.
const RETENTION_MIN: Duration = Duration::from_secs(300);

/// Number of times that the applied index is sampled during one retention period of the raft log.
const SAMPLES_PER_RETENTION: u32 = 10;

/// Tracks the age of raft log entries, in order to find the entries that are old enough to truncate. It does so by
/// periodically recording the applied index together with the current time.
#[derive(Debug)]
pub(super) struct RaftLogAgeTracker {
    retention: Duration,
    samples: VecDeque<(Duration, u64)>,
}

impl RaftLogAgeTracker {
    /// Creates a tracker for the age of raft log entries. `retention` is the member's setting for automatic compaction,
    /// which also determines how long log entries are kept.
    pub(super) fn new(retention: AutoCompactionRetention) -> RaftLogAgeTracker {
        let kept = match retention {
            AutoCompactionRetention::Time(time) => time.max(RETENTION_MIN),
            AutoCompactionRetention::Revisions(_) | AutoCompactionRetention::Everything => {
                RETENTION_MIN
            }
        };
        let samples = VecDeque::new();
        RaftLogAgeTracker {
            retention: kept,
            samples,
        }
    }

    /// Records that the applied index is `applied` at time `now`. Returns the highest log index whose entry is old
    /// enough to truncate. Returns `None` if no entry is old enough, or if an earlier call has already returned that
    /// index.
    pub(super) fn sample(&mut self, now: Duration, applied: u64) -> Option<u64> {
        let last = self.samples.back();
        if last.is_none_or(|(at, _)| now >= *at + self.retention / SAMPLES_PER_RETENTION) {
            self.samples.push_back((now, applied));
        }
        let mut old = None;
        while let Some((at, index)) = self.samples.front()
            && now >= *at + self.retention
        {
            old = Some(*index);
            self.samples.pop_front();
        }
        let newest = self.samples.back();
        assert!(
            !cfg!(simulated) || newest.is_some_and(|(at, _)| now < *at + self.retention),
            "recent entries must keep their sample"
        );
        old
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_entries_are_kept_for_the_compaction_retention_period_but_at_least_five_minutes() {
        for (retention, seconds) in [
            (AutoCompactionRetention::Time(Duration::from_secs(1)), 300),
            (AutoCompactionRetention::Revisions(7), 300),
            (AutoCompactionRetention::Time(Duration::from_secs(600)), 600),
        ] {
            let mut age = RaftLogAgeTracker::new(retention);
            // One entry and one sample per second.
            for now in 0..2_000_u64 {
                let old = age.sample(Duration::from_secs(now), now);
                let expected = now.checked_sub(seconds);
                let expected = expected.filter(|old| old.is_multiple_of(seconds / 10));
                assert_eq!(old, expected, "{retention:?} at {now}");
            }
        }
    }

    #[test]
    fn only_log_entries_older_than_the_retention_period_are_chosen_for_truncation() {
        let mut age = RaftLogAgeTracker::new(AutoCompactionRetention::Revisions(7));
        let results = [0, 200, 290, 595, 600].map(|now| age.sample(Duration::from_secs(now), now));
        assert_eq!(results, [None, None, None, Some(290), None]);
    }
}
