//! Paginated reads of a key range.

use super::error::MirrorError;
use super::position::is_position_key;
use super::remote::ClusterClient;
use crate::pb::{etcdserverpb as pb, mvccpb};
use crate::tuning;
use std::collections::VecDeque;

const PAGE_KEYS_MAX: i64 = 8192;

/// Reads the keys of a range in order, one page at a time.
pub(super) struct RangePager<'a> {
    remote: &'a ClusterClient,
    /// Request for the next page, or `None` after the last page.
    next: Option<pb::RangeRequest>,
    page: VecDeque<mvccpb::KeyValue>,
    /// The key under which this mirror saves its progress. The pager omits this key from its results. It also omits the
    /// progress keys of other mirrors.
    position_key: &'a str,
}

impl<'a> RangePager<'a> {
    /// Creates a pager that reads a key range page by page. `first` is the request for the first page, and it
    /// determines the key range.
    pub(super) fn new(
        remote: &'a ClusterClient,
        first: pb::RangeRequest,
        position_key: &'a str,
    ) -> RangePager<'a> {
        let limit = to_i64(tuning::mirror_first_page_keys());
        RangePager {
            remote,
            next: Some(pb::RangeRequest { limit, ..first }),
            page: VecDeque::new(),
            position_key,
        }
    }

    /// Returns the next key without consuming it, fetching a page if necessary. [`RangePager::advance`] consumes it.
    pub(super) async fn peek(&mut self) -> Result<Option<&mvccpb::KeyValue>, MirrorError> {
        while self.page.is_empty() {
            let Some(request) = self.next.take() else {
                return Ok(None);
            };
            let response = self.remote.range(request.clone()).await?;
            if response.more
                && let Some(last) = response.kvs.last()
            {
                let mut key = last.key.to_vec();
                key.push(0);
                self.next = Some(pb::RangeRequest {
                    key: key.into(),
                    limit: next_limit(request.limit, &response.kvs),
                    ..request
                });
            }
            self.page = response.kvs.into();
            self.page
                .retain(|kv| !is_position_key(&kv.key, self.position_key));
        }
        Ok(self.page.front())
    }

    /// Returns the keys that have been fetched but not consumed.
    pub(super) fn fetched(&self) -> impl Iterator<Item = &mvccpb::KeyValue> {
        self.page.iter()
    }

    /// Consumes and returns the key that was last peeked.
    pub(super) fn advance(&mut self) -> Option<mvccpb::KeyValue> {
        self.page.pop_front()
    }
}

/// Returns the maximum number of keys to request for the next page. `page` is the previous page, which was requested
/// with `limit`. The limit is scaled up or down so that the next page has about the target size.
fn next_limit(limit: i64, page: &[mvccpb::KeyValue]) -> i64 {
    let bytes: usize = page.iter().map(|kv| kv.key.len() + kv.value.len()).sum();
    let scaled = limit.saturating_mul(to_i64(tuning::mirror_page_bytes()));
    (scaled / to_i64(bytes.max(1))).clamp(1, PAGE_KEYS_MAX)
}

fn to_i64(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
