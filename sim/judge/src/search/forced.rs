//! Finds auth changes of unknown outcome that must have taken effect, and the event by which they did.
//!
//! Each relevant slice is searched without the change. If the slice then has no valid order, the change is required.
//! This leaves fewer optional calls, whose choices are the main cost of the search.

use super::order::{Found, Search};
use super::problem::{Forced, Ground, Problem};
use super::slice::Slice;
use super::state::Scope;
use crate::linearizability::Budget;

/// Budget of one trial search. A trial that exceeds it proves nothing.
const QUESTION: Budget = Budget {
    steps: 5_000,
    states: usize::MAX,
};

impl Forced {
    /// Tests for every optional auth change whether some slice requires it.
    pub(super) fn find<'h>(ground: &Ground<'_, 'h>, slices: &[Slice<'h>]) -> Forced {
        let mut forced = Forced::default();
        let whole = Problem::new(ground, Scope::Whole);
        for id in &whole.optional {
            let op = whole.call(*id).op;
            if whole.twin[*id].is_some() {
                continue; // The call is tried only after its identical predecessor.
            }
            for slice in slices.iter().filter(|slice| slice.changes_with(op)) {
                let part = Problem::new(ground, Scope::Part(slice));
                if let Some(by) = forced.needed_by(part, *id) {
                    let known = forced.by.entry(*id).or_insert(by);
                    *known = by.min(*known);
                }
            }
        }
        forced
    }

    /// Returns the event before which the call `id` must take effect for the slice to have an order, or `None` if the
    /// call is not needed.
    fn needed_by(&mut self, mut part: Problem<'_, '_, '_>, id: usize) -> Option<usize> {
        let mut without = vec![id];
        for other in &part.optional {
            if part.twin[*other].is_some_and(|twin| without.contains(&twin)) {
                without.push(*other);
            }
        }
        part.optional.retain(|other| !without.contains(other));
        if self.has_order(&part) {
            return None;
        }
        // Bisect for the shortest prefix of the slice that needs the call. Calls that end later become optional.
        let mut ends: Vec<usize> = part.required.iter().map(|id| part.ended(*id)).collect();
        ends.sort_unstable();
        let (required, optional) = (part.required.clone(), part.optional.clone());
        let (mut fine, mut bad) = (0, ends.len() - 1);
        while fine < bad {
            let middle = fine.midpoint(bad);
            let is_early = |id: &usize| part.ground.ended(*id) <= ends[middle];
            let (early, late): (Vec<usize>, Vec<usize>) =
                required.iter().partition(|id| is_early(id));
            part.required = early;
            part.optional.clone_from(&optional);
            part.optional.extend(late);
            let ground = part.ground;
            part.optional.sort_by_key(|id| ground.calls[*id].sent);
            if self.has_order(&part) {
                fine = middle + 1;
            } else {
                bad = middle;
            }
        }
        Some(ends[bad])
    }

    fn has_order(&mut self, part: &Problem<'_, '_, '_>) -> bool {
        let mut search = Search::new(part, &[], QUESTION);
        let found = search.run();
        self.steps += search.steps();
        !matches!(found, Found::Nothing(_))
    }
}
