//! A small bounded queue between applying logins and expiring tokens, used only by a planted bug. etcd up to 3.1.3 had
//! such a queue, and a lock that both sides needed (#7492). Here the event loop runs both sides in turn.

use tokio::sync::Semaphore;

/// Capacity of the queue: more logins than a member applies between two ticks, unless it is catching up.
const ROOM: usize = 8;

/// Planted bug: a bounded queue of applied logins that only the next tick drains.
pub(in crate::node) struct LoginQueue(Semaphore);

impl LoginQueue {
    pub(in crate::node) fn new() -> LoginQueue {
        LoginQueue(Semaphore::new(ROOM))
    }

    /// Adds this many logins, waiting while the queue is full.
    pub(in crate::node) async fn put(&self, logins: usize) {
        for _ in 0..logins {
            if let Ok(place) = self.0.acquire().await {
                place.forget();
            }
        }
    }

    /// Removes all queued logins.
    pub(in crate::node) fn empty(&self) {
        self.0.add_permits(ROOM - self.0.available_permits());
    }
}
