//! The grace period for leases after a member has been busy, for example with a large deletion. A renewal that a client
//! sends to a busy member waits there, so a lease whose deadline passes meanwhile must not expire yet.

use std::time::Duration;

/// The recent periods in which a member's event loop was busy. All times are on the leader's monotonic clock.
#[derive(Debug)]
pub(super) struct BusyPeriods {
    /// Periods shorter than this are ignored.
    shortest: Duration,
    /// Time that the waiting renewals get to reach the leader after a period has ended.
    grace: Duration,
    /// Longest time by which a series of periods may delay an expiry. A single period may delay it for longer.
    series_delay_max: Duration,
    periods: Vec<BusyPeriod>,
    /// The latest series of periods, each of which began within the grace of the previous one. A follower that lags
    /// behind several deletions answers a renewal only after the last, and its client sends no other until then.
    series: Option<BusyPeriod>,
}

#[derive(Clone, Copy, Debug)]
struct BusyPeriod {
    start: Duration,
    grace_end: Duration,
}

impl BusyPeriods {
    pub(super) fn new(
        shortest: Duration,
        grace: Duration,
        series_delay_max: Duration,
    ) -> BusyPeriods {
        BusyPeriods {
            shortest,
            grace,
            series_delay_max,
            periods: Vec::new(),
            series: None,
        }
    }

    /// Records that a member has been busy for `duration`, until `now`.
    pub(super) fn record(&mut self, now: Duration, duration: Duration) {
        if duration < self.shortest {
            return;
        }
        let (start, grace_end) = (now.saturating_sub(duration), now + self.grace);
        self.periods.push(BusyPeriod { start, grace_end });
        let continued = self.series.filter(|series| start < series.grace_end);
        let start = continued.map_or(start, |series| series.start.min(start));
        self.series = Some(BusyPeriod { start, grace_end });
    }

    /// Returns the latest deadline that may count as expired at `now`. While the grace of a period lasts, this is the
    /// start of that period or of its series. The series counts only up to a limit, so that continual deletions cannot
    /// prevent an expiry.
    pub(super) fn expiry_cutoff(&mut self, now: Duration) -> Duration {
        self.periods.retain(|period| period.grace_end > now);
        let series = self.series.filter(|series| series.grace_end > now);
        let earliest = now.saturating_sub(self.series_delay_max);
        let series_start = series.map(|series| series.start.max(earliest));
        let starts = self.periods.iter().map(|period| period.start);
        starts.chain(series_start).min().unwrap_or(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn deadlines_within_a_busy_period_count_only_after_its_grace() {
        let mut periods = BusyPeriods::new(ms(100), ms(1_000), ms(7_000));
        periods.record(ms(5_000), ms(99));
        assert_eq!(periods.expiry_cutoff(ms(5_000)), ms(5_000));
        periods.record(ms(8_000), ms(2_000));
        assert_eq!(periods.expiry_cutoff(ms(8_999)), ms(6_000));
        assert_eq!(periods.expiry_cutoff(ms(9_000)), ms(9_000));
    }

    #[test]
    fn series_of_busy_periods_delays_an_expiry_only_up_to_the_limit() {
        let mut periods = BusyPeriods::new(ms(100), ms(1_000), ms(7_000));
        for round in 1..100 {
            let now = ms(round * 500);
            periods.record(now, ms(500));
            assert_eq!(periods.expiry_cutoff(now), now.saturating_sub(ms(7_000)));
        }
        // A period after a pause starts a new series, and a long period counts in full.
        periods.record(ms(60_000), ms(500));
        assert_eq!(periods.expiry_cutoff(ms(60_000)), ms(59_500));
        periods.record(ms(80_000), ms(10_000));
        assert_eq!(periods.expiry_cutoff(ms(80_000)), ms(70_000));
    }
}
