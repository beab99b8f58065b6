//! The clock of a simulated member, to which the simulation can add an offset and drift.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

const PPM: i128 = 1_000_000;

/// Handle through which the simulation controls the clock of one member. At first the clock has no offset and no drift.
/// The clock keeps its state when the member restarts. Clones refer to the same clock.
#[derive(Clone, Debug, Default)]
pub struct SimClock(Arc<Mutex<SimClockState>>);

#[derive(Debug, Default)]
struct SimClockState {
    /// Reference point from which the current time of this clock is computed. It is the moment at which the drift rate
    /// was last changed. The field is `None` until the clock is read for the first time, and that first read must
    /// happen inside the simulation.
    anchor: Option<ClockDriftBaseline>,
    offset_ms: i64,
    drift_ppm: i64,
    suspended: Duration,
}

#[derive(Clone, Copy, Debug)]
struct ClockDriftBaseline {
    /// The simulation's virtual time at the moment when this clock's drift rate was last changed.
    exact: Instant,
    /// Time that had elapsed on this clock, including its drift, at the moment when the drift rate was last changed.
    elapsed: Duration,
    /// The simulation's true wall-clock time at the moment when this clock was first read. The value does not include
    /// this clock's offset or drift.
    began: SystemTime,
}

impl SimClock {
    /// Creates a clock without offset or drift.
    pub fn new() -> SimClock {
        SimClock::default()
    }

    /// Sets the offset of the wall clock in milliseconds, replacing the previous offset. [`super::Clock::wall`] jumps
    /// accordingly, but the monotonic time is not affected.
    pub fn set_offset_ms(&self, offset_ms: i64) {
        self.state().offset_ms = offset_ms;
    }

    /// Sets the drift of the clock in parts per million. A positive value makes the clock run fast, and a negative
    /// value makes it run slow. At -1,000,000 or below, the clock stands still; it never runs backwards.
    pub fn set_drift_ppm(&self, drift_ppm: i64) {
        let mut state = self.state();
        if let Some(anchor) = state.anchor {
            let now = Instant::now();
            let elapsed = elapsed_at(anchor, state.drift_ppm, now);
            state.anchor = Some(ClockDriftBaseline {
                exact: now,
                elapsed,
                ..anchor
            });
        }
        state.drift_ppm = drift_ppm;
    }

    /// Returns the error of this clock, that is, how much it deviates from the simulation's true time. The first value
    /// says how far the wall clock is ahead, in microseconds; it is negative if the clock is behind. The second value
    /// is the drift rate, in parts per million.
    pub fn error(&self) -> (i64, i64) {
        let (shown, exact) = (self.wall(), SystemTime::now());
        let micros = |time: Duration| i64::try_from(time.as_micros()).unwrap_or(i64::MAX);
        let ahead = match shown.duration_since(exact) {
            Ok(ahead) => micros(ahead),
            Err(behind) => -micros(behind.duration()),
        };
        (ahead, self.state().drift_ppm)
    }

    /// Records that the machine has just resumed from a suspend of `duration`, which its monotonic clock has not counted.
    #[doc(hidden)]
    pub fn add_suspend(&self, duration: Duration) {
        self.state().suspended += duration;
    }

    pub(super) fn suspended(&self) -> Duration {
        self.state().suspended
    }

    /// Returns the time that has elapsed on this clock since its first use.
    pub(super) fn elapsed(&self) -> Duration {
        let mut state = self.state();
        let now = Instant::now();
        let anchor = *state.anchor.get_or_insert_with(|| ClockDriftBaseline {
            exact: now,
            elapsed: Duration::ZERO,
            began: SystemTime::now(),
        });
        elapsed_at(anchor, state.drift_ppm, now)
    }

    pub(super) fn wall(&self) -> SystemTime {
        let elapsed = self.elapsed();
        let state = self.state();
        let began = state
            .anchor
            .expect("the clock's reference point was set when the clock was last read")
            .began;
        let shift = Duration::from_millis(state.offset_ms.unsigned_abs());
        let exact = began + elapsed;
        let shifted = if state.offset_ms < 0 {
            exact.checked_sub(shift)
        } else {
            exact.checked_add(shift)
        };
        // An offset that overflows is an error in the plan. The Unix epoch serves as well as any other wrong time.
        shifted.unwrap_or(SystemTime::UNIX_EPOCH)
    }

    fn state(&self) -> MutexGuard<'_, SimClockState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn elapsed_at(anchor: ClockDriftBaseline, drift_ppm: i64, now: Instant) -> Duration {
    let exact = now.saturating_duration_since(anchor.exact);
    let nanos = i128::try_from(exact.as_nanos()).unwrap_or(i128::MAX / (2 * PPM));
    let local = nanos.saturating_mul(PPM + i128::from(drift_ppm)) / PPM;
    // Clamp the result between zero and the 584 years that fit in `u64` nanoseconds.
    let local = u64::try_from(local.max(0)).unwrap_or(u64::MAX);
    anchor.elapsed.saturating_add(Duration::from_nanos(local))
}
