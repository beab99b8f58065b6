//! Intervals of keys, as etcd reads them from a key and a range end.

use crate::pb::etcdserverpb as pb;
use bytes::Bytes;
use pb::request_op::Request as TxnOp;
use std::ops::Bound;

/// The keys from `start` up to, but without, `end`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyInterval {
    pub(super) start: Bytes,
    /// The end, or `None` if the interval has no upper limit. It is never below `start`.
    pub(super) end: Option<Bytes>,
}

impl KeyInterval {
    /// Returns the interval for the fields of a request or a permission.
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

    /// Whether `parts` together contain all keys of this interval, and at least its start.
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

/// Returns the operations in both branches of `txn`.
pub(super) fn both_branches(txn: &pb::TxnRequest) -> impl Iterator<Item = &TxnOp> {
    txn.success
        .iter()
        .chain(&txn.failure)
        .filter_map(|op| op.request.as_ref())
}
