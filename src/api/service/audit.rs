//! Passes the outcome of a call to its audit record.

use super::Api;
use super::error::ApiError;
use crate::audit::{CallAuditRecorder, CallOutcome};
use crate::node::NodeError;

impl Api {
    /// Tells the observer (the simulator's event hook) that the call with the request id `id` has arrived, if the audit
    /// log is on.
    pub(super) fn report_received(&self, id: &str) {
        if self.audit.is_on() {
            self.node.observer().audited_call_received(id);
        }
    }

    /// Reports the outcome of a call to the audit log. `error` is `None` if the call succeeded.
    pub(super) fn audit_end(&self, audit: &CallAuditRecorder, error: Option<&ApiError>) {
        self.audit_outcome(audit, || error.map_or(CallOutcome::Allowed, outcome_of));
    }

    /// Reports the outcome of a call to the audit log. The closure `outcome` is not called if the audit log is off.
    pub(super) fn audit_outcome(
        &self,
        audit: &CallAuditRecorder,
        outcome: impl FnOnce() -> CallOutcome,
    ) {
        audit.finish(outcome, || self.node.view_under_lock().state.clone());
    }
}

fn outcome_of(error: &ApiError) -> CallOutcome {
    match error {
        ApiError::Refused(error) => CallOutcome::Rejected(error.clone()),
        ApiError::AppliedResponseTooLarge
        | ApiError::Node(NodeError::Timeout | NodeError::WaitTimeout | NodeError::Stopped) => {
            CallOutcome::Unknown(error.to_string())
        }
        ApiError::WatchKeyRemoved | ApiError::WatchTokenExpired => {
            CallOutcome::Denied(error.to_string())
        }
        _ => CallOutcome::Failed(error.to_string()),
    }
}
