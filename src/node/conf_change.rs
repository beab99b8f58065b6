//! Converts between membership commands and raft configuration changes. Changes are made one at a time, each as a conf
//! change entry that carries the command in its context field. The state machine authorises and validates the change
//! when it applies the entry, and only accepted changes are passed to raft.

use crate::pb::gatehousepb as pb;
use crate::state::{Command, Growth, MemberOp, Op};
use crate::wire::entry::{self, EntryDecodeError};
use protobuf::Message as _;
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2, Entry, EntryType};

/// Reason why a proposal was rejected before it was appended to the raft log. Every reason is temporary, so the same
/// proposal may succeed later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposalRejection {
    /// Some members are unreachable, and the membership change could leave the cluster without a quorum. Between members, it
    /// also rejects an alarm whose check of the quota is outdated.
    #[error("unhealthy cluster")]
    Unhealthy,
    /// The learner to be promoted has not caught up with the leader.
    #[error("can only promote a learner member which is in sync with leader")]
    LearnerLags,
    /// The proposal needs a recent Gatehouse version, but some members still run an older one.
    #[error("not capable until every member runs the newest version")]
    OlderMembers,
    /// The write would reach the leader's quota. Release 0.8 takes it for a dropped proposal, and repeats that
    /// until its deadline.
    #[error("database space exceeded")]
    NoSpace,
}

/// Outcome of the leader's attempt to append a proposal to its own log: accepted, dropped or rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProposalAppendOutcome {
    /// The leader has appended the proposed entry to its log.
    Accepted,
    /// The leader definitely did not append the entry, so it is safe to propose the entry again.
    Dropped,
    /// The leader did not append the entry. The field holds the reason, which must be reported to the caller that made
    /// the proposal.
    Rejected(ProposalRejection),
}

impl From<ProposalAppendOutcome> for pb::ForwardedEntry {
    fn from(appended: ProposalAppendOutcome) -> pb::ForwardedEntry {
        let hindrance = match appended {
            ProposalAppendOutcome::Accepted | ProposalAppendOutcome::Dropped => {
                pb::MemberHindrance::None
            }
            ProposalAppendOutcome::Rejected(ProposalRejection::Unhealthy) => {
                pb::MemberHindrance::Unhealthy
            }
            ProposalAppendOutcome::Rejected(ProposalRejection::LearnerLags) => {
                pb::MemberHindrance::LearnerLags
            }
            ProposalAppendOutcome::Rejected(ProposalRejection::OlderMembers) => {
                pb::MemberHindrance::OlderMembers
            }
            ProposalAppendOutcome::Rejected(ProposalRejection::NoSpace) => {
                pb::MemberHindrance::NoSpace
            }
        };
        pb::ForwardedEntry {
            accepted: appended == ProposalAppendOutcome::Accepted,
            hindrance: hindrance as i32,
        }
    }
}

impl From<pb::ForwardedEntry> for ProposalAppendOutcome {
    fn from(entry: pb::ForwardedEntry) -> ProposalAppendOutcome {
        match entry.hindrance() {
            pb::MemberHindrance::None if entry.accepted => ProposalAppendOutcome::Accepted,
            pb::MemberHindrance::None => ProposalAppendOutcome::Dropped,
            pb::MemberHindrance::Unhealthy => {
                ProposalAppendOutcome::Rejected(ProposalRejection::Unhealthy)
            }
            pb::MemberHindrance::LearnerLags => {
                ProposalAppendOutcome::Rejected(ProposalRejection::LearnerLags)
            }
            pb::MemberHindrance::OlderMembers => {
                ProposalAppendOutcome::Rejected(ProposalRejection::OlderMembers)
            }
            pb::MemberHindrance::NoSpace => {
                ProposalAppendOutcome::Rejected(ProposalRejection::NoSpace)
            }
        }
    }
}

/// The members whose removal is in the leader's log, and has not been applied.
#[derive(Default)]
pub(super) struct PendingRemovals {
    /// The term and raft's `pending_conf_index` for which the log was read.
    pub(super) read_at: (u64, u64),
    /// `None` if a new leader has too many entries to read. All proposals then wait until it has applied these.
    pub(super) members: Option<Vec<u64>>,
}

/// The check that the leader makes before it appends a command.
#[derive(Clone, Copy, Debug)]
pub(super) enum LeaderCheck {
    None,
    /// The preconditions of a membership change, or of an alarm for the quota.
    Command,
    Quota(Growth),
}

impl LeaderCheck {
    pub(super) fn of(command: &Command) -> LeaderCheck {
        if conf_change(&command.op).is_some() || command.quota_checked_at().is_some() {
            return LeaderCheck::Command;
        }
        command
            .op
            .growth()
            .map_or(LeaderCheck::None, LeaderCheck::Quota)
    }
}

/// Returns the raft configuration change for `op`, or `None` if `op` does not change the voters or learners.
pub(super) fn conf_change(op: &Op) -> Option<ConfChangeV2> {
    let Op::Member(op) = op else { return None };
    let (kind, id) = match op.change() {
        MemberOp::Add(add) if add.learner => (ConfChangeType::AddLearnerNode, add.id),
        MemberOp::Add(add) => (ConfChangeType::AddNode, add.id),
        MemberOp::Promote(id) => (ConfChangeType::AddNode, *id),
        MemberOp::Remove(id) => (ConfChangeType::RemoveNode, *id),
        MemberOp::Publish(_)
        | MemberOp::Update(..)
        | MemberOp::Alarm(_)
        | MemberOp::Unchecked(_) => return None,
    };
    let mut single = ConfChangeSingle::default();
    single.set_change_type(kind);
    single.node_id = id;
    let mut change = ConfChangeV2::default();
    change.mut_changes().push(single);
    Some(change)
}

/// Decodes the command that a raft log entry carries. The entry may be a normal entry or a configuration change.
/// Returns `None` for an entry that raft created itself, because such an entry carries no command.
pub(in crate::node) fn command_in(entry: &Entry) -> Result<Option<Command>, EntryDecodeError> {
    let payload = match entry.get_entry_type() {
        EntryType::EntryNormal => entry.data.clone(),
        EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => {
            let change = ConfChangeV2::parse_from_carllerche_bytes(&entry.data);
            let malformed = |cause: protobuf::ProtobufError| EntryDecodeError::Malformed {
                what: cause.to_string(),
            };
            change.map_err(malformed)?.context
        }
    };
    if payload.is_empty() {
        return Ok(None);
    }
    entry::decode(&payload).map(Some)
}
