//! The limits that keep one client from starving the others. `docs/running.md` lists them.

use super::owner::Owner;
use super::response_budget::ResponseBudget;
use crate::node::{NodeError, WritePermits};
use crate::planted::{Bug, planted};
use crate::platform::{OwnerSemaphores, Share, SharedLimit, memory_limit, scaled};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

/// Size up to which a request reserves no memory. The number of calls on a connection bounds such requests.
pub(in crate::api) const SMALL_REQUEST_BYTES_MAX: usize = 32 << 10;

/// Size of all large requests that are being received or executed, and of the writes that wait for their turn.
const REQUEST_BYTES_MAX: usize = 512 << 20;

/// The same for clients without a valid credential while auth is enabled, which cannot take memory from users.
const ANONYMOUS_REQUEST_BYTES_MAX: usize = 64 << 20;

/// Multiples of the limits on requests and watches that the process's memory must have. With less, they are lowered.
const MEMORY_PER_LIMIT: usize = 8;
const MEMORY_PER_ANONYMOUS_LIMIT: usize = 32;

/// Both limits on request bytes have room for at least this many requests of `--max-request-bytes`.
const LARGEST_REQUESTS_MIN: usize = 8;

/// Writes on their way through the log, for the member and for one owner. Further writes wait.
const WRITES_MAX: usize = 4096;
const WRITES_PER_OWNER_MAX: usize = 2048;

/// Estimated memory of a waiting call, without its request.
const WAITING_CALL_BYTES: usize = 8 << 10;

/// Cost in bytes of one owner's writes that are on their way through the log. Further writes wait, so that the writes of others
/// are not behind them. Small writes are bounded by [`WRITES_PER_OWNER_MAX`] instead.
const PROPOSED_BYTES_PER_OWNER_MAX: usize = 8 << 20;
const SMALL_WRITE_BYTES_MAX: usize = 1 << 10;

/// Size of all permitted grants that are on their way through the log. The check of a role's size does not see them.
const PROPOSED_GRANT_BYTES_MAX: usize = 256 << 10;

/// Lease renewals in flight, for the member and for one owner. Further renewals wait.
const RENEWALS_MAX: usize = 4096;
const RENEWALS_PER_OWNER_MAX: usize = 2048;

/// Estimated memory of all open watches, without their events.
const WATCH_BYTES_MAX: usize = 1 << 30;

/// Reads of many keys that run at the same time, each on a thread of its own and with all its keys in memory.
const LARGE_READS_MAX: usize = 8;
const LARGE_READS_PER_OWNER_MAX: usize = 4;

/// Lagging watches that scan the store at the same time. Each occupies a thread of its own.
const WATCH_SCANS_MAX: usize = 8;

/// Backups that are being sent to administrators, and to other users. While a backup runs, the store cannot reuse the
/// space of data that has changed since it began.
const BACKUPS_MAX: usize = 6;

pub(super) struct ClientLimits {
    pub(super) request_bytes: Arc<SharedLimit<Owner>>,
    pub(super) anonymous_request_bytes: Arc<SharedLimit<Owner>>,
    pub(super) responses: Arc<ResponseBudget>,
    writes: Arc<Semaphore>,
    writes_by_owner: OwnerSemaphores<Owner>,
    proposed_bytes: OwnerSemaphores<Owner>,
    proposed_grant_bytes: Arc<Semaphore>,
    /// Held by the call that proposes the alarm NOSPACE.
    pub(super) quota_alarm: Semaphore,
    pub(super) renewals: Semaphore,
    pub(super) renewals_by_owner: OwnerSemaphores<Owner>,
    pub(super) watch_bytes: Arc<SharedLimit<Owner>>,
    pub(super) large_reads: Semaphore,
    pub(super) large_reads_by_owner: OwnerSemaphores<Owner>,
    pub(super) watch_scans: Arc<SharedLimit<Owner>>,
    pub(super) admin_backups: Arc<SharedLimit<Owner>>,
    pub(super) other_backups: Arc<SharedLimit<Owner>>,
}

impl ClientLimits {
    pub(super) fn new(max_request_bytes: usize, response_bytes: Option<usize>) -> ClientLimits {
        let memory = memory_limit();
        let bytes_min = max_request_bytes.saturating_mul(LARGEST_REQUESTS_MIN);
        let request_bytes = |bytes: usize, divisor: usize| {
            SharedLimit::with_reserve(scaled(bytes.min(memory / divisor)).max(bytes_min))
        };
        ClientLimits {
            request_bytes: request_bytes(REQUEST_BYTES_MAX, MEMORY_PER_LIMIT),
            anonymous_request_bytes: request_bytes(
                ANONYMOUS_REQUEST_BYTES_MAX,
                MEMORY_PER_ANONYMOUS_LIMIT,
            ),
            responses: ResponseBudget::new(response_bytes),
            writes: Arc::new(Semaphore::new(scaled(WRITES_MAX))),
            writes_by_owner: OwnerSemaphores::new(scaled(WRITES_PER_OWNER_MAX)),
            proposed_bytes: OwnerSemaphores::new(scaled(PROPOSED_BYTES_PER_OWNER_MAX)),
            proposed_grant_bytes: Arc::new(Semaphore::new(scaled(PROPOSED_GRANT_BYTES_MAX))),
            quota_alarm: Semaphore::new(1),
            renewals: Semaphore::new(scaled(RENEWALS_MAX)),
            renewals_by_owner: OwnerSemaphores::new(scaled(RENEWALS_PER_OWNER_MAX)),
            watch_bytes: SharedLimit::with_reserve(WATCH_BYTES_MAX.min(memory / MEMORY_PER_LIMIT)),
            large_reads: Semaphore::new(LARGE_READS_MAX),
            large_reads_by_owner: OwnerSemaphores::new(LARGE_READS_PER_OWNER_MAX),
            watch_scans: SharedLimit::new(WATCH_SCANS_MAX),
            admin_backups: SharedLimit::new(BACKUPS_MAX),
            other_backups: SharedLimit::new(BACKUPS_MAX),
        }
    }

    /// Returns a function that names a limit which is in use, if there is one.
    pub(super) fn first_in_use(&self) -> impl Fn() -> Option<&'static str> + use<> {
        let limits = [
            ("the limit on request bytes", &self.request_bytes),
            (
                "the limit on anonymous request bytes",
                &self.anonymous_request_bytes,
            ),
            ("the limit on response bytes", &self.responses.limit),
            ("the limit on watches", &self.watch_bytes),
            ("the limit on administrators' backups", &self.admin_backups),
            ("the limit on other users' backups", &self.other_backups),
        ];
        let limits = limits.map(|(name, limit)| (name, Arc::clone(limit)));
        let (writes, writes_max) = (Arc::clone(&self.writes), scaled(WRITES_MAX));
        move || match writes.available_permits() < writes_max {
            true => Some("the limit on writes"),
            false => Some(limits.iter().find(|(_, limit)| !limit.is_unused())?.0),
        }
    }

    /// Waits until `owner` may propose a write of `bytes`. Its `cost` also has the bytes that applying it loads. Only a grant
    /// that its caller may make counts as one, so that other users cannot hold up an administrator.
    pub(super) async fn admit_write(
        &self,
        owner: Owner,
        (bytes, cost): (usize, usize),
        is_grant: bool,
        deadline: Instant,
    ) -> Result<WritePermits, NodeError> {
        let take = |semaphore, count| self.take(semaphore, count, (&owner, bytes), deadline);
        let mut room = None;
        if is_grant {
            let bytes = bytes.min(scaled(PROPOSED_GRANT_BYTES_MAX));
            room = Some(take(Arc::clone(&self.proposed_grant_bytes), bytes).await?);
        } else if cost > SMALL_WRITE_BYTES_MAX {
            let bytes = cost.min(scaled(PROPOSED_BYTES_PER_OWNER_MAX));
            room = Some(take(self.proposed_bytes.of(owner.clone()), bytes).await?);
        }
        let own = take(self.writes_by_owner.of(owner.clone()), 1).await?;
        Ok((
            room.map(Arc::new),
            [own, take(Arc::clone(&self.writes), 1).await?],
        ))
    }

    /// Takes `count` permits for a request of `bytes`. While the request waits, it counts towards the limit on memory.
    async fn take(
        &self,
        semaphore: Arc<Semaphore>,
        count: usize,
        (owner, bytes): (&Owner, usize),
        deadline: Instant,
    ) -> Result<OwnedSemaphorePermit, NodeError> {
        let count = count.try_into().unwrap_or(u32::MAX);
        if let Ok(permit) = Arc::clone(&semaphore).try_acquire_many_owned(count) {
            return Ok(permit);
        }
        if planted(Bug::LoneUserRejectedA) && bytes <= SMALL_WRITE_BYTES_MAX {
            return Err(NodeError::TooManyRequests);
        }
        // A large request has reserved its own size already.
        let unreserved = Some(bytes).filter(|bytes| *bytes <= SMALL_REQUEST_BYTES_MAX);
        let memory = WAITING_CALL_BYTES + unreserved.unwrap_or(0);
        let _memory = acquire(&self.request_bytes, owner.clone(), memory)?;
        let left = deadline.saturating_duration_since(Instant::now());
        // The box keeps the future of a write that does not wait small.
        let permit = Box::pin(timeout(left, semaphore.acquire_many_owned(count))).await;
        let permit = permit.ok().and_then(Result::ok);
        permit.ok_or(NodeError::TooManyRequests)
    }
}

/// Takes `amount` of `limit` for `owner`.
pub(super) fn acquire(
    limit: &Arc<SharedLimit<Owner>>,
    owner: Owner,
    amount: usize,
) -> Result<Share<Owner>, NodeError> {
    let share = limit.try_acquire(owner, amount);
    share.ok_or(NodeError::TooManyRequests)
}
