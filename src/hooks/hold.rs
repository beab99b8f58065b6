//! Hold points: places where the simulator can make one call, or one log entry, wait for another event. Unlike a delay
//! window, a hold point says what has reached it. The module exists only in simulation builds.

use futures_util::future::BoxFuture;
use std::cell::RefCell;

/// A place that a member has reached. Calls are named by their `x-request-id`.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum HoldPoint<'a> {
    /// The member is about to look up the credential of this call. It has finished any barrier that comes first.
    Check(&'a str),
    /// The member has looked up the credential of this call.
    AfterCheck(&'a str),
    /// The member is about to check and read a further chunk of this RangeStream call.
    RangeChunk(&'a str),
    /// A call is in a delay window.
    Window {
        /// The call.
        call: &'a str,
        /// Name of the window.
        name: &'static str,
    },
    /// The member is about to receive raft messages which say that the log is committed up to this index. A hold delays
    /// all later messages on that connection too.
    CommitIndex(u64),
    /// The member is about to make the entries up to this index visible. A hold stalls its event loop.
    Publication(u64),
    /// A call begins to wait until the member has applied this index, or with `None` the cluster's current commit index.
    Barrier(Option<u64>),
}

/// Callback that gets a member's id and the point that it has reached, and returns what the member must wait for.
pub type HoldFn = Box<dyn Fn(u64, HoldPoint<'_>) -> Option<BoxFuture<'static, ()>>>;

thread_local! {
    static HOLD_FN: RefCell<Option<HoldFn>> = const { RefCell::new(None) };
}

/// Sets the callback for the simulation on the current thread. `None` holds nothing.
pub fn set_hold_fn(decide: Option<HoldFn>) {
    HOLD_FN.set(decide);
}

pub(crate) async fn pass(member_id: u64, point: HoldPoint<'_>) {
    let wait = HOLD_FN.with_borrow(|decide| decide.as_ref()?(member_id, point));
    if let Some(wait) = wait {
        wait.await;
    }
}
