//! Weighted random choice.

use crate::rng::Rng;

/// Probability that `random_subset` keeps a choice. The decision is made separately for each choice.
const KEEP_PROBABILITY: f64 = 0.6;

/// A non-empty list of choices with weights.
#[derive(Clone, Debug)]
pub(super) struct WeightedChoices<T>(Vec<(u64, T)>);

impl<T: Copy> WeightedChoices<T> {
    /// Selects a random subset of `all`. Each choice is kept independently with the same probability, and at least one
    /// is kept.
    pub(super) fn random_subset(all: &[(u64, T)], rng: &mut Rng) -> WeightedChoices<T> {
        let mut kept = all.to_vec();
        kept.retain(|_| rng.chance(KEEP_PROBABILITY));
        if kept.is_empty() {
            kept.extend(rng.pick(all));
        }
        assert!(!kept.is_empty(), "there must be at least one choice");
        WeightedChoices(kept)
    }

    /// Creates a list that contains every choice in `all`. `all` must not be empty.
    pub(super) fn all_of(all: &[(u64, T)]) -> WeightedChoices<T> {
        assert!(!all.is_empty(), "there must be at least one choice");
        WeightedChoices(all.to_vec())
    }

    /// Returns a random choice, with a probability proportional to its weight.
    pub(super) fn choose(&self, rng: &mut Rng) -> T {
        let total: u64 = self.0.iter().map(|(weight, _)| weight).sum();
        let mut at = rng.between(1, total.max(1));
        for (weight, choice) in &self.0 {
            if at <= *weight {
                return *choice;
            }
            at -= weight;
        }
        self.0[0].1
    }
}
