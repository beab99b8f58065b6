//! Write coalescing: the answers of several calls of one HTTP/2 connection go to the socket together.
//!
//! Each call has a task, which wakes the connection's task when it has a message. Tokio runs the task that was woken last
//! before all others, so each message would cost a system call of its own, however many other calls are ready to answer.

use futures_util::FutureExt as _;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

/// A connection with fewer open calls writes at once: it has little to gain, and its client waits.
const CALLS_MIN: usize = 8;

/// Spawns and counts the calls of one connection.
#[derive(Clone, Default)]
pub(in crate::platform::net) struct Coalescing {
    /// Every open call holds a weak reference.
    calls: Arc<()>,
}

impl Coalescing {
    /// Runs the connection. While it has many open calls, it lets the tasks that are ready go first whenever it is woken.
    pub(in crate::platform::net) async fn drive<F: Future>(&self, connection: F) -> F::Output {
        let mut connection = pin!(connection);
        let mut has_yielded = false;
        poll_fn(|context| {
            has_yielded = !has_yielded && Arc::weak_count(&self.calls) >= CALLS_MIN;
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

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Coalescing {
    fn execute(&self, call: F) {
        let open = Arc::downgrade(&self.calls);
        tokio::spawn(call.map(move |()| drop(open)));
    }
}

#[cfg(test)]
#[cfg(not(simulated))]
mod tests {
    use super::Coalescing;
    use hyper::rt::Executor as _;
    use tokio::sync::mpsc;

    const CALLS: usize = 50;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn answers_that_are_ready_together_are_written_together() {
        let coalescing = Coalescing::default();
        let executor = coalescing.clone();
        let connection = async move {
            let (answer, mut answers) = mpsc::unbounded_channel();
            for answer in std::iter::repeat_n(answer, CALLS) {
                executor.execute(async move { answer.send(()).unwrap() });
            }
            answers.recv_many(&mut Vec::new(), CALLS).await
        };
        let first_write = tokio::spawn(async move { coalescing.drive(connection).await });
        assert_eq!(first_write.await.unwrap(), CALLS);
    }
}
