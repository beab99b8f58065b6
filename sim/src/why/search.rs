//! Finds the *decisive event* of a failing run: the event after which almost every branch fails. A branch is a rerun
//! that repeats the run up to some event, and then makes different random choices.
//!
//! Consider the probability of the failure, given the first N events. It starts at the plan's failure rate and ends at
//! 1, but it need not rise steadily. The search therefore first samples the whole run, and then bisects the last
//! interval in which the probability becomes high. An event is named only if fresh branches confirm that it raises the
//! probability. If that one does not, the search tries the steepest rise instead. No step depends on the machine's speed.

use super::significance::{BranchComparison, confirm};
use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};

/// Number of equal intervals into which the search divides a failing run, from its start until the failure is visible.
/// The search estimates the probability of the failure at each boundary. It then bisects the interval in which the
/// failure becomes inevitable.
const INTERVALS: usize = 10;

/// Number of reruns per sampled event when the search first scans the whole failing run. Each rerun (branch) repeats
/// the run up to that event, and then makes different random choices.
const SAMPLE_BRANCHES: usize = 6;

/// Number of reruns that test whether a failure is inevitable after a given event. Each rerun (branch) repeats the
/// failing run up to that event, and then makes different random choices.
const TEST_BRANCHES: usize = 12;

/// Number of reruns, out of [`TEST_BRANCHES`], that may pass while a failure still counts as inevitable. It is not zero
/// because a later random event, such as a lost connection, can hide almost any failure.
const PASSES_TOLERATED: usize = 1;

/// Number of reruns in each of the two samples that confirm which event makes a failure inevitable. The reruns of one
/// sample diverge from the failing run just before that event. Those of the other diverge just after it.
const FINAL_BRANCHES: usize = 20;

/// Number of reruns, out of [`FINAL_BRANCHES`], that may pass when the search confirms that an event makes the failure
/// inevitable. If more pass, the event is rejected and the search continues at later events.
const FINAL_PASSES_TOLERATED: usize = 2;

/// Executor of reruns of a failing run. Each rerun repeats the first `event` events, and then makes different random
/// choices.
///
/// `run` executes one rerun for each number in `keys`, in order. The number selects the new random choices. After each
/// rerun, `run` tells `each` whether the rerun failed, and stops if `each` returns `Break`.
pub(super) trait RerunExecutor {
    fn run(
        &mut self,
        event: usize,
        keys: RangeInclusive<u64>,
        each: &mut dyn FnMut(bool) -> ControlFlow<()>,
    );
}

/// State of the search for the decisive event of a failing run, which is the event that makes the failure inevitable.
pub(super) struct FailureCausingEventSearch<'r, R> {
    runner: &'r mut R,
    /// Results of the reruns (branches) so far. The map key is the number of events that a rerun repeats before it
    /// makes different random choices. The value has one element per rerun, in the order of the branch keys, which is
    /// `true` if the rerun failed.
    pub(super) outcomes: BTreeMap<usize, Vec<bool>>,
}

impl<'r, R: RerunExecutor> FailureCausingEventSearch<'r, R> {
    pub(super) fn new(runner: &'r mut R) -> FailureCausingEventSearch<'r, R> {
        FailureCausingEventSearch {
            runner,
            outcomes: BTreeMap::new(),
        }
    }

    /// Returns an event that significantly raises the probability of the failure, preferably `inevitable`, the result
    /// of [`Self::find_decisive_event`].
    pub(super) fn find_confirmed_event(
        &mut self,
        inevitable: usize,
    ) -> Option<(usize, BranchComparison)> {
        if inevitable == 0 {
            return None;
        }
        self.confirmed(inevitable).or_else(|| {
            let event = self.steepest_rise().filter(|event| *event != inevitable)?;
            self.confirmed(event)
        })
    }

    fn confirmed(&mut self, event: usize) -> Option<(usize, BranchComparison)> {
        let counts = confirm(|is_after, keys| {
            let mut outcomes = Vec::new();
            self.runner
                .run(event - usize::from(!is_after), keys, &mut |failed| {
                    outcomes.push(failed);
                    ControlFlow::Continue(())
                });
            outcomes
        });
        Some((event, counts?))
    }

    /// Takes the two neighbouring samples between which the failures rise most, and halves their interval towards the
    /// larger rise until one event is left.
    fn steepest_rise(&mut self) -> Option<usize> {
        let events = Vec::from_iter(self.outcomes.keys().copied());
        let rise =
            |search: &mut Self, low, high| search.percent_failed(high) - search.percent_failed(low);
        let steepest = events
            .windows(2)
            .max_by_key(|pair| rise(self, pair[0], pair[1]))?;
        let (mut low, mut high) = (steepest[0], steepest[1]);
        while high > low + 1 {
            let middle = low.midpoint(high);
            match rise(self, low, middle) > rise(self, middle, high) {
                true => high = middle,
                false => low = middle,
            }
        }
        Some(high)
    }

    fn percent_failed(&mut self, event: usize) -> i64 {
        let passes = self.sample(event, TEST_BRANCHES, usize::MAX);
        100 - i64::try_from(100 * passes / self.outcomes[&event].len()).unwrap_or_default()
    }

    /// Returns the number of the event after which the run's failure is inevitable, or 0 if it is inevitable from the
    /// start. The run has `total` events, and its failure becomes visible after the first `detected` of them.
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

    /// Returns the number of the event that makes the run's failure inevitable, found by binary search. The failure
    /// must be avoidable after `low` events, and must seem inevitable after `high` events.
    ///
    /// Each probe is a random sample of reruns, so the search can stop too early by chance. Its result is therefore
    /// tested with more reruns. If that test fails, the search continues at later events, up to event number `total`.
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

    /// Reruns the failing run, and returns how many reruns passed. Each rerun repeats the first `event` events, and
    /// then makes different random choices.
    ///
    /// Stops once there are `count` reruns, or once more than `passes_max` of them have passed.
    ///
    /// Results are cached per `event`. Cached reruns count towards both limits and towards the returned number.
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

    impl<F: Fn(usize, u64) -> bool> RerunExecutor for F {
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
        FailureCausingEventSearch::new(&mut fails).find_decisive_event(200, 300)
    }

    #[test]
    fn search_finds_the_event_after_which_every_rerun_fails() {
        for decisive in [1, 20, 137, 200, 263] {
            let found = decisive_event(|event, key| event >= decisive || key.is_multiple_of(3));
            assert_eq!(found, decisive);
        }
    }

    #[test]
    fn failure_counts_as_inevitable_despite_one_passing_rerun() {
        assert_eq!(decisive_event(|event, key| event >= 50 && key != 4), 50);
    }

    #[test]
    fn search_blames_the_later_event_if_a_failure_becomes_inevitable_twice() {
        assert_eq!(decisive_event(|event, _| !(70..130).contains(&event)), 130);
    }

    #[test]
    fn search_does_not_blame_an_event_if_additional_reruns_pass() {
        assert_eq!(
            decisive_event(|event, key| event >= 90 || (event >= 50 && key <= 12)),
            90
        );
    }

    fn confirmed_event(mut fails: impl Fn(usize, u64) -> bool) -> Option<usize> {
        let mut search = FailureCausingEventSearch::new(&mut fails);
        let inevitable = search.find_decisive_event(200, 300);
        search
            .find_confirmed_event(inevitable)
            .map(|(event, _)| event)
    }

    #[test]
    fn event_is_not_named_if_fresh_reruns_show_no_difference() {
        assert_eq!(
            confirmed_event(|event, key| event >= 50 && key <= 20 || !key.is_multiple_of(5)),
            None
        );
    }

    #[test]
    fn steepest_rise_is_named_if_the_failure_becomes_inevitable_gradually() {
        let fails =
            |event, key: u64| event >= 150 && key <= 20 || event >= 33 && !key.is_multiple_of(5);
        assert_eq!(confirmed_event(fails), Some(33));
    }

    #[test]
    fn failure_is_inevitable_from_the_start_if_every_rerun_fails() {
        assert_eq!(decisive_event(|_, _| true), 0);
    }
}
