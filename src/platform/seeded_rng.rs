//! A small RNG for the simulated hardware. It has its own seed, so using it does not affect any other random sequence.

use std::cell::Cell;
use std::ops::Range;
use std::time::Duration;

thread_local! {
    static BRANCH_KEY: Cell<u64> = const { Cell::new(0) };
}

/// Mixes `key` into all further random numbers that the simulated hardware on the current thread generates. The simulator
/// calls this in the middle of a run, to make the rest of the run differ from other runs with the same seed.
pub fn rekey_generators(key: u64) {
    BRANCH_KEY.set(key);
}

/// SplitMix64 generator (Steele, Lea, Flood 2014). Each number costs one addition and three mixing steps.
#[derive(Clone, Debug)]
pub(super) struct SeededRng(u64);

impl SeededRng {
    pub(super) fn new(seed: u64) -> SeededRng {
        SeededRng(seed)
    }

    pub(super) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0 ^ BRANCH_KEY.get();
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Returns a random number below `limit`, which must not be 0. The modulo bias is far too small to affect a
    /// simulation.
    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.next() % limit
    }

    /// Returns a duration in `range`, or its start if it is empty.
    pub(super) fn duration(&mut self, range: &Range<Duration>) -> Duration {
        match u64::try_from(range.end.saturating_sub(range.start).as_nanos()) {
            Ok(0) | Err(_) => range.start,
            Ok(width) => range.start + Duration::from_nanos(self.below(width)),
        }
    }

    pub(super) fn chance(&mut self, probability: f64) -> bool {
        (self.next() as f64) < probability * u64::MAX as f64
    }

    pub(super) fn coin_flip(&mut self) -> bool {
        self.below(2) == 0
    }
}
