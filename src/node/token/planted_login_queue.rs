//! A small bounded queue between the code that applies logins and the code that expires tokens, used only by a planted
//! bug. The bug imitates a deadlock in etcd up to 3.1.3 (#7492), where the producer and the consumer of such a queue
//! needed the same lock. Here, both run in the event loop, so the consumer cannot run while the producer waits.

use tokio::sync::Semaphore;

/// Capacity of the login queue, which only a planted bug uses. A member normally applies fewer logins than this between
/// two ticks. The queue therefore fills up only while the member is catching up on the log.
const PLANTED_QUEUE_CAPACITY: usize = 8;

/// A bounded queue of the logins that this member has applied. Only the next tick of the event loop empties the queue.
/// The queue is part of a planted bug (a known bug that the simulator can switch on), and is otherwise unused.
pub(in crate::node) struct PlantedBugLoginQueue(Semaphore);

impl PlantedBugLoginQueue {
    pub(in crate::node) fn new() -> PlantedBugLoginQueue {
        PlantedBugLoginQueue(Semaphore::new(PLANTED_QUEUE_CAPACITY))
    }

    /// Adds the given number of logins to the queue, and waits whenever the queue is full. The queue is used only by a
    /// planted bug.
    pub(in crate::node) async fn put(&self, logins: usize) {
        for _ in 0..logins {
            if let Ok(permit) = self.0.acquire().await {
                permit.forget();
            }
        }
    }

    /// Empties the queue of logins. This queue is used only by a planted bug (a known bug that the simulator can switch
    /// on).
    pub(in crate::node) fn drain(&self) {
        self.0
            .add_permits(PLANTED_QUEUE_CAPACITY - self.0.available_permits());
    }
}
