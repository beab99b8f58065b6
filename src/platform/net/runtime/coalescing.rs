//! Write coalescing: the responses to several calls on one HTTP/2 connection are written to the socket together.
//!
//! Each call has a task, which wakes the connection's task when it has a message. Tokio runs the most recently woken
//! task first, so each message would otherwise cost its own system call, even if many other calls are ready to respond.

use crate::preemption;
use futures_util::FutureExt as _;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

/// Minimum number of calls that must be open on a connection before their responses are combined into fewer socket
/// writes. With fewer calls, the saved writes are not worth the added latency.
const CALLS_MIN: usize = 8;

/// A hyper executor for the calls of one connection. It spawns a task for each call, and counts how many calls are
/// open. While many calls are open, the connection combines their responses into fewer socket writes.
#[derive(Clone, Default)]
pub(in crate::platform::net) struct WriteCoalescingExecutor {
    /// Counts the open calls. Each call holds a weak reference to this `Arc`, so the `Arc`'s weak count equals the
    /// number of open calls.
    calls: Arc<()>,
}

impl WriteCoalescingExecutor {
    pub(in crate::platform::net) fn open_calls(&self) -> usize {
        Arc::weak_count(&self.calls)
    }

    /// Runs the future `connection` to completion. While many calls are open, the future yields to the scheduler once
    /// each time it is woken. Other calls that are ready can then add their responses, so that a single socket write
    /// sends them all.
    pub(in crate::platform::net) async fn drive<F: Future>(&self, connection: F) -> F::Output {
        let mut connection = pin!(connection);
        let mut has_yielded = false;
        poll_fn(|context| {
            has_yielded = !has_yielded && self.open_calls() >= CALLS_MIN;
            if has_yielded {
                // A task that wakes itself goes to the end of the queue.
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            connection.as_mut().poll(context)
        })
        .await
    }
}

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for WriteCoalescingExecutor {
    fn execute(&self, call: F) {
        let open = Arc::downgrade(&self.calls);
        preemption::spawn(call.map(move |()| drop(open)));
    }
}

#[cfg(test)]
#[cfg(not(simulated))]
mod tests {
    use super::WriteCoalescingExecutor;
    use hyper::rt::Executor as _;
    use tokio::sync::mpsc;

    const CALLS: usize = 50;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn responses_ready_at_the_same_time_share_a_socket_write() {
        let coalescing = WriteCoalescingExecutor::default();
        let executor = coalescing.clone();
        let connection = async move {
            let (sender, mut receiver) = mpsc::unbounded_channel();
            for sender in std::iter::repeat_n(sender, CALLS) {
                executor.execute(async move { sender.send(()).unwrap() });
            }
            receiver.recv_many(&mut Vec::new(), CALLS).await
        };
        let first_write = tokio::spawn(async move { coalescing.drive(connection).await });
        assert_eq!(first_write.await.unwrap(), CALLS);
    }
}
