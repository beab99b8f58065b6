//! The clock of a simulated member, to which the simulation can add an offset and drift.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

const PPM: i128 = 1_000_000;

/// Handle through which the simulation controls a member's clock. The clock starts out exact and survives restarts of
/// the member. Clones refer to the same clock.
#[derive(Clone, Debug, Default)]
pub struct SimClock(Arc<Mutex<SimClockState>>);

#[derive(Debug, Default)]
struct SimClockState {
    /// Reference point from which the clock's time is computed: the moment at which the drift last changed. It is first
    /// set when the clock is first read, which must happen inside the simulation.
    anchor: Option<ClockDriftOrigin>,
    offset_ms: i64,
    drift_ppm: i64,
}

#[derive(Clone, Copy, Debug)]
struct ClockDriftOrigin {
    /// The simulation's virtual time at the moment when the drift last changed.
    exact: Instant,
    /// Time that had elapsed on this drifting clock when the drift last changed.
    elapsed: Duration,
    /// The simulation's wall-clock time, without offset or drift, when this clock was first read.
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

    /// Sets the drift in parts per million; positive values make the clock run fast. At -1 000 000 and below the clock
    /// stops, because it never runs backwards.
    pub fn set_drift_ppm(&self, drift_ppm: i64) {
        let mut state = self.state();
        if let Some(anchor) = state.anchor {
            let now = Instant::now();
            let elapsed = elapsed_at(anchor, state.drift_ppm, now);
            state.anchor = Some(ClockDriftOrigin {
                exact: now,
                elapsed,
                ..anchor
            });
        }
        state.drift_ppm = drift_ppm;
    }

    /// Returns this clock's deviation from the simulation's true time, as a pair: how far the wall clock is ahead, in
    /// microseconds, and the drift, in parts per million.
    pub fn error(&self) -> (i64, i64) {
        let (shown, exact) = (self.wall(), SystemTime::now());
        let micros = |time: Duration| i64::try_from(time.as_micros()).unwrap_or(i64::MAX);
        let ahead = match shown.duration_since(exact) {
            Ok(ahead) => micros(ahead),
            Err(behind) => -micros(behind.duration()),
        };
        (ahead, self.state().drift_ppm)
    }

    /// Returns the time that has elapsed on this clock since its first use.
    pub(super) fn elapsed(&self) -> Duration {
        let mut state = self.state();
        let now = Instant::now();
        let anchor = *state.anchor.get_or_insert_with(|| ClockDriftOrigin {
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
            .expect("the preceding call of elapsed() has initialised `anchor`")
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

fn elapsed_at(anchor: ClockDriftOrigin, drift_ppm: i64, now: Instant) -> Duration {
    let exact = now.saturating_duration_since(anchor.exact);
    let nanos = i128::try_from(exact.as_nanos()).unwrap_or(i128::MAX / (2 * PPM));
    let local = nanos.saturating_mul(PPM + i128::from(drift_ppm)) / PPM;
    // Clamp the result between zero and the 584 years that fit in `u64` nanoseconds.
    let local = u64::try_from(local.max(0)).unwrap_or(u64::MAX);
    anchor.elapsed.saturating_add(Duration::from_nanos(local))
}
