//! Lets `etcdctl endpoint health` succeed with a certificate that has no common name, such as a member's own.
//!
//! The command reads the key `health`, where it accepts `permission denied`, and then lists the alarms. etcd passes both
//! steps, because it treats such a certificate as a user without permissions. Gatehouse answers only these two requests
//! in that way. All others fail with `user name is empty`, which makes a client with a password log in after `auth enable`.

use super::Api;
use super::call::CallContext;
use super::error::ApiError;
use crate::pb::etcdserverpb as pb;
use crate::state::{ApplyError, Range};

impl Api {
    /// Returns the error for the caller of a read of `range` that has failed with `error`.
    pub(super) fn read_error(
        &self,
        call: &CallContext,
        range: &Range,
        error: ApiError,
    ) -> ApiError {
        let is_probe =
            self.may_be_probe(call) && range.range.is_single() && range.range.key == "health";
        match error {
            ApiError::Refused(ApplyError::UserEmpty) if is_probe => {
                ApplyError::PermissionDenied.into()
            }
            error => error,
        }
    }

    /// Whether `request` is the probe's list of alarms, which needs no user.
    pub(super) fn is_alarm_probe(&self, call: &CallContext, request: &pb::AlarmRequest) -> bool {
        self.may_be_probe(call) && *request == pb::AlarmRequest::default()
    }

    fn may_be_probe(&self, call: &CallContext) -> bool {
        call.has_nameless_certificate
            && call.token().is_none()
            && self.node.config().certificate_names
    }
}
