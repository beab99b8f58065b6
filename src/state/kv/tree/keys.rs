//! Some keys in order, in one piece of memory: a million keys are a few ten thousand allocations, and a node that is copied
//! shares the keys of the one that it came from.

use std::ops::Range;
use std::sync::Arc;

/// Keys in order, none twice. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Keys {
    /// One behind the other.
    bytes: Arc<[u8]>,
    /// Where each one ends.
    ends: Arc<[u32]>,
}

impl Keys {
    /// Copies keys that are in order.
    pub(super) fn new(keys: &[&[u8]]) -> Keys {
        let mut end = 0;
        let ends = keys.iter().map(|key| {
            end += key.len();
            offset(end)
        });
        Keys {
            bytes: keys.concat().into(),
            ends: ends.collect(),
        }
    }

    /// How many there are.
    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    /// How long all of them are together.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The key at this place.
    pub(super) fn get(&self, place: usize) -> &[u8] {
        &self.bytes[self.start(place)..self.start(place + 1)]
    }

    /// The place of `key`, or the one that it would get.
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

    /// These keys with those of `places` replaced by `key`, or by none.
    pub(super) fn replaced(&self, places: Range<usize>, key: Option<&[u8]>) -> Keys {
        let (start, end) = (self.start(places.start), self.start(places.end));
        let new = key.unwrap_or_default();
        let bytes = [&self.bytes[..start], new, &self.bytes[end..]].concat();
        let behind = self.ends[places.end..].iter();
        let behind = behind.map(|old| offset(*old as usize - end + start + new.len()));
        let before = self.ends[..places.start].iter().copied();
        let ends = before.chain(key.map(|key| offset(start + key.len())));
        Keys {
            bytes: bytes.into(),
            ends: ends.chain(behind).collect(),
        }
    }

    /// These keys and the `others`, which all lie behind them.
    pub(super) fn joined(&self, others: &Keys) -> Keys {
        let behind = others.ends.iter();
        let behind = behind.map(|end| offset(*end as usize + self.bytes()));
        Keys {
            bytes: [&self.bytes[..], &others.bytes].concat().into(),
            ends: self.ends.iter().copied().chain(behind).collect(),
        }
    }

    fn start(&self, place: usize) -> usize {
        place
            .checked_sub(1)
            .map_or(0, |last| self.ends[last] as usize)
    }
}

fn offset(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("few keys, each shorter than a request")
}
