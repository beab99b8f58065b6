//! Time-based truncation of the raft log when automatic compaction is enabled. Without it, a store that keeps five
//! minutes of key history but ten thousand log entries would hardly shrink. The caller passes in the time.

use crate::config::Retention;
use std::collections::VecDeque;
use std::time::Duration;

/// Minimum time for which an applied entry is kept for lagging members. A member that is down for longer gets a
/// snapshot.
const KEPT_MIN: Duration = Duration::from_secs(300);

/// Number of samples taken per retention period.
const NOTES: u32 = 10;

/// Samples of the applied index over time, used to find log entries that are old enough to truncate.
#[derive(Debug)]
pub(super) struct LogAge {
    kept: Duration,
    notes: VecDeque<(Duration, u64)>,
}

impl LogAge {
    /// Creates a tracker for a member with this history retention.
    pub(super) fn new(retention: Retention) -> LogAge {
        let kept = match retention {
            Retention::Time(time) => time.max(KEPT_MIN),
            Retention::Revisions(_) | Retention::Everything => KEPT_MIN,
        };
        let notes = VecDeque::new();
        LogAge { kept, notes }
    }

    /// Records the current applied index. Returns the newest index that is old enough to truncate, unless it was
    /// returned before.
    pub(super) fn look(&mut self, now: Duration, applied: u64) -> Option<u64> {
        let last = self.notes.back();
        if last.is_none_or(|(at, _)| now >= *at + self.kept / NOTES) {
            self.notes.push_back((now, applied));
        }
        let mut old = None;
        while let Some((at, index)) = self.notes.front()
            && now >= *at + self.kept
        {
            old = Some(*index);
            self.notes.pop_front();
        }
        old
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_as_old_as_the_retention_before_they_go_and_never_younger_than_five_minutes() {
        for (retention, seconds) in [
            (Retention::Time(Duration::from_secs(1)), 300),
            (Retention::Revisions(7), 300),
            (Retention::Time(Duration::from_secs(600)), 600),
        ] {
            let mut age = LogAge::new(retention);
            // One entry and one sample per second.
            for now in 0..2_000_u64 {
                let old = age.look(Duration::from_secs(now), now);
                let expected = now.checked_sub(seconds);
                let expected = expected.filter(|old| old.is_multiple_of(seconds / 10));
                assert_eq!(old, expected, "{retention:?} at {now}");
            }
        }
    }

    #[test]
    fn whoever_looks_rarely_gives_the_newest_that_is_old_enough() {
        let mut age = LogAge::new(Retention::Revisions(7));
        let looks = [0, 200, 290, 595, 600].map(|now| age.look(Duration::from_secs(now), now));
        assert_eq!(looks, [None, None, None, Some(290), None]);
    }
}
