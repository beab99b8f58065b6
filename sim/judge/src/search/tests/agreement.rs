//! Tests that the search agrees with brute force.

use super::super::problem::CallOrderConstraints;
use super::super::solve::{LinearizationResult, NonLinearizabilityProof, solve, solve_with_slices};
use super::super::{Budget, calls};
use super::{brute_force, small_histories};
use crate::record::History;
use crate::support::random::{Rng, thorough};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use std::cell::Cell;

/// Limits on the steps and the stored states of a linearization search. They are more than enough for a history of a
/// dozen calls.
pub(super) const AMPLE_BUDGET: Budget = Budget {
    steps: 1_000_000,
    states: 100_000,
};

/// Generates the small history for `seed`. If `mutated` is true, one random change is then made to the history, such as
/// altering a response.
fn history(seed: u64, mutated: bool) -> History {
    let original = small_histories::generate(seed);
    if !mutated {
        return original;
    }
    let copy = original.clone();
    small_histories::mutate(original, &mut Rng(!seed)).unwrap_or(copy)
}

/// Checks the history with both the linearization search and the brute-force checker. If they agree, returns whether
/// the history is linearizable. If they disagree, returns an error.
fn compare_with_brute_force(history: &History, use_slices: bool) -> Result<bool, String> {
    let calls = calls::read(history).expect("the generator produces only known errors");
    let solved = if use_slices {
        match CallOrderConstraints::new(&calls, |_| true) {
            Ok(constraints) => solve_with_slices(&calls, constraints, AMPLE_BUDGET),
            Err(contradiction) => {
                LinearizationResult::NoOrder(NonLinearizabilityProof::Contradiction(contradiction))
            }
        }
    } else {
        solve(&calls, |_| true, AMPLE_BUDGET)
    };
    let expected = brute_force::has_order(history);
    match solved {
        LinearizationResult::Order(_) if expected => Ok(true),
        LinearizationResult::NoOrder(_) if !expected => Ok(false),
        other => Err(format!(
            "brute force finds an order: {expected}; the search returned {other:?}"
        )),
    }
}

#[test]
fn search_agrees_with_brute_force_on_small_random_histories() {
    let cases: u32 = thorough(2_000, 100_000);
    let (possible, impossible) = (Cell::new(0), Cell::new(0));
    let mut runner = TestRunner::new_with_rng(
        Config {
            cases,
            failure_persistence: None,
            ..Config::default()
        },
        TestRng::deterministic_rng(RngAlgorithm::ChaCha),
    );
    // Mutate three in four histories, because many mutations leave a history valid.
    let strategy = (any::<u64>(), 0..4_u8);
    let outcome = runner.run(&strategy, |(seed, kind)| {
        let mutated = kind > 0;
        // Slices are expensive and small histories rarely reach them, so force their use for some seeds.
        let compared = compare_with_brute_force(&history(seed, mutated), seed % 4 == 0);
        let has_order = compared.map_err(TestCaseError::fail)?;
        prop_assert!(
            has_order || mutated,
            "an unmutated history must have an order"
        );
        let counter = if has_order { &possible } else { &impossible };
        counter.set(counter.get() + 1);
        Ok(())
    });
    outcome.unwrap();
    let (possible, impossible) = (possible.get(), impossible.get());
    assert!(
        possible > cases / 4 && impossible > cases / 4,
        "{possible} with an order, {impossible} without"
    );
}
