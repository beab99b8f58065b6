//! Every cause of work for the event loop.

use super::conf_change::{Appended, Hindrance};
use super::proposal::Proposal;
use crate::pb::gatehousepb as pb;
use crate::state::{State, Version};
use crate::storage::Snapshot;
use bytes::Bytes;
use raft::eraftpb::Message;
use tokio::sync::oneshot;

pub(super) enum Event {
    /// One beat of raft's clock.
    Tick,
    /// The member is to stop.
    Stop,
    /// Raft messages from another member.
    Messages(Vec<Message>),
    /// Messages to this member get lost.
    Unreachable(u64),
    /// A call of this member proposes.
    Propose(Proposal),
    /// A member that may not be known here yet can be reached.
    Met {
        /// Which.
        id: u64,
        /// Where.
        url: String,
    },
    /// Others say that this member has been removed.
    Removed,
    /// Others say that the cluster has this version, and that this member does not understand it.
    Outdated(Version),
    /// The state of this member is not that of a majority.
    Apart {
        /// At which applied index.
        index: u64,
        /// Who has another one.
        others: Vec<u64>,
    },
    /// What was handed to the leader of `term` was certainly not appended.
    Refused {
        /// Which proposal.
        request_id: u64,
        /// In which term it had been sent.
        term: u64,
        /// Why its caller should be told instead of trying again.
        hindrance: Option<Hindrance>,
    },
    /// Another member hands over proposals.
    Forwarded(Vec<Forwarded>),
    /// A call of this member wants the commit index.
    ReadIndex(oneshot::Sender<u64>),
    /// Another member hands over a part of a snapshot.
    SnapshotPart {
        /// The part; who sent it and for which cluster has been checked.
        part: pb::SnapshotPart,
        /// What the sender is told.
        answer: oneshot::Sender<pb::SnapshotProgress>,
    },
    /// A transfer of a snapshot to another member has ended.
    SnapshotSent {
        /// To which.
        to: u64,
        /// Which snapshot.
        id: u64,
        /// Whether the receiver has all of it, or needs it no more.
        complete: bool,
    },
    /// Another member is to lead in place of this one.
    MoveLeader(u64),
    /// This member is about to stop, and another voter is to lead in its place; the caller hears whether one will.
    HandOver(oneshot::Sender<bool>),
    /// A client wants the room back that the store does not need.
    Defragment(oneshot::Sender<bool>),
    /// The log's entries up to this index, which have been applied, are kept for nobody any more, and the store is to use the room
    /// of what is gone.
    Outlived(u64),
    /// A client waits for a physical compaction.
    AwaitCompaction {
        /// The compacted revision.
        revision: i64,
        /// Is answered once the store has removed the obsolete versions.
        caller: oneshot::Sender<()>,
    },
    /// A client wants a backup.
    Backup(oneshot::Sender<(State, Snapshot)>),
    /// The derived state is to be compared with the stored one.
    #[cfg(simulated)]
    CompareDerived,
}

/// A proposal of another member.
pub(super) struct Forwarded {
    /// To be accepted only by the leader of this very term.
    pub(super) term: u64,
    /// The log entry, known to be decodable.
    pub(super) entry: Bytes,
    /// Whether raft must know what it asks for.
    pub(super) is_conf_change: bool,
    /// The version that the cluster must have for it.
    pub(super) needs: Version,
    /// What became of it.
    pub(super) answer: oneshot::Sender<Appended>,
}
