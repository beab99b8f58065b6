//! Hooks through which a member reports events. The simulator records the events in its history; a real server ignores
//! them. An observer must not affect the member, so it never blocks and never fails.

use crate::state::{AppliedEntry, Command, Op, StateMeta, StoreWrite};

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
        /// The raft term in which the member became leader or stepped down.
        term: u64,
        /// Whether the member is now the leader.
        leader: bool,
    },
    /// The member removed stale entries from the end of its log. This happens when a new leader replaces a conflicting
    /// suffix of the log with fewer entries, which leaves old entries beyond the new end.
    TailRemoved {
        /// Index of the first raft log entry that was removed.
        first: u64,
        /// Index of the last raft log entry that was removed.
        last: u64,
    },
    /// The member proposed a raft log entry for a client's call. If the member has to repeat the proposal, it reports
    /// this event again with a new request id.
    Proposed {
        /// The client's `x-request-id`, empty if it sent none.
        call: &'a str,
        /// The request id that the proposed raft log entry contains.
        request_id: u64,
    },
    /// The member proposed a log entry as one step of a call to etcd's Lock or Election service. A member executes such
    /// a call as several proposals.
    Step {
        /// The client's `x-request-id`, empty if it sent none.
        call: &'a str,
        /// The request id that the proposed raft log entry contains.
        request_id: u64,
        /// The proposed operation. It is executed with the identity of the client that made the Lock or Election call.
        op: &'a Op,
    },
    /// A log entry was applied. Its effects are not yet durable or visible to readers.
    Applied {
        /// The entry's term.
        term: u64,
        /// The command in the log entry. It is `None` for an entry that the raft library created itself.
        command: Option<&'a Command>,
        /// Result of applying the log entry, and its effects on the state.
        applied: &'a AppliedEntry,
        /// Metadata of the state machine, such as the applied index and the auth revision, after the log entry was
        /// applied.
        meta: StateMeta,
    },
    /// The member removed old entries from the start of its raft log.
    Truncated {
        /// New first index of the log. All earlier entries have been applied.
        first_index: u64,
    },
    /// The member has finished sending a raft snapshot to a peer. The peer either has the whole snapshot or no longer
    /// needs it.
    SnapshotSent {
        /// Raft id of the receiver.
        to: u64,
        /// The snapshot's applied index.
        index: u64,
    },
    /// A snapshot replaced the member's state. The new state is durable but not yet visible to readers.
    Installed {
        /// Metadata of the state that the snapshot installed, such as its applied index and auth revision.
        meta: StateMeta,
    },
    /// The member has checked its own in-memory state. It derived a fresh copy of that state from its stored data, as a
    /// restart would, and compared the two.
    Compared {
        /// Applied index at which the member compared its in-memory state with a freshly derived copy.
        index: u64,
        /// Whether the member's in-memory state equals a copy that was freshly derived from its stored data.
        equal: bool,
    },
    /// The member has made a newer state visible to readers. `index` is the applied index of that state.
    Published {
        /// Applied index of the state that became visible.
        index: u64,
    },
    /// The member answered a call from its local state, without proposing a log entry. `index` is the applied index of
    /// that state.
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

    /// Called at startup with the raft term and vote that the member loaded from disk. `candidate` is the member that
    /// it voted for in that term, or 0 if it has not voted.
    fn recalled(&self, _term: u64, _candidate: u64) {}

    /// Called with each state that the member publishes to its readers.
    #[doc(hidden)]
    fn published_state(&self, _state: &crate::state::State) {}

    /// Called with the parts of the state that differ from what a restart would derive, for example before an unequal
    /// [`ObservedEvent::Compared`].
    #[doc(hidden)]
    fn state_differs(&self, _index: u64, _parts: &[&str]) {}

    /// Called when the member syncs its store although the sync of its audit log has failed. The audit records of the
    /// raft log entries from index `first` to `last` are then not durable, and a crash can lose them.
    fn audit_log_lagged(&self, _first: u64, _last: u64) {}

    /// Called in a simulation if a recount at the applied index `index` contradicts the member's memory or its store.
    #[doc(hidden)]
    fn recount_failed(&self, _index: u64, _problem: &str) {}

    /// Called in a simulation if the member treats `subject` as durable although a power cut could lose it.
    #[doc(hidden)]
    fn not_durable(&self, _subject: &str, _problem: &str) {}

    /// Called in a simulation when the member sends `count` raft messages.
    #[doc(hidden)]
    fn messages_sent(&self, _count: usize) {}

    /// Called in a simulation at every tick. `first_busy` names a part of the event loop that holds work, if any does.
    #[doc(hidden)]
    fn ticked(&self, _first_busy: &dyn Fn() -> Option<&'static str>) {}

    /// Called in a simulation at startup. `first_busy` names a part of the client API that holds work, if any does.
    #[doc(hidden)]
    fn api_started(&self, _first_busy: Box<dyn Fn() -> Option<&'static str> + Send>) {}

    /// Called in a simulation at startup with the member's `Node`, a type that this layer cannot name.
    #[doc(hidden)]
    fn node_started(&self, _node: &dyn std::any::Any) {}

    /// Called when a member that keeps an audit log begins to handle a call, or a request on a stream. `call` is the
    /// client's `x-request-id`, empty if it sent none.
    fn audited_call_received(&self, _call: &str) {}

    /// Called at startup when the member makes itself the only member of a new cluster (`--force-new-cluster`). `meta`
    /// describes the first state of that cluster, and `writes` lead to it. They are not durable yet.
    fn forced_new_cluster(&self, _meta: StateMeta, _writes: &[StoreWrite]) {}
}

/// An [`Observer`] that ignores all events.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoopObserver;

impl Observer for NoopObserver {
    fn observe(&self, _event: ObservedEvent<'_>) {}
}
