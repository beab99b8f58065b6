//! Key changes to replicate, and their batching into transactions.

use crate::pb::{etcdserverpb as pb, mvccpb};
use bytes::Bytes;
use pb::request_op::Request;
use std::collections::BTreeMap;

/// Maximum total size of the keys and values in one transaction that the mirror writes, in bytes. It is well below 1.5
/// MiB, the default limit on the size of a request.
const BYTES_MAX: usize = 1 << 20;

/// Number of keys in a transaction with the default of `--max-txn-ops`.
const DEFAULT_KEYS_PER_TXN: usize = 127;

/// Number of keys that a batch collects once changes have replaced each other. The mirror cannot catch up with many more
/// keys that change all the time.
const REPLACING_KEYS_MAX: usize = 1_000;

/// The mirror holds the destination's values of a batch's keys, whatever their size.
const DIVISIBLE_KEYS_MAX: usize = 2 * DEFAULT_KEYS_PER_TXN;

/// The later transactions of a batch rest on older reads, and are more likely to be repeated.
const TXNS_PER_BATCH_MAX: usize = 4;

/// A put or delete of one key, to be applied to the destination.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum KeyChange {
    Put(mvccpb::KeyValue),
    Delete(Bytes),
}

impl KeyChange {
    pub(super) fn key(&self) -> &Bytes {
        match self {
            KeyChange::Put(kv) => &kv.key,
            KeyChange::Delete(key) => key,
        }
    }

    /// Returns the new key-value pair of a put, or `None` for a delete.
    pub(super) fn written(&self) -> Option<&mvccpb::KeyValue> {
        match self {
            KeyChange::Put(kv) => Some(kv),
            KeyChange::Delete(_) => None,
        }
    }

    fn bytes(&self) -> usize {
        let value = match self {
            KeyChange::Put(kv) => kv.value.len(),
            KeyChange::Delete(_) => 0,
        };
        // The key is sent twice, because the transaction also compares it.
        2 * self.key().len() + value
    }

    pub(super) fn into_request_op(self) -> pb::RequestOp {
        let request = match self {
            KeyChange::Put(kv) => Request::RequestPut(pb::PutRequest {
                key: kv.key,
                value: kv.value,
                lease: kv.lease,
                ..Default::default()
            }),
            KeyChange::Delete(key) => Request::RequestDeleteRange(pb::DeleteRangeRequest {
                key,
                ..Default::default()
            }),
        };
        pb::RequestOp {
            request: Some(request),
        }
    }
}

/// The key changes that the mirror collects for its next write to the destination cluster. A batch holds at most
/// one change per key, because a transaction may change each key only once.
pub(super) struct KeyChangeBatch {
    changes: Vec<KeyChange>,
    /// Position of each key in `changes`, and the value of `saved_batches` at its last change.
    keys: BTreeMap<Bytes, (usize, u32)>,
    bytes: usize,
    changes_max: usize,
    /// Number of further batches that the changes would need if none replaced another.
    pub(super) saved_batches: u32,
}

impl KeyChangeBatch {
    /// Creates an empty batch for one transaction.
    pub(super) fn new(keys_per_txn: usize) -> KeyChangeBatch {
        KeyChangeBatch {
            changes: Vec::new(),
            keys: BTreeMap::new(),
            bytes: 0,
            changes_max: keys_per_txn,
            saved_batches: 0,
        }
    }

    /// Creates an empty batch whose changes need not arrive together. Its transactions then share their preparation,
    /// which takes several round trips.
    pub(super) fn divisible(keys_per_txn: usize) -> KeyChangeBatch {
        let txns = (DIVISIBLE_KEYS_MAX / keys_per_txn).clamp(1, TXNS_PER_BATCH_MAX);
        KeyChangeBatch::new(txns * keys_per_txn)
    }

    /// Whether all of `changes` can be added to the batch. They must stay within the batch's limits on count and size,
    /// and must not change a key that the batch already changes.
    ///
    /// An empty batch accepts a single change of any size. The source cluster has accepted that change, so the
    /// destination cluster may well accept it too.
    pub(super) fn has_room(&self, changes: &[KeyChange]) -> bool {
        let bytes: usize = changes.iter().map(KeyChange::bytes).sum();
        let count = self.changes.len() + changes.len();
        let fit = count <= self.changes_max && self.bytes + bytes <= BYTES_MAX;
        let new = changes
            .iter()
            .all(|change| !self.keys.contains_key(change.key()));
        count == 1 || (fit && new)
    }

    /// Like [`Self::has_room`], if `changes` may replace earlier changes of their keys.
    pub(super) fn has_room_to_replace(&self, changes: &[KeyChange]) -> bool {
        let (mut count, mut bytes) = (self.changes.len(), self.bytes);
        for change in changes {
            bytes += change.bytes();
            match self.keys.get(change.key()) {
                Some((at, _)) => bytes = bytes.saturating_sub(self.changes[*at].bytes()),
                None => count += 1,
            }
        }
        // In a small batch, few changes would meet.
        let keys_max = match self.saved_batches > 0 {
            true => REPLACING_KEYS_MAX,
            false => DEFAULT_KEYS_PER_TXN,
        };
        count == 1 || (count <= self.changes_max.max(keys_max) && bytes <= BYTES_MAX)
    }

    pub(super) fn add(&mut self, changes: Vec<KeyChange>) {
        let earlier = self.changes.len();
        let mut known = changes.iter().filter_map(|it| self.keys.get(it.key()));
        if known.any(|(_, batch)| *batch == self.saved_batches) {
            self.saved_batches = self.saved_batches.saturating_add(1);
        }
        for change in changes {
            self.bytes += change.bytes();
            let entry = self.keys.entry(change.key().clone());
            let (at, batch) = entry.or_insert((self.changes.len(), 0));
            let at = *at;
            *batch = self.saved_batches;
            if at < earlier {
                self.bytes -= std::mem::replace(&mut self.changes[at], change).bytes();
            } else {
                self.changes.push(change);
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Removes and returns all changes of the batch.
    pub(super) fn take(&mut self) -> Vec<KeyChange> {
        self.keys.clear();
        (self.bytes, self.saved_batches) = (0, 0);
        std::mem::take(&mut self.changes)
    }
}

/// Whether two key-value pairs have the same value and lease. Revisions and versions differ between clusters.
pub(super) fn has_same_contents(one: &mvccpb::KeyValue, other: &mvccpb::KeyValue) -> bool {
    (&one.value, one.lease) == (&other.value, other.lease)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delete(key: &'static str) -> KeyChange {
        KeyChange::Delete(key.into())
    }

    fn put(value: usize) -> KeyChange {
        KeyChange::Put(mvccpb::KeyValue {
            key: "large".into(),
            value: vec![0; value].into(),
            ..Default::default()
        })
    }

    #[test]
    fn mirror_batch_counts_the_batches_that_replaced_changes_would_need() {
        let mut batch = KeyChangeBatch::new(9);
        let saved = ["a", "b", "a", "b", "c", "b"].map(|key| {
            batch.add(vec![delete(key)]);
            batch.saved_batches
        });
        assert_eq!(saved, [0, 0, 1, 1, 1, 2]);
    }

    #[test]
    fn mirror_batch_accepts_only_changes_that_fit_in_one_txn() {
        let mut batch = KeyChangeBatch::new(2);
        assert!(
            batch.has_room(&[put(2 * BYTES_MAX)]),
            "an oversized change fits into an empty batch"
        );
        batch.add(vec![delete("a")]);
        assert!(batch.has_room(&[delete("b")]));
        assert!(!batch.has_room(&[delete("a")]));
        assert!(!batch.has_room(&[delete("b"), delete("c")]));
        assert!(!batch.has_room(&[put(BYTES_MAX)]));
        assert_eq!(batch.take(), [delete("a")]);
        assert!(batch.has_room(&[delete("a")]) && batch.is_empty());
    }
}
