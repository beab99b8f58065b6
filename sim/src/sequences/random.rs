//! Random values for the steps of several sequences.

use bytes::Bytes;
use gatehouse_plans::rng::Rng;

pub(super) const KEYS: [&str; 8] = ["a", "a\0", "b", "c", "d", "e", "f", "g"];

/// Returns a random number from `low` to `high` inclusive.
pub(super) fn between(rng: &mut Rng, low: i64, high: i64) -> i64 {
    low.saturating_add_unsigned(rng.between(0, high.abs_diff(low)))
}

/// Returns a random text of 1 to `max` letters.
pub(super) fn random_text(rng: &mut Rng, max: u64) -> String {
    let letter = rng.one_of(&['u', 'v', 'w', 'x', 'y', 'z']);
    (0..rng.between(1, max)).map(|_| letter).collect()
}

/// Returns a single key or a range, which may be empty.
pub(super) fn random_range(rng: &mut Rng) -> (Bytes, Bytes) {
    let (key, end) = (rng.one_of(&KEYS), rng.one_of(&KEYS));
    let range = rng.one_of(&[
        (key, ""),
        (key, end),
        (key.min(end), key.max(end)),
        ("a", "h"),
    ]);
    (range.0.into(), range.1.into())
}
