//! Test keys and ranges over a small alphabet. It includes the lowest and the highest byte, so that the ranges exercise
//! every boundary case.

use crate::state::RawRange;
use bytes::Bytes;

/// Returns every key of one or two bytes over the alphabet `\x00 a b \xff`. The test ranges start and end at these same
/// keys, so every range boundary is among them.
fn keys() -> Vec<Bytes> {
    let letters = [0u8, b'a', b'b', 0xff];
    let mut keys: Vec<Vec<u8>> = letters.iter().map(|letter| vec![*letter]).collect();
    for first in letters {
        keys.extend(letters.iter().map(|second| vec![first, *second]));
    }
    keys.sort();
    keys.into_iter().map(Bytes::from).collect()
}

/// Returns every combination of a test key and a range end: empty, unbounded, or another test key. Inverted ranges are
/// included.
pub(in crate::state) fn raw_ranges() -> Vec<RawRange> {
    let mut ends = keys();
    ends.push(Bytes::new());
    let range = |key: &Bytes, end: &Bytes| RawRange {
        key: key.clone(),
        range_end: end.clone(),
    };
    keys()
        .iter()
        .flat_map(|key| ends.iter().map(move |end| range(key, end)))
        .collect()
}

/// Returns sample keys that are enough to tell any two test ranges apart: no range boundary lies between two
/// neighbouring samples. They include keys of three bytes, which lie just above the range ends of two bytes.
pub(in crate::state) fn sample_keys() -> Vec<Bytes> {
    let mut probes = keys();
    for key in keys() {
        probes.push(Bytes::from([&key[..], &[0]].concat()));
        probes.push(Bytes::from([&key[..], &[0, 0]].concat()));
        probes.push(Bytes::from([&key[..], &[0xff]].concat()));
    }
    probes.sort();
    probes.dedup();
    probes
}

/// Whether `range` contains `key`. This is a reference implementation that does not use intervals.
pub(in crate::state) fn range_contains(range: &RawRange, key: &Bytes) -> bool {
    match &range.range_end[..] {
        [] => *key == range.key,
        [0] => *key >= range.key,
        end => *key >= range.key && key[..] < *end,
    }
}
