//! Lease keep-alive streams. A client renews all its leases over one stream, so renewals are proposed as they arrive
//! and can be committed together. Responses keep the order of the requests.

use super::Api;
use super::call::{Failure, Presented};
use super::error::ApiError;
use crate::node::NodeError;
use crate::pb::etcdserverpb as pb;
use crate::planted::{Bug, planted};
use futures_util::stream::{Stream, StreamExt as _};
use std::sync::Arc;

/// Maximum number of unanswered renewals on one stream. At the limit, the server stops reading the stream.
const RENEWALS_PER_STREAM_MAX: usize = 1024;

/// Returns the responses to the `requests` of one keep-alive stream. Each renewal is a separate call with the
/// credential that opened the stream. A transport error is delivered after the responses to earlier requests.
pub(in crate::api) fn renewals<E: Send + 'static>(
    api: Arc<Api>,
    presented: Presented,
    requests: impl Stream<Item = Result<pb::LeaseKeepAliveRequest, E>>,
    refusal: fn(Failure) -> E,
) -> impl Stream<Item = Result<pb::LeaseKeepAliveResponse, E>> {
    let in_flight = match planted(Bug::KeepAlivesOneAtATime) {
        true => 1,
        false => RENEWALS_PER_STREAM_MAX,
    };
    let start = move |(position, request): (usize, Result<_, E>)| {
        let (api, mut presented) = (Arc::clone(&api), presented.clone());
        if position > 0 {
            presented.id = presented.id.map(|id| format!("{id}/{position}"));
        }
        // A separate task completes the renewal and releases its permits even if the client stops reading responses.
        let task =
            tokio::spawn(async move { api.renew(presented, request?).await.map_err(refusal) });
        async move { task.await.unwrap_or_else(|_| Err(refusal(stopped()))) }
    };
    requests.enumerate().map(start).buffered(in_flight)
}

fn stopped() -> Failure {
    Failure {
        error: ApiError::Node(NodeError::Stopped),
        request_id: String::new(),
    }
}

impl Api {
    async fn renew(
        &self,
        presented: Presented,
        request: pb::LeaseKeepAliveRequest,
    ) -> Result<pb::LeaseKeepAliveResponse, Failure> {
        let call = self.begin("LeaseKeepAlive", presented);
        // The semaphore is never closed, and every holder releases its permit by its deadline.
        let _permit = self.renewals.acquire().await;
        let answer = self.lease_keep_alive(&call, request).await;
        self.finish(&call, answer)
    }
}
