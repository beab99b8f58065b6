//! Internal proposals, which a member makes without a client request, such as a lease expiry. The code that makes such
//! a proposal polls a handle for its outcome.

use super::send_state::ProposalSendState;
use super::{Proposal, ProposalReply, RequestIdGenerator};
use crate::config::Config;
use crate::node::conf_change::LeaderCheck;
use crate::state::{Caller, Command, Op, Version};
use crate::wire::entry;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::Instant;

/// Creates the proposals that a member makes on its own behalf, without a client request. An example is the expiry of a
/// lease.
pub(in crate::node) struct InternalProposer {
    request_ids: Arc<RequestIdGenerator>,
    /// Time to wait for the leader's response after a proposal has been forwarded to the leader.
    timeout: Duration,
}

impl InternalProposer {
    pub(in crate::node) fn new(
        config: &Config,
        request_ids: &Arc<RequestIdGenerator>,
    ) -> InternalProposer {
        InternalProposer {
            request_ids: Arc::clone(request_ids),
            timeout: config.request_timeout(),
        }
    }

    /// Creates a proposal for `op` that the member makes on its own behalf, without a client request. Returns two
    /// values: a handle with which the caller can poll the proposal's status, and the proposal itself, which the caller
    /// must submit to the event loop.
    pub(in crate::node) fn begin(&self, op: Op) -> (InternalProposalHandle, Proposal) {
        self.begin_as(self.request_ids.next(), op)
    }

    /// Like [`InternalProposer::begin`], with the id that `choose` returns for a new one, if it returns any.
    pub(in crate::node) fn begin_with_id(
        &self,
        choose: impl FnOnce(u64) -> Option<u64>,
        op: Op,
    ) -> Option<(InternalProposalHandle, Proposal)> {
        Some(self.begin_as(choose(self.request_ids.next())?, op))
    }

    fn begin_as(&self, request_id: u64, op: Op) -> (InternalProposalHandle, Proposal) {
        let entry = entry::encode(&Command {
            request_id,
            caller: Caller::INTERNAL,
            op,
        });
        let stage = Arc::new(ProposalSendState::default());
        let (answer, outcome) = oneshot::channel();
        let handle = InternalProposalHandle {
            stage: Arc::clone(&stage),
            outcome,
        };
        let proposal = Proposal {
            request_id,
            entry,
            leader_check: LeaderCheck::None,
            // The caller sets the required version if the entry needs a newer one.
            required_version: Version::OLDEST,
            deadline: Instant::now() + self.timeout,
            stage,
            answer,
            permits: None,
        };
        (handle, proposal)
    }
}

/// Handle to a proposal that the member has made on its own behalf and has submitted to the event loop. Dropping the
/// handle abandons the proposal: from then on, the proposal is never sent to a leader, not even as a retry.
pub(in crate::node) struct InternalProposalHandle {
    stage: Arc<ProposalSendState>,
    outcome: oneshot::Receiver<ProposalReply>,
}

/// Status of an internal proposal, which is a proposal that the member makes without a client request, such as a lease
/// expiry.
pub(in crate::node) enum InternalProposalStatus {
    Applied,
    /// The proposal may still be applied.
    Pending,
    /// The event loop has dropped the proposal's reply channel, so the outcome of the proposal will never be reported.
    Lost,
}

impl InternalProposalHandle {
    pub(in crate::node) fn status(&mut self) -> InternalProposalStatus {
        match self.outcome.try_recv() {
            Ok(_) => InternalProposalStatus::Applied,
            Err(TryRecvError::Empty) => InternalProposalStatus::Pending,
            Err(TryRecvError::Closed) => InternalProposalStatus::Lost,
        }
    }

    /// Whether the leader may not have received the proposal.
    pub(in crate::node) fn has_forward_failed(&self) -> bool {
        self.stage.has_forward_failed()
    }
}

impl Drop for InternalProposalHandle {
    fn drop(&mut self) {
        self.stage.abandon();
    }
}
