//! Limits that many owners share, such as users or connections, and that no single owner can use up.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use tokio::sync::Semaphore;

/// A limited amount of a resource. An owner may hold only as much as is still free, so the first owner gets at most
/// half of the capacity, the second at most half of the rest, and so on.
pub(crate) struct SharedLimit<K>(Mutex<Usage<K>>);

struct Usage<K> {
    capacity: usize,
    used: usize,
    /// Multiple of the free amount that one owner may hold.
    factor: usize,
    /// As long as this much stays free, an owner may hold any amount.
    reserve: usize,
    held: BTreeMap<K, usize>,
}

/// A part of a [`SharedLimit`], which is released on drop.
pub(crate) struct Share<K: Ord> {
    limit: Arc<SharedLimit<K>>,
    owner: K,
    amount: usize,
}

impl<K: Ord> Share<K> {
    pub(crate) fn owner(&self) -> &K {
        &self.owner
    }
}

impl<K: Ord> SharedLimit<K> {
    pub(crate) fn new(capacity: usize) -> Arc<SharedLimit<K>> {
        SharedLimit::with_factor(capacity, 1)
    }

    /// Creates a limit of which an owner may hold `factor` times as much as is still free.
    pub(crate) fn with_factor(capacity: usize, factor: usize) -> Arc<SharedLimit<K>> {
        Arc::new(SharedLimit(Mutex::new(Usage {
            capacity,
            used: 0,
            factor,
            reserve: capacity,
            held: BTreeMap::new(),
        })))
    }

    /// Creates a limit of which an owner may take all but an eighth. The usual rule applies only to that rest.
    pub(crate) fn with_reserve(capacity: usize) -> Arc<SharedLimit<K>> {
        let limit = SharedLimit::new(capacity);
        lock(&limit.0).reserve = capacity / 8;
        limit
    }

    /// Changes the capacity of a limit that has a reserve. The shares stay, even if they exceed it.
    pub(crate) fn resize(&self, capacity: usize) {
        let mut usage = lock(&self.0);
        if usage.capacity != capacity {
            usage.capacity = capacity;
            usage.reserve = capacity / 8;
        }
    }

    /// Returns the most that an owner can take without the reserve.
    pub(crate) fn largest_share(&self) -> usize {
        let capacity = lock(&self.0).capacity;
        capacity - capacity / 8
    }

    /// Whether every share has been released.
    pub(crate) fn is_unused(&self) -> bool {
        let usage = lock(&self.0);
        usage.used == 0 && usage.held.is_empty()
    }

    /// Takes `amount` for `owner`, unless that is more than the owner may hold.
    pub(crate) fn try_acquire(self: &Arc<Self>, owner: K, amount: usize) -> Option<Share<K>>
    where
        K: Clone,
    {
        let usage = &mut *lock(&self.0);
        let entry = usage.held.entry(owner.clone());
        let held = match &entry {
            Entry::Occupied(held) => *held.get(),
            Entry::Vacant(_) => 0,
        };
        let free = usage.capacity.saturating_sub(usage.used);
        let is_plentiful = free.checked_sub(amount)? >= usage.reserve;
        if !is_plentiful && held + amount > free.saturating_mul(usage.factor) {
            return None;
        }
        *entry.or_default() += amount;
        usage.used += amount;
        Some(Share {
            limit: Arc::clone(self),
            owner,
            amount,
        })
    }
}

impl<K: Ord> Share<K> {
    pub(crate) fn amount(&self) -> usize {
        self.amount
    }

    /// Adds `other`, which must be a share of the same owner in the same limit.
    pub(crate) fn merge(&mut self, mut other: Share<K>) {
        self.amount += std::mem::take(&mut other.amount);
    }

    /// Releases what the share has beyond `amount`.
    pub(crate) fn shrink_to(&mut self, amount: usize) {
        let released = self.amount.saturating_sub(amount);
        self.amount -= released;
        let mut usage = lock(&self.limit.0);
        usage.used -= released;
        if let Some(held) = usage.held.get_mut(&self.owner) {
            *held -= released;
            if *held == 0 {
                usage.held.remove(&self.owner);
            }
        }
    }
}

impl<K: Ord> Drop for Share<K> {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

/// One semaphore for each owner. Placed before a common queue, it keeps an owner's backlog out of that queue.
pub(crate) struct OwnerSemaphores<K> {
    permits: usize,
    /// The semaphores, and the number of them at which the unused ones are removed.
    semaphores: Mutex<(BTreeMap<K, Weak<Semaphore>>, usize)>,
}

impl<K: Ord> OwnerSemaphores<K> {
    pub(crate) fn new(permits: usize) -> OwnerSemaphores<K> {
        OwnerSemaphores {
            permits: permits.min(Semaphore::MAX_PERMITS),
            semaphores: Mutex::default(),
        }
    }

    pub(crate) fn of(&self, owner: K) -> Arc<Semaphore> {
        let (semaphores, cleanup_at) = &mut *lock(&self.semaphores);
        if semaphores.len() >= *cleanup_at {
            semaphores.retain(|_, semaphore| semaphore.strong_count() > 0);
            *cleanup_at = 2 * semaphores.len() + 1;
        }
        let known = semaphores.entry(owner).or_default();
        known.upgrade().unwrap_or_else(|| {
            let semaphore = Arc::new(Semaphore::new(self.permits));
            *known = Arc::downgrade(&semaphore);
            semaphore
        })
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Only a failed allocation can panic while the lock is held.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_owner_gets_half_of_what_the_earlier_ones_left() {
        let limit = SharedLimit::new(64);
        let take_all = |owner| Vec::from_iter(std::iter::from_fn(|| limit.try_acquire(owner, 1)));
        let shares = [take_all("a"), take_all("b"), take_all("c")];
        assert_eq!(shares.each_ref().map(Vec::len), [32, 16, 8]);
        drop(shares);
        assert!(limit.is_unused());
        assert!(limit.try_acquire("a", 65).is_none());
        assert!(limit.try_acquire("a", 64).is_some());
    }

    #[test]
    fn first_owner_gets_all_but_the_reserve_and_later_ones_share_that() {
        let limit = SharedLimit::with_reserve(64);
        let take_all = |owner| Vec::from_iter(std::iter::from_fn(|| limit.try_acquire(owner, 1)));
        let shares = [take_all("a"), take_all("b"), take_all("c")];
        assert_eq!(shares.each_ref().map(Vec::len), [56, 4, 2]);
    }

    #[test]
    fn semaphore_of_an_owner_is_kept_only_while_it_is_in_use() {
        let semaphores = OwnerSemaphores::new(1);
        let _held = semaphores.of(0).try_acquire_owned().unwrap();
        for owner in 1..100 {
            assert!(semaphores.of(owner).try_acquire_owned().is_ok());
        }
        assert!(semaphores.of(0).try_acquire_owned().is_err());
        assert!(lock(&semaphores.semaphores).0.len() <= 3);
    }
}
