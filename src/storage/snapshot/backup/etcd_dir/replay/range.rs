//! Intervals of keys, as etcd reads them from a key and a range end.

use crate::pb::etcdserverpb as pb;
use bytes::Bytes;
use pb::request_op::Request as TxnOp;
use std::ops::Bound;

/// A range of keys from `start` (inclusive) to `end` (exclusive).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyInterval {
    pub(super) start: Bytes,
    /// The exclusive end of the key range, or `None` if the range has no upper limit. It is never below `start`.
    pub(super) end: Option<Bytes>,
}

impl KeyInterval {
    /// Creates the interval that etcd's `key` and `range_end` fields describe. An empty `range_end` means only `key`
    /// itself. A `range_end` of one zero byte means all keys from `key` on.
    pub(super) fn new(key: &Bytes, range_end: &[u8]) -> KeyInterval {
        let end = match range_end {
            [] => Some([key, &b"\0"[..]].concat().into()),
            [0] => None,
            end => Some(Bytes::copy_from_slice(end.max(&key[..]))),
        };
        KeyInterval {
            start: key.clone(),
            end,
        }
    }

    pub(super) fn contains(&self, key: &Bytes) -> bool {
        self.start <= *key && self.end.as_ref().is_none_or(|end| key < end)
    }

    /// Returns the interval in the form that `BTreeMap::range` takes.
    pub(super) fn bounds(&self) -> (Bound<&Bytes>, Bound<&Bytes>) {
        let end = self.end.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        (Bound::Included(&self.start), end)
    }

    /// Returns whether every key of this interval lies in at least one of `parts`. If this interval is empty, returns
    /// whether one of `parts` contains its `start`.
    pub(super) fn is_covered_by(&self, parts: impl Iterator<Item = KeyInterval>) -> bool {
        let mut parts: Vec<_> = parts
            .filter(|part| part.contains(&self.start) || self.contains(&part.start))
            .collect();
        parts.sort_unstable();
        let mut reached = &self.start;
        for part in &parts {
            if part.contains(reached) {
                match &part.end {
                    Some(end) if self.contains(end) => reached = end,
                    Some(_) | None => return true,
                }
            }
        }
        false
    }
}

/// Returns whether `txn` has a key range that ends before it begins.
pub(super) fn has_reversed_range(txn: &pb::TxnRequest) -> bool {
    let is_reversed = |key: &[u8], end: &[u8]| !matches!(end, [] | [0]) && end < key;
    let mut compares = txn.compare.iter();
    compares.any(|compare| is_reversed(&compare.key, &compare.range_end))
        || both_branches(txn).any(|op| match op {
            TxnOp::RequestRange(range) => is_reversed(&range.key, &range.range_end),
            TxnOp::RequestDeleteRange(delete) => is_reversed(&delete.key, &delete.range_end),
            TxnOp::RequestTxn(nested) => has_reversed_range(nested),
            TxnOp::RequestPut(_) => false,
        })
}

/// Returns the operations in both branches of `txn`.
pub(super) fn both_branches(txn: &pb::TxnRequest) -> impl Iterator<Item = &TxnOp> {
    txn.success
        .iter()
        .chain(&txn.failure)
        .filter_map(|op| op.request.as_ref())
}
