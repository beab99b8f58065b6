//! Test keys and ranges over a small alphabet. It includes the lowest and the highest byte, so that the ranges exercise
//! every boundary case.

use crate::state::KeyAndRangeEnd;
use bytes::Bytes;

/// Returns the test keys. These are all keys of one or two bytes that can be formed from the bytes `\x00`, `a`, `b` and
/// `\xff`. Every test range starts and ends at one of these keys.
fn keys() -> Vec<Bytes> {
    let letters = [0u8, b'a', b'b', 0xff];
    let mut keys: Vec<Vec<u8>> = letters.iter().map(|letter| vec![*letter]).collect();
    for first in letters {
        keys.extend(letters.iter().map(|second| vec![first, *second]));
    }
    keys.sort();
    keys.into_iter().map(Bytes::from).collect()
}

/// Returns all key ranges that the tests use. Every test key is combined with every possible range end. A range end is
/// empty (a single key), unbounded, or a test key. Ranges whose end sorts before their start are included.
pub(in crate::state) fn raw_ranges() -> Vec<KeyAndRangeEnd> {
    let mut ends = keys();
    ends.push(Bytes::new());
    let range = |key: &Bytes, end: &Bytes| KeyAndRangeEnd {
        key: key.clone(),
        range_end: end.clone(),
    };
    keys()
        .iter()
        .flat_map(|key| ends.iter().map(move |end| range(key, end)))
        .collect()
}

/// Returns the sample keys with which the tests probe key ranges. Every range boundary is a sample key, so any two
/// different test ranges disagree about at least one sample. For each boundary, there is also a longer sample key that
/// sorts just after it.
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
pub(in crate::state) fn range_contains(range: &KeyAndRangeEnd, key: &Bytes) -> bool {
    match &range.range_end[..] {
        [] => *key == range.key,
        [0] => *key >= range.key,
        end => *key >= range.key && key[..] < *end,
    }
}
