//! The `RangeStream` RPC, which returns a key range in chunks. All chunks are read at the same revision, so together
//! they equal the response of `Range` despite concurrent writes.
//!
//! Values are read one chunk at a time, when the client is ready for more. The stream keeps no view between two chunks,
//! because a client that stops reading would keep the store from reusing space.

use super::Api;
use super::call::CallContext;
use super::error::ApiError;
use super::identity::ResolvedCaller;
use super::kv::RangeOrReadOnlyTxn;
use super::response_budget::ResponseMemory;
use super::stream_access::StreamAccess;
use super::validate;
#[cfg(simulated)]
use crate::hold::{self, HoldPoint};
use crate::node::{Node, ReadView};
use crate::pb::etcdserverpb as pb;
use crate::platform::charge_reads;
use crate::state::{Caller, KEY_BYTES, KeyAndRangeEnd, KeyValue, Range, RangeResult, State};
use crate::tuning;
use crate::wire::request;
use crate::wire::response::{self, key_value};
use std::sync::Arc;

/// The remaining chunks of a `RangeStream` response.
pub(in crate::api) struct RangeResponseChunks {
    node: Node,
    /// The call's `x-request-id`.
    #[cfg(simulated)]
    call: String,
    access: StreamAccess,
    first_chunk: Option<pb::RangeResponse>,
    /// Revision at which the values are read.
    revision: i64,
    /// Whether the client asked for keys without values.
    keys_only: bool,
    /// The keys that have not been sent to the client yet. Their values are not loaded until the keys are sent.
    keys: std::vec::IntoIter<KeyValue>,
    /// The reservation for the keys, and for the largest chunk so far.
    memory: Arc<ResponseMemory>,
    key_bytes: usize,
    /// Template for the last chunk of the response. It holds the fields that no earlier chunk carries: `header`,
    /// `count` and `more`.
    last_chunk: Option<pb::RangeResponse>,
}

impl Api {
    pub(in crate::api) async fn range_stream(
        &self,
        call: &CallContext,
        message: pb::RangeRequest,
    ) -> Result<RangeResponseChunks, ApiError> {
        validate::range_stream(&message)?;
        let serializable = message.serializable;
        let range = request::range_from_pb(message)?;
        let read_request = RangeOrReadOnlyTxn::Range(&range);
        let mut resolved = self.resolve_read(call, serializable, read_request).await?;
        let mut access = loop {
            let (caller, keys) = (resolved.caller.clone(), range.range.clone());
            let permit = move |state: &State| state.permit_open_watch(&caller, &keys);
            let access = StreamAccess::follow(self, call, permit);
            if self.node.view().state.meta().generation == resolved.view.state.meta().generation {
                break access;
            }
            // `access` has missed an auth change.
            resolved = self.resolve_for_keys(call).await?;
        };
        let ResolvedCaller { caller, view } = resolved;
        access.index = view.applied_index();
        view.state.check_not_corrupt()?;
        self.report_served(call, &view);
        let revision = match range.revision {
            ..=0 => view.state.meta().kv_revision,
            revision => revision,
        };
        let keys_only = range.keys_only;
        let keys = Range {
            keys_only: true,
            ..range
        };
        let RangeResult { kvs, more, count } = self.read_range(call, &view, &caller, &keys).await?;
        let end = RangeResult {
            kvs: Vec::new(),
            more,
            count,
        };
        let mut chunks = RangeResponseChunks {
            last_chunk: Some(response::range_response(self.view_header(&view), end)),
            node: self.node.clone(),
            #[cfg(simulated)]
            call: call.id().to_owned(),
            access,
            first_chunk: None,
            revision,
            keys_only,
            memory: Arc::clone(self.response_memory(call)),
            key_bytes: kvs.iter().map(|kv| KEY_BYTES + kv.key.len()).sum(),
            keys: kvs.into_iter(),
        };
        chunks.first_chunk = chunks.read_chunk(&view)?;
        Ok(chunks)
    }
}

impl RangeResponseChunks {
    /// Returns the next chunk, or `None` at the end.
    pub(in crate::api) async fn next(&mut self) -> Result<Option<pb::RangeResponse>, ApiError> {
        if self.first_chunk.is_some() || self.last_chunk.is_none() {
            return Ok(self.first_chunk.take());
        }
        #[cfg(simulated)]
        hold::pass(self.node.member_id(), HoldPoint::RangeChunk(&self.call)).await;
        self.access.wait_until_recent(&self.node).await?;
        let view = self.node.view();
        self.access.check(&view.state)?;
        self.read_chunk(&view)
    }

    fn read_chunk(&mut self, view: &ReadView) -> Result<Option<pb::RangeResponse>, ApiError> {
        let (mut kvs, mut bytes) = (Vec::new(), 0);
        while bytes < tuning::range_chunk_bytes()
            && let Some(key) = self.keys.next()
        {
            let kv = self.with_value(key, view)?;
            bytes += kv.key.len() + kv.value.len();
            self.memory.grow_to(self.key_bytes + bytes)?;
            kvs.push(key_value(kv));
        }
        charge_reads(self.node.member_id(), kvs.len());
        if self.keys.len() > 0 {
            return Ok(Some(pb::RangeResponse {
                kvs,
                ..Default::default()
            }));
        }
        Ok(self
            .last_chunk
            .take()
            .map(|end| pb::RangeResponse { kvs, ..end }))
    }

    fn with_value(&self, key: KeyValue, view: &ReadView) -> Result<KeyValue, ApiError> {
        if self.keys_only {
            return Ok(key);
        }
        let single_key = Range {
            range: KeyAndRangeEnd::single(&key.key),
            revision: self.revision,
            ..Range::default()
        };
        // The permission for the whole range was already checked on this view, and it covers each key in the range.
        let found = view
            .state
            .range(&Caller::INTERNAL, &single_key, &view.values)?;
        Ok(found.kvs.into_iter().next().unwrap_or(key))
    }
}
