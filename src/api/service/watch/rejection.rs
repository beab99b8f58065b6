//! Rejects a watch in a way that its client notices and can recover from.

use super::client_needs::{AfterRejection, may_be_proxy};
use super::responses::{WatchCancelReason, cancelled, created};
use super::{Api, ApiError, CallContext, CallFailure, WatchStreamHandler};
use crate::api::service::call::ClientLibrary;
use crate::pb::etcdserverpb as pb;
use crate::state::ApplyError::InvalidAuthToken;
use futures_util::stream::Stream;
use tokio::time::Instant;

impl<M, B> WatchStreamHandler<M, B>
where
    M: Stream<Item = Option<pb::WatchRequest>> + Unpin,
    B: Fn(&Api) -> CallContext,
{
    /// Responds to a request to create a watch that has ended with `failure`.
    pub(super) fn reject(
        &mut self,
        call: &CallContext,
        create: &pb::WatchCreateRequest,
        failure: CallFailure,
    ) {
        let config = self.api.node.config();
        let has_invalid_token =
            config.watch.rechecks && matches!(failure.error, ApiError::Refused(InvalidAuthToken));
        if has_invalid_token && create.start_revision > 0 && self.may_retry(call) {
            self.needs_login = Some(ApiError::WatchTokenInvalidated);
            return;
        }
        if call.library == ClientLibrary::Java {
            // jetcd never closes the stream, so it must end before such streams can fill the connection.
            self.after_rejection = (!call.is_extra).then_some(AfterRejection::StaysOpen);
        } else if has_invalid_token {
            let fails = AfterRejection::FailsAt(Instant::now() + config.election);
            self.after_rejection.get_or_insert(fails);
        }
        let is_refused = matches!(failure.error, ApiError::Refused(_));
        let reason = WatchCancelReason::Error(Box::new(failure));
        if is_refused && may_be_proxy(call, create) {
            self.reject_as_compacted(create.start_revision, reason);
        } else {
            self.ready.push_back(self.reject_create(reason));
        }
    }

    /// Returns the time at which the stream must fail for its invalid token.
    pub(super) fn failure_time(&self) -> Option<Instant> {
        match self.after_rejection {
            Some(AfterRejection::FailsAt(at)) if self.watches.is_empty() => Some(at),
            _ => None,
        }
    }

    pub(super) fn outlives_half_close(&self) -> bool {
        self.after_rejection == Some(AfterRejection::StaysOpen)
    }

    /// Whether the stream should fail, instead of rejecting a watch that `call` resumes with an invalid token.
    fn may_retry(&self, call: &CallContext) -> bool {
        let recently = self.api.node.config().request_timeout();
        let is_new = |token| self.api.failed_resumptions.insert(token);
        self.stream.is_idle_after_auth_change(recently)
            && (call.token().is_some_and(is_new) || self.needs_login.is_some())
    }

    /// Sends the two responses with which a watch from a compacted revision fails. No watch is opened.
    fn reject_as_compacted(&mut self, start_revision: i64, reason: WatchCancelReason) {
        let (id, header) = (self.unused_id(), self.api.view_header(&self.stream.view()));
        self.end(id);
        let mut response = cancelled(header, id, Some(reason));
        response.message.compact_revision = match start_revision {
            0 => header.revision + 1,
            start => start,
        };
        self.ready.extend([created(header, id, None), response]);
    }
}
