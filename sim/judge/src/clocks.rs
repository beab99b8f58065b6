//! Wall clocks of the members. Only JWTs depend on them: a JWT carries its expiry time, and each member compares that
//! with its own clock.

use crate::record::{Event, HistoryEventKind};
use std::collections::BTreeMap;

const MILLION: i128 = 1_000_000;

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
        let drifted = elapsed * i128::from(self.drift_ppm) / MILLION;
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
