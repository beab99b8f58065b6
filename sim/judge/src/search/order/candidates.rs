//! Selects and ranks the calls that may be placed next. The most promising candidate comes last.

use super::super::state::{SearchState, StepResult};
use super::{LOOKAHEAD_EVENTS, OrderResult, OrderSearch};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Percentage of choice points at which a randomised search tries optional calls before required ones.
const OPTIONAL_FIRST_PERCENT: u64 = 3;

/// Percentage of adjacent optional candidates that a randomised search swaps.
const SWAP_PERCENT: u64 = 20;

impl OrderSearch<'_, '_, '_, '_> {
    /// Returns the first candidates to try in this state, and whether they include the optional calls.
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

    /// Returns the required calls that may come next, with the earliest deadline last.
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
                StepResult::Changed(after) if self.permits(id, state, &after) => {
                    found.push((id, true, after));
                }
                // The call is valid here without changing the state.
                StepResult::Unchanged if !self.must_change(id) => {
                    found.push((id, false, state.clone()))
                }
                _ => {}
            }
        }
        found.sort_by_key(|(id, ..)| Reverse((self.problem.ended(*id), *id)));
        found
    }

    /// Returns the optional calls that may come next, with the most useful last. Calls that make the most urgent
    /// required call valid rank highest, followed by those that are needed soonest.
    pub(super) fn next_optional(&mut self, state: &SearchState) -> Vec<(usize, bool, SearchState)> {
        let mut found = Vec::new();
        let deadline = self.deadline();
        let urgent = self.ends.first().map(|(_, id)| *id);
        let wanted = self.needed_by_slices(state);
        let mut next = self.optional.first();
        while let Some(id) = next.filter(|id| self.problem.sent(*id) < deadline) {
            next = self.optional.after(id);
            let twin = self.problem.twin[id].filter(|twin| self.optional.was_created_with(*twin));
            if twin.is_some_and(|twin| !self.placed[twin]) || !self.may_be_next(id, state) {
                continue;
            }
            if let StepResult::Changed(after) = self.step(state, id)
                && self.permits(id, state, &after)
            {
                let helps = urgent.is_some_and(|urgent| {
                    !matches!(self.step(&after, urgent), StepResult::Invalid)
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

    /// Finds an order for each slice from this state. Returns the optional calls that those orders use, each with the
    /// event by which it is needed.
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

    /// Returns true with the given percentage in a randomised search, and always false otherwise.
    fn should_deviate(&mut self, percent: u64) -> bool {
        self.rng.as_mut().is_some_and(|luck| luck.chance(percent))
    }
}
