//! Paginated reads of a key range. A request can limit only the number of keys, so a page with too many bytes is
//! dropped unread, and requested again with fewer keys.

use super::error::MirrorError;
use super::position::is_position_key;
use super::remote::ClusterClient;
use crate::pb::{etcdserverpb as pb, mvccpb};
use crate::tuning;
use prost::Message as _;
use std::collections::VecDeque;

const PAGE_KEYS_MAX: i64 = 8192;

/// Keys in the first page with values, whose sizes are unknown.
const FIRST_VALUES_MAX: i64 = 16;

/// Keys in a later page with values, which the member loads even if the page is dropped. The limit rises if more than
/// `PAGES_LEFT_MAX` pages are left, because etcd counts all remaining keys for each page.
const VALUES_MAX: i64 = 256;
const PAGES_LEFT_MAX: i64 = 128;

/// Largest size of a page with several keys, as a multiple of the target size.
const OVERSIZE_FACTOR: usize = 4;

const RETRY_DIVISOR: i64 = 16;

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
        let mut limit = to_i64(tuning::mirror_first_page_keys());
        if !first.keys_only {
            limit = limit.min(FIRST_VALUES_MAX);
        }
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
            let bytes_max = OVERSIZE_FACTOR * tuning::mirror_page_bytes();
            let response = match request.limit {
                1 => Some(self.remote.range(request.clone()).await?),
                _ => self.remote.range_within(request.clone(), bytes_max).await?,
            };
            let Some(response) = response else {
                let limit = (request.limit / RETRY_DIVISOR).max(1);
                self.next = Some(pb::RangeRequest { limit, ..request });
                continue;
            };
            if response.more
                && let Some(last) = response.kvs.last()
            {
                let mut key = last.key.to_vec();
                key.push(0);
                self.next = Some(pb::RangeRequest {
                    key: key.into(),
                    limit: next_limit(&request, &response),
                    ..request
                });
            }
            self.page = response.kvs.into();
            self.page
                .retain(|kv| !is_position_key(&kv.key, self.position_key));
        }
        Ok(self.page.front())
    }

    pub(super) fn has_ended(&self) -> bool {
        self.page.is_empty() && self.next.is_none()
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

/// Returns the number of keys with which the page after `page` has about the target size.
fn next_limit(request: &pb::RangeRequest, page: &pb::RangeResponse) -> i64 {
    let keys_max = match request.keys_only {
        true => PAGE_KEYS_MAX,
        false => (page.count / PAGES_LEFT_MAX).clamp(VALUES_MAX, PAGE_KEYS_MAX),
    };
    let scaled = request
        .limit
        .saturating_mul(to_i64(tuning::mirror_page_bytes()));
    (scaled / to_i64(page.encoded_len().max(1))).clamp(1, keys_max)
}

fn to_i64(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
