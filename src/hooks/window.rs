//! Delay windows: named points between two steps of the server where a race can occur. The simulator can add a delay at
//! each point, and it counts how often the point is reached. In a real build [`pass`] is an empty future that the
//! optimiser removes.
//!
//! A plan names a point as [`ServerDelayPoint::name`] does. It can also name `shared-read-to-next`, which any call
//! reaches when it reads the view, the status, a lease's deadline or the open watches, even where the code has no
//! `await`.

/// A delay window: a point between two steps of the server where the simulator can add a delay. Each variant is named
/// after the step before the point and the step after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServerDelayPoint {
    /// In a login, after the password is verified and before the `Authenticate` log entry is proposed.
    PasswordCheckedToProposed,
    /// In a request, after the auth token is resolved to a user and before the log entry is proposed.
    TokenResolvedToProposed,
    /// In a linearizable read, after the ReadIndex wait and before the permission check.
    ReadIndexToCheck,
    /// In a read, after the permission check and before the keys are read. Both steps use the same immutable state, so
    /// a delay here causes a race only if a planted bug is active.
    CheckToRead,
    /// In the event loop, after a batch of log entries is durable and before the resulting state is visible to readers.
    CommitToPublish,
    /// On the leader, after a snapshot part is acknowledged and before the next part is sent.
    SnapshotPartToNext,
    /// In a Snapshot call, before each chunk of the backup is read.
    BackupChunkToNext,
}

impl ServerDelayPoint {
    /// All delay points, in the order in which the simulator's coverage reports list them.
    pub const ALL: [ServerDelayPoint; 7] = [
        ServerDelayPoint::PasswordCheckedToProposed,
        ServerDelayPoint::TokenResolvedToProposed,
        ServerDelayPoint::ReadIndexToCheck,
        ServerDelayPoint::CheckToRead,
        ServerDelayPoint::CommitToPublish,
        ServerDelayPoint::SnapshotPartToNext,
        ServerDelayPoint::BackupChunkToNext,
    ];

    /// Returns the name of this delay point, as used in the simulator's plan files and reports.
    pub fn name(self) -> &'static str {
        match self {
            ServerDelayPoint::PasswordCheckedToProposed => "password-checked-to-proposed",
            ServerDelayPoint::TokenResolvedToProposed => "token-resolved-to-proposed",
            ServerDelayPoint::ReadIndexToCheck => "read-index-to-check",
            ServerDelayPoint::CheckToRead => "check-to-read",
            ServerDelayPoint::CommitToPublish => "commit-to-publish",
            ServerDelayPoint::SnapshotPartToNext => "snapshot-part-to-next",
            ServerDelayPoint::BackupChunkToNext => "backup-chunk-to-next",
        }
    }
}

/// Tells the simulator that member `member_id` has reached `window`, a point in the code where the simulator can add a
/// delay. Waits for that delay, if there is one. In a real build, this function returns immediately.
#[cfg(not(simulated))]
#[inline(always)]
pub(crate) async fn pass(_window: ServerDelayPoint, _member_id: u64) {}

/// Like [`pass`], for the call with the `x-request-id` `call`, which the simulator can also hold here.
#[cfg(not(simulated))]
#[inline(always)]
pub(crate) fn pass_in_call(
    window: ServerDelayPoint,
    member_id: u64,
    _call: &str,
) -> impl Future<Output = ()> + use<> {
    pass(window, member_id)
}

#[cfg(simulated)]
pub use simulated::{WindowDelayFn, set_delay_fn};
#[cfg(simulated)]
pub(crate) use simulated::{pass, pass_in_call};

#[cfg(simulated)]
mod simulated {
    use super::ServerDelayPoint;
    use crate::hold::{self, HoldPoint};
    use std::cell::RefCell;
    use std::time::Duration;

    /// Callback that returns how long a member waits at a [`ServerDelayPoint`]. Its arguments are that point and the
    /// member's id. It is called on the simulation's thread each time a member reaches such a point.
    pub type WindowDelayFn = Box<dyn FnMut(ServerDelayPoint, u64) -> Duration>;

    thread_local! {
        static WINDOW_DELAY: RefCell<Option<WindowDelayFn>> = const { RefCell::new(None) };
    }

    /// Sets the callback that returns how long a member waits at each [`ServerDelayPoint`]. The callback applies to the
    /// simulation on the current thread. `None` disables all delays.
    pub fn set_delay_fn(decide: Option<WindowDelayFn>) {
        WINDOW_DELAY.set(decide);
    }

    pub(crate) async fn pass(window: ServerDelayPoint, member_id: u64) {
        let delay = WINDOW_DELAY.with_borrow_mut(|decide| match decide {
            Some(decide) => decide(window, member_id),
            None => Duration::ZERO,
        });
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
    }

    pub(crate) async fn pass_in_call(window: ServerDelayPoint, member_id: u64, call: &str) {
        pass(window, member_id).await;
        let name = window.name();
        hold::pass(member_id, HoldPoint::Window { call, name }).await;
    }
}
