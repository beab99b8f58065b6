//! A sleep future that is cheap to poll repeatedly.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::time::Instant;

/// A wrapper for tokio's `sleep` that registers only one timer, however often it is polled before its deadline. The
/// `sleep` of the simulated tokio registers a new timer on every poll. That is costly, because connections and the
/// event loop poll their sleeps each time they handle a message.
pub(crate) struct SingleTimerSleep {
    inner: Pin<Box<tokio::time::Sleep>>,
    /// The waker for which a simulated timer has already been registered, if any. It belongs to the task that awaits
    /// this sleep.
    waiting: Option<Waker>,
}

impl SingleTimerSleep {
    pub(crate) fn new(duration: Duration) -> SingleTimerSleep {
        let inner = Box::pin(tokio::time::sleep(duration));
        SingleTimerSleep {
            inner,
            waiting: None,
        }
    }

    pub(crate) fn reset(&mut self, deadline: Instant) {
        self.waiting = None;
        self.inner.as_mut().reset(deadline);
    }
}

impl Future for SingleTimerSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if cfg!(simulated) && !self.inner.is_elapsed() {
            if self
                .waiting
                .as_ref()
                .is_some_and(|task| task.will_wake(cx.waker()))
            {
                return Poll::Pending;
            }
            self.waiting = Some(cx.waker().clone());
        }
        self.inner.as_mut().poll(cx)
    }
}

/// Like `sleep_until`, which in madsim sleeps for at least a millisecond.
#[cfg(simulated)]
pub(in crate::platform) fn exact_timer(deadline: Instant) -> tokio::time::Sleep {
    let mut timer = tokio::time::sleep_until(deadline);
    Pin::new(&mut timer).reset(deadline);
    timer
}
