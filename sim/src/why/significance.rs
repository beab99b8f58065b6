//! A sequential significance test of whether one kind of branch fails more often than another.
//!
//! Branches are run in pairs, one of each kind. Only pairs in which exactly one branch fails are evidence, and if both
//! kinds fail equally often, such a pair is equally likely to favour either. The test multiplies the likelihood ratios of
//! these pairs (Wald's sequential test), so its error bound holds wherever it stops.

use serde::Serialize;
use std::ops::RangeInclusive;

/// Likelihood ratio at which a difference is accepted. The probability of accepting a difference that does not exist is
/// at most its inverse.
const ACCEPTED_RATIO: f64 = 500.0;

/// Likelihood ratio at which the test gives up.
const REJECTED_RATIO: f64 = 0.02;

/// Share of the informative pairs that a real difference is assumed to win.
const WINNING_SHARE: f64 = 0.9;

const PAIRS_PER_ROUND: u64 = 6;
const ROUNDS_MAX: u64 = 20;

/// Branch keys from this one upwards are reserved for tests, so that no branch that suggested a candidate confirms it.
const FIRST_KEY: u64 = 1_001;

/// Numbers of failures among equally many fresh branches without and with a suspected cause.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct BranchComparison {
    /// Number of branches of each kind.
    pub branches: usize,
    /// Number of failures without the cause. For an event, these branches begin just before it.
    pub failed_without: usize,
    /// Number of failures with the cause.
    pub failed_with: usize,
}

/// Returns the counts if branches with the cause fail significantly more often. `run` is told whether to include the
/// cause, and returns for each key whether that branch failed. Tests with different numbers share no key.
pub(super) fn confirm(
    test_number: usize,
    mut run: impl FnMut(bool, RangeInclusive<u64>) -> Vec<bool>,
) -> Option<BranchComparison> {
    let (mut counts, mut ratio) = (BranchComparison::default(), 1.0);
    for round in 0..ROUNDS_MAX {
        let first = FIRST_KEY + (test_number as u64 * ROUNDS_MAX + round) * PAIRS_PER_ROUND;
        let keys = first..=first + PAIRS_PER_ROUND - 1;
        for (without, with) in run(false, keys.clone()).into_iter().zip(run(true, keys)) {
            counts.branches += 1;
            counts.failed_without += usize::from(without);
            counts.failed_with += usize::from(with);
            if without != with {
                ratio *= 2.0
                    * if with {
                        WINNING_SHARE
                    } else {
                        1.0 - WINNING_SHARE
                    };
            }
        }
        if ratio >= ACCEPTED_RATIO {
            return Some(counts);
        }
        if ratio <= REJECTED_RATIO {
            break;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse_plans::rng::{Rng, RngPurpose};

    /// Returns how many of 1,000 tests confirm a difference between these probabilities of failure.
    fn confirmations(without: f64, with: f64) -> usize {
        let mut rng = Rng::new(1, RngPurpose::Windows);
        let mut test = || {
            confirm(0, |has_cause, keys| {
                keys.map(|_| rng.chance(if has_cause { with } else { without }))
                    .collect()
            })
        };
        (0..1_000).filter_map(|_| test()).count()
    }

    #[test]
    fn equal_failure_rates_are_almost_never_confirmed() {
        for rate in [0.1, 0.5, 0.8, 0.9] {
            assert!(confirmations(rate, rate) <= 5, "{rate}");
        }
    }

    #[test]
    fn large_differences_are_almost_always_confirmed() {
        for (without, with) in [(0.0, 1.0), (0.65, 1.0), (0.3, 0.9)] {
            assert!(confirmations(without, with) >= 950, "{without} {with}");
        }
    }
}
