//! Wall clocks of the members. Only JWTs depend on them: a JWT carries its expiry time, and each member compares that
//! with its own clock.

use crate::record::{Event, What};
use std::collections::BTreeMap;

const MILLION: i128 = 1_000_000;

/// Offset and drift of a member's clock from `at_us` until the next adjustment.
#[derive(Clone, Copy, Debug, Default)]
struct Turn {
    at_us: u64,
    ahead_us: i64,
    drift_ppm: i64,
}

impl Turn {
    /// Returns the clock's reading at virtual time `at_us`, in microseconds since the start of the run.
    fn shows(self, at_us: u64) -> i64 {
        let since = i128::from(at_us.saturating_sub(self.at_us));
        let drifted = since * i128::from(self.drift_ppm) / MILLION;
        let shown = i128::from(at_us) + i128::from(self.ahead_us) + drifted;
        i64::try_from(shown).unwrap_or(i64::MAX)
    }
}

/// Clock adjustments of each member, as recorded in the history.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clocks(BTreeMap<u64, Vec<Turn>>);

impl Clocks {
    /// Collects all clock adjustments from `events`.
    pub(crate) fn of(events: &[Event]) -> Clocks {
        let mut clocks = Clocks::default();
        for event in events {
            clocks.take(event);
        }
        clocks
    }

    /// Records `event` if it is a clock adjustment. Events must be passed in order.
    pub(crate) fn take(&mut self, event: &Event) {
        if let What::Clock {
            member,
            ahead_us,
            drift_ppm,
        } = event.what
        {
            let at_us = event.at_us;
            self.0.entry(member).or_default().push(Turn {
                at_us,
                ahead_us,
                drift_ppm,
            });
        }
    }

    /// Returns the lowest and highest reading of a member's clock from `from_us` to `to_us`, inclusive.
    pub(crate) fn during(&self, member: u64, from_us: u64, to_us: u64) -> (i64, i64) {
        let turns = self.0.get(&member).map_or(&[][..], Vec::as_slice);
        let all = std::iter::once(Turn::default()).chain(turns.iter().copied());
        let ends = turns.iter().map(|turn| turn.at_us).chain([u64::MAX]);
        let mut shown = (i64::MAX, i64::MIN);
        for (turn, end_us) in all.zip(ends) {
            let (first, last) = (turn.at_us.max(from_us), end_us.min(to_us));
            if first <= last {
                for at_us in [first, last] {
                    let now = turn.shows(at_us);
                    shown = (shown.0.min(now), shown.1.max(now));
                }
            }
        }
        shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turned(at_us: u64, ahead_us: i64, drift_ppm: i64) -> Event {
        let what = What::Clock {
            member: 2,
            ahead_us,
            drift_ppm,
        };
        Event { at_us, what }
    }

    #[test]
    fn a_clock_shows_what_its_turns_make_of_the_time() {
        let events = [turned(1_000, 500, 100_000), turned(3_000, -2_000, 0)];
        let clocks = Clocks::of(&events);
        assert_eq!(clocks.during(1, 10, 20), (10, 20), "nothing is told of it");
        assert_eq!(clocks.during(2, 10, 20), (10, 20));
        assert_eq!(clocks.during(2, 1_500, 2_000), (2_050, 2_600));
        assert_eq!(clocks.during(2, 4_000, 4_000), (2_000, 2_000));
        // The interval includes the moment at which the clock was set back.
        assert_eq!(clocks.during(2, 2_000, 4_000), (1_000, 3_700));
    }
}
