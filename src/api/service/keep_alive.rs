//! Lease keep-alive streams. A client renews all its leases over one stream, so renewals are proposed as they arrive
//! and can be committed together. Responses keep the order of the requests.

use super::Api;
use super::call::{CallFailure, CallMetadata};
use super::error::ApiError;
use crate::node::NodeError;
use crate::pb::etcdserverpb as pb;
use crate::planted::{Bug, planted};
use crate::preemption;
use futures_util::stream::{Stream, StreamExt as _};
use std::sync::{Arc, OnceLock};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum number of unanswered lease renewals on one keep-alive stream. At this limit, the server pauses reading
/// requests from the stream.
const RENEWALS_PER_STREAM_MAX: usize = 1024;

/// Decides when a stream may start its next renewal: once the previous one is within the limits of the member and of
/// the stream's owner. A stream thus has at most one renewal that waits for a limit. The second renewal waits until the
/// first has succeeded, so a rejected stream has no pending work.
struct StreamAdmission {
    next: Arc<Semaphore>,
    /// The limit of the stream's owner, who is known after the first renewal.
    owner: OnceLock<Arc<Semaphore>>,
}

/// Renews a lease for each of the `requests` on a keep-alive stream, and returns the stream of responses.
///
/// Each renewal is handled as a separate call, with the credential that the client sent when it opened the stream. If
/// reading a request fails, the error is sent after the responses to all earlier requests.
pub(in crate::api) fn keep_alive_responses<E: Send + 'static>(
    api: Arc<Api>,
    metadata: CallMetadata,
    requests: impl Stream<Item = Result<pb::LeaseKeepAliveRequest, E>>,
    convert_error: fn(CallFailure) -> E,
) -> impl Stream<Item = Result<pb::LeaseKeepAliveResponse, E>> {
    let in_flight = match planted(Bug::KeepAlivesOneAtATime) {
        true => 1,
        false => RENEWALS_PER_STREAM_MAX,
    };
    let admission = Arc::new(StreamAdmission {
        next: Arc::new(Semaphore::new(1)),
        owner: OnceLock::new(),
    });
    let next = Arc::clone(&admission.next);
    let admitted = requests.enumerate().then(move |(position, request)| {
        let next = Arc::clone(&next);
        async move { (position, request, next.acquire_owned().await.ok()) }
    });
    let start = move |(position, request, turn): (usize, Result<_, E>, _)| {
        let (api, mut metadata, admission) =
            (Arc::clone(&api), metadata.clone(), Arc::clone(&admission));
        if position > 0 {
            metadata.id = metadata.id.map(|id| format!("{id}/{position}"));
        }
        // A separate task completes the renewal and releases its permits even if the client stops reading responses.
        // The box frees the future's memory at that time too.
        let task = preemption::spawn(async move {
            let renewed = Box::pin(api.renew(metadata, request?, &admission, turn));
            renewed.await.map_err(convert_error)
        });
        async move {
            task.await
                .unwrap_or_else(|_| Err(convert_error(stopped_failure())))
        }
    };
    admitted.map(start).buffered(in_flight)
}

fn stopped_failure() -> CallFailure {
    CallFailure {
        error: ApiError::Node(NodeError::Stopped),
        request_id: String::new(),
    }
}

impl Api {
    async fn renew(
        &self,
        metadata: CallMetadata,
        request: pb::LeaseKeepAliveRequest,
        admission: &StreamAdmission,
        mut turn: Option<OwnedSemaphorePermit>,
    ) -> Result<pb::LeaseKeepAliveResponse, CallFailure> {
        let call = self.begin("LeaseKeepAlive", metadata);
        if planted(Bug::RenewalsUnlimited) {
            turn = None;
        }
        // The semaphores are never closed, and every holder releases its permit by its deadline.
        let own = match admission.owner.get() {
            Some(owner) => Some(owner.acquire().await),
            None => None,
        };
        let _permit = self.limits.renewals.acquire().await;
        let first_turn = turn.filter(|_| own.is_none());
        // The client can still renew its lease at another member.
        let result = tokio::select! {
            biased;
            result = self.lease_keep_alive(&call, request) => result,
            () = self.node.wait_until_left_behind() => Err(NodeError::Timeout.into()),
        };
        match (first_turn, &result) {
            (Some(turn), Err(_)) => turn.forget(),
            (Some(_turn), Ok(_)) => {
                let owner = || self.limits.renewals_by_owner.of(call.owner());
                admission.owner.get_or_init(owner);
            }
            (None, _) => {}
        }
        self.finish(&call, result)
    }
}
