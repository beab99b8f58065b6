//! What hyper needs of a runtime, on tokio, real or simulated: tasks and timers. hyper-util's own know the real one only.

mod coalescing;

pub(super) use coalescing::Coalescing;

use crate::platform::Sleep;
use std::pin::Pin;
use std::time::{Duration, Instant};

/// hyper's timer over tokio's, real or simulated. Without one, hyper's keepalive panics.
#[derive(Clone, Copy, Debug, Default)]
pub struct Timer;

impl hyper::rt::Timer for Timer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(Sleep::new(duration))
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        // hyper measures in std's `Instant`, which the simulation answers with virtual time.
        self.sleep(deadline.saturating_duration_since(Instant::now()))
    }
}

impl hyper::rt::Sleep for Sleep {}

/// Spawns on tokio, real or simulated. hyper-util's own executor knows the real one only.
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
