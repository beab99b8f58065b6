//! Catches panics from redb. A damaged page can trip redb's assertions in reads, commits and drops. The member treats
//! such a panic as corruption of its store.

use super::StorageError;
use std::any::Any;
use std::ops::{Deref, DerefMut};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::Notify;

/// Shared record of the store's failures. It tracks two things:
///
/// - Whether the store is poisoned, which means that it must not be used any more. A panic in redb poisons the store.
/// - The error of a failed read, if a reader has reported one.
///
/// All clones share the same record.
#[derive(Clone, Debug, Default)]
pub(super) struct StoreHealth(Arc<StoreHealthInner>);

#[derive(Debug, Default)]
struct StoreHealthInner {
    /// Whether the database must not be used any more, for example because redb panicked and its memory may be
    /// inconsistent.
    poisoned: AtomicBool,
    failure: Mutex<Option<StorageError>>,
    reported: Notify,
}

impl StoreHealth {
    /// Runs `work`, which accesses the redb database, and turns a panic into an error.
    ///
    /// A panic also poisons the store, so that all later calls fail. The reason is that redb is unreliable after a
    /// panic. Its locks may be poisoned, its write transaction may stay open forever, and its writes cannot be trusted.
    ///
    /// # Errors
    /// Returns the error of `work` if `work` fails. Returns [`StorageError::Corrupt`] if `work` panics, or if the store
    /// is already poisoned.
    pub(super) fn guard<T>(
        &self,
        work: impl FnOnce() -> Result<T, StorageError>,
    ) -> Result<T, StorageError> {
        if self.is_poisoned() {
            return Err(StorageError::corrupt(
                "the database is unusable after an earlier failure",
            ));
        }
        catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| Err(self.poison_after(panic)))
    }

    fn poison_after(&self, panic: Box<dyn Any + Send>) -> StorageError {
        self.poison();
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        let cause = text.unwrap_or("a panic");
        StorageError::damaged_database("has a damaged page", &cause)
    }

    /// Marks the store as poisoned, which means unusable. Afterwards, nothing more is read from the database or written
    /// to its file.
    pub(super) fn poison(&self) {
        self.0.poisoned.store(true, Ordering::Release);
    }

    pub(super) fn is_poisoned(&self) -> bool {
        self.0.poisoned.load(Ordering::Acquire)
    }

    /// Reports a failed read of the store, and wakes the task that stops the member on such failures. If an earlier
    /// failure is still waiting for that task, the new one is discarded.
    pub(super) fn report(&self, failure: StorageError) {
        self.failure().get_or_insert(failure);
        self.0.reported.notify_one();
    }

    /// Removes and returns the read error that has been reported since the last call, if there is one.
    pub(super) fn take_failure(&self) -> Option<StorageError> {
        self.failure().take()
    }

    /// Waits until a failed read of the store is reported.
    pub(super) async fn failed(&self) {
        self.0.reported.notified().await;
    }

    fn failure(&self) -> std::sync::MutexGuard<'_, Option<StorageError>> {
        self.0
            .failure
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// Wraps a redb value and catches any panic when the value is dropped.
pub(super) struct PanicGuard<T>(Option<T>);

impl<T> PanicGuard<T> {
    pub(super) fn new(inner: T) -> PanicGuard<T> {
        PanicGuard(Some(inner))
    }

    /// Returns the wrapped value. A panic while that value is dropped is then no longer caught.
    pub(super) fn into_inner(mut self) -> T {
        self.0.take().expect("only `into_inner` takes the value")
    }
}

impl<T> Deref for PanicGuard<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_ref().expect("only `into_inner` takes the value")
    }
}

impl<T> DerefMut for PanicGuard<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.as_mut().expect("only `into_inner` takes the value")
    }
}

impl<T> Drop for PanicGuard<T> {
    fn drop(&mut self) {
        let inner = self.0.take();
        // Any cleanup that the panic skipped is redone when the store is next opened.
        let _ = catch_unwind(AssertUnwindSafe(|| drop(inner)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::platform::REPLACE;

    #[test]
    fn panic_in_redb_makes_later_store_operations_fail() {
        let health = StoreHealth::default();
        assert_eq!(health.guard(|| Ok(1)).unwrap(), 1);
        let broken = health.guard::<()>(|| panic!("page {}", 7)).unwrap_err();
        let what = "member.redb has a damaged page";
        assert_eq!(
            broken.to_string(),
            format!("the store is corrupt: {what}; restore it, or {REPLACE}")
        );
        assert!(health.guard(|| Ok(1)).is_err());
    }

    #[test]
    fn panic_in_the_destructor_of_a_guarded_value_is_caught() {
        struct ValueThatPanicsOnDrop;
        impl Drop for ValueThatPanicsOnDrop {
            fn drop(&mut self) {
                panic!("in a drop");
            }
        }
        drop(PanicGuard::new(ValueThatPanicsOnDrop));
    }
}
