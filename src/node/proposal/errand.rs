//! Internal proposals, which a member makes without a client request. The owner polls for their outcome.

use super::stage::Stage;
use super::{Answer, Proposal, RequestIds};
use crate::config::Config;
use crate::state::{Caller, Command, Op, Version};
use crate::wire::entry;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::Instant;

/// Creates the internal proposals of one member.
pub(in crate::node) struct Errands {
    request_ids: Arc<RequestIds>,
    /// Timeout for the leader's response to a forwarded proposal.
    patience: Duration,
}

impl Errands {
    pub(in crate::node) fn new(config: &Config, request_ids: &Arc<RequestIds>) -> Errands {
        Errands {
            request_ids: Arc::clone(request_ids),
            patience: config.request_timeout(),
        }
    }

    /// Creates an internal proposal for `op`. Returns a handle for polling its status, and the proposal to submit to
    /// the event loop.
    pub(in crate::node) fn begin(&self, op: Op) -> (Errand, Proposal) {
        let request_id = self.request_ids.next();
        let entry = entry::encode(&Command {
            request_id,
            caller: Caller::INTERNAL,
            op,
        });
        let stage = Arc::new(Stage::default());
        let (answer, outcome) = oneshot::channel();
        let errand = Errand {
            stage: Arc::clone(&stage),
            outcome,
        };
        let proposal = Proposal {
            request_id,
            entry,
            is_conf_change: false,
            // The caller sets the required version if the entry needs a newer one.
            needs: Version::OLDEST,
            deadline: Instant::now() + self.patience,
            stage,
            answer,
        };
        (errand, proposal)
    }
}

/// Handle to an internal proposal that has been submitted to the event loop. Once the handle is dropped, the proposal
/// is not sent or resent.
pub(in crate::node) struct Errand {
    stage: Arc<Stage>,
    outcome: oneshot::Receiver<Answer>,
}

/// Status of an internal proposal.
pub(in crate::node) enum Fate {
    Applied,
    /// The proposal may still be applied.
    Unknown,
    /// The event loop dropped the proposal, and its outcome will never be reported.
    Lost,
}

impl Errand {
    pub(in crate::node) fn fate(&mut self) -> Fate {
        match self.outcome.try_recv() {
            Ok(_) => Fate::Applied,
            Err(TryRecvError::Empty) => Fate::Unknown,
            Err(TryRecvError::Closed) => Fate::Lost,
        }
    }
}

impl Drop for Errand {
    fn drop(&mut self) {
        self.stage.abandon();
    }
}
