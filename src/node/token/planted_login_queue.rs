//! A small bounded queue between applying logins and expiring tokens, used only by a planted bug. etcd up to 3.1.3 had
//! such a queue, and a lock that both sides needed (#7492). Here the event loop runs both sides in turn.

use tokio::sync::Semaphore;

/// Capacity of the queue: more logins than a member applies between two ticks, unless it is catching up.
const PLANTED_QUEUE_CAPACITY: usize = 8;

/// Planted bug: a bounded queue of applied logins that only the next tick drains.
pub(in crate::node) struct PlantedLoginQueue(Semaphore);

impl PlantedLoginQueue {
    pub(in crate::node) fn new() -> PlantedLoginQueue {
        PlantedLoginQueue(Semaphore::new(PLANTED_QUEUE_CAPACITY))
    }

    /// Adds this many logins, waiting while the queue is full.
    pub(in crate::node) async fn put(&self, logins: usize) {
        for _ in 0..logins {
            if let Ok(permit) = self.0.acquire().await {
                permit.forget();
            }
        }
    }

    /// Removes all queued logins.
    pub(in crate::node) fn drain(&self) {
        self.0
            .add_permits(PLANTED_QUEUE_CAPACITY - self.0.available_permits());
    }
}
