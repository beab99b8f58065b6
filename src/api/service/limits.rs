//! The limits that keep one client from starving the others. `docs/server.md` lists them.

use super::owner::Owner;
use crate::node::NodeError;
use crate::planted::{Bug, planted};
use crate::platform::{OwnerSemaphores, Share, SharedLimit, scaled};
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

/// Size up to which a request reserves no memory. The number of calls on a connection bounds such requests.
pub(in crate::api) const SMALL_REQUEST_BYTES_MAX: usize = 32 << 10;

/// Size of all large requests that are being received or executed.
const REQUEST_BYTES_MAX: usize = 512 << 20;

/// The same for clients without a valid credential while auth is enabled, which cannot take memory from users.
const ANONYMOUS_REQUEST_BYTES_MAX: usize = 64 << 20;

/// Both limits on request bytes have room for at least this many requests of `--max-request-bytes`.
const LARGEST_REQUESTS_MIN: usize = 8;

/// Writes that wait for their log entry to be applied.
const WRITES_MAX: usize = 10_000;

/// Size of one owner's writes that are on their way through the log. Further writes wait, so that the writes of others
/// are not behind them. Small writes are bounded by [`WRITES_MAX`] instead.
const PROPOSED_BYTES_PER_OWNER_MAX: usize = 8 << 20;
const SMALL_WRITE_BYTES_MAX: usize = 1 << 10;

/// Calls that wait for this member to apply the login that issued their token. A simple token contains the log index
/// of its login, and a client can forge a high index.
pub(in crate::api) const TOKEN_WAITERS_MAX: usize = 2048;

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
    writes: Arc<SharedLimit<Owner>>,
    proposed_bytes: OwnerSemaphores<Owner>,
    pub(super) token_waiters: Arc<SharedLimit<Owner>>,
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
    pub(super) fn new(max_request_bytes: usize) -> ClientLimits {
        let bytes_min = max_request_bytes.saturating_mul(LARGEST_REQUESTS_MIN);
        let request_bytes = |bytes| SharedLimit::new(scaled(bytes).max(bytes_min));
        ClientLimits {
            request_bytes: request_bytes(REQUEST_BYTES_MAX),
            anonymous_request_bytes: request_bytes(ANONYMOUS_REQUEST_BYTES_MAX),
            writes: SharedLimit::new(scaled(WRITES_MAX)),
            proposed_bytes: OwnerSemaphores::new(scaled(PROPOSED_BYTES_PER_OWNER_MAX)),
            token_waiters: SharedLimit::new(scaled(TOKEN_WAITERS_MAX)),
            renewals: Semaphore::new(scaled(RENEWALS_MAX)),
            renewals_by_owner: OwnerSemaphores::new(scaled(RENEWALS_PER_OWNER_MAX)),
            watch_bytes: SharedLimit::new(WATCH_BYTES_MAX),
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
            ("the limit on writes", &self.writes),
            (
                "the limit on calls that wait for a token",
                &self.token_waiters,
            ),
            ("the limit on watches", &self.watch_bytes),
            ("the limit on administrators' backups", &self.admin_backups),
            ("the limit on other users' backups", &self.other_backups),
        ];
        let limits = limits.map(|(name, limit)| (name, Arc::clone(limit)));
        move || Some(limits.iter().find(|(_, limit)| !limit.is_unused())?.0)
    }

    /// Waits until `owner` may propose a write of `bytes`. Keep the result until the write has been applied.
    pub(super) async fn admit_write(
        &self,
        owner: Owner,
        bytes: usize,
        deadline: Instant,
    ) -> Result<impl Sized + use<>, NodeError> {
        if bytes <= SMALL_WRITE_BYTES_MAX || planted(Bug::LargeWritesShareOneQueue) {
            return Ok((acquire(&self.writes, owner, 1)?, None));
        }
        let share = acquire(&self.writes, owner.clone(), 1)?;
        let bytes = bytes.min(scaled(PROPOSED_BYTES_PER_OWNER_MAX));
        let room = self
            .proposed_bytes
            .of(owner)
            .acquire_many_owned(bytes.try_into().unwrap_or(u32::MAX));
        let room = timeout(deadline.saturating_duration_since(Instant::now()), room).await;
        Ok((share, room.map_err(|_| NodeError::TooManyRequests)?.ok()))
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
