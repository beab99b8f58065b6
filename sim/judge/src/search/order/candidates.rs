//! Selects and ranks the calls that may be placed next. The most promising candidate comes last.

use super::super::state::{State, Step};
use super::{AHEAD, Found, Search};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Percentage of choice points at which a randomised search tries optional calls before required ones.
const EAGER: u64 = 3;

/// Percentage of adjacent optional candidates that a randomised search swaps.
const SWAPPED: u64 = 20;

impl Search<'_, '_, '_, '_> {
    /// Returns the first candidates to try in this state, and whether they include the optional calls.
    pub(super) fn candidates(&mut self, state: &State) -> (Vec<(usize, bool, State)>, bool) {
        let mut found = self.next_required(state);
        let widened = self.is_lucky(EAGER);
        if widened {
            found.extend(self.next_optional(state));
        }
        (found, widened)
    }

    /// Returns the required calls that may come next, with the earliest deadline last.
    fn next_required(&mut self, state: &State) -> Vec<(usize, bool, State)> {
        let mut found = Vec::new();
        let deadline = self.deadline();
        let mut next = self.required.first();
        while let Some(id) = next.filter(|id| self.problem.sent(*id) < deadline) {
            next = self.required.after(id);
            if !self.may_be_next(id, state) {
                continue;
            }
            match self.step(state, id) {
                Step::New(after) if self.permits(id, state, &after) => {
                    found.push((id, true, after));
                }
                // The call is valid here without changing the state.
                Step::Same if !self.must_change(id) => found.push((id, false, state.clone())),
                _ => {}
            }
        }
        found.sort_by_key(|(id, ..)| Reverse((self.problem.ended(*id), *id)));
        found
    }

    /// Returns the optional calls that may come next, with the most useful last. Calls that make the most urgent
    /// required call valid rank highest, followed by those that are needed soonest.
    pub(super) fn next_optional(&mut self, state: &State) -> Vec<(usize, bool, State)> {
        let mut found = Vec::new();
        let deadline = self.deadline();
        let urgent = self.ends.first().map(|(_, id)| *id);
        let wanted = self.wanted(state);
        let mut next = self.optional.first();
        while let Some(id) = next.filter(|id| self.problem.sent(*id) < deadline) {
            next = self.optional.after(id);
            let twin = self.problem.twin[id].filter(|twin| self.optional.holds(*twin));
            if twin.is_some_and(|twin| !self.placed[twin]) || !self.may_be_next(id, state) {
                continue;
            }
            if let Step::New(after) = self.step(state, id)
                && self.permits(id, state, &after)
            {
                let helps =
                    urgent.is_some_and(|urgent| !matches!(self.step(&after, urgent), Step::Wrong));
                let op = self.problem.call(id).op;
                let of_key = self.problem.facts().need(op, state.model.keys());
                let of_part = wanted.get(&id).copied().unwrap_or(usize::MAX);
                found.push((helps, Reverse((of_key, of_part, id)), after));
            }
        }
        found.sort_by_key(|(helps, need, _)| (*helps, *need));
        for place in 1..found.len() {
            if self.is_lucky(SWAPPED) {
                found.swap(place - 1, place);
            }
        }
        let bare = found.into_iter();
        bare.map(|(_, Reverse((.., id)), after)| (id, true, after))
            .collect()
    }

    /// Finds an order for each slice from this state. Returns the optional calls that those orders use, each with the
    /// event by which it is needed.
    fn wanted(&mut self, state: &State) -> BTreeMap<usize, usize> {
        let mut wanted = BTreeMap::new();
        let until = self.deadline().saturating_add(AHEAD);
        for part in self.parts {
            let found = self.search_rest(part, state, until);
            let Found::Order(order) = found else { continue };
            let mut deadline = usize::MAX;
            for id in order.into_iter().rev() {
                if self.required.holds(id) {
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
    fn is_lucky(&mut self, percent: u64) -> bool {
        self.luck.as_mut().is_some_and(|luck| luck.chance(percent))
    }
}
