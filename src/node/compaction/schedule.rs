//! Decides when to compact history and up to which revision, by etcd's rules (`server/etcdserver/api/v3compactor`).
//! Every member keeps a schedule, so that a new leader already has samples of past revisions. This module reads no
//! clock; the caller passes in the time.

use crate::config::AutoCompactionRetention;
use std::collections::VecDeque;
use std::time::Duration;

/// Maximum time between two automatic compactions when the retention is given as a period of time.
const INTERVAL_MAX: Duration = Duration::from_secs(3600);

/// Number of times that the current revision is sampled between two automatic compactions.
const SAMPLES_PER_INTERVAL: u32 = 10;

/// Time between two automatic compactions when the retention is given as a number of revisions.
const REVISION_MODE_INTERVAL: Duration = Duration::from_secs(300);

/// Decides when the next automatic compaction is due, and up to which revision it compacts.
///
/// The compaction task uses the schedule in a loop of three steps:
///
/// 1. It records the current revision with [`CompactionSchedule::record_revision`].
/// 2. It sleeps for [`CompactionSchedule::sample_interval`].
/// 3. Unless a compaction is running, it calls [`CompactionSchedule::due`].
#[derive(Debug)]
pub(super) struct CompactionSchedule {
    mode: CompactionRetentionMode,
    /// Revision up to which the last automatic compaction removed history, or 0 if there has been no compaction yet.
    compacted: i64,
}

#[derive(Debug)]
enum CompactionRetentionMode {
    /// Retention by time. Compaction keeps every revision that was the current revision at some moment during the last
    /// `retention` period.
    Time {
        retention: Duration,
        /// Values that the current revision had in the past, sampled at regular intervals. The oldest sample comes
        /// first. Together, the samples span the retention period.
        samples: VecDeque<i64>,
        /// Start of the last compaction. Before the first compaction, it is the time at which the schedule was created.
        since: Duration,
        /// Delay from the time in the field `since` until the next compaction is due. For the first compaction, the
        /// delay is the whole retention period.
        wait: Duration,
    },
    /// Retention by count. Compaction keeps this many of the most recent revisions.
    Count(i64),
}

impl CompactionSchedule {
    /// Creates the compaction schedule for a member that starts at time `now`. Returns `None` if `retention` keeps all
    /// history, because nothing is ever compacted then.
    pub(super) fn new(
        retention: AutoCompactionRetention,
        now: Duration,
    ) -> Option<CompactionSchedule> {
        let mode = match retention {
            AutoCompactionRetention::Everything => return None,
            AutoCompactionRetention::Time(retention) => CompactionRetentionMode::Time {
                retention,
                samples: VecDeque::new(),
                since: now,
                wait: retention,
            },
            AutoCompactionRetention::Revisions(count) => CompactionRetentionMode::Count(count),
        };
        Some(CompactionSchedule { mode, compacted: 0 })
    }

    /// Returns the interval at which the compaction task records the current revision. A failed compaction is also
    /// retried within this interval.
    pub(super) fn sample_interval(&self) -> Duration {
        match &self.mode {
            CompactionRetentionMode::Time { retention, .. } => {
                interval(*retention) / SAMPLES_PER_INTERVAL
            }
            CompactionRetentionMode::Count(_) => REVISION_MODE_INTERVAL,
        }
    }

    /// Records `revision` as a sample of the current revision. The compaction task must call this method once per
    /// sampling interval, before it sleeps for that interval.
    pub(super) fn record_revision(&mut self, revision: i64) {
        let pause = self.sample_interval();
        if let CompactionRetentionMode::Time {
            retention, samples, ..
        } = &mut self.mode
        {
            let before = samples.len();
            samples.push_back(revision);
            // Keep one more sample than there are intervals in the retention, because `due` runs before the next sample
            // is added.
            let samples_max = retention.as_nanos() / pause.as_nanos().max(1) + 1;
            if samples.len() as u128 > samples_max {
                samples.pop_front();
            }
            let span = |samples: usize| samples as u128 * pause.as_nanos().max(1);
            assert!(
                !cfg!(simulated)
                    || span(samples.len() - 1) <= retention.as_nanos()
                        && (samples.len() > before || span(samples.len()) > retention.as_nanos()),
                "the samples must grow until they span the retention, and no further"
            );
        }
    }

    /// Returns the revision to compact to, or `None` if no compaction is due. `before` counts revisions back from the
    /// current one. The leader calls this method after a sampling interval.
    pub(super) fn due(&mut self, now: Duration, before: impl Fn(i64) -> i64) -> Option<i64> {
        let revision = match &mut self.mode {
            CompactionRetentionMode::Time {
                retention,
                samples,
                since,
                wait,
            } => {
                let oldest = *samples.front()?;
                if now < *since + *wait {
                    return None;
                }
                *wait = interval(*retention);
                oldest
            }
            CompactionRetentionMode::Count(count) => before(*count),
        };
        (revision > 0 && revision != self.compacted).then_some(revision)
    }

    /// Records that the key history below `revision` has been compacted. Call it when an automatic compaction has
    /// succeeded, and also when another request had already compacted that history.
    pub(super) fn record_compaction(&mut self, started: Duration, revision: i64) {
        assert!(
            !cfg!(simulated) || revision != self.compacted,
            "a revision must be compacted only once"
        );
        self.compacted = revision;
        if let CompactionRetentionMode::Time {
            retention,
            since,
            wait,
            ..
        } = &mut self.mode
        {
            assert!(
                !cfg!(simulated) || *wait == interval(*retention) && started >= *since + *wait,
                "compactions must be an interval apart"
            );
            *since = started;
        }
    }
}

/// Returns the time between two automatic compactions, for a member that keeps key history for the period `retention`.
fn interval(retention: Duration) -> Duration {
    retention.min(INTERVAL_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a compaction schedule for `minutes` minutes. Returns the minute and the target revision of each compaction
    /// that the schedule attempts.
    ///
    /// Three callbacks describe the situation in a given minute. `revision` returns the current revision. `leads`
    /// returns whether the member is the leader. `works` returns whether a compaction succeeds.
    fn compactions(
        retention: AutoCompactionRetention,
        minutes: u32,
        revision: fn(i64) -> i64,
        leads: fn(u32) -> bool,
        works: fn(u32) -> bool,
    ) -> Vec<(u32, i64)> {
        let start = Duration::from_secs(17);
        let mut schedule = CompactionSchedule::new(retention, start).unwrap();
        let mut now = start;
        let mut compacted = Vec::new();
        loop {
            let minute = |now: Duration| u32::try_from((now - start).as_secs() / 60).unwrap();
            schedule.record_revision(revision(i64::from(minute(now))));
            now += schedule.sample_interval();
            let at = minute(now);
            if at > minutes {
                return compacted;
            }
            if !leads(at) {
                continue;
            }
            if let Some(due) = schedule.due(now, |count| revision(i64::from(at)) - count) {
                compacted.push((at, due));
                if works(at) {
                    schedule.record_compaction(now, due);
                }
            }
        }
    }

    const fn keep(minutes: u32) -> AutoCompactionRetention {
        AutoCompactionRetention::Time(Duration::from_secs(60 * minutes as u64))
    }

    #[test]
    fn periodic_compaction_removes_history_older_than_the_retention_period() {
        let each_minute = |minute| 100 + minute;
        for (retention, minutes, expected) in [
            // One sample per minute. The sample of minute 0 is compacted at minute 10. At minute 20 the oldest sample
            // is that of minute 9.
            (keep(10), 31, &[(10, 100), (20, 109), (30, 119)][..]),
            (keep(60), 130, &[(60, 100), (120, 154)]),
            // With a retention above one hour, compactions are hourly and samples are 6 minutes apart.
            (keep(90), 220, &[(90, 100), (150, 154), (210, 214)]),
            (keep(24 * 60), 1510, &[(1440, 100), (1500, 154)]),
        ] {
            let found = compactions(retention, minutes, each_minute, |_| true, |_| true);
            assert_eq!(found, expected, "{retention:?}");
        }
    }

    #[test]
    fn same_revision_is_not_compacted_twice() {
        let still = |minute: i64| 100 + minute.min(3);
        let found = compactions(keep(10), 60, still, |_| true, |_| true);
        assert_eq!(found, [(10, 100), (20, 103)]);
        // After a long idle period, the next compaction need not wait for a whole interval.
        let late = |minute: i64| if minute < 32 { 100 } else { 200 };
        let found = compactions(keep(10), 60, late, |_| true, |_| true);
        assert_eq!(found, [(10, 100), (43, 200)]);
    }

    #[test]
    fn failed_auto_compaction_is_retried_after_one_sampling_interval() {
        let found = compactions(keep(10), 22, |m| 100 + m, |_| true, |at| at > 11);
        assert_eq!(found, [(10, 100), (11, 100), (12, 101), (22, 111)]);
    }

    #[test]
    fn auto_compaction_schedule_is_not_reset_when_a_follower_becomes_leader() {
        let found = compactions(keep(10), 47, |m| 100 + m, |at| at >= 36, |_| true);
        assert_eq!(found, [(36, 125), (46, 135)]);
        // A member that has just started has no sample that is old enough.
        let found = compactions(keep(10), 12, |m| 100 + m, |at| at >= 3, |_| true);
        assert_eq!(found, [(10, 100)]);
    }

    #[test]
    fn compaction_in_revision_mode_keeps_the_configured_number_of_revisions() {
        let each_minute = |minute| 1 + 10 * minute;
        let found = compactions(
            AutoCompactionRetention::Revisions(60),
            21,
            each_minute,
            |_| true,
            |_| true,
        );
        assert_eq!(found, [(10, 41), (15, 91), (20, 141)]);
        let still = |minute: i64| 1 + 10 * minute.min(12);
        let found = compactions(
            AutoCompactionRetention::Revisions(60),
            60,
            still,
            |_| true,
            |at| at > 15,
        );
        assert_eq!(found, [(10, 41), (15, 61), (20, 61)]);
        assert_eq!(
            CompactionSchedule::new(AutoCompactionRetention::Everything, Duration::ZERO).map(drop),
            None
        );
    }
}
