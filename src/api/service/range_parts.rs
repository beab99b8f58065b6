//! The `RangeStream` RPC, which returns a range in chunks. All chunks come from one view, so together they equal the
//! response of `Range` despite concurrent writes. Values are read one chunk at a time, when the client is ready for
//! more.

use super::Api;
use super::call::Call;
use super::decided_early::Reading;
use super::error::ApiError;
use super::identity::Resolved;
use super::validate;
use crate::node::View;
use crate::pb::etcdserverpb as pb;
use crate::state::{Caller, Found, KeyValue, Range, RawRange};
use crate::wire::answer::{self, key_value};
use crate::wire::request;
use std::sync::Arc;

/// Size in bytes at which a chunk is considered full.
const PART_BYTES_SOFT_MAX: usize = 1 << 20;

/// Iterator over the remaining chunks of a `RangeStream` response.
pub(in crate::api) struct Parts {
    view: Arc<View>,
    /// Revision at which the values are read, or 0 for the latest.
    revision: i64,
    /// Whether the client asked for keys without values.
    keys_only: bool,
    /// The keys that remain to be sent, without their values.
    keys: std::vec::IntoIter<KeyValue>,
    /// The fields that only the last chunk carries: `header`, `count` and `more`.
    end: Option<pb::RangeResponse>,
}

impl Api {
    pub(in crate::api) async fn range_stream(
        &self,
        call: &Call,
        message: pb::RangeRequest,
    ) -> Result<Parts, ApiError> {
        validate::range_stream(&message)?;
        let serializable = message.serializable;
        let range = request::range_from_pb(message)?;
        let reading = Reading::Range(&range);
        let Resolved { caller, view } = self.resolve_read(call, serializable, reading).await?;
        view.state.check_sound()?;
        self.served(call, &view);
        let (revision, keys_only) = (range.revision, range.keys_only);
        let keys = Range {
            keys_only: true,
            ..range
        };
        let Found { kvs, more, count } = view.state.range(&caller, &keys, &view.values)?;
        self.node.metrics().entries.ranges.add(1);
        let end = Found {
            kvs: Vec::new(),
            more,
            count,
        };
        Ok(Parts {
            end: Some(answer::range_response(self.view_header(&view), end)),
            view,
            revision,
            keys_only,
            keys: kvs.into_iter(),
        })
    }
}

impl Parts {
    fn part(&mut self) -> Result<Option<pb::RangeResponse>, ApiError> {
        let (mut kvs, mut bytes) = (Vec::new(), 0);
        while bytes < PART_BYTES_SOFT_MAX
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
        Ok(self.end.take().map(|end| pb::RangeResponse { kvs, ..end }))
    }

    fn with_value(&self, key: KeyValue) -> Result<KeyValue, ApiError> {
        if self.keys_only {
            return Ok(key);
        }
        let alone = Range {
            range: RawRange::single(&key.key),
            revision: self.revision,
            ..Range::default()
        };
        // The permission for the whole range was already checked on this view, and it covers each key in the range.
        let view = &self.view;
        let found = view.state.range(&Caller::INTERNAL, &alone, &view.values)?;
        Ok(found.kvs.into_iter().next().unwrap_or(key))
    }
}

impl Iterator for Parts {
    type Item = Result<pb::RangeResponse, ApiError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.part().transpose()
    }
}
