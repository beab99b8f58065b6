//! Bounds how far a member's state can be out of date. After a barrier, the state has every entry that was committed when
//! that barrier began.

use super::barriers::ReadIndexBatcher;
use crate::platform::Clock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;

/// The start of the member's last successful barrier.
pub(super) struct LastBarrier {
    clock: Clock,
    /// [`LastBarrier::now`] in nanoseconds, or 0 if no barrier has succeeded.
    began: AtomicU64,
}

impl LastBarrier {
    pub(super) fn new(clock: Clock) -> LastBarrier {
        let began = AtomicU64::new(0);
        LastBarrier { clock, began }
    }

    /// Returns the time to record for a barrier that begins now. The cluster goes on while this machine is suspended.
    pub(super) fn now(&self) -> Duration {
        self.clock.boot_time()
    }

    /// Records a barrier whose view has been published.
    pub(super) fn record(&self, began: Duration) {
        let nanos = u64::try_from(began.as_nanos()).unwrap_or(0);
        self.began.fetch_max(nanos, Ordering::Release);
    }

    /// Whether a view that is loaded after this call is less than `age` out of date.
    pub(super) fn is_within(&self, age: Duration) -> bool {
        let began = self.began.load(Ordering::Acquire);
        began != 0 && self.now().saturating_sub(Duration::from_nanos(began)) < age
    }
}

/// A barrier that the event loop passes without a caller.
pub(super) struct BackgroundBarrier {
    began: Duration,
    answer: oneshot::Receiver<u64>,
    index: Option<u64>,
}

impl BackgroundBarrier {
    pub(super) fn begin(now: Duration, barriers: &mut ReadIndexBatcher) -> BackgroundBarrier {
        let (caller, answer) = oneshot::channel();
        barriers.join(caller);
        BackgroundBarrier {
            began: now,
            answer,
            index: None,
        }
    }

    /// Records the barrier in `last` if the view at `published_index` has passed it, and returns whether it has.
    pub(super) fn poll(&mut self, published_index: u64, last: &LastBarrier) -> bool {
        self.index = self.index.or_else(|| self.answer.try_recv().ok());
        let has_passed = self.index.is_some_and(|index| index <= published_index);
        if has_passed {
            last.record(self.began);
        }
        has_passed
    }
}
