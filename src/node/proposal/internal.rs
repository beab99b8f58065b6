//! Internal proposals, which a member makes without a client request, such as a lease expiry. The code that makes such
//! a proposal polls a handle for its outcome.

use super::send_state::ProposalSendState;
use super::{Proposal, ProposalReply, RequestIdGenerator};
use crate::config::Config;
use crate::state::{Caller, Command, Op, Version};
use crate::wire::entry;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::Instant;

/// Creates the internal proposals of one member.
pub(in crate::node) struct InternalProposer {
    request_ids: Arc<RequestIdGenerator>,
    /// Timeout for the leader's response to a forwarded proposal.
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

    /// Creates an internal proposal for `op`. Returns a handle for polling its status, and the proposal to submit to
    /// the event loop.
    pub(in crate::node) fn begin(&self, op: Op) -> (InternalProposalHandle, Proposal) {
        let request_id = self.request_ids.next();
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
            is_conf_change: false,
            // The caller sets the required version if the entry needs a newer one.
            required_version: Version::OLDEST,
            deadline: Instant::now() + self.timeout,
            stage,
            answer,
        };
        (handle, proposal)
    }
}

/// Handle to an internal proposal that has been submitted to the event loop. Once the handle is dropped, the proposal
/// is not sent or resent.
pub(in crate::node) struct InternalProposalHandle {
    stage: Arc<ProposalSendState>,
    outcome: oneshot::Receiver<ProposalReply>,
}

/// Status of an internal proposal.
pub(in crate::node) enum InternalProposalStatus {
    Applied,
    /// The proposal may still be applied.
    Pending,
    /// The event loop dropped the proposal, and its outcome will never be reported.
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
}

impl Drop for InternalProposalHandle {
    fn drop(&mut self) {
        self.stage.abandon();
    }
}
