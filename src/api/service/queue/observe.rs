//! The `Observe` RPC of the Election service, which streams each leader and each value that it proclaims.

use super::super::Api;
use super::super::call::{CallContext, CallFailure};
use super::super::error::ApiError;
use super::super::limits::acquire;
use super::super::owner::Owner;
use super::super::watch::{WatchCancelReason, WatchStreamHandler};
use super::candidates::ElectionServiceCandidates;
use super::entry::queue_range;
use crate::pb::etcdserverpb::{
    RangeRequest, ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse, watch_request,
};
use crate::pb::mvccpb::KeyValue;
use crate::pb::v3electionpb as pb;
use crate::platform::{Share, SharedLimit};
use crate::state::{ApplyError, KeyAndRangeEnd};
use futures_util::stream::{self, Stream, StreamExt as _};
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use watch_request::RequestUnion;

type WatchRequestStream = Pin<Box<dyn Stream<Item = Option<WatchRequest>> + Send>>;
type CallFactory = Box<dyn Fn(&Api) -> CallContext + Send>;

/// Server-side state of one `Observe` stream of etcd's Election service. It holds a watch on the keys of the election,
/// and the leader updates that have not been sent to the client yet.
pub(in crate::api) struct ElectionServiceObserveStream {
    watch: WatchStreamHandler<WatchRequestStream, CallFactory>,
    candidates: ElectionServiceCandidates,
    /// The share of `candidates` in the limit on open watches. They are no response, and stay while the stream is idle.
    memory: Share<Owner>,
    limit: Arc<SharedLimit<Owner>>,
    /// Header of the most recent watch response.
    header: ResponseHeader,
    ready: VecDeque<KeyValue>,
}

impl Api {
    /// Handles the `Observe` RPC of etcd's Election service, which streams the changes of an election's leader. The
    /// stream is built on an ordinary watch, so it ends if the client loses the permission to read the election's keys.
    ///
    /// # Errors
    /// Returns any error from [`Api::range`].
    pub(in crate::api) async fn observe(
        self: &Arc<Self>,
        call: &CallContext,
        message: pb::LeaderRequest,
    ) -> Result<ElectionServiceObserveStream, ApiError> {
        let KeyAndRangeEnd { key, range_end } = queue_range(&message.name);
        let all_candidates = RangeRequest {
            key: key.clone(),
            range_end: range_end.clone(),
            ..Default::default()
        };
        let found = self.range(call, all_candidates).await?;
        let header = found.header.unwrap_or_default();
        let create = WatchCreateRequest {
            key,
            range_end,
            start_revision: header.revision + 1,
            ..Default::default()
        };
        let create = WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(create)),
        };
        let messages: WatchRequestStream =
            Box::pin(stream::iter([Some(create)]).chain(stream::pending()));
        let mut candidates = ElectionServiceCandidates::new(found.kvs);
        let limit = Arc::clone(&self.limits.watch_bytes);
        let memory = acquire(&limit, call.owner(), candidates.bytes())?;
        self.response_memory(call).release();
        let call = call.clone();
        let begin: CallFactory = Box::new(move |_| call.clone());
        Ok(ElectionServiceObserveStream {
            watch: WatchStreamHandler::new(Arc::clone(self), messages, begin),
            ready: candidates.take_leader_update().into_iter().collect(),
            candidates,
            memory,
            limit,
            header,
        })
    }
}

impl ElectionServiceObserveStream {
    /// Returns the next response for an `Observe` stream of etcd's Election service. A response is due when the
    /// election has a new leader, or when its current leader proclaims a new value.
    ///
    /// # Errors
    /// Returns an error if the underlying watch fails or is cancelled.
    pub(in crate::api) async fn next(&mut self) -> Result<Option<pb::LeaderResponse>, CallFailure> {
        loop {
            if let Some(kv) = self.ready.pop_front() {
                let header = ResponseHeader {
                    revision: self.header.revision.max(kv.mod_revision),
                    ..self.header
                };
                return Ok(Some(pb::LeaderResponse {
                    header: Some(header),
                    kv: Some(kv),
                }));
            }
            let Some(response) = self.watch.next().await? else {
                return Ok(None);
            };
            if let Some(WatchCancelReason::Error(failure)) = response.reason {
                return Err(*failure);
            }
            let WatchResponse {
                header,
                canceled,
                events,
                ..
            } = response.message;
            if canceled {
                // The only remaining cause of a cancellation is compaction: the client read too slowly.
                return Err(without_request_id(ApplyError::Compacted.into()));
            }
            self.header = header.unwrap_or(self.header);
            self.ready.extend(self.candidates.apply_events(events));
            let bytes = self.candidates.bytes();
            self.memory.shrink_to(bytes);
            if let growth @ 1.. = bytes - self.memory.amount() {
                let share = acquire(&self.limit, self.memory.owner().clone(), growth);
                self.memory
                    .merge(share.map_err(|error| without_request_id(error.into()))?);
            }
        }
    }
}

fn without_request_id(error: ApiError) -> CallFailure {
    let request_id = String::new();
    CallFailure { error, request_id }
}
