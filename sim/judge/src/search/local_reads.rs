//! Checks serializable reads against a linearization that the search found for the other calls.
//!
//! Each read must show a state that the order reaches before the read returns, and no member may go back to a state
//! older than one it has already served. A read that does not fit proves no violation, because another order might
//! explain it.

use super::calls::ObservedCall;
use super::solve::{LinearizationResult, solve};
use super::state::{CallExecutionResult, CallsToLinearize, SearchState};
use crate::linearizability::Budget;
use std::collections::BTreeMap;

/// Limit on the number of serializable reads that are added to the linearization search one by one.
///
/// The search first leaves these reads out. If a read does not fit the linearization that was found, the read is added
/// and the search runs again. Once this limit is reached, all remaining serializable reads are added together.
const READS_ADDED_SINGLY_MAX: usize = 8;

/// Checks the serializable reads against `order`, a linearization of the other calls. Returns `None` if some
/// linearization explains all the reads. If none is found, returns the index of the first read that `order` does not
/// explain.
///
/// A read can contradict `order` and still be correct, because `order` may have put two concurrent calls the wrong way
/// round. The function therefore adds an unexplained read to the search, and searches again. The added read must come
/// after the calls that its member had already answered. Apart from that, it may take effect at any point before it
/// returns.
pub(super) fn find_unexplained_read(
    calls: &mut [ObservedCall<'_>],
    order: &[usize],
    budget: Budget,
) -> Option<usize> {
    let first = first_mismatch(calls, order)?;
    let mut read = first;
    for number in 0.. {
        if number < READS_ADDED_SINGLY_MAX && !calls[read].is_read_in_search {
            calls[read].is_read_in_search = true;
        } else if calls.iter().any(|call| call.is_local()) {
            let reads = calls.iter_mut().filter(|call| call.is_local());
            reads.for_each(|call| call.is_read_in_search = true);
        } else {
            break;
        }
        let LinearizationResult::Order(order) = solve(calls, |_| true, budget) else {
            break;
        };
        read = first_mismatch(calls, &order)?;
    }
    Some(first)
}

/// Lower bound on a member's progress, derived from one call that the member answered. A pair `(event, count)` means:
/// by the history event with the index `event`, the member had applied the first `count` calls of the linearization.
/// `event` is the return event of the answered call.
type AnsweredCallPosition = (usize, usize);

/// Returns the index of the first serializable read that does not fit the linearization `order`, or `None` if all reads
/// fit.
///
/// Executing `order` produces a sequence of states. A read fits if its response matches one of those states. The
/// matching state must not be older than a state from which the same member had already answered a call.
fn first_mismatch(calls: &[ObservedCall<'_>], order: &[usize]) -> Option<usize> {
    let mut states = vec![SearchState::default()];
    for id in order {
        let last = states.last()?;
        let next = match last.step(&calls[*id], CallsToLinearize::Whole) {
            CallExecutionResult::Changed(next) => next,
            CallExecutionResult::Unchanged | CallExecutionResult::Invalid => last.clone(),
        };
        states.push(next);
    }
    // `reached[n]` is the highest index of an invoke event among the first `n` calls of the order.
    let mut reached = vec![0];
    for id in order {
        let so_far = reached.last().copied().unwrap_or(0);
        reached.push(calls[*id].sent.max(so_far));
    }
    let mut by_member: BTreeMap<u64, Vec<AnsweredCallPosition>> = BTreeMap::new();
    // A member has applied a call before it answers it.
    for (position, id) in (1..).zip(order) {
        let call = &calls[*id];
        if call.is_answered() {
            let answered = by_member.entry(call.member).or_default();
            answered.push((call.ended, position));
        }
    }
    let positions: BTreeMap<usize, usize> = order.iter().copied().zip(1..).collect();
    for (id, call) in calls.iter().enumerate() {
        if !call.may_be_stale() || !call.is_answered() {
            continue;
        }
        let earlier = by_member.entry(call.member).or_default();
        let before = earlier.iter().filter(|(ended, _)| *ended < call.sent);
        let from = before.map(|(_, position)| *position).max().unwrap_or(0);
        if let Some(position) = positions.get(&id) {
            if *position < from {
                return Some(id);
            }
            continue;
        }
        let upto = reached.partition_point(|sent| *sent < call.ended);
        let fits = |position: &usize| {
            !matches!(
                states[*position].step(call, CallsToLinearize::Whole),
                CallExecutionResult::Invalid
            )
        };
        match (from..upto).find(fits) {
            Some(position) => earlier.push((call.ended, position)),
            None => return Some(id),
        }
    }
    None
}
