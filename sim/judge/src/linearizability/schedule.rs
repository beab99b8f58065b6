//! Divides the search budget among the partitions of a history, and between the depth-first search and the beam search.

use super::beam::BeamSearch;
use super::budget::Budget;
use super::model::Model;
use super::partition::HistoryPartition;
use super::search::{HistoryPartitionSearch, HistoryPartitionSearchResult};

/// Step limit for a short partition in the first round of the search. A longer one gets [`EASY_STEPS_PER_CALL`], so
/// that the number of rounds does not depend on its length.
///
/// Most violations are found quickly. The limit is therefore small, so that one expensive partition cannot use up the
/// whole budget before the other partitions are searched.
const FIRST_ROUND_STEPS: u64 = 4_000;

/// Factor by which the step limit grows after each round of the linearizability search. In each round, every unfinished
/// partition of the history is searched up to that limit.
const STEP_GROWTH_FACTOR: u64 = 4;

/// Threshold for starting the beam search, in search steps per call. Below the threshold only the depth-first search
/// runs, because it is faster than the beam search on an easy history.
const EASY_STEPS_PER_CALL: u64 = 8;

/// A partition whose calls cannot be linearized. A partition holds the calls to one independent object, such as a key.
pub(super) struct NonLinearizablePartition<'p, 'h, M: Model> {
    pub(super) part: &'p HistoryPartition<'h, M>,
    /// Index, among the partition's calls, of the call that cannot be put anywhere in the order.
    pub(super) blocked: usize,
    /// The limits on search steps and stored states under which the search found the violation.
    pub(super) budget: Budget,
}

/// Searches all `parts` in rounds with a growing step limit. Returns the partitions that are still undecided when the
/// budget is exhausted. The list is empty if the history is linearizable.
///
/// # Errors
/// Returns the first partition that is found not to be linearizable.
pub(super) fn search_in_rounds<'p, 'h, M: Model>(
    model: &'p M,
    parts: &'p [HistoryPartition<'h, M>],
    budget: Budget,
) -> Result<Vec<&'p HistoryPartition<'h, M>>, NonLinearizablePartition<'p, 'h, M>> {
    let mut undecided = Vec::from_iter(parts.iter().map(|part| UndecidedPartition {
        part,
        round: Budget {
            steps: FIRST_ROUND_STEPS.max(EASY_STEPS_PER_CALL * part.calls.len() as u64),
            ..budget
        },
        depth_first_steps: Some(0),
        beam: BeamSearch::new(model, part),
    }));
    let mut steps_left = budget.steps;
    while !undecided.is_empty() && steps_left > 0 {
        let steps_before = steps_left;
        for mut search in std::mem::take(&mut undecided) {
            match search.run(model, &mut steps_left) {
                HistoryPartitionSearchResult::Linearizable => {}
                HistoryPartitionSearchResult::NotLinearizable { blocked } => {
                    return Err(NonLinearizablePartition {
                        part: search.part,
                        blocked,
                        budget: search.round,
                    });
                }
                HistoryPartitionSearchResult::OverBudget => {
                    search.round.steps = search.round.steps.saturating_mul(STEP_GROWTH_FACTOR);
                    undecided.push(search);
                }
            }
        }
        if steps_left == steps_before {
            break;
        }
    }
    Ok(undecided.into_iter().map(|search| search.part).collect())
}

/// A partition that has no result yet, with the progress of the two searches for its linearization. A partition holds
/// the calls to one independent object, such as one key.
struct UndecidedPartition<'p, 'h, M: Model> {
    part: &'p HistoryPartition<'h, M>,
    /// The budget for each of the two searches in the current round.
    round: Budget,
    /// Highest step limit at which the depth-first search has given up. It is `None` if that search has reached the
    /// memory limit, in which case a higher step limit would not help.
    depth_first_steps: Option<u64>,
    /// The beam search of this partition. It is `None` if the partition has too many concurrent calls for a beam
    /// search, or if that search has reached the memory limit.
    beam: Option<BeamSearch<'p, 'h, M>>,
}

impl<M: Model> UndecidedPartition<'_, '_, M> {
    /// Runs one round of the search for a linearization of this partition. A round continues the beam search, and then
    /// restarts the depth-first search. The steps that they take are subtracted from `steps_left`.
    fn run(&mut self, model: &M, steps_left: &mut u64) -> HistoryPartitionSearchResult {
        let round = self.round;
        let steps = round.steps.min(*steps_left);
        // The depth-first search starts from the beginning, so it can get further only with more steps than before.
        let can_restart = self.depth_first_steps.is_some_and(|tried| steps > tried);
        let easy_steps = EASY_STEPS_PER_CALL * self.part.calls.len() as u64;
        if !can_restart || self.depth_first_steps >= Some(easy_steps) {
            let reserved = if can_restart { steps } else { 0 };
            let steps = round.steps.min(*steps_left - reserved);
            let result = self.continue_beam_search(Budget { steps, ..round }, steps_left);
            if result != HistoryPartitionSearchResult::OverBudget || !can_restart {
                return result;
            }
        }
        let mut search = HistoryPartitionSearch::new(model, self.part, Budget { steps, ..round });
        let result = search.run();
        *steps_left = steps_left.saturating_sub(search.steps());
        self.depth_first_steps = (search.steps() > steps).then_some(steps);
        result
    }

    fn continue_beam_search(
        &mut self,
        budget: Budget,
        steps_left: &mut u64,
    ) -> HistoryPartitionSearchResult {
        let Some(beam) = &mut self.beam else {
            return HistoryPartitionSearchResult::OverBudget;
        };
        let result = beam.run(budget);
        *steps_left = steps_left.saturating_sub(beam.steps());
        if beam.steps() <= budget.steps {
            // The search has a result or has reached the memory limit, so more steps cannot help it.
            self.beam = None;
        }
        result
    }
}
