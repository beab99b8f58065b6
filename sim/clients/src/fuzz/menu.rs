//! Weighted random choice.

use crate::chance::Rng;

/// Probability that a seed keeps each choice.
const KEPT: f64 = 0.6;

/// A non-empty list of choices with weights.
#[derive(Clone, Debug)]
pub(super) struct Menu<T>(Vec<(u64, T)>);

impl<T: Copy> Menu<T> {
    /// Selects a random subset of `all`. Each choice is kept independently with the same probability, and at least one
    /// is kept.
    pub(super) fn some_of(all: &[(u64, T)], rng: &mut Rng) -> Menu<T> {
        let mut kept = all.to_vec();
        kept.retain(|_| rng.chance(KEPT));
        if kept.is_empty() {
            kept.extend(rng.pick(all));
        }
        assert!(!kept.is_empty(), "a menu has a choice");
        Menu(kept)
    }

    /// Selects every choice in `all`, which must not be empty.
    pub(super) fn all_of(all: &[(u64, T)]) -> Menu<T> {
        assert!(!all.is_empty(), "a menu has a choice");
        Menu(all.to_vec())
    }

    /// Returns a random choice, with a probability proportional to its weight.
    pub(super) fn draw(&self, rng: &mut Rng) -> T {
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
