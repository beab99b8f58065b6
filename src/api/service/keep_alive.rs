//! Lease keep-alive streams. A client renews all its leases over one stream, so renewals are proposed as they arrive
//! and can be committed together. Responses keep the order of the requests.

use super::Api;
use super::call::{CallFailure, CallMetadata};
use super::error::ApiError;
use crate::node::NodeError;
use crate::pb::etcdserverpb as pb;
use crate::planted::{Bug, planted};
use futures_util::stream::{Stream, StreamExt as _};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Maximum number of unanswered lease renewals on one keep-alive stream. At this limit, the server pauses reading
/// requests from the stream.
const RENEWALS_PER_STREAM_MAX: usize = 1024;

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
    // Closed when the first renewal has succeeded. The others wait for that, so a rejected stream has no pending work.
    let accepted = Arc::new(Semaphore::new(0));
    let admitted = {
        let accepted = Arc::clone(&accepted);
        requests.enumerate().then(move |(position, request)| {
            let accepted = Arc::clone(&accepted);
            async move {
                if position > 0 {
                    let _closed = accepted.acquire().await;
                }
                (position, request)
            }
        })
    };
    let start = move |(position, request): (usize, Result<_, E>)| {
        let (api, mut metadata, accepted) =
            (Arc::clone(&api), metadata.clone(), Arc::clone(&accepted));
        if position > 0 {
            metadata.id = metadata.id.map(|id| format!("{id}/{position}"));
        }
        // A separate task completes the renewal and releases its permit even if the client stops reading responses.
        let task = tokio::spawn(async move {
            let response = api.renew(metadata, request?).await.map_err(convert_error)?;
            accepted.close();
            Ok(response)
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
    ) -> Result<pb::LeaseKeepAliveResponse, CallFailure> {
        let call = self.begin("LeaseKeepAlive", metadata);
        // The semaphore is never closed, and every holder releases its permit by its deadline.
        let _permit = self.renewals.acquire().await;
        let result = self.lease_keep_alive(&call, request).await;
        self.finish(&call, result)
    }
}
