//! The `Observe` RPC of the Election service, which streams each leader and each value that it proclaims.

use super::super::Api;
use super::super::call::{Call, Failure};
use super::super::error::ApiError;
use super::super::watch::{Reason, Session};
use super::candidates::Candidates;
use super::place::queue;
use crate::pb::etcdserverpb::{
    RangeRequest, ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse, watch_request,
};
use crate::pb::mvccpb::KeyValue;
use crate::pb::v3electionpb as pb;
use crate::state::{ApplyError, RawRange};
use futures_util::stream::{self, Stream, StreamExt as _};
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use watch_request::RequestUnion;

type Messages = Pin<Box<dyn Stream<Item = Option<WatchRequest>> + Send>>;
type Begin = Box<dyn Fn(&Api) -> Call + Send>;

/// State of one `Observe` stream: a watch on the election's keys and the leader updates to send.
pub(in crate::api) struct Observation {
    watch: Session<Messages, Begin>,
    candidates: Candidates,
    /// Header of the most recent watch response.
    header: ResponseHeader,
    ready: VecDeque<KeyValue>,
}

impl Api {
    /// Starts observing an election. It uses an ordinary watch, so the stream ends if the client loses its permission.
    ///
    /// # Errors
    /// Returns any error from [`Api::range`].
    pub(in crate::api) async fn observe(
        self: &Arc<Self>,
        call: &Call,
        message: pb::LeaderRequest,
    ) -> Result<Observation, ApiError> {
        let RawRange { key, range_end } = queue(&message.name);
        let everybody = RangeRequest {
            key: key.clone(),
            range_end: range_end.clone(),
            ..Default::default()
        };
        let found = self.range(call, everybody).await?;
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
        let messages: Messages = Box::pin(stream::iter([Some(create)]).chain(stream::pending()));
        let call = call.clone();
        let begin: Begin = Box::new(move |_| call.clone());
        let mut candidates = Candidates::new(found.kvs);
        Ok(Observation {
            watch: Session::new(Arc::clone(self), messages, begin),
            ready: candidates.news().into_iter().collect(),
            candidates,
            header,
        })
    }
}

impl Observation {
    /// Returns the next leader update: a new leader, or a new value from the current one.
    ///
    /// # Errors
    /// Returns an error if the underlying watch fails or is cancelled.
    pub(in crate::api) async fn next(&mut self) -> Result<Option<pb::LeaderResponse>, Failure> {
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
            let Some(answer) = self.watch.next().await? else {
                return Ok(None);
            };
            if let Some(Reason::Refused(failure)) = answer.reason {
                return Err(*failure);
            }
            let WatchResponse {
                header,
                canceled,
                events,
                ..
            } = answer.message;
            if canceled {
                // The only remaining cause of a cancellation is compaction: the client read too slowly.
                return Err(Failure {
                    error: ApplyError::Compacted.into(),
                    request_id: String::new(),
                });
            }
            self.header = header.unwrap_or(self.header);
            self.ready.extend(self.candidates.follow(events));
        }
    }
}
