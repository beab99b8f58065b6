//! Paginated reads of a key range.

use super::position::is_position;
use super::remote::Remote;
use super::trouble::Trouble;
use gatehouse::pb::{etcdserverpb as pb, mvccpb};
use std::collections::VecDeque;

/// Number of keys in the first page.
const FIRST: i64 = 256;

/// Maximum number of keys in a page.
const KEYS_MAX: i64 = 8192;

/// Target size of a page, in bytes.
const PAGE_BYTES: i64 = 2 << 20;

/// Reads the keys of a range in order, one page at a time.
pub(super) struct Pages<'a> {
    remote: &'a Remote,
    /// Request for the next page, or `None` after the last page.
    next: Option<pb::RangeRequest>,
    page: VecDeque<mvccpb::KeyValue>,
    /// This mirror's position key. It is skipped, like the position keys of other mirrors.
    except: &'a str,
}

impl<'a> Pages<'a> {
    /// Creates a pager for the range of the request `first`.
    pub(super) fn new(remote: &'a Remote, first: pb::RangeRequest, except: &'a str) -> Pages<'a> {
        let limit = FIRST;
        Pages {
            remote,
            next: Some(pb::RangeRequest { limit, ..first }),
            page: VecDeque::new(),
            except,
        }
    }

    /// Returns the next key without consuming it, fetching a page if necessary. [`Pages::pass`] consumes it.
    pub(super) async fn look(&mut self) -> Result<Option<&mvccpb::KeyValue>, Trouble> {
        while self.page.is_empty() {
            let Some(request) = self.next.take() else {
                return Ok(None);
            };
            let answer = self.remote.range(request.clone()).await?;
            if answer.more
                && let Some(last) = answer.kvs.last()
            {
                let mut key = last.key.to_vec();
                key.push(0);
                self.next = Some(pb::RangeRequest {
                    key: key.into(),
                    limit: next_limit(request.limit, &answer.kvs),
                    ..request
                });
            }
            self.page = answer.kvs.into();
            self.page.retain(|kv| !is_position(&kv.key, self.except));
        }
        Ok(self.page.front())
    }

    /// Consumes and returns the key that was last peeked.
    pub(super) fn pass(&mut self) -> Option<mvccpb::KeyValue> {
        self.page.pop_front()
    }
}

/// Returns the key limit for the next page, scaled from the size of `page` to reach the target page size.
fn next_limit(limit: i64, page: &[mvccpb::KeyValue]) -> i64 {
    let bytes: usize = page.iter().map(|kv| kv.key.len() + kv.value.len()).sum();
    let bytes = i64::try_from(bytes).unwrap_or(i64::MAX).max(1);
    (limit.saturating_mul(PAGE_BYTES) / bytes).clamp(1, KEYS_MAX)
}
