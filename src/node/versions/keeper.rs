//! Raises the cluster version, on the leader, as soon as every member supports a higher one.

use crate::config::Config;
use crate::node::histories::PeerHistories;
use crate::node::proposal::internal::{
    InternalProposalHandle, InternalProposalStatus, InternalProposer,
};
use crate::node::proposal::{Proposal, RequestIdGenerator};
use crate::state::{Op, State, Version};
use std::sync::Arc;

/// Proposes a higher cluster version once all members support it.
pub(in crate::node) struct ClusterVersionUpgrader {
    own: Version,
    proposer: InternalProposer,
    leader_term: Option<u64>,
    raising: Option<InternalProposalHandle>,
}

impl ClusterVersionUpgrader {
    pub(in crate::node) fn new(
        own: Version,
        config: &Config,
        request_ids: &Arc<RequestIdGenerator>,
    ) -> ClusterVersionUpgrader {
        ClusterVersionUpgrader {
            own,
            proposer: InternalProposer::new(config, request_ids),
            leader_term: None,
            raising: None,
        }
    }

    /// Records the term in which this member is the leader, or `None` if it is not.
    pub(in crate::node) fn set_leader_term(&mut self, term: Option<u64>) {
        if term != self.leader_term {
            self.leader_term = term;
            self.raising = None;
        }
    }

    /// Returns a proposal to raise the cluster version, if this member is the leader and all members support a higher
    /// version.
    ///
    /// The callback `others` must return the lowest version among the other members, or `None` if any of their versions
    /// is unknown.
    pub(in crate::node) fn tick(
        &mut self,
        state: &State,
        histories: &PeerHistories,
        others: impl FnOnce() -> Option<Version>,
    ) -> Option<Proposal> {
        if self.leader_term.is_none() || state.version() >= self.own {
            return None;
        }
        let lowest = others()?.min(self.own);
        if lowest <= state.version() {
            return None;
        }
        if let Some(InternalProposalStatus::Pending) =
            self.raising.as_mut().map(InternalProposalHandle::status)
        {
            return None;
        }
        let request_id = |fresh| match lowest >= Version::V0_6 {
            true => histories.upgrade_request_id(state, fresh),
            false => Some(fresh),
        };
        let op = Op::ClusterVersion(lowest);
        let (pending, proposal) = self.proposer.begin_with_id(request_id, op)?;
        tracing::info!(from = %state.version(), to = %lowest, "raising the cluster version: all members support a higher one");
        self.raising = Some(pending);
        Some(proposal)
    }
}
