//! [`KeyRange`], the half-open interval of keys that etcd's `key` and `range_end` fields describe. Grants, permission
//! checks and reads all use it, so a request is never authorised for one range and executed on another. This module
//! does not depend on users or stored data.

use super::command::KeyAndRangeEnd;
use bytes::Bytes;

/// Exclusive upper bound of a key interval. [`KeyUpperBound::Open`] sorts after every key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum KeyUpperBound {
    /// The interval ends just before this key.
    Before(Bytes),
    /// The interval is unbounded: it contains every key from its start on.
    Open,
}

impl KeyUpperBound {
    /// Whether this upper bound lies above `key`, that is, whether `key` sorts before the bound.
    pub(crate) fn is_above(&self, key: &Bytes) -> bool {
        match self {
            KeyUpperBound::Before(end) => key < end,
            KeyUpperBound::Open => true,
        }
    }
}

/// The keys from `start` (inclusive) to `end` (exclusive). The range is empty if the end is not above the start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyRange {
    /// Inclusive lower bound.
    pub(crate) start: Bytes,
    /// Exclusive upper bound.
    pub(crate) end: KeyUpperBound,
}

impl KeyRange {
    /// Returns the interval that contains only `key`. The interval starts at `key` and ends just before `key` followed
    /// by a zero byte. No other key sorts between those two, so other code can treat a single key like any other
    /// interval.
    pub(super) fn single(key: &Bytes) -> KeyRange {
        let mut successor = Vec::with_capacity(key.len() + 1);
        successor.extend_from_slice(key);
        successor.push(0);
        KeyRange {
            start: key.clone(),
            end: KeyUpperBound::Before(Bytes::from(successor)),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.end.is_above(&self.start)
    }
}

impl KeyAndRangeEnd {
    /// Converts etcd's `key` and `range_end` to a half-open interval. An empty `range_end` selects the single key, and
    /// a `range_end` of one zero byte selects all keys from `key` on (etcd's `server/auth/range_perm_cache.go`).
    pub(crate) fn interval(&self) -> KeyRange {
        match &self.range_end[..] {
            [] => KeyRange::single(&self.key),
            [0] => KeyRange {
                start: self.key.clone(),
                end: KeyUpperBound::Open,
            },
            _ => KeyRange {
                start: self.key.clone(),
                end: KeyUpperBound::Before(self.range_end.clone()),
            },
        }
    }

    /// Whether the range selects a single key, which allows a point lookup instead of a scan.
    pub fn is_single(&self) -> bool {
        self.range_end.is_empty()
    }

    /// Whether the range contains `key`.
    pub fn contains(&self, key: &[u8]) -> bool {
        match &self.range_end[..] {
            [] => key == &self.key[..],
            [0] => key >= &self.key[..],
            end => key >= &self.key[..] && key < end,
        }
    }

    /// Whether the range contains no key.
    pub fn is_empty(&self) -> bool {
        self.interval().is_empty()
    }

    /// Returns the interval of keys to which a permission on this range gives access. Returns `None` if the range's key
    /// is empty or if the range contains no keys. etcd rejects such permissions since version 3.5.8.
    pub(super) fn granted_interval(&self) -> Option<KeyRange> {
        let interval = self.interval();
        (!self.key.is_empty() && !interval.is_empty()).then_some(interval)
    }
}
