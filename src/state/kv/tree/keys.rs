//! The sorted keys of a tree node, packed into one buffer. A million keys need only tens of thousands of allocations,
//! and a copy of a node shares its keys with the original.

use std::ops::Range;
use std::sync::Arc;

/// Sorted, distinct keys packed into one buffer. Clones share the buffer.
#[derive(Clone, Debug, Default)]
pub(super) struct ConcatenatedKeys {
    /// The concatenated keys.
    bytes: Arc<[u8]>,
    /// End offset of each key in `bytes`.
    ends: Arc<[u32]>,
}

impl ConcatenatedKeys {
    /// Packs a copy of `keys`, which must be sorted.
    pub(super) fn new(keys: &[&[u8]]) -> ConcatenatedKeys {
        let mut end = 0;
        let ends = keys.iter().map(|key| {
            end += key.len();
            offset(end)
        });
        ConcatenatedKeys {
            bytes: keys.concat().into(),
            ends: ends.collect(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    /// Returns the total size of the keys in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn get(&self, index: usize) -> &[u8] {
        &self.bytes[self.start(index)..self.start(index + 1)]
    }

    /// Binary search: returns `Ok` with the index of `key`, or `Err` with the index at which to insert it.
    pub(super) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = usize::midpoint(low, high);
            match self.get(middle).cmp(key) {
                std::cmp::Ordering::Less => low = middle + 1,
                std::cmp::Ordering::Equal => return Ok(middle),
                std::cmp::Ordering::Greater => high = middle,
            }
        }
        Err(low)
    }

    /// Returns a copy of these keys in which the keys at `indices` are replaced by the single `key`. If `key` is
    /// `None`, the keys at `indices` are only removed.
    pub(super) fn replaced(&self, indices: Range<usize>, key: Option<&[u8]>) -> ConcatenatedKeys {
        let (start, end) = (self.start(indices.start), self.start(indices.end));
        let new = key.unwrap_or_default();
        let bytes = [&self.bytes[..start], new, &self.bytes[end..]].concat();
        let after = self.ends[indices.end..].iter();
        let after = after.map(|old| offset(*old as usize - end + start + new.len()));
        let before = self.ends[..indices.start].iter().copied();
        let ends = before.chain(key.map(|key| offset(start + key.len())));
        ConcatenatedKeys {
            bytes: bytes.into(),
            ends: ends.chain(after).collect(),
        }
    }

    /// Returns a new list that holds the keys of `self` followed by the keys of `others`. Every key of `others` must
    /// sort after every key of `self`.
    pub(super) fn joined(&self, others: &ConcatenatedKeys) -> ConcatenatedKeys {
        let after = others.ends.iter();
        let after = after.map(|end| offset(*end as usize + self.bytes()));
        ConcatenatedKeys {
            bytes: [&self.bytes[..], &others.bytes].concat().into(),
            ends: self.ends.iter().copied().chain(after).collect(),
        }
    }

    fn start(&self, index: usize) -> usize {
        index
            .checked_sub(1)
            .map_or(0, |last| self.ends[last] as usize)
    }
}

fn offset(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("the keys of one node total less than 4 GiB")
}
