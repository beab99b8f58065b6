//! The search for a small plan that shows the same finding as a large one.

use super::sequence::{as_etcdctl_would_run, is_on_one_member, make_loadable, sequential_variants};
use super::setup::shorter_setups;
use crate::error::LiveError;
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::plan::Plan;
use gatehouse_plans::reduce::removal::{SECTIONS, ShrinkablePlanSection};
use gatehouse_plans::reduce::simplification::REAL_CLUSTER_SIMPLIFIERS;
use std::time::{Duration, Instant};

/// Number of runs that measure how often the shrunk plan fails.
const MEASURING_RUNS: u32 = 10;

/// Number of consecutive runs in which a test plan must fail without one of its faults, before the shrinker removes
/// that fault.
///
/// The number is high because a race may fail every time with the fault, but only sometimes without it. Removing the
/// fault would then make the plan unreliable.
const RUNS_WITHOUT_FAULT: u32 = 6;

/// Maximum number of runs per candidate plan while the shrinker works on an intermittent failure. Such a failure is
/// shrunk in three phases, and each element is the limit for one phase. A failure is intermittent if the shrinker could
/// not reproduce it twice in a row.
const ATTEMPTS_PER_PHASE: [u32; 3] = [2, 5, 12];

/// A run of a plan that reproduced the failure that the shrinker is looking for.
#[derive(Clone)]
pub(crate) struct FailedRun {
    pub(crate) history: History,
    /// Description of the finding in this run, with the calls that show it.
    pub(crate) verdict: Verdict,
}

/// Runs candidate plans for the shrinker, and reports whether they reproduce the failure of the original plan.
pub(crate) trait ShrinkCandidateRunner {
    /// Runs `plan` once with `seed`. Returns the run if it reproduced the original failure, and `None` otherwise.
    async fn run(&mut self, plan: &Plan, seed: u64) -> Result<Option<FailedRun>, LiveError>;

    /// Returns whether the user has asked the program to stop.
    fn is_interrupted(&self) -> bool;
}

pub(crate) struct ShrunkPlan {
    pub(crate) plan: Plan,
    /// A failed run of `plan`.
    pub(crate) run: FailedRun,
    /// Number of times that `plan` was run after shrinking, to measure how often it fails.
    pub(crate) runs: u32,
    /// Number of runs, out of `runs`, in which `plan` reproduced the original failure.
    pub(crate) failures: u32,
    /// A run that shows the same failure when the calls of `plan` are sent in the manner of `etcdctl`. That means one
    /// call at a time, each after its own login. It is `None` if the failure does not occur in that manner.
    pub(crate) etcdctl_run: Option<FailedRun>,
}

/// Required number of failed runs for the shrinker to keep a candidate plan as the smallest failing plan so far.
#[derive(Clone, Copy)]
enum ShrunkPlanAcceptanceRule {
    /// The candidate plan must fail in this many consecutive runs. This keeps a plan that fails reliably from being
    /// replaced by one that failed by chance.
    FailsInARow(u32),
    /// The candidate plan must fail at least once in this many runs.
    FailsWithin(u32),
}

/// Shrinks `plan`, which failed in `run`, and measures how often the result fails. The search and the measurement may
/// each take up to `budget`.
pub(crate) async fn shrink(
    tester: &mut impl ShrinkCandidateRunner,
    plan: &Plan,
    run: FailedRun,
    budget: Duration,
) -> Result<ShrunkPlan, LiveError> {
    let mut search = ShrinkSearch {
        tester,
        plan: plan.clone(),
        seed: run.history.header.seed,
        run,
        rejected: Vec::new(),
        start: Instant::now(),
        budget,
    };
    let without_faults = Plan {
        faults: Vec::new(),
        ..plan.clone()
    };
    let reliable = ShrunkPlanAcceptanceRule::FailsInARow(2);
    if search.adopt_sequential_variant(reliable).await?
        || search.adopt(without_faults, reliable).await?
        || search.test(plan, reliable).await?.is_some()
    {
        search.reduce(reliable).await?;
    } else {
        for attempts in ATTEMPTS_PER_PHASE {
            search.rejected.clear();
            search
                .reduce(ShrunkPlanAcceptanceRule::FailsWithin(attempts))
                .await?;
        }
    }
    search.start = Instant::now();
    search.measure().await
}

struct ShrinkSearch<'t, T> {
    tester: &'t mut T,
    /// The smallest failing plan so far.
    plan: Plan,
    /// A failed run of `plan`.
    run: FailedRun,
    /// The candidate plans that did not fail often enough in the current phase of the search. The phase does not run
    /// them again.
    rejected: Vec<Plan>,
    seed: u64,
    start: Instant,
    budget: Duration,
}

impl<T: ShrinkCandidateRunner> ShrinkSearch<'_, T> {
    fn must_stop(&self) -> bool {
        self.start.elapsed() >= self.budget || self.tester.is_interrupted()
    }

    /// Shrinks the current test plan by removing and simplifying its parts, one change at a time. A change is kept if
    /// the plan still fails as often as `acceptance` requires. Stops when no further change can be kept, or when the
    /// time is up.
    async fn reduce(&mut self, acceptance: ShrunkPlanAcceptanceRule) -> Result<(), LiveError> {
        loop {
            let before = self.plan.clone();
            if self.plan.clients.len() > 1 {
                self.adopt_sequential_variant(acceptance).await?;
            }
            // A shorter set-up makes every further run faster.
            self.adopt_first(shorter_setups(&self.plan), acceptance)
                .await?;
            for section in SECTIONS {
                let mut size = section.len(&self.plan).div_ceil(2);
                if matches!(section, ShrinkablePlanSection::Setup) {
                    self.adopt_first(shorter_setups(&self.plan), acceptance)
                        .await?;
                    size = size.min(1);
                }
                while size > 0 {
                    // Begin at the end, because later steps depend on earlier ones.
                    let variants = |plan: &Plan| {
                        let variants = section.without_each_chunk(plan, size);
                        variants.into_iter().rev().collect()
                    };
                    self.adopt_each(variants, acceptance).await?;
                    size /= 2;
                }
            }
            for simplifier in REAL_CLUSTER_SIMPLIFIERS {
                self.adopt_each(simplifier, acceptance).await?;
            }
            if self.plan == before || self.must_stop() {
                return Ok(());
            }
        }
    }

    /// Tries to replace the current test plan with a sequential one, in which a single client repeats calls from the
    /// failed run. Several sequential plans are tried. The first one that fails as often as `acceptance` requires
    /// becomes the current plan. Returns whether the plan was replaced.
    async fn adopt_sequential_variant(
        &mut self,
        acceptance: ShrunkPlanAcceptanceRule,
    ) -> Result<bool, LiveError> {
        let FailedRun {
            history, verdict, ..
        } = &self.run;
        let variants = sequential_variants(&self.plan, history, &verdict.calls);
        self.adopt_first(variants, acceptance).await
    }

    /// Replaces the current plan by the first plan in `variants` that fails as often as `acceptance` requires. Returns
    /// whether the plan was replaced.
    async fn adopt_first(
        &mut self,
        variants: Vec<Plan>,
        acceptance: ShrunkPlanAcceptanceRule,
    ) -> Result<bool, LiveError> {
        for variant in variants {
            if self.adopt(variant, acceptance).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Shrinks the current test plan with the function `variants`, which derives candidate plans from a plan.
    ///
    /// The candidates are run in turn. If one fails as often as `acceptance` requires, it becomes the current plan. The
    /// method then continues with the candidates of that new plan.
    async fn adopt_each(
        &mut self,
        variants: impl Fn(&Plan) -> Vec<Plan>,
        acceptance: ShrunkPlanAcceptanceRule,
    ) -> Result<(), LiveError> {
        let mut position = 0;
        'derive: while !self.must_stop() {
            for variant in variants(&self.plan).into_iter().skip(position) {
                // Keep the position: after a removal, the next variant has moved into it.
                if self.adopt(variant, acceptance).await? {
                    continue 'derive;
                }
                position += 1;
            }
            break;
        }
        Ok(())
    }

    /// Tests the candidate plan `variant`. If the candidate fails as often as `acceptance` requires, it becomes the
    /// current plan and the method returns `true`. A candidate that is invalid or has already been tried is not run.
    async fn adopt(
        &mut self,
        mut variant: Plan,
        acceptance: ShrunkPlanAcceptanceRule,
    ) -> Result<bool, LiveError> {
        make_loadable(&mut variant, self.run.history.header.members);
        let is_known = variant == self.plan || self.rejected.contains(&variant);
        if is_known || self.must_stop() || variant.check().is_err() {
            return Ok(false);
        }
        let acceptance = match acceptance {
            ShrunkPlanAcceptanceRule::FailsInARow(_) if is_on_one_member(&self.plan) => {
                // A sequential plan on one member does not depend on timing, so a second run would be wasted.
                ShrunkPlanAcceptanceRule::FailsInARow(1)
            }
            ShrunkPlanAcceptanceRule::FailsInARow(_)
                if variant.faults.len() < self.plan.faults.len() && !is_on_one_member(&variant) =>
            {
                ShrunkPlanAcceptanceRule::FailsInARow(RUNS_WITHOUT_FAULT)
            }
            acceptance => acceptance,
        };
        let Some(run) = self.test(&variant, acceptance).await? else {
            self.rejected.push(variant);
            return Ok(false);
        };
        (self.plan, self.run) = (variant, run);
        Ok(true)
    }

    /// Runs `plan` to find out whether it fails as often as `acceptance` requires. If so, returns the last failed run.
    async fn test(
        &mut self,
        plan: &Plan,
        acceptance: ShrunkPlanAcceptanceRule,
    ) -> Result<Option<FailedRun>, LiveError> {
        let (runs_max, mut failures_needed) = match acceptance {
            ShrunkPlanAcceptanceRule::FailsInARow(runs) => (runs, runs),
            ShrunkPlanAcceptanceRule::FailsWithin(attempts) => (attempts, 1),
        };
        for runs_left in (1..=runs_max).rev() {
            if runs_left < failures_needed || self.must_stop() {
                break;
            }
            if let Some(run) = self.tester.run(plan, self.seed).await? {
                failures_needed -= 1;
                if failures_needed == 0 {
                    return Ok(Some(run));
                }
            }
        }
        Ok(None)
    }

    /// Measures how often the shrunk plan fails. Also tests whether the plan still fails if its calls are sent as an
    /// `etcdctl` script would send them.
    async fn measure(mut self) -> Result<ShrunkPlan, LiveError> {
        let scripted = as_etcdctl_would_run(&self.plan, &self.run.history);
        let etcdctl_run = self
            .test(&scripted, ShrunkPlanAcceptanceRule::FailsInARow(2))
            .await?;
        let (mut runs, mut failures) = (0, 0);
        while runs < MEASURING_RUNS && !self.must_stop() {
            // Use consecutive seeds, as the command that repeats the plan does.
            let seed = self.seed.wrapping_add(runs.into());
            let has_failed = self.tester.run(&self.plan, seed).await?.is_some();
            failures += u32::from(has_failed);
            runs += u32::from(has_failed || !self.tester.is_interrupted());
        }
        Ok(ShrunkPlan {
            plan: self.plan,
            run: self.run,
            runs,
            failures,
            etcdctl_run,
        })
    }
}
