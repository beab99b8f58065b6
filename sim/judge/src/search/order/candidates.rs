//! Selects and ranks the calls that may come next in the linearization. The most promising candidate is last in each
//! list.

use super::super::state::{CallStepResult, SearchState};
use super::{LOOKAHEAD_EVENTS, OrderResult, OrderSearch};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Percentage of choice points at which a randomised search tries the calls of unknown outcome first, before the calls
/// that must be linearized.
const OPTIONAL_FIRST_PERCENT: u64 = 3;

/// Probability, in percent, that a randomised search swaps two adjacent calls of unknown outcome in its ranked list of
/// candidates.
const SWAP_PERCENT: u64 = 20;

impl OrderSearch<'_, '_, '_, '_> {
    /// Returns the calls to try first as the next one in the linearization, and whether the list includes the calls of
    /// unknown outcome.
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

    /// Returns the calls that can come next, among those that must be in the linearization. The call that has to take
    /// effect soonest is last.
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
                CallStepResult::Changed(after) if self.is_transition_allowed(id, state, &after) => {
                    found.push((id, true, after));
                }
                // The call is valid here without changing the state.
                CallStepResult::Unchanged if !self.must_change(id) => {
                    found.push((id, false, state.clone()))
                }
                _ => {}
            }
        }
        found.sort_by_key(|(id, ..)| Reverse((self.problem.ended(*id), *id)));
        found
    }

    /// Returns the calls of unknown outcome that can come next in the linearization, with the most useful last.
    ///
    /// A call ranks highest if it makes the most urgent answered call valid. The other calls are ranked by how soon
    /// they are needed.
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
            if let CallStepResult::Changed(after) = self.step(state, id)
                && self.is_transition_allowed(id, state, &after)
            {
                let helps = urgent.is_some_and(|urgent| {
                    !matches!(self.step(&after, urgent), CallStepResult::Invalid)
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

    /// Finds a valid order for the remaining calls of each user and role, starting from `state`. Returns the calls of
    /// unknown outcome that those orders use, each with the index of the history event by which it must take effect.
    fn needed_by_slices(&mut self, state: &SearchState) -> BTreeMap<usize, usize> {
        let mut wanted = BTreeMap::new();
        let until = self.deadline().saturating_add(LOOKAHEAD_EVENTS);
        for part in self.slices {
            let found = self.look_ahead(part, state, until);
            let OrderResult::Order(order) = found else {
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

    /// Returns true with a probability of `percent` percent in a randomised search. Always returns false in a search
    /// that is not randomised.
    fn should_deviate(&mut self, percent: u64) -> bool {
        self.rng.as_mut().is_some_and(|luck| luck.chance(percent))
    }
}
