//! Values that the event loop publishes: a read-only state snapshot for readers, and the node's status.

use crate::state::State;
use crate::storage::KvValueReader;

/// A consistent, read-only snapshot of the state and the stored values at one applied index.
#[derive(Debug)]
pub struct ReadView {
    /// Replicated state as of this snapshot's applied index.
    pub state: State,
    /// Raft term at the time this snapshot was published, for response headers.
    pub term: u64,
    /// Reader for the stored values as of this snapshot's applied index. While it is held, the store cannot reuse the
    /// space of data that has changed since.
    pub values: KvValueReader,
}

impl ReadView {
    /// Returns the index of the last log entry that this state snapshot includes.
    pub fn applied_index(&self) -> u64 {
        self.state.meta().applied_index
    }
}

/// Raft and storage status of a member, as reported by the Status RPC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeStatus {
    /// The leader's id, 0 if none is known.
    pub leader: u64,
    /// Raft term.
    pub term: u64,
    /// Last index in the log.
    pub last_index: u64,
    /// Applied index.
    pub applied_index: u64,
    /// Size of the store, in bytes.
    pub db_size: u64,
    /// Number of bytes in the store that hold key-value data, including old versions.
    pub db_size_in_use: u64,
}
