//! Input events of the event loop.

use super::conf_change::{LeaderCheck, ProposalAppendOutcome, ProposalRejection};
use super::proposal::Proposal;
use crate::pb::gatehousepb as pb;
use crate::state::{State, Version};
use crate::storage::StoreSnapshot;
use bytes::Bytes;
use raft::eraftpb::Message;
use tokio::sync::oneshot;

pub(super) enum EventLoopInput {
    /// One tick of raft's logical clock.
    Tick,
    Stop,
    /// Raft messages from another member.
    Messages(Vec<Message>),
    /// The peer with this id is unreachable, so raft messages to it are being lost.
    Unreachable(u64),
    /// A request handler on this member submits a proposal.
    Propose(Proposal),
    /// A peer has announced its URL to this member. The announcement can arrive before this member has learned that the
    /// peer belongs to the cluster.
    PeerDiscovered {
        id: u64,
        url: String,
    },
    /// A peer reports that this member has been removed from the cluster.
    Removed,
    /// A peer reports that this member's version is too old for the cluster. The field is the cluster's version.
    Outdated(Version),
    /// A corruption check found that this member's state has diverged from the cluster's. So many voters reported a
    /// different state that no quorum can agree with this member.
    Diverged {
        /// Applied index at which the corruption check compared the states of the members.
        index: u64,
        /// Ids of the members whose state differs from the state of this member.
        others: Vec<u64>,
    },
    /// This member forwarded a proposal to the leader of `term`, and that leader definitely did not append the proposal
    /// to its log.
    NotAppended {
        request_id: u64,
        /// Raft term in which the proposal was forwarded to the leader.
        term: u64,
        /// Reason why the leader rejected the proposal, which is reported to the caller. It is `None` if the proposal
        /// should be retried instead.
        rejection: Option<ProposalRejection>,
    },
    /// Proposals that another member has forwarded.
    Forwarded(Vec<ForwardedProposal>),
    /// A request handler on this member asks for a ReadIndex. The channel receives the resulting commit index.
    ReadIndex(oneshot::Sender<u64>),
    /// One chunk of a raft snapshot that another member is sending.
    SnapshotPart {
        /// The received chunk of the snapshot. The sender id and the cluster id in the chunk have already been
        /// validated.
        part: pb::SnapshotPart,
        /// Channel for the response to the member that is sending the snapshot.
        answer: oneshot::Sender<pb::SnapshotProgress>,
    },
    /// A snapshot transfer to another member has ended.
    SnapshotSent {
        /// Raft id of the member to which the snapshot was sent.
        to: u64,
        id: u64,
        /// Whether the snapshot transfer ended successfully: the receiving member has the whole snapshot, or no longer
        /// needs it. If this is false, the transfer must be retried.
        complete: bool,
    },
    /// Asks the event loop to transfer the raft leadership to the member with this id.
    MoveLeader(u64),
    /// Asks the event loop to hand the leadership over to another voter, because this member is about to shut down. The
    /// channel receives `true` if a voter was found that can take over.
    HandOver(oneshot::Sender<bool>),
    /// Asks the event loop to defragment the store. The channel receives `true` if the defragmentation succeeded.
    Defragment(oneshot::Sender<bool>),
    /// Asks the event loop to truncate the raft log up to this index. The entries up to the index have been applied,
    /// and they are older than the retention period. Truncating them lets the store reuse their space.
    TruncateLog(u64),
    /// A client requests a backup. The channel receives the current state and a matching snapshot of the store.
    Backup(oneshot::Sender<(State, StoreSnapshot)>),
    /// Asks the event loop for a consistency check. The check compares the in-memory state with the state that a
    /// restart would derive from the store.
    #[cfg(simulated)]
    CompareStateWithStore,
}

pub(super) struct ForwardedProposal {
    /// The member that forwarded it. Releases up to 0.6.0 do not say.
    pub(super) sender: Option<u64>,
    /// Raft term for which the proposal was made. The proposal may only be appended by the leader of exactly this term.
    pub(super) term: u64,
    /// The proposed command in encoded form. The receiver has already checked that the bytes can be decoded.
    pub(super) entry: Bytes,
    pub(super) leader_check: LeaderCheck,
    /// Minimum version that the cluster must have before the proposed entry may be appended.
    pub(super) required_version: Version,
    /// Channel on which the event loop reports whether it has appended the proposal to the leader's log.
    pub(super) answer: oneshot::Sender<ProposalAppendOutcome>,
}
