//! Values that the event loop publishes: a read-only state snapshot for readers, and the node's status.

use crate::state::State;
use crate::storage::KvValueReader;

/// A read-only snapshot of a member's data at one applied index. It contains both the in-memory replicated state and
/// the values in the store, and the two are consistent with each other.
#[derive(Debug)]
pub struct ReadView {
    /// The replicated state, as it was at the applied index at which this `ReadView` was taken.
    pub state: State,
    /// Raft term at the time when this `ReadView` was made available to readers. Responses report it in their headers.
    pub term: u64,
    /// Reader for the values in the store, as they were at the applied index of this `ReadView`. As long as the reader
    /// exists, the store cannot reuse the space of values that have since been overwritten or deleted.
    pub values: KvValueReader,
}

impl ReadView {
    /// Returns the index of the last log entry that this state snapshot includes.
    pub fn applied_index(&self) -> u64 {
        self.state.meta().applied_index
    }
}

/// Status of a member's raft instance and of its store, as the Status RPC reports it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeStatus {
    /// Member id of the current leader, or 0 if no leader is known.
    pub leader: u64,
    /// The member's current raft term.
    pub term: u64,
    /// Index of the last entry in the member's raft log.
    pub last_index: u64,
    /// Index of the last log entry that the member has applied.
    pub applied_index: u64,
    /// Size of the store in bytes, without the space that is reserved for growth.
    pub db_size: u64,
    /// Estimated part of `db_size` that is in use, in bytes.
    pub db_size_in_use: u64,
    /// Size in bytes of the keys and values with their old versions, the leases and the v2 keys. The quota limits this size.
    pub kv_bytes: u64,
}
