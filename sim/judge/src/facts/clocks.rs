//! The members' clocks. Their drift affects every lifetime. Only JWTs depend on the wall clock: a JWT carries its expiry
//! time, and each member compares that with its own clock.

use crate::record::{Event, HistoryEventKind, SimpleTokenSettings};
use std::collections::BTreeMap;

/// Tolerance for rounding errors, in microseconds. The members' clocks count whole milliseconds, so a member may reach
/// a deadline up to one millisecond early.
pub(crate) const ROUNDING_US: u64 = 1000;

const MILLION: u64 = 1_000_000;

/// Converts a duration on a member's drifting clock to the simulator's virtual time. `own_us` is the duration on the
/// member's clock. Returns the shortest and the longest virtual time that this duration can take. All values are in
/// microseconds.
pub(crate) fn drift_bounds(own_us: u128, rules: SimpleTokenSettings) -> (u64, u64) {
    let drift = rules.drift_ppm.min(MILLION - 1);
    let by = |clock: u64| {
        let us = own_us * u128::from(MILLION) / u128::from(clock);
        u64::try_from(us).unwrap_or(u64::MAX)
    };
    (by(MILLION + drift), by(MILLION - drift).saturating_add(1))
}

/// One change to a member's wall clock. It gives the offset and the drift that the clock has from the time `at_us`
/// until the next change.
#[derive(Clone, Copy, Debug, Default)]
struct ClockAdjustment {
    at_us: u64,
    ahead_us: i64,
    drift_ppm: i64,
}

impl ClockAdjustment {
    /// Returns the clock's reading at virtual time `at_us`, in microseconds since the start of the run.
    fn reading_at(self, at_us: u64) -> i64 {
        let elapsed = i128::from(at_us.saturating_sub(self.at_us));
        let drifted = elapsed * i128::from(self.drift_ppm) / i128::from(MILLION);
        let reading = i128::from(at_us) + i128::from(self.ahead_us) + drifted;
        i64::try_from(reading).unwrap_or(i64::MAX)
    }
}

/// Clock adjustments of each member, as recorded in the history.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemberClocks(BTreeMap<u64, Vec<ClockAdjustment>>);

impl MemberClocks {
    pub(crate) fn of(events: &[Event]) -> MemberClocks {
        let mut clocks = MemberClocks::default();
        for event in events {
            clocks.observe(event);
        }
        clocks
    }

    /// Records `event` if it is a clock adjustment. Events must be passed in order.
    pub(crate) fn observe(&mut self, event: &Event) {
        if let HistoryEventKind::Clock {
            member,
            ahead_us,
            drift_ppm,
        } = event.what
        {
            let at_us = event.at_us;
            self.0.entry(member).or_default().push(ClockAdjustment {
                at_us,
                ahead_us,
                drift_ppm,
            });
        }
    }

    /// Returns the lowest and the highest time that the member's wall clock showed during the period from `from_us` to
    /// `to_us`, inclusive. All times are in microseconds.
    pub(crate) fn reading_range(&self, member: u64, from_us: u64, to_us: u64) -> (i64, i64) {
        let adjustments = self.0.get(&member).map_or(&[][..], Vec::as_slice);
        let all = std::iter::once(ClockAdjustment::default()).chain(adjustments.iter().copied());
        let ends = adjustments
            .iter()
            .map(|adjustment| adjustment.at_us)
            .chain([u64::MAX]);
        let mut range = (i64::MAX, i64::MIN);
        for (adjustment, end_us) in all.zip(ends) {
            let (first, last) = (adjustment.at_us.max(from_us), end_us.min(to_us));
            if first <= last {
                for at_us in [first, last] {
                    let now = adjustment.reading_at(at_us);
                    range = (range.0.min(now), range.1.max(now));
                }
            }
        }
        range
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clock_event(at_us: u64, ahead_us: i64, drift_ppm: i64) -> Event {
        let what = HistoryEventKind::Clock {
            member: 2,
            ahead_us,
            drift_ppm,
        };
        Event { at_us, what }
    }

    #[test]
    fn clock_readings_follow_offset_and_drift() {
        let events = [
            clock_event(1_000, 500, 100_000),
            clock_event(3_000, -2_000, 0),
        ];
        let clocks = MemberClocks::of(&events);
        assert_eq!(
            clocks.reading_range(1, 10, 20),
            (10, 20),
            "member 1 has no adjustments"
        );
        assert_eq!(clocks.reading_range(2, 10, 20), (10, 20));
        assert_eq!(clocks.reading_range(2, 1_500, 2_000), (2_050, 2_600));
        assert_eq!(clocks.reading_range(2, 4_000, 4_000), (2_000, 2_000));
        // The interval includes the moment at which the clock was set back.
        assert_eq!(clocks.reading_range(2, 2_000, 4_000), (1_000, 3_700));
    }
}
