//! Reads of a member's own state, held against an order that was found: each must show one of the states that the order
//! passes through up to the read's end, and a member must not go back behind what it has answered. Another order might do
//! where this one does not, so a read that does not fit proves nothing.

use super::calls::Call;
use super::solve::{Solved, solve};
use super::state::{Scope, State, Step};
use crate::linearizability::Budget;
use std::collections::BTreeMap;

/// How many reads get a place one by one; behind them all do at once.
const SINGLE_MAX: usize = 8;

/// The first local read that the order does not explain, if no other order was found that explains them all.
///
/// Calls that ran at the same time can stand either way round, and a read can show which of them came first. So what does not
/// fit gets a place of its own, anywhere before its end and behind what its member had answered, and the search begins again.
pub(super) fn unexplained(
    calls: &mut [Call<'_>],
    order: &[usize],
    budget: Budget,
) -> Option<usize> {
    let first = misfit(calls, order)?;
    let mut read = first;
    for number in 0.. {
        if number < SINGLE_MAX && !calls[read].takes_place {
            calls[read].takes_place = true;
        } else if calls.iter().any(|call| call.is_local()) {
            let reads = calls.iter_mut().filter(|call| call.is_local());
            reads.for_each(|call| call.takes_place = true);
        } else {
            break;
        }
        let Solved::Order(order) = solve(calls, |_| true, budget) else {
            break;
        };
        read = misfit(calls, &order)?;
    }
    Some(first)
}

/// A local read that was placed: when it ended, and after how many calls of the order it stands.
type Stands = (usize, usize);

/// The first local read that fits nowhere in the order, or has a place in it behind which its member had been.
fn misfit(calls: &[Call<'_>], order: &[usize]) -> Option<usize> {
    let mut states = vec![State::default()];
    for id in order {
        let last = states.last()?;
        let next = match last.step(&calls[*id], Scope::Whole) {
            Step::New(next) => next,
            Step::Same | Step::Wrong => last.clone(),
        };
        states.push(next);
    }
    // The latest sending among the first so many calls.
    let mut reached = vec![0];
    for id in order {
        let so_far = reached.last().copied().unwrap_or(0);
        reached.push(calls[*id].sent.max(so_far));
    }
    let mut by_member: BTreeMap<u64, Vec<Stands>> = BTreeMap::new();
    // A member has applied what it answers before it does.
    for (place, id) in (1..).zip(order) {
        let call = &calls[*id];
        if call.is_answered() {
            let answered = by_member.entry(call.member).or_default();
            answered.push((call.ended, place));
        }
    }
    let places: BTreeMap<usize, usize> = order.iter().copied().zip(1..).collect();
    for (id, call) in calls.iter().enumerate() {
        if !call.op.is_local() || !call.is_answered() {
            continue;
        }
        let earlier = by_member.entry(call.member).or_default();
        let before = earlier.iter().filter(|(ended, _)| *ended < call.sent);
        let from = before.map(|(_, place)| *place).max().unwrap_or(0);
        if let Some(place) = places.get(&id) {
            if *place < from {
                return Some(id);
            }
            continue;
        }
        let upto = reached.partition_point(|sent| *sent < call.ended);
        let fits = |place: &usize| !matches!(states[*place].step(call, Scope::Whole), Step::Wrong);
        match (from..upto).find(fits) {
            Some(place) => earlier.push((call.ended, place)),
            None => return Some(id),
        }
    }
    None
}
