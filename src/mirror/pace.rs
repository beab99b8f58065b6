//! Decides whether the mirror has to skip values to keep up with the source, and notices if even that is not enough.

use crate::planted::{Bug, planted};
use std::time::Duration;
use tokio::time::Instant;

/// Time with a lag by which the mirror skips values even if the lag is falling.
const LAG_TIME_MAX: Duration = Duration::from_secs(5);

/// Age from which a measurement is too old to be shown.
pub const MEASUREMENT_AGE_MAX: Duration = Duration::from_secs(3);

/// Time in which a lag has to fall, or the mirror warns.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

pub(super) struct Pace {
    /// Whether a change replaces an earlier one of its key in the same batch. Otherwise each needs a transaction of its
    /// own, and the mirror could never catch up with a key that changes often.
    pub(super) skips_values: bool,
    pub(super) load: Load,
    /// Number of uncopied revisions in the last measurement.
    last_lag: i64,
    /// Time of the last measurement at which the mirror was not behind, or of the watch's start.
    caught_up: Instant,
    /// Time and lag of the measurement with which the next warning compares.
    late_since: Option<(Instant, i64)>,
}

/// The mirror's work since the last measurement.
#[derive(Default)]
pub(super) struct Load {
    batches: u32,
    /// Number of further batches that the skipped values would have needed.
    saved_batches: u32,
    busy: Duration,
    /// Time spent waiting for changes.
    pub(super) idle: Duration,
}

impl Load {
    pub(super) fn add_batch(&mut self, duration: Duration, saved_batches: u32) {
        self.batches = self.batches.saturating_add(1);
        self.saved_batches = self.saved_batches.saturating_add(saved_batches);
        self.busy += duration;
    }

    /// Whether the idle time would not have been enough to copy the skipped values.
    fn needs_skipping(&self) -> bool {
        let saved = (self.busy / self.batches.max(1)).saturating_mul(self.saved_batches);
        self.saved_batches > 0 && (saved >= self.idle || planted(Bug::MirrorKeepsSkipping))
    }
}

impl Pace {
    pub(super) fn new() -> Pace {
        Pace {
            skips_values: false,
            load: Load::default(),
            last_lag: 0,
            caught_up: Instant::now(),
            late_since: None,
        }
    }

    /// Records a measurement that began at `began`, and found `lag` uncopied revisions. `round` is the time since its
    /// poll began, which is about the time until the next decision.
    pub(super) fn measured(&mut self, lag: i64, began: Instant, round: Duration) {
        let is_caught_up = lag == 0 && began.elapsed() < MEASUREMENT_AGE_MAX;
        // Without work, an old measurement shows only that a call has stalled.
        let is_behind = lag > 0 || !is_caught_up && self.load.batches > 0;
        if !is_behind {
            self.caught_up = Instant::now();
        }
        let is_late = is_behind && self.caught_up.elapsed() + round >= LAG_TIME_MAX;
        let is_too_slow = (1..=lag).contains(&self.last_lag) || is_late;
        self.skips_values = std::mem::take(&mut self.load).needs_skipping() || is_too_slow;
        self.last_lag = lag;
        if is_caught_up {
            self.late_since = None;
        } else {
            self.late_since.get_or_insert((Instant::now(), lag));
        }
    }

    /// Whether the lag has not fallen for [`WARNING_INTERVAL`]. This is true at most once in each such interval.
    pub(super) fn take_warning(&mut self) -> bool {
        let due = (self.late_since).take_if(|(since, _)| since.elapsed() >= WARNING_INTERVAL);
        due.is_some_and(|(_, earlier)| self.last_lag >= earlier)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_lag_makes_the_mirror_skip_values_only_if_the_next_decision_would_be_late() {
        let skips = |(lag_s, round_s)| {
            let mut pace = Pace::new();
            pace.caught_up -= Duration::from_secs(lag_s);
            pace.measured(1, Instant::now(), Duration::from_secs(round_s));
            pace.skips_values
        };
        let cases = [(2, 1), (3, 1), (4, 1), (3, 3)];
        assert_eq!(cases.map(skips), [false, false, true, true]);
    }

    #[test]
    fn old_measurement_without_lag_makes_only_a_busy_mirror_skip_values() {
        for is_busy in [false, true] {
            let (mut pace, age) = (Pace::new(), MEASUREMENT_AGE_MAX);
            pace.caught_up -= age;
            if is_busy {
                pace.load.add_batch(age, 0);
            }
            pace.measured(0, Instant::now() - age, age);
            assert_eq!(pace.skips_values, is_busy);
            pace.measured(1, Instant::now(), age);
            assert_eq!(pace.skips_values, is_busy);
        }
    }
}
