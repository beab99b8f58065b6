//! Checks serializable reads against an order that the search found.
//!
//! Each read must show a state that the order reaches before the read returns, and no member may go back to a state
//! older than one it has already served. A read that does not fit proves no violation, because another order might
//! explain it.

use super::calls::Call;
use super::solve::{Solved, solve};
use super::state::{Scope, State, Step};
use crate::linearizability::Budget;
use std::collections::BTreeMap;

/// Number of unexplained reads that are added to the search one at a time. After that, all remaining reads are added at
/// once.
const SINGLE_MAX: usize = 8;

/// Returns the first serializable read that `order` does not explain, unless another order is found that explains all
/// reads.
///
/// Concurrent calls can be ordered either way, and a read can reveal which came first. An unexplained read is therefore
/// added to the search, which then runs again. The read may be placed anywhere before its return and after the calls
/// that its member had already answered.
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

/// A call that a member answered: the index of its return event, and the number of ordered calls whose effects it
/// showed.
type Stands = (usize, usize);

/// Returns the first serializable read that matches no state of the order, or is placed before a state that its member
/// had already served.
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
    // `reached[n]` is the latest send event among the first `n` calls of the order.
    let mut reached = vec![0];
    for id in order {
        let so_far = reached.last().copied().unwrap_or(0);
        reached.push(calls[*id].sent.max(so_far));
    }
    let mut by_member: BTreeMap<u64, Vec<Stands>> = BTreeMap::new();
    // A member has applied a call before it answers it.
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
