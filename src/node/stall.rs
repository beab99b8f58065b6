//! Tells the request handlers whether the event loop is stuck, as it is while the disk hangs.

use crate::platform::Clock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Value of `since_micros` while the event loop waits for events, or takes a long step during which it sends heartbeats.
const RESPONSIVE: u64 = u64::MAX;

pub(super) struct StallTimer {
    clock: Clock,
    since_micros: AtomicU64,
}

impl StallTimer {
    pub(super) fn new(clock: Clock) -> StallTimer {
        let since_micros = AtomicU64::new(RESPONSIVE);
        StallTimer {
            clock,
            since_micros,
        }
    }

    /// Records that the event loop begins work during which its peers hear nothing from it.
    pub(super) fn start(&self) {
        let now = u64::try_from(self.clock.mono().as_micros()).unwrap_or(RESPONSIVE);
        self.since_micros.store(now, Ordering::Relaxed);
    }

    pub(super) fn stop(&self) {
        self.since_micros.store(RESPONSIVE, Ordering::Relaxed);
    }

    pub(super) fn elapsed(&self) -> Duration {
        let since = Duration::from_micros(self.since_micros.load(Ordering::Relaxed));
        self.clock.mono().saturating_sub(since)
    }
}
