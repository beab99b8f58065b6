//! A small bounded queue between the code that applies logins and the code that expires tokens, used only by a planted
//! bug. etcd up to 3.1.3 had such a queue, and a lock that both its producer and its consumer needed (#7492). Here,
//! producer and consumer take turns in the event loop.

use tokio::sync::Semaphore;

/// Capacity of the queue: more logins than a member applies between two ticks, unless it is catching up.
const PLANTED_QUEUE_CAPACITY: usize = 8;

/// Planted bug: a bounded queue of applied logins that only the next tick drains.
pub(in crate::node) struct PlantedLoginQueue(Semaphore);

impl PlantedLoginQueue {
    pub(in crate::node) fn new() -> PlantedLoginQueue {
        PlantedLoginQueue(Semaphore::new(PLANTED_QUEUE_CAPACITY))
    }

    /// Adds `logins` logins to the queue, waiting while it is full.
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
