//! Selects and ranks the calls that may come next in the linearization. The most promising candidate is last in each
//! list.

use super::super::state::{CallExecutionResult, SearchState};
use super::{DepthFirstSearchResult, LOOKAHEAD_EVENTS, LinearizationSearch};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Probability, in percent, that a randomised search tries the calls of unknown outcome first when it chooses the next
/// call. Normally the search first tries the calls that the linearization must include.
const OPTIONAL_FIRST_PERCENT: u64 = 3;

/// Probability, in percent, that a randomised search swaps two neighbouring candidates. This applies to the ranked list
/// of the calls of unknown outcome that could come next in the linearization.
const SWAP_PERCENT: u64 = 20;

impl LinearizationSearch<'_, '_, '_, '_> {
    /// Returns the first batch of candidates for the next call in the linearization. Each tuple holds a call's index,
    /// whether the call changes the state, and the state after the call.
    ///
    /// The second return value says whether the batch includes the calls of unknown outcome. Usually it does not, and
    /// the search tries those calls only after the whole batch has failed.
    pub(super) fn candidates(
        &mut self,
        state: &SearchState,
    ) -> (Vec<(usize, bool, SearchState)>, bool) {
        let mut found = self.next_required(state);
        let has_optional = self.should_deviate(OPTIONAL_FIRST_PERCENT);
        if has_optional {
            found.extend(self.next_optional(state));
        }
        (found, has_optional)
    }

    /// Returns the calls that the search can append to the linearization in `state`. Only calls that every
    /// linearization must include are considered, such as answered calls.
    ///
    /// Each tuple holds the call's index, whether the call changes the state, and the state after the call. The call
    /// that must take effect soonest is last in the list.
    fn next_required(&mut self, state: &SearchState) -> Vec<(usize, bool, SearchState)> {
        let mut found = Vec::new();
        let deadline = self.deadline();
        let mut next = self.required.first();
        while let Some(id) = next.filter(|id| self.problem.sent(*id) < deadline) {
            next = self.required.after(id);
            if !self.may_be_next(id, state) {
                continue;
            }
            match self.step(state, id) {
                CallExecutionResult::Changed(after)
                    if self.is_transition_allowed(id, state, &after) =>
                {
                    found.push((id, true, after));
                }
                // The call is valid here without changing the state.
                CallExecutionResult::Unchanged if !self.must_change(id) => {
                    found.push((id, false, state.clone()))
                }
                _ => {}
            }
        }
        found.sort_by_key(|(id, ..)| Reverse((self.problem.ended(*id), *id)));
        found
    }

    /// Returns the calls of unknown outcome that the search can append to the linearization in `state`. Each tuple
    /// holds the call's index, whether the call changes the state, and the state after the call.
    ///
    /// The most promising call is last in the list. Calls are ranked by two criteria, in this order:
    ///
    /// 1. whether the call explains the response of the required call that has the earliest deadline;
    /// 2. how soon a later response depends on the call.
    pub(super) fn next_optional(&mut self, state: &SearchState) -> Vec<(usize, bool, SearchState)> {
        let mut found = Vec::new();
        let deadline = self.deadline();
        let urgent = self.deadlines.first().map(|(_, id)| *id);
        let wanted = self.needed_by_slices(state);
        let mut next = self.optional.first();
        while let Some(id) = next.filter(|id| self.problem.sent(*id) < deadline) {
            next = self.optional.after(id);
            let twin = self.problem.previous_identical[id]
                .filter(|twin| self.optional.was_created_with(*twin));
            if twin.is_some_and(|twin| !self.placed[twin]) || !self.may_be_next(id, state) {
                continue;
            }
            if let CallExecutionResult::Changed(after) = self.step(state, id)
                && self.is_transition_allowed(id, state, &after)
            {
                let helps = urgent.is_some_and(|urgent| {
                    !matches!(self.step(&after, urgent), CallExecutionResult::Invalid)
                });
                let op = self.problem.call(id).op;
                let key_priority = self.problem.facts().priority(op, state.model.keys());
                let slice_deadline = wanted.get(&id).copied().unwrap_or(usize::MAX);
                found.push((helps, Reverse((key_priority, slice_deadline, id)), after));
            }
        }
        found.sort_by_key(|(helps, need, _)| (*helps, *need));
        for index in 1..found.len() {
            if self.should_deviate(SWAP_PERCENT) {
                found.swap(index - 1, index);
            }
        }
        let ranked = found.into_iter();
        ranked
            .map(|(_, Reverse((.., id)), after)| (id, true, after))
            .collect()
    }

    /// Finds out which calls of unknown outcome are probably needed soon. To do so, it linearizes the remaining calls
    /// of each user and each role separately, starting from `state`.
    ///
    /// Returns the calls of unknown outcome that those linearizations use. The map's key is the index of such a call.
    /// The value is the index of the history event by which the call must take effect.
    fn needed_by_slices(&mut self, state: &SearchState) -> BTreeMap<usize, usize> {
        let mut wanted = BTreeMap::new();
        let until = self.deadline().saturating_add(LOOKAHEAD_EVENTS);
        for part in self.slices {
            let found = self.look_ahead(part, state, until);
            let DepthFirstSearchResult::Order(order) = found else {
                continue;
            };
            let mut deadline = usize::MAX;
            for id in order.into_iter().rev() {
                if self.required.was_created_with(id) {
                    deadline = self.problem.ended(id);
                } else {
                    let by = wanted.entry(id).or_insert(deadline);
                    *by = deadline.min(*by);
                }
            }
        }
        wanted
    }

    /// Decides at random whether the search deviates from its usual ranking of the candidate calls. In a randomised
    /// search, the result is true in `percent` out of 100 cases. In any other search, the result is always false.
    fn should_deviate(&mut self, percent: u64) -> bool {
        self.rng.as_mut().is_some_and(|luck| luck.chance(percent))
    }
}
