//! Finds a short condition that tells the failing orders of a race from the passing ones.

use gatehouse_plans::plan::{RaceEvent, RaceOrder};
use std::collections::BTreeSet;

/// The letters of two events, of which the first happens before the second.
pub type Precedence = [char; 2];

type Pair = (RaceEvent, RaceEvent);

/// Most precedences in a condition. A longer one explains no more than the list of orders.
const PRECEDENCES_MAX: usize = 3;

/// Returns the fewest precedences that every `failed` order has, and no `passed` order has together. Returns none if that
/// takes too many.
pub(super) fn separate(
    failed: &BTreeSet<RaceOrder>,
    passed: &BTreeSet<RaceOrder>,
) -> Vec<Precedence> {
    let events = failed.first().map_or(&[][..], RaceOrder::events);
    let mut common = Vec::new();
    for (at, first) in events.iter().enumerate() {
        let pairs = events[at + 1..].iter().map(|second| (*first, *second));
        common.extend(pairs.filter(|(a, b)| failed.iter().all(|it| it.precedes(*a, *b))));
    }
    // That an event is missing from a passing order is a result of the race, and says less about its cause.
    let found = fewest(&common, passed, |order, (a, b)| order.precedes(b, a))
        .or_else(|| fewest(&common, passed, |order, (a, b)| !order.precedes(a, b)));
    Vec::from_iter(
        found
            .into_iter()
            .flatten()
            .map(|(a, b)| [a.letter(), b.letter()]),
    )
}

/// Returns the fewest of `pairs` of which each of `orders` breaks one.
fn fewest(
    pairs: &[Pair],
    orders: &BTreeSet<RaceOrder>,
    breaks: fn(&RaceOrder, Pair) -> bool,
) -> Option<Vec<Pair>> {
    let mut subsets = vec![Vec::<usize>::new()];
    for _ in 0..=PRECEDENCES_MAX {
        let is_enough = |subset: &&Vec<usize>| {
            (orders.iter()).all(|order| subset.iter().any(|it| breaks(order, pairs[*it])))
        };
        if let Some(subset) = subsets.iter().find(is_enough) {
            return Some(subset.iter().map(|it| pairs[*it]).collect());
        }
        let larger = subsets.iter().flat_map(|subset| {
            let next = subset.last().map_or(0, |last| last + 1);
            (next..pairs.len()).map(move |it| [&subset[..], &[it]].concat())
        });
        subsets = larger.collect();
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn condition_is_the_shortest_that_holds_in_exactly_the_failing_orders() {
        let orders = |text: &str| text.split(' ').map(|it| it.parse().unwrap()).collect();
        for (failed, passed, expected) in [
            ("CskAr sCkAr", "CAskr sCAkr skrCA skCAr", "Ck kA"),
            ("skCAr skrCA", "CAskr sCkAr", "kC"),
            ("CskcAar CskAcar", "CAskr CsAkr", "kA"),
            ("CAskcar", "CAskr", "Cc"),
            ("skrCA CAskr", "sCkAr", ""),
        ] {
            let found = separate(&orders(failed), &orders(passed));
            let found = Vec::from_iter(found.iter().map(String::from_iter));
            assert_eq!(found.join(" "), expected, "{failed}");
        }
    }
}
