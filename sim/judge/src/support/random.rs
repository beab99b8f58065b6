//! A small random number generator (SplitMix64). The crate has its own so that generated data is the same on every
//! platform.

/// Seeded SplitMix64 random number generator.
#[derive(Clone, Debug)]
pub(crate) struct Rng(pub u64);

impl Rng {
    /// Returns the next 64 random bits.
    pub(crate) fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut word = self.0;
        word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        word ^ (word >> 31)
    }

    /// Returns a random number below `bound`, which must be at least 1.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.next_u64() % bound
    }

    /// Returns a random number in `low..=high`.
    #[cfg(any(test, feature = "synthetic"))]
    pub(crate) fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high - low + 1)
    }

    /// Returns true with a probability of `percent` in 100.
    pub(crate) fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// Returns true with a probability of `of_thousand` in 1000.
    #[cfg(any(test, feature = "synthetic"))]
    pub(crate) fn chance_per_mille(&mut self, of_thousand: u64) -> bool {
        self.below(1000) < of_thousand
    }

    /// Returns a random element of `choices`, which must not be empty.
    #[cfg(any(test, feature = "synthetic"))]
    pub(crate) fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        let index = self.below(choices.len() as u64);
        choices[usize::try_from(index).unwrap_or(0)]
    }
}

/// Selects the size of a slow test. Returns `many` if the environment variable `GATEHOUSE_THOROUGH` is set, as in the
/// nightly run, and `few` otherwise.
#[cfg(test)]
pub(crate) fn thorough<T>(few: T, many: T) -> T {
    if std::env::var_os("GATEHOUSE_THOROUGH").is_some() {
        many
    } else {
        few
    }
}
