//! Hooks through which a member reports events. The simulator records the events in its history; a real server ignores
//! them. An observer must not affect the member, so it never blocks and never fails.

use crate::state::{AppliedEntry, Command, Op, StateMeta};

pub use crate::deprecated::observer::*;

/// An event that a member reports to its [`Observer`].
#[derive(Clone, Copy, Debug)]
pub enum ObservedEvent<'a> {
    /// The member has loaded its store.
    Started {
        /// The member's raft id.
        id: u64,
        /// Applied index that was loaded from disk.
        applied: u64,
    },
    /// The member became leader or stepped down.
    Role {
        /// The raft term.
        term: u64,
        /// Whether the member is now the leader.
        leader: bool,
    },
    /// The member removed stale entries from the end of its log. This happens when a new leader replaces a conflicting
    /// suffix of the log with fewer entries, which leaves old entries beyond the new end.
    TailRemoved {
        /// Index of the first removed entry.
        first: u64,
        /// Index of the last removed entry.
        last: u64,
    },
    /// The member proposed a log entry for a client's call. If the call is proposed again, this event is reported again
    /// with a new request id.
    Proposed {
        /// The client's `x-request-id`, empty if it sent none.
        call: &'a str,
        /// The request id in the log entry.
        request_id: u64,
    },
    /// The member proposed one step of a Lock or Election call. Such a call needs several proposals.
    Step {
        /// The client's `x-request-id`, empty if it sent none.
        call: &'a str,
        /// The request id in the log entry.
        request_id: u64,
        /// The proposed operation, which runs on behalf of the same client.
        op: &'a Op,
    },
    /// A log entry was applied. Its effects are not yet durable or visible to readers.
    Applied {
        /// The entry's term.
        term: u64,
        /// The entry's command; `None` for an entry that raft created itself.
        command: Option<&'a Command>,
        /// Result and effects of the entry.
        applied: &'a AppliedEntry,
        /// Metadata of the state machine, such as the applied index and the auth revision, after the log entry was
        /// applied.
        meta: StateMeta,
    },
    /// Old entries were truncated from the start of the log.
    Truncated {
        /// New first index of the log. All earlier entries have been applied.
        first_index: u64,
    },
    /// A snapshot transfer finished: the receiver has the whole snapshot or no longer needs it.
    SnapshotSent {
        /// Raft id of the receiver.
        to: u64,
        /// The snapshot's applied index.
        index: u64,
    },
    /// A snapshot replaced the member's state. The new state is durable but not yet visible to readers.
    Installed {
        /// Metadata of the installed state.
        meta: StateMeta,
    },
    /// The member ran a self-check on the in-memory state that it derives from stored data, by comparing it with a
    /// freshly derived copy such as a restart would build.
    Compared {
        /// Applied index at which the self-check ran.
        index: u64,
        /// Whether the in-memory state equals the freshly derived copy.
        equal: bool,
    },
    /// The member made its state at this applied index visible to readers.
    Published {
        /// Applied index of the state that became visible.
        index: u64,
    },
    /// A call was answered from the member's state at this applied index, without proposing a log entry.
    Served {
        /// The client's `x-request-id`, empty if it sent none.
        call: &'a str,
        /// Applied index of the state from which the call was answered.
        index: u64,
    },
}

/// Receives the events of one member.
pub trait Observer: Send + Sync + 'static {
    /// Records `event`.
    fn observe(&self, event: ObservedEvent<'_>);

    /// Called when the member sends its vote for `candidate` in `term`. The vote must survive any later restart.
    fn voted(&self, _term: u64, _candidate: u64) {}

    /// Called at startup with the raft term and vote that the member loaded from disk. A candidate of 0 means no vote.
    fn recalled(&self, _term: u64, _candidate: u64) {}
}

/// An [`Observer`] that ignores all events.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoopObserver;

impl Observer for NoopObserver {
    fn observe(&self, _event: ObservedEvent<'_>) {}
}
