//! hyper's executor and timer on top of real or simulated tokio. Those in hyper-util support only the real tokio.

mod coalescing;

pub(super) use coalescing::CoalescingExecutor;

use crate::platform::Sleep;
use std::pin::Pin;
use std::time::{Duration, Instant};

/// A hyper timer on top of real or simulated tokio. hyper's keepalive panics without a timer.
#[derive(Clone, Copy, Debug, Default)]
pub struct Timer;

impl hyper::rt::Timer for Timer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(Sleep::new(duration))
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        // hyper uses std's `Instant`, which follows virtual time in a simulation.
        self.sleep(deadline.saturating_duration_since(Instant::now()))
    }
}

impl hyper::rt::Sleep for Sleep {}

/// A hyper executor that spawns on real or simulated tokio. The one in hyper-util supports only the real tokio.
#[derive(Clone, Copy, Debug, Default)]
pub struct Executor;

impl<F> hyper::rt::Executor<F> for Executor
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, task: F) {
        tokio::spawn(task);
    }
}
