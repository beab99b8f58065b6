//! hyper's executor and timer on top of real or simulated tokio. Those in hyper-util support only the real tokio.

mod coalescing;

pub(super) use coalescing::WriteCoalescingExecutor;

use crate::platform::SingleTimerSleep;
use std::pin::Pin;
use std::time::{Duration, Instant};

/// Implements hyper's `Timer` trait with the timers of the real or the simulated tokio. hyper panics if keepalive is
/// enabled and no timer is configured.
#[derive(Clone, Copy, Debug, Default)]
pub struct HyperTimer;

impl hyper::rt::Timer for HyperTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(SingleTimerSleep::new(duration))
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        // hyper uses std's `Instant`, which follows virtual time in a simulation.
        self.sleep(deadline.saturating_duration_since(Instant::now()))
    }
}

impl hyper::rt::Sleep for SingleTimerSleep {}

/// Implements hyper's `Executor` trait by spawning tasks on the real or the simulated tokio. The executor in hyper-util
/// cannot be used, because it supports only the real tokio.
#[derive(Clone, Copy, Debug, Default)]
pub struct HyperExecutor;

impl<F> hyper::rt::Executor<F> for HyperExecutor
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, task: F) {
        tokio::spawn(task);
    }
}
