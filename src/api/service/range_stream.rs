//! The `RangeStream` RPC, which returns a key range in chunks. All chunks are read from the same immutable state, so
//! together they equal the response of `Range` despite concurrent writes. Values are read one chunk at a time, when the
//! client is ready for more.

use super::Api;
use super::call::CallContext;
use super::error::ApiError;
use super::identity::ResolvedCaller;
use super::planted_bugs::RangeOrReadOnlyTxn;
use super::validate;
use crate::node::ReadView;
use crate::pb::etcdserverpb as pb;
use crate::state::{Caller, KeyAndRangeEnd, KeyValue, Range, RangeResult};
use crate::wire::request;
use crate::wire::response::{self, key_value};
use std::sync::Arc;

/// Soft limit on the size of one chunk of a `RangeStream` response, in bytes. No more keys are added to a chunk that
/// has reached this size.
const CHUNK_BYTES_SOFT_MAX: usize = 1 << 20;

/// Iterator over the remaining chunks of a `RangeStream` response.
pub(in crate::api) struct RangeResponseChunks {
    view: Arc<ReadView>,
    /// Revision at which the values are read, or 0 for the latest.
    revision: i64,
    /// Whether the client asked for keys without values.
    keys_only: bool,
    /// The keys that have not been sent to the client yet. Their values are not loaded until the keys are sent.
    keys: std::vec::IntoIter<KeyValue>,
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
        let ResolvedCaller { caller, view } =
            self.resolve_read(call, serializable, read_request).await?;
        view.state.check_not_corrupt()?;
        self.report_served(call, &view);
        let (revision, keys_only) = (range.revision, range.keys_only);
        let keys = Range {
            keys_only: true,
            ..range
        };
        let RangeResult { kvs, more, count } =
            self.measure_range(|| view.state.range(&caller, &keys, &view.values))?;
        let end = RangeResult {
            kvs: Vec::new(),
            more,
            count,
        };
        Ok(RangeResponseChunks {
            last_chunk: Some(response::range_response(self.view_header(&view), end)),
            view,
            revision,
            keys_only,
            keys: kvs.into_iter(),
        })
    }
}

impl RangeResponseChunks {
    fn next_chunk(&mut self) -> Result<Option<pb::RangeResponse>, ApiError> {
        let (mut kvs, mut bytes) = (Vec::new(), 0);
        while bytes < CHUNK_BYTES_SOFT_MAX
            && let Some(key) = self.keys.next()
        {
            let kv = self.with_value(key)?;
            bytes += kv.key.len() + kv.value.len();
            kvs.push(key_value(kv));
        }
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

    fn with_value(&self, key: KeyValue) -> Result<KeyValue, ApiError> {
        if self.keys_only {
            return Ok(key);
        }
        let single_key = Range {
            range: KeyAndRangeEnd::single(&key.key),
            revision: self.revision,
            ..Range::default()
        };
        // The permission for the whole range was already checked on this view, and it covers each key in the range.
        let view = &self.view;
        let found = view
            .state
            .range(&Caller::INTERNAL, &single_key, &view.values)?;
        Ok(found.kvs.into_iter().next().unwrap_or(key))
    }
}

impl Iterator for RangeResponseChunks {
    type Item = Result<pb::RangeResponse, ApiError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_chunk().transpose()
    }
}
