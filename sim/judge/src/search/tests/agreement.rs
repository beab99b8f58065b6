//! Tests that the search agrees with brute force.

use super::super::problem::Ground;
use super::super::solve::{Proof, Solved, solve, solve_by_parts};
use super::super::{Budget, calls};
use super::{brute, small};
use crate::random::{Random, thorough};
use crate::record::History;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use std::cell::Cell;

/// A budget that is more than enough for a dozen calls.
pub(super) const AMPLE: Budget = Budget {
    steps: 1_000_000,
    states: 100_000,
};

/// Returns the small history for a seed, with one random mutation if `mutated` is set.
fn history(seed: u64, mutated: bool) -> History {
    let right = small::make(seed);
    if !mutated {
        return right;
    }
    let copy = right.clone();
    small::mutate(right, &mut Random(!seed)).unwrap_or(copy)
}

/// Returns whether the history has a valid order, or an error if the search and brute force disagree.
fn agreed(history: &History, by_parts: bool) -> Result<bool, String> {
    let calls = calls::read(history).expect("the generator knows its refusals");
    let solved = if by_parts {
        match Ground::new(&calls, |_| true) {
            Ok(ground) => solve_by_parts(&calls, ground, AMPLE),
            Err(contradiction) => Solved::Nothing(Proof::Contradiction(contradiction)),
        }
    } else {
        solve(&calls, |_| true, AMPLE)
    };
    let expected = brute::has_order(history);
    match solved {
        Solved::Order(_) if expected => Ok(true),
        Solved::Nothing(_) if !expected => Ok(false),
        other => Err(format!("an order exists: {expected}, but {other:?}")),
    }
}

#[test]
fn random_small_histories_are_settled_as_by_trying_every_order() {
    let cases: u32 = thorough(30_000, 100_000);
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
    let drawn = (any::<u64>(), 0..4_u8);
    let outcome = runner.run(&drawn, |(seed, kind)| {
        let mutated = kind > 0;
        // Slices are expensive and small histories rarely reach them, so force their use for some seeds.
        let settled = agreed(&history(seed, mutated), seed % 4 == 0);
        let has_order = settled.map_err(TestCaseError::fail)?;
        prop_assert!(has_order || mutated, "a right history has an order");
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
