//! Finds the event after which almost every branch of a run fails.
//!
//! The probability of the failure, given the first N events, starts at the plan's failure rate and ends at 1. It need
//! not rise steadily, so the search first samples the whole run, and then bisects the last interval in which the
//! probability becomes high. The number of branches is fixed, so the result does not depend on the machine's speed.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};

/// Number of intervals into which the first pass divides the run.
const INTERVALS: usize = 10;

/// Number of branches at each point of the first pass.
const SAMPLE_BRANCHES: usize = 6;

/// Number of branches that must be tried before the failure counts as inevitable.
const TEST_BRANCHES: usize = 12;

/// Number of branches that may pass although the failure counts as inevitable. Some later accident, such as a lost
/// connection, can hide almost any failure.
const PASSES_TOLERATED: usize = 1;

/// Number of branches on each side of the decisive event.
const FINAL_BRANCHES: usize = 20;

/// Number of the branches after the decisive event that may pass.
const FINAL_PASSES_TOLERATED: usize = 2;

/// Runs the branches with the given keys after `event` events. Passes whether each one fails to the callback, in order,
/// until the callback returns `Break`.
pub(super) trait BranchRunner {
    fn run(
        &mut self,
        event: usize,
        keys: RangeInclusive<u64>,
        each: &mut dyn FnMut(bool) -> ControlFlow<()>,
    );
}

/// A search in progress.
pub(super) struct DecisiveEventSearch<'r, R> {
    runner: &'r mut R,
    /// For each event at which the run was branched, whether the branches with the keys 1, 2, ... failed.
    pub(super) outcomes: BTreeMap<usize, Vec<bool>>,
}

impl<'r, R: BranchRunner> DecisiveEventSearch<'r, R> {
    pub(super) fn new(runner: &'r mut R) -> DecisiveEventSearch<'r, R> {
        DecisiveEventSearch {
            runner,
            outcomes: BTreeMap::new(),
        }
    }

    /// Returns the smallest number of events after which the failure is inevitable. The failure shows after
    /// `detected` events, and the run has `total` events.
    pub(super) fn find_decisive_event(&mut self, detected: usize, total: usize) -> usize {
        let points = (0..=INTERVALS).map(|part| detected * part / INTERVALS);
        let points: Vec<usize> = points.collect();
        for event in &points {
            self.sample(*event, SAMPLE_BRANCHES, usize::MAX);
        }
        let mut high = total;
        for event in points.into_iter().rev() {
            if !self.is_inevitable(event) {
                return self.bisect(event, high, total);
            }
            high = event;
        }
        0
    }

    /// Returns the decisive event above `low`, given that the failure seems inevitable after `high` events.
    fn bisect(&mut self, mut low: usize, mut high: usize, total: usize) -> usize {
        loop {
            while high > low + 1 {
                let middle = low.midpoint(high);
                match self.is_inevitable(middle) {
                    true => high = middle,
                    false => low = middle,
                }
            }
            // Among the many events that were tested, one may have seemed decisive by chance.
            if self.sample(high, FINAL_BRANCHES, usize::MAX) <= FINAL_PASSES_TOLERATED
                || high == total
            {
                self.sample(low, FINAL_BRANCHES, usize::MAX);
                return high;
            }
            low = high;
            let later: Vec<usize> = self
                .outcomes
                .range(low + 1..)
                .map(|(event, _)| *event)
                .collect();
            high = later
                .into_iter()
                .find(|event| self.is_inevitable(*event))
                .unwrap_or(total);
        }
    }

    fn is_inevitable(&mut self, event: usize) -> bool {
        self.sample(event, TEST_BRANCHES, PASSES_TOLERATED) <= PASSES_TOLERATED
    }

    /// Runs branches after `event` until there are `count` of them or more than `passes_max` have passed. Returns the
    /// number of branches that passed.
    fn sample(&mut self, event: usize, count: usize, passes_max: usize) -> usize {
        let outcomes = self.outcomes.entry(event).or_default();
        let passes = |outcomes: &[bool]| outcomes.iter().filter(|failed| !**failed).count();
        if outcomes.len() < count && passes(outcomes) <= passes_max {
            let keys = outcomes.len() as u64 + 1..=count as u64;
            self.runner.run(event, keys, &mut |failed| {
                outcomes.push(failed);
                match passes(outcomes) > passes_max {
                    true => ControlFlow::Break(()),
                    false => ControlFlow::Continue(()),
                }
            });
        }
        passes(outcomes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl<F: Fn(usize, u64) -> bool> BranchRunner for F {
        fn run(
            &mut self,
            event: usize,
            mut keys: RangeInclusive<u64>,
            each: &mut dyn FnMut(bool) -> ControlFlow<()>,
        ) {
            let _ = keys.try_for_each(|key| each(self(event, key)));
        }
    }

    fn decisive_event(mut fails: impl Fn(usize, u64) -> bool) -> usize {
        DecisiveEventSearch::new(&mut fails).find_decisive_event(200, 300)
    }

    #[test]
    fn search_finds_the_event_after_which_all_branches_fail() {
        for decisive in [1, 20, 137, 200, 263] {
            let found = decisive_event(|event, key| event >= decisive || key.is_multiple_of(3));
            assert_eq!(found, decisive);
        }
    }

    #[test]
    fn one_passing_branch_does_not_move_the_decisive_event() {
        assert_eq!(decisive_event(|event, key| event >= 50 && key != 4), 50);
    }

    #[test]
    fn earlier_period_of_certain_failure_is_ignored_if_branches_pass_after_it() {
        assert_eq!(decisive_event(|event, _| !(70..130).contains(&event)), 130);
    }

    #[test]
    fn event_whose_further_branches_pass_is_not_decisive() {
        assert_eq!(
            decisive_event(|event, key| event >= 90 || (event >= 50 && key <= 12)),
            90
        );
    }

    #[test]
    fn plan_that_always_fails_has_no_decisive_event() {
        assert_eq!(decisive_event(|_, _| true), 0);
    }
}
