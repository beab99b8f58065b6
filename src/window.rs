//! Delay windows: named points between two steps of the server where a race can occur. The simulator can add a delay at
//! each point and counts how often it is passed. In a real build [`pass`] is an empty future that the optimiser
//! removes.

/// A point in the server where the simulator can add a delay, named after the steps before and after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Window {
    /// In a login, after the password is verified and before the `Authenticate` entry is proposed.
    PasswordCheckedToProposed,
    /// In a request, after the token is resolved and before the entry is proposed.
    TokenResolvedToProposed,
    /// In a linearizable read, after the read barrier and before the permission check.
    ReadIndexToCheck,
    /// In a read, after the permission check and before the keys are read. Both steps use the same view unless a
    /// planted bug is active, so a delay here causes no race.
    CheckToRead,
    /// In the event loop, after a batch is durable and before its view is published.
    CommitToPublish,
    /// On the leader, after a snapshot part is acknowledged and before the next part is sent.
    SnapshotPartToNext,
}

impl Window {
    /// All delay windows, in the order of the coverage table.
    pub const ALL: [Window; 6] = [
        Window::PasswordCheckedToProposed,
        Window::TokenResolvedToProposed,
        Window::ReadIndexToCheck,
        Window::CheckToRead,
        Window::CommitToPublish,
        Window::SnapshotPartToNext,
    ];

    /// Returns the window's name in plans and reports.
    pub fn name(self) -> &'static str {
        match self {
            Window::PasswordCheckedToProposed => "password-checked-to-proposed",
            Window::TokenResolvedToProposed => "token-resolved-to-proposed",
            Window::ReadIndexToCheck => "read-index-to-check",
            Window::CheckToRead => "check-to-read",
            Window::CommitToPublish => "commit-to-publish",
            Window::SnapshotPartToNext => "snapshot-part-to-next",
        }
    }
}

/// Waits for the delay that the simulator adds at `window` on member `member_id`. Returns immediately in a real build.
#[cfg(not(simulated))]
#[inline(always)]
pub(crate) async fn pass(_window: Window, _member_id: u64) {}

#[cfg(simulated)]
pub(crate) use simulated::pass;
#[cfg(simulated)]
pub use simulated::{Stretch, stretch};

#[cfg(simulated)]
mod simulated {
    use super::Window;
    use std::cell::RefCell;
    use std::time::Duration;

    /// Callback that returns the delay for a window on the member with the given id. It is called on the simulation's
    /// thread each time a member passes a window.
    pub type Stretch = Box<dyn FnMut(Window, u64) -> Duration>;

    thread_local! {
        static STRETCH: RefCell<Option<Stretch>> = const { RefCell::new(None) };
    }

    /// Sets the callback that chooses window delays for the simulation on this thread. `None` disables delays.
    pub fn stretch(decide: Option<Stretch>) {
        STRETCH.set(decide);
    }

    pub(crate) async fn pass(window: Window, member_id: u64) {
        let open = STRETCH.with_borrow_mut(|decide| match decide {
            Some(decide) => decide(window, member_id),
            None => Duration::ZERO,
        });
        if !open.is_zero() {
            tokio::time::sleep(open).await;
        }
    }
}
