//! A value with one writer and any number of readers that can wait for it to change.
//!
//! This replaces tokio's `watch` channel, which spreads its waiters over eight lists with an RNG seeded from a
//! process-wide counter. With two or more waiters, the wake-up order, and thus the whole simulation, would depend on
//! which other simulations the process has run. Here, waiters wake in the order in which they started to wait.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// The writing half of a `WatchChannelReceiver`, like tokio's `watch::Sender`. When it is dropped, pending
/// [`WatchChannelReceiver::wait_for`] calls return `None`.
#[derive(Debug)]
pub struct WatchChannelSender<T>(Arc<WatchChannelState<T>>);

/// A shared value whose changes can be awaited, like tokio's `watch::Receiver`. Clones observe the same value.
#[derive(Debug)]
pub struct WatchChannelReceiver<T>(Arc<WatchChannelState<T>>);

#[derive(Debug)]
struct WatchChannelState<T> {
    value: Mutex<T>,
    closed: AtomicBool,
    changed: Notify,
}

/// Creates a watched value and returns its writing and reading halves.
pub fn watched<T: Clone>(value: T) -> (WatchChannelSender<T>, WatchChannelReceiver<T>) {
    let shared = Arc::new(WatchChannelState {
        value: Mutex::new(value),
        closed: AtomicBool::new(false),
        changed: Notify::new(),
    });
    (
        WatchChannelSender(Arc::clone(&shared)),
        WatchChannelReceiver(shared),
    )
}

impl<T> WatchChannelSender<T> {
    /// Sets the value and wakes all waiters.
    pub fn set(&self, value: T) {
        // Drop the old value after releasing the lock, because the drop may be expensive.
        let old = std::mem::replace(&mut *self.0.value(), value);
        self.0.changed.notify_waiters();
        drop(old);
    }
}

impl<T: Clone> WatchChannelSender<T> {
    /// Returns a new reader of the value.
    pub fn watched(&self) -> WatchChannelReceiver<T> {
        WatchChannelReceiver(Arc::clone(&self.0))
    }
}

impl<T> Drop for WatchChannelSender<T> {
    fn drop(&mut self) {
        self.0.closed.store(true, Ordering::Release);
        self.0.changed.notify_waiters();
    }
}

impl<T> WatchChannelState<T> {
    fn value(&self) -> MutexGuard<'_, T> {
        // Only a caller's `clone` can panic while the lock is held, and that leaves the value intact.
        self.value.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> Clone for WatchChannelReceiver<T> {
    fn clone(&self) -> Self {
        WatchChannelReceiver(Arc::clone(&self.0))
    }
}

impl<T: Clone> WatchChannelReceiver<T> {
    /// Returns a clone of the current value.
    pub fn get(&self) -> T {
        self.0.value().clone()
    }

    /// Waits until the value satisfies `predicate` and returns it. Returns `None` if the setter is dropped first.
    pub async fn wait_for(&self, mut predicate: impl FnMut(&T) -> bool) -> Option<T> {
        loop {
            let mut changed = pin!(self.0.changed.notified());
            // Register before checking the value, so that a change between the check and the wait is not missed.
            changed.as_mut().enable();
            // Read `closed` before the value. Otherwise a final value that is set just before the setter is dropped
            // could be missed.
            let closed = self.0.closed.load(Ordering::Acquire);
            {
                let value = self.0.value();
                if predicate(&value) {
                    return Some(value.clone());
                }
            }
            if closed {
                return None;
            }
            changed.await;
        }
    }
}

#[cfg(test)]
#[cfg(simulated)]
mod tests {

    use super::*;
    use std::sync::mpsc;
    use std::time::Duration;

    #[madsim::test]
    async fn waiter_receives_the_value_once_the_predicate_holds() {
        let (setter, value) = watched(1);
        assert_eq!(value.wait_for(|value| *value == 1).await, Some(1));
        let waiting = tokio::spawn({
            let value = value.clone();
            async move { value.wait_for(|value| *value >= 3).await }
        });
        tokio::time::sleep(Duration::from_millis(5)).await;
        setter.set(2);
        tokio::time::sleep(Duration::from_millis(5)).await;
        setter.set(3);
        assert_eq!(waiting.await.unwrap(), Some(3));
        drop(setter);
        assert_eq!(
            (value.get(), value.wait_for(|value| *value == 4).await),
            (3, None)
        );
    }

    /// Runs a new simulation and returns the order in which ten waiters wake.
    fn wake_order() -> Vec<u64> {
        let simulate = || {
            let runtime =
                madsim::runtime::Runtime::with_seed_and_config(7, madsim::Config::default());
            runtime.block_on(async {
                let (setter, value) = watched(false);
                let (woken, order) = mpsc::channel();
                let waiters: Vec<_> = (0..10)
                    .map(|waiter| {
                        let (value, woken) = (value.clone(), woken.clone());
                        tokio::spawn(async move {
                            value.wait_for(|value| *value).await;
                            woken.send(waiter).unwrap();
                        })
                    })
                    .collect();
                tokio::time::sleep(Duration::from_millis(5)).await;
                setter.set(true);
                for waiter in waiters {
                    waiter.await.unwrap();
                }
                order.try_iter().collect()
            })
        };
        std::thread::spawn(simulate).join().unwrap()
    }

    #[test]
    fn wake_up_order_of_waiters_depends_only_on_the_seed() {
        let first = wake_order();
        assert_eq!(first.len(), 10);
        for _ in 0..5 {
            assert_eq!(wake_order(), first);
        }
    }
}
