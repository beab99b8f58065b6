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
    periods: Vec<BusyPeriod>,
}

#[derive(Debug)]
struct BusyPeriod {
    start: Duration,
    grace_end: Duration,
}

impl BusyPeriods {
    pub(super) fn new(shortest: Duration, grace: Duration) -> BusyPeriods {
        BusyPeriods {
            shortest,
            grace,
            periods: Vec::new(),
        }
    }

    /// Records that a member has been busy for `duration`, until `now`.
    pub(super) fn record(&mut self, now: Duration, duration: Duration) {
        if duration >= self.shortest {
            self.periods.push(BusyPeriod {
                start: now.saturating_sub(duration),
                grace_end: now + self.grace,
            });
        }
    }

    /// Returns the latest deadline that may count as expired at `now`. This is the start of the oldest period whose
    /// grace has not ended. Later periods do not extend that wait, so a series of deletions cannot prevent an expiry.
    pub(super) fn expiry_cutoff(&mut self, now: Duration) -> Duration {
        self.periods.retain(|period| period.grace_end > now);
        let starts = self.periods.iter().map(|period| period.start);
        starts.min().unwrap_or(now)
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
        let mut periods = BusyPeriods::new(ms(100), ms(1_000));
        periods.record(ms(5_000), ms(99));
        assert_eq!(periods.expiry_cutoff(ms(5_000)), ms(5_000));
        periods.record(ms(8_000), ms(2_000));
        assert_eq!(periods.expiry_cutoff(ms(8_999)), ms(6_000));
        assert_eq!(periods.expiry_cutoff(ms(9_000)), ms(9_000));
    }

    #[test]
    fn consecutive_busy_periods_delay_an_expiry_by_at_most_one_period_and_its_grace() {
        let mut periods = BusyPeriods::new(ms(100), ms(1_000));
        for round in 1..100 {
            let now = ms(round * 500);
            periods.record(now, ms(500));
            assert!(now - periods.expiry_cutoff(now) <= ms(1_500), "{now:?}");
        }
    }
}
