//! Tests of simulated clock offset and drift.

use super::fixture::{simulate, sleep_ms};
use crate::platform::{Clock, SimClock};
use std::time::{Duration, SystemTime};

fn assert_close(actual: Duration, expected_ms: u64) {
    let expected = Duration::from_millis(expected_ms);
    let difference = actual.abs_diff(expected);
    assert!(difference < Duration::from_millis(2), "{actual:?}");
}

#[test]
fn clock_drift_changes_the_rate_but_never_runs_the_clock_backwards() {
    simulate(1, 0.0, || async {
        let handle = SimClock::new();
        let clock = Clock::simulated(handle.clone());
        sleep_ms(1_000).await;
        assert_close(clock.mono(), 1_000);
        handle.set_drift_ppm(500_000);
        sleep_ms(1_000).await;
        assert_close(clock.mono(), 2_500);
        handle.set_drift_ppm(-500_000);
        sleep_ms(1_000).await;
        assert_close(clock.mono(), 3_000);
        handle.set_drift_ppm(-5_000_000);
        let before = clock.mono();
        sleep_ms(1_000).await;
        assert!(clock.mono() >= before);
        assert_close(clock.mono(), 3_000);
    });
}

#[test]
fn clock_offset_shifts_only_the_wall_clock_of_one_member() {
    simulate(1, 0.0, || async {
        let (handle, exact) = (SimClock::new(), Clock::system());
        let clock = Clock::simulated(handle.clone());
        let ahead = || {
            let exact = exact.wall().duration_since(SystemTime::UNIX_EPOCH).unwrap();
            let shown = clock.wall().duration_since(SystemTime::UNIX_EPOCH).unwrap();
            shown.as_secs_f64() - exact.as_secs_f64()
        };
        assert!(ahead().abs() < 0.01);
        handle.set_offset_ms(5_000);
        assert!((ahead() - 5.0).abs() < 0.01);
        handle.set_offset_ms(-5_000);
        assert!((ahead() + 5.0).abs() < 0.01);
        assert_close(clock.mono(), 0);
        handle.set_drift_ppm(1_000_000);
        sleep_ms(1_000).await;
        assert!(
            (ahead() + 4.0).abs() < 0.01,
            "drift also affects the wall clock"
        );
    });
}

#[test]
fn member_restart_resets_monotonic_time_but_keeps_the_clock_drift() {
    simulate(1, 0.0, || async {
        let handle = SimClock::new();
        let first = Clock::simulated(handle.clone());
        handle.set_drift_ppm(1_000_000);
        sleep_ms(1_000).await;
        assert_close(first.mono(), 2_000);
        let second = Clock::simulated(handle);
        assert_close(second.mono(), 0);
        sleep_ms(1_000).await;
        assert_close(second.mono(), 2_000);
    });
}
