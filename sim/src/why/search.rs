//! Finds the *decisive event* of a failing run: the event after which almost every branch fails. A branch is a rerun
//! that repeats the run up to some event, and then makes different random choices.
//!
//! Consider the probability of the failure, given the first N events. It starts at the plan's failure rate and ends at
//! 1, but it need not rise steadily. The search therefore first samples the whole run, and then bisects the last
//! interval in which the probability becomes high. An event is named only if fresh branches confirm that it raises the
//! probability. If that one does not, the search tries the steepest rises instead. No step depends on the machine's speed.

use super::significance::{BranchComparison, confirm};
use std::collections::{BTreeMap, BTreeSet};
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

/// Maximum number of events that are tested on fresh branches.
const CANDIDATES_MAX: usize = 3;

/// Maximum number of samples that the search for one steep rise adds.
const REFINEMENTS_MAX: usize = 24;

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
        let (mut event, mut rejected) = (inevitable, BTreeSet::new());
        loop {
            if let Some(comparison) = self.confirm(event, rejected.len()) {
                return Some((event, comparison));
            }
            rejected.insert(event);
            if rejected.len() == CANDIDATES_MAX {
                return None;
            }
            event = self.find_steepest_rise(&rejected)?;
        }
    }

    /// Tests `event` on fresh branches, and keeps their outcomes for the choice of the next candidate.
    fn confirm(&mut self, event: usize, test_number: usize) -> Option<BranchComparison> {
        confirm(test_number, |is_after, keys| {
            let (event, mut outcomes) = (event - usize::from(!is_after), Vec::new());
            self.runner.run(event, keys, &mut |failed| {
                outcomes.push(failed);
                ControlFlow::Continue(())
            });
            self.outcomes.entry(event).or_default().extend(&outcomes);
            outcomes
        })
    }

    /// Samples the interval with the steepest rise until it is a single event with enough branches on both sides.
    fn find_steepest_rise(&mut self, rejected: &BTreeSet<usize>) -> Option<usize> {
        for _ in 0..REFINEMENTS_MAX {
            let (low, high) = steepest_rise(&self.outcomes, rejected)?;
            if high > low + 1 {
                self.sample(low.midpoint(high), TEST_BRANCHES, usize::MAX);
            } else if let Some(event) = [low, high]
                .into_iter()
                .find(|event| self.outcomes[event].len() < FINAL_BRANCHES)
            {
                self.sample(event, FINAL_BRANCHES, usize::MAX);
            } else {
                return Some(high);
            }
        }
        None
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

/// Consecutive sampled events that are taken to have the same probability of failure.
struct Level {
    events: RangeInclusive<usize>,
    failed: f64,
    branches: f64,
}

impl Level {
    fn rate(&self) -> f64 {
        self.failed / self.branches
    }
}

/// Returns the neighbouring sampled events between which the probability of failure rises most, except at `rejected`
/// events. Single samples are too noisy to compare, so each is pooled with those before it until the probability never
/// falls (isotonic regression).
fn steepest_rise(
    outcomes: &BTreeMap<usize, Vec<bool>>,
    rejected: &BTreeSet<usize>,
) -> Option<(usize, usize)> {
    let mut levels: Vec<Level> = Vec::new();
    for (event, outcomes) in outcomes {
        let mut level = Level {
            events: *event..=*event,
            failed: outcomes.iter().map(|failed| f64::from(*failed)).sum(),
            branches: outcomes.iter().map(|_| 1.0).sum(),
        };
        while let Some(last) = levels.pop_if(|last| last.rate() >= level.rate()) {
            level.events = *last.events.start()..=*event;
            level.failed += last.failed;
            level.branches += last.branches;
        }
        levels.push(level);
    }
    let rise = |pair: &[Level]| pair[1].rate() - pair[0].rate();
    let pairs = levels.windows(2);
    let pair = pairs
        .filter(|pair| !rejected.contains(pair[1].events.start()))
        .max_by(|one, other| rise(one).total_cmp(&rise(other)))?;
    Some((*pair[0].events.end(), *pair[1].events.start()))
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
    fn one_jump_in_a_noisy_gradual_rise_is_usually_named() {
        let is_found = |seed: &u64| {
            let fails = |event: usize, key: u64| {
                let percent = event * 35 / 200 + if event >= 77 { 65 } else { 15 };
                let input = format!("{seed} {event} {key}");
                xxhash_rust::xxh3::xxh3_64(input.as_bytes()) % 100 < percent as u64
            };
            confirmed_event(fails) == Some(77)
        };
        let found = (0..200).filter(is_found).count();
        assert!(found >= 180, "{found} of 200");
    }

    #[test]
    fn failure_is_inevitable_from_the_start_if_every_rerun_fails() {
        assert_eq!(decisive_event(|_, _| true), 0);
    }
}
