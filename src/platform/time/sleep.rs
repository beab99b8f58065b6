//! A sleep that is polled often.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::time::Instant;

/// Tokio's sleep with one timer for its deadline. The simulated one starts another timer each time it is polled, and connections
/// and the event loop poll theirs with every message.
pub(crate) struct Sleep {
    inner: Pin<Box<tokio::time::Sleep>>,
    /// The task that a simulated timer will wake at the deadline.
    waiting: Option<Waker>,
}

impl Sleep {
    /// Ends after `duration`.
    pub(crate) fn new(duration: Duration) -> Sleep {
        let inner = Box::pin(tokio::time::sleep(duration));
        Sleep {
            inner,
            waiting: None,
        }
    }

    /// Ends at `deadline` instead.
    pub(crate) fn reset(&mut self, deadline: Instant) {
        self.waiting = None;
        self.inner.as_mut().reset(deadline);
    }
}

impl Future for Sleep {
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
