//! Tests that pruning and inference never discard a valid order. The search must be able to follow the order in which
//! the fake cluster decided the calls.

use super::super::Budget;
use super::super::order::{Found, Search};
use super::super::problem::{Forced, Ground, Problem};
use super::super::slice::Slice;
use super::super::state::Scope;
use super::super::{Settled, calls, find_order};
use crate::search::workload::{Size, generate, generate_with_order};

const BUDGET: Budget = Budget {
    steps: 2_000_000,
    states: 100_000,
};

/// Asserts that the search does not prune the order in which the generator decided the calls.
fn can_be_followed(seed: u64, size: Size) {
    let (history, order) = generate_with_order(seed, size);
    let calls = calls::read(&history).unwrap();
    let mut ground = Ground::new(&calls, |_| true).unwrap();
    let slices = Slice::all(&calls);
    let forced = Forced::find(&ground, &slices);
    ground.adopt(&forced);
    let parts: Vec<Problem<'_, '_, '_>> = slices
        .iter()
        .map(|slice| Problem::new(&ground, Scope::Part(slice)))
        .collect();
    let whole = Problem::new(&ground, Scope::Whole);
    let place = |number: &u64| calls.iter().position(|call| call.number == *number);
    let order: Vec<usize> = order.iter().filter_map(place).collect();
    let followed = Search::new(&whole, &parts, BUDGET).follow(&order);
    assert_eq!(followed, Ok(()), "seed {seed}");
}

#[test]
fn the_order_that_was_can_be_followed() {
    for seed in 1..=12 {
        for unknown_percent in [0, 20, 40] {
            let size = Size {
                clients: 8,
                calls: 250,
                unknown_percent,
                wrong: false,
            };
            can_be_followed(seed, size);
        }
    }
}

#[test]
fn the_order_that_was_can_be_followed_where_a_third_is_lost() {
    for seed in 1..=6 {
        let size = Size {
            clients: 16,
            calls: 800,
            unknown_percent: 33,
            wrong: false,
        };
        can_be_followed(seed, size);
    }
}

#[test]
fn a_search_with_luck_comes_to_the_same() {
    let (mut ordered, mut impossible) = (0, 0);
    for seed in 1..=60 {
        let size = Size {
            clients: 4,
            calls: 40,
            unknown_percent: 25,
            wrong: seed % 2 == 0,
        };
        let history = generate(seed, size);
        let calls = calls::read(&history).unwrap();
        let Ok(ground) = Ground::new(&calls, |_| true) else {
            continue;
        };
        let whole = Problem::new(&ground, Scope::Whole);
        let plain = Search::new(&whole, &[], BUDGET).run();
        for attempt in 1..=5 {
            let varied = Search::new(&whole, &[], BUDGET).varied(attempt).run();
            match (&plain, &varied) {
                (Found::Order(_), Found::Order(_)) => ordered += 1,
                (Found::Nothing(_), Found::Nothing(_)) => impossible += 1,
                other => panic!("seed {seed}, attempt {attempt}: {other:?}"),
            }
        }
    }
    assert!(ordered >= 100 && impossible >= 20, "{ordered} {impossible}");
}

/// Each seed needs a different inference to be decided: listed roles, necessary deletions, grants that increment the
/// auth revision, or the order of revisions within a slice.
#[test]
fn a_third_of_lost_answers_is_settled() {
    for seed in [3, 10, 12] {
        let mut size = Size {
            clients: 16,
            calls: 2_000,
            unknown_percent: 33,
            wrong: false,
        };
        let settled = find_order(&generate(seed, size), BUDGET);
        assert_eq!(settled, Settled::Ordered, "seed {seed}");
        size.wrong = true;
        let settled = find_order(&generate(seed, size), BUDGET);
        assert!(
            matches!(settled, Settled::Impossible(_)),
            "seed {seed}: {settled:?}"
        );
    }
}

#[test]
fn right_histories_are_never_called_impossible() {
    let mut ordered = 0;
    for seed in 1..=30 {
        let size = Size {
            clients: 6,
            calls: 150,
            unknown_percent: 25,
            wrong: false,
        };
        match find_order(&generate(seed, size), BUDGET) {
            Settled::Ordered => ordered += 1,
            Settled::Open { .. } => {}
            other => panic!("seed {seed}: {other:?}"),
        }
    }
    assert!(ordered >= 29, "{ordered}");
}

#[test]
fn a_wrong_decision_is_found_and_explained() {
    let mut found = 0;
    for seed in 1..=10 {
        let size = Size {
            clients: 8,
            calls: 300,
            unknown_percent: 25,
            wrong: true,
        };
        if let Settled::Impossible(explanation) = find_order(&generate(seed, size), BUDGET) {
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
    assert!(found >= 9, "{found}");
}
