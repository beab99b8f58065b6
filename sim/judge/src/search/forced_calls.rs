//! Finds auth changes whose outcome is unknown but which must have taken effect, and the latest history event by which
//! each did.
//!
//! For each change, the auth slices that it affects (the calls that concern one user or role) are searched without it.
//! If a slice then has no valid order, the change must have taken effect. This leaves fewer calls that may or may not
//! have taken effect, which are the main cost of the search.

use super::order::{DepthFirstSearchResult, LinearizationSearch};
use super::problem::{CallOrderConstraints, InferredCallOutcomes, LinearizationSearchInput};
use super::slice::CallsOnOneUserOrRole;
use super::state::CallsToLinearize;
use crate::linearizability::Budget;

/// Step limit for one trial search. Each trial tests whether a linearization exists without one particular auth change
/// of unknown outcome. If a trial reaches this limit, nothing is concluded about that change.
const TRIAL_BUDGET: Budget = Budget {
    steps: 5_000,
    states: usize::MAX,
};

impl InferredCallOutcomes {
    /// Finds the auth changes that must have taken effect although their outcome is unknown.
    ///
    /// Each element of `slices` selects the calls that concern one user or one role. If those calls are not
    /// linearizable without a certain change, that change must have taken effect.
    pub(super) fn find<'h>(
        constraints: &CallOrderConstraints<'_, 'h>,
        slices: &[CallsOnOneUserOrRole<'h>],
    ) -> InferredCallOutcomes {
        let mut forced = InferredCallOutcomes::default();
        let whole = LinearizationSearchInput::new(constraints, CallsToLinearize::Whole);
        for id in &whole.optional {
            let op = whole.call(*id).op;
            if whole.previous_identical[*id].is_some() {
                continue; // The call is tried only after its identical predecessor.
            }
            for slice in slices.iter().filter(|slice| slice.is_affected_by(op)) {
                let part =
                    LinearizationSearchInput::new(constraints, CallsToLinearize::Slice(slice));
                if let Some(by) = forced.needed_by(part, *id) {
                    let known = forced.by.entry(*id).or_insert(by);
                    *known = by.min(*known);
                }
            }
        }
        forced
    }

    /// Tests whether the calls in `part` can be linearized only if the call `id` takes effect.
    ///
    /// If so, returns the deadline of the call `id`, which is the index of the history event before which that call
    /// must take effect. Returns `None` if the calls in `part` can be linearized without it.
    fn needed_by(
        &mut self,
        mut part: LinearizationSearchInput<'_, '_, '_>,
        id: usize,
    ) -> Option<usize> {
        let mut without = vec![id];
        for other in &part.optional {
            if part.previous_identical[*other].is_some_and(|twin| without.contains(&twin)) {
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
        let (mut low, mut high) = (0, ends.len() - 1);
        while low < high {
            let middle = low.midpoint(high);
            let is_early = |id: &usize| part.constraints.ended(*id) <= ends[middle];
            let (early, late): (Vec<usize>, Vec<usize>) =
                required.iter().partition(|id| is_early(id));
            part.required = early;
            part.optional.clone_from(&optional);
            part.optional.extend(late);
            let constraints = part.constraints;
            part.optional.sort_by_key(|id| constraints.calls[*id].sent);
            if self.has_order(&part) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Some(ends[high])
    }

    fn has_order(&mut self, part: &LinearizationSearchInput<'_, '_, '_>) -> bool {
        let mut search = LinearizationSearch::new(part, &[], TRIAL_BUDGET);
        let found = search.run();
        self.steps += search.steps();
        !matches!(found, DepthFirstSearchResult::NoOrder(_))
    }
}
