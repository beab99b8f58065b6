//! Input events of the event loop.

use super::conf_change::{ProposalAcceptance, ProposalRejection};
use super::proposal::Proposal;
use crate::pb::gatehousepb as pb;
use crate::state::{State, Version};
use crate::storage::StoreSnapshot;
use bytes::Bytes;
use raft::eraftpb::Message;
use tokio::sync::oneshot;

pub(super) enum LoopEvent {
    /// One tick of raft's logical clock.
    Tick,
    /// The member must shut down.
    Stop,
    /// Raft messages from another member.
    Messages(Vec<Message>),
    /// Messages to the peer with this id are being lost.
    Unreachable(u64),
    /// A proposal from a local call.
    Propose(Proposal),
    /// A peer has announced its URL. This member may not know yet that the peer belongs to the cluster.
    PeerDiscovered {
        /// The peer's raft id.
        id: u64,
        /// The peer's URL.
        url: String,
    },
    /// A peer reports that this member has been removed from the cluster.
    Removed,
    /// A peer reports that the cluster has this version, which is too new for this member.
    Outdated(Version),
    /// A corruption check found that so many voters have a different state that no quorum can agree with this member.
    Diverged {
        /// Applied index at which the states were compared.
        index: u64,
        /// Ids of the members whose state differs from this member's.
        others: Vec<u64>,
    },
    /// A proposal that was forwarded to the leader of `term` was definitely not appended to that leader's log.
    NotAppended {
        /// Request id of the proposal.
        request_id: u64,
        /// Term in which the proposal was sent.
        term: u64,
        /// Reason to report to the caller; `None` if the proposal should be retried.
        rejection: Option<ProposalRejection>,
    },
    /// Proposals that another member has forwarded.
    Forwarded(Vec<ForwardedProposal>),
    /// A local call requests the commit index through a ReadIndex.
    ReadIndex(oneshot::Sender<u64>),
    /// One chunk of a raft snapshot that another member is sending.
    SnapshotPart {
        /// The snapshot chunk. Its sender and cluster id have already been validated.
        part: pb::SnapshotPart,
        /// Channel for the response to the sender.
        answer: oneshot::Sender<pb::SnapshotProgress>,
    },
    /// A snapshot transfer to another member has ended.
    SnapshotSent {
        /// Raft id of the receiver.
        to: u64,
        /// Id of the snapshot.
        id: u64,
        /// Whether the receiver has the whole snapshot or no longer needs it.
        complete: bool,
    },
    /// Transfers leadership to the member with this id.
    MoveLeader(u64),
    /// Transfers leadership to another voter before shutdown. The reply is whether a successor was found.
    HandOver(oneshot::Sender<bool>),
    /// Defragments the store. The reply is whether that succeeded.
    Defragment(oneshot::Sender<bool>),
    /// Truncates the raft log up to this applied index, because the entries are older than their retention time. The
    /// store can then reuse their space.
    TruncateLog(u64),
    /// A client waits until the key versions that a compaction made obsolete are physically removed from the store.
    AwaitCompaction {
        /// The compacted revision.
        revision: i64,
        /// Notified once the store has removed the obsolete versions.
        caller: oneshot::Sender<()>,
    },
    /// A client requests a backup.
    Backup(oneshot::Sender<(State, StoreSnapshot)>),
    /// Compares the in-memory state with the state that a restart would load from the store, as a consistency check.
    #[cfg(simulated)]
    CompareDerived,
}

/// A proposal that another member has forwarded.
pub(super) struct ForwardedProposal {
    /// Term of the proposal. Only the leader of exactly this term may append it.
    pub(super) term: u64,
    /// The encoded command, already checked to be decodable.
    pub(super) entry: Bytes,
    /// Whether the entry is a raft configuration change.
    pub(super) is_conf_change: bool,
    /// Minimum cluster version that the entry requires.
    pub(super) required_version: Version,
    /// Channel that reports whether the proposal was appended to the leader's log.
    pub(super) answer: oneshot::Sender<ProposalAcceptance>,
}
