//! The delay windows of a run: the server's delay points, and the points of preemption.

use gatehouse::window::ServerDelayPoint;
use gatehouse_plans::plan::DelayWindow;
use std::cell::RefCell;
use std::time::Duration;

/// A place where a plan can inject a delay.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Window {
    Server(ServerDelayPoint),
    /// In any call, at each read of state that it shares with the event loop. See the module `preemption`.
    SharedRead,
}

impl Window {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Window::Server(point) => point.name(),
            Window::SharedRead => DelayWindow::PREEMPTION,
        }
    }

    /// Whether a delay here blocks a whole member. The other windows delay a single request.
    pub(crate) fn stalls_member(self) -> bool {
        use ServerDelayPoint::{CommitToPublish, SnapshotPartToNext};
        matches!(self, Window::Server(CommitToPublish | SnapshotPartToNext))
    }
}

type DelayFn = Box<dyn FnMut(Window, u64) -> Duration>;

thread_local! {
    static DELAY_FN: RefCell<Option<DelayFn>> = const { RefCell::new(None) };
}

/// Sets the function that decides how long a member waits at each window, in the simulation on the current thread.
pub(super) fn set_delay_fn(decide: DelayFn) {
    DELAY_FN.set(Some(decide));
    let at_point = |point, raft_id| delay(Window::Server(point), raft_id);
    gatehouse::window::set_delay_fn(Some(Box::new(at_point)));
}

/// Reports that the member with `raft_id` has reached `window`, and returns how long it must wait there.
pub(super) fn delay(window: Window, raft_id: u64) -> Duration {
    DELAY_FN.with_borrow_mut(|decide| match decide {
        Some(decide) => decide(window, raft_id),
        None => Duration::ZERO,
    })
}
