//! Tests that pruning and inference never discard a valid order. The search must be able to follow the order in which
//! the fake cluster really executed the calls.

use super::super::Budget;
use super::super::order::{DepthFirstSearchResult, LinearizationSearch};
use super::super::problem::{CallOrderConstraints, InferredCallOutcomes, LinearizationSearchInput};
use super::super::slice::CallsOnOneUserOrRole;
use super::super::state::CallsToLinearize;
use super::super::{SearchOutcome, calls, find_order};
use crate::support::random::thorough;
use crate::synthetic::workload::{WorkloadParams, generate, generate_with_order};

const BUDGET: Budget = Budget {
    steps: 2_000_000,
    states: 100_000,
};

/// Generates a history, and asserts that the search's pruning rules do not rule out the order in which the fake cluster
/// really executed the calls.
fn assert_actual_order_is_not_pruned(seed: u64, params: WorkloadParams) {
    let (history, order) = generate_with_order(seed, params);
    let calls = calls::read(&history).unwrap();
    let mut constraints = CallOrderConstraints::new(&calls, |_| true).unwrap();
    let slices = CallsOnOneUserOrRole::all(&calls);
    let forced = InferredCallOutcomes::find(&constraints, &slices);
    constraints.apply_forced(&forced);
    let parts: Vec<LinearizationSearchInput<'_, '_, '_>> = slices
        .iter()
        .map(|slice| LinearizationSearchInput::new(&constraints, CallsToLinearize::Slice(slice)))
        .collect();
    let whole = LinearizationSearchInput::new(&constraints, CallsToLinearize::Whole);
    let index_of = |number: &u64| calls.iter().position(|call| call.number == *number);
    let order: Vec<usize> = order.iter().filter_map(index_of).collect();
    let followed = LinearizationSearch::new(&whole, &parts, BUDGET).follow(&order);
    assert_eq!(followed, Ok(()), "seed {seed}");
}

#[test]
fn search_never_prunes_the_actual_execution_order() {
    for seed in 1..=thorough(4, 12) {
        for unknown_percent in [0, 20, 40] {
            let params = WorkloadParams {
                clients: 8,
                calls: 250,
                unknown_percent,
                wrong: false,
            };
            assert_actual_order_is_not_pruned(seed, params);
        }
    }
}

#[test]
fn search_never_prunes_the_actual_execution_order_despite_many_lost_responses() {
    for seed in 1..=thorough(2, 6) {
        let params = WorkloadParams {
            clients: 16,
            calls: 800,
            unknown_percent: 33,
            wrong: false,
        };
        assert_actual_order_is_not_pruned(seed, params);
    }
}

#[test]
fn randomising_the_search_order_does_not_change_the_verdict() {
    let (mut ordered, mut impossible) = (0, 0);
    for seed in 1..=60 {
        let params = WorkloadParams {
            clients: 4,
            calls: 40,
            unknown_percent: 25,
            wrong: seed % 2 == 0,
        };
        let history = generate(seed, params);
        let calls = calls::read(&history).unwrap();
        let Ok(constraints) = CallOrderConstraints::new(&calls, |_| true) else {
            continue;
        };
        let whole = LinearizationSearchInput::new(&constraints, CallsToLinearize::Whole);
        let plain = LinearizationSearch::new(&whole, &[], BUDGET).run();
        for attempt in 1..=5 {
            let varied = LinearizationSearch::new(&whole, &[], BUDGET)
                .randomised(attempt)
                .run();
            match (&plain, &varied) {
                (DepthFirstSearchResult::Order(_), DepthFirstSearchResult::Order(_)) => {
                    ordered += 1
                }
                (DepthFirstSearchResult::NoOrder(_), DepthFirstSearchResult::NoOrder(_)) => {
                    impossible += 1
                }
                other => panic!("seed {seed}, attempt {attempt}: {other:?}"),
            }
        }
    }
    assert!(ordered >= 100 && impossible >= 20, "{ordered} {impossible}");
}

/// The seeds are chosen so that the search runs out of steps unless its inference rules work. These rules draw
/// conclusions from:
/// - responses that list roles;
/// - deletions that must have happened;
/// - grants that increment the auth revision;
/// - the order of the revisions in the calls of one user.
#[test]
fn search_reaches_verdict_on_large_histories_with_many_lost_responses() {
    for seed in thorough(vec![3], vec![3, 10, 12]) {
        let mut params = WorkloadParams {
            clients: 16,
            calls: thorough(600, 2_000),
            unknown_percent: 33,
            wrong: false,
        };
        let outcome = find_order(&generate(seed, params), BUDGET);
        assert_eq!(outcome, SearchOutcome::Ordered, "seed {seed}");
        params.wrong = true;
        let outcome = find_order(&generate(seed, params), BUDGET);
        assert!(
            matches!(outcome, SearchOutcome::Impossible(_)),
            "seed {seed}: {outcome:?}"
        );
    }
}

#[test]
fn correct_histories_are_never_reported_as_violations() {
    let mut ordered = 0;
    for seed in 1..=30 {
        let params = WorkloadParams {
            clients: 6,
            calls: 150,
            unknown_percent: 25,
            wrong: false,
        };
        match find_order(&generate(seed, params), BUDGET) {
            SearchOutcome::Ordered => ordered += 1,
            SearchOutcome::Open { .. } => {}
            other => panic!("seed {seed}: {other:?}"),
        }
    }
    assert!(ordered >= 29, "{ordered}");
}

#[test]
fn search_finds_and_explains_a_wrongly_allowed_put() {
    let mut found = 0;
    for seed in 1..=thorough(2, 10) {
        let params = WorkloadParams {
            clients: 8,
            calls: 300,
            unknown_percent: 25,
            wrong: true,
        };
        if let SearchOutcome::Impossible(explanation) = find_order(&generate(seed, params), BUDGET)
        {
            assert!(!explanation.calls.is_empty());
            // An explanation lists at most 40 calls.
            let listed = explanation.calls.len().min(40);
            assert!(
                explanation.lines.len() > listed,
                "seed {seed}: {explanation:#?}"
            );
            found += 1;
        }
    }
    assert!(found >= thorough(2, 9), "{found}");
}
