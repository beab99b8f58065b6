//! The one budget for the memory of responses. A call reserves its part as it loads keys and values, and keeps it until
//! the client has read them. If the budget has no room, the responses that are no longer read lose theirs.

use super::error::ApiError;
use super::owner::Owner;
use crate::config::RESPONSE_MEMORY_BYTES_MIN;
use crate::platform::{Delivery, Share, SharedLimit, memory_limit, scaled};
use crate::state::RESPONSE_BYTES_MAX;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Size up to which a response reserves no memory. The number of calls on a connection bounds such responses.
pub(in crate::api) const SMALL_RESPONSE_BYTES_MAX: usize = 32 << 10;

/// Multiple of its size that a response takes as JSON: the values, a tree of fields, and the text.
const JSON_COPIES: usize = 4;

/// Most that a reservation grows ahead of its need, so that it does not take the budget's lock for every key.
const STEP_BYTES_MAX: usize = 1 << 20;

/// Time after which the process's limit is read again, and stalled responses are looked for again.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Time after which a stream that waits for memory tries again.
pub(in crate::api) const RETRY_DELAY: Duration = Duration::from_millis(50);

pub(super) struct ResponseBudget {
    /// The value of `--response-memory-bytes`.
    configured: Option<usize>,
    pub(super) limit: Arc<SharedLimit<Owner>>,
    holders: Mutex<Holders>,
    next_id: AtomicU64,
}

struct Holders {
    shares: BTreeMap<u64, (Share<Owner>, Delivery)>,
    next_resize: Instant,
    next_eviction: Instant,
}

/// The reservation of one response or stream, which is released on drop.
pub(in crate::api) struct ResponseMemory {
    budget: Arc<ResponseBudget>,
    id: u64,
    owner: Owner,
    delivery: Delivery,
    copies: usize,
    bytes: AtomicUsize,
}

impl ResponseBudget {
    pub(super) fn new(configured: Option<usize>) -> Arc<ResponseBudget> {
        Arc::new(ResponseBudget {
            configured,
            limit: SharedLimit::with_reserve(capacity(configured)),
            holders: Mutex::new(Holders {
                shares: BTreeMap::new(),
                next_resize: Instant::now(),
                next_eviction: Instant::now(),
            }),
            next_id: AtomicU64::new(0),
        })
    }

    /// Returns an empty reservation.
    pub(super) fn open(
        self: &Arc<Self>,
        owner: Owner,
        delivery: Delivery,
        is_json: bool,
    ) -> ResponseMemory {
        ResponseMemory {
            budget: Arc::clone(self),
            id: self.next_id.fetch_add(1, Ordering::Relaxed),
            owner,
            delivery,
            copies: if is_json { JSON_COPIES } else { 1 },
            bytes: AtomicUsize::new(0),
        }
    }

    fn holders(&self) -> MutexGuard<'_, Holders> {
        // Only a failed allocation can panic while the lock is held.
        self.holders.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn capacity(configured: Option<usize>) -> usize {
    scaled(configured.unwrap_or_else(|| (memory_limit() / 4).max(RESPONSE_MEMORY_BYTES_MIN)))
}

impl Holders {
    /// Closes the connections of the responses that are no longer read, and releases their shares.
    fn evict_stalled(&mut self) {
        if self.next_eviction > Instant::now() {
            return;
        }
        self.next_eviction = Instant::now() + CHECK_INTERVAL;
        let before = self.shares.len();
        (self.shares).retain(|_, (_, delivery)| !delivery.close_if_stalled());
        if let responses @ 1.. = before - self.shares.len() {
            tracing::warn!(
                responses,
                "the memory for responses is full: closing the connections of clients that have stopped reading"
            );
        }
    }
}

impl ResponseMemory {
    /// Raises the reservation to that of a response of `bytes`, unless that is small.
    ///
    /// # Errors
    /// Returns [`ApiError::ResponseTooLarge`] if such a response can never be sent, and [`ApiError::NoResponseMemory`] if
    /// it can once other responses have been read.
    pub(in crate::api) fn grow_to(&self, bytes: usize) -> Result<(), ApiError> {
        if bytes <= self.bytes().max(SMALL_RESPONSE_BYTES_MAX) {
            return Ok(());
        }
        let limit = &self.budget.limit;
        let holders = &mut *self.budget.holders();
        if holders.next_resize <= Instant::now() {
            holders.next_resize = Instant::now() + CHECK_INTERVAL;
            limit.resize(capacity(self.budget.configured));
        }
        let largest = (limit.largest_share() / self.copies).min(scaled(RESPONSE_BYTES_MAX));
        if bytes > largest {
            return Err(ApiError::ResponseTooLarge);
        }
        let held = self.bytes();
        let bytes = (bytes + (held / 8).min(STEP_BYTES_MAX)).min(largest);
        let amount = bytes.saturating_sub(held) * self.copies;
        let acquire = || limit.try_acquire(self.owner.clone(), amount);
        let share = acquire().or_else(|| {
            holders.evict_stalled();
            acquire()
        });
        let mut share = share.ok_or(ApiError::NoResponseMemory)?;
        if let Some((earlier, _)) = holders.shares.remove(&self.id) {
            share.merge(earlier);
        }
        (holders.shares).insert(self.id, (share, self.delivery.clone()));
        self.bytes.fetch_max(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the size of the response for which memory is reserved, which is 0 for a small one.
    pub(in crate::api) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    pub(in crate::api) fn release(&self) {
        if self.bytes.swap(0, Ordering::Relaxed) > 0 {
            self.budget.holders().shares.remove(&self.id);
        }
    }
}

impl Drop for ResponseMemory {
    fn drop(&mut self) {
        self.release();
    }
}
