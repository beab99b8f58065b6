//! Minimises a failing plan while preserving its failure.
//!
//! The minimiser first removes large chunks of the plan, then ever smaller ones, and then simplifies what is left. The
//! result contains little more than is needed to cause the failure.
//!
//! Removing a part of the plan shifts the random values that a seed produces, so the same seed may miss a race that
//! still exists. Each candidate plan is therefore tried with one seed at first, and with several once runs are short.
//! The minimised plan stores the seed with which it fails.
//!
//! Shrinking removes every `expect`, so that the plan passes once the bug is fixed. If only an `expect` shows the
//! failure, it keeps all steps up to that one instead. If the plan also fails with the next five seeds, each smaller
//! plan must do so too. Otherwise the result may need another seed, which it stores.
//!
//! The steps of a sequence follow from the seed, so the minimiser looks for a seed with which the same kind of step fails
//! earlier.

mod premises;
mod removed;

pub use removed::removed_parts;

use crate::run::{self, FinishedRun, RunOptions, RunSpec, run_each};
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_plans::plan::{Plan, RunExpectations};
use gatehouse_plans::reduce::{removal, simplification};

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Number of seeds with which the minimiser runs each candidate plan, in its first and its second phase. The second
/// phase begins when one seed per candidate no longer finds a smaller failing plan.
const SEEDS_PER_PHASE: [u64; 2] = [1, 5];

/// Number of further seeds with which a plan must fail to count as reliable. A regression test that fails with few seeds
/// would soon stop showing its bug.
const CONFIRMING_SEEDS: u64 = 5;

/// Number of further seeds with which a failing sequence is run.
const SEQUENCE_SEEDS: usize = 100;

/// Default time limit for minimising a plan. Most plans need less.
pub const LONGEST: Duration = Duration::from_secs(60);

/// Result of minimising a failing plan.
pub struct MinimisedPlan {
    /// The minimised plan. It also records the seed with which it fails, and the planted bug if one was enabled.
    pub plan: Plan,
    /// Failing run of the minimised plan.
    pub run: FinishedRun,
    /// Number of simulation runs that the minimiser executed to test smaller plans.
    pub runs: u64,
}

/// Whether the plan of `run` can be minimised. This is true if the checker found a violation, if the cluster got stuck,
/// or if the checker itself failed.
///
/// It is false for a run that failed only because it exercised too few situations (insufficient coverage). A smaller
/// plan would exercise even fewer.
pub fn can_shrink(run: &FinishedRun) -> bool {
    is_failure(&run.verdict)
}

/// Whether two runs have failed in the same way.
pub(crate) fn is_same_failure(one: &Verdict, other: &Verdict) -> bool {
    (one.kind, &one.property, &one.signature, one.impact)
        == (other.kind, &other.property, &other.signature, other.impact)
}

/// Like [`can_shrink`], if only the verdict is known.
pub fn is_failure(verdict: &Verdict) -> bool {
    match verdict.kind {
        VerdictKind::Violation | VerdictKind::Stuck => true,
        VerdictKind::Undecided => verdict.property.as_deref() == Some("judge"),
        VerdictKind::Ok | VerdictKind::Nondeterminism => false,
    }
}

/// Returns a closure that tests for a timeout. The closure returns `true` once `limit` has passed since `after` was
/// called.
pub fn after(limit: Duration) -> impl Fn() -> bool {
    let start = Instant::now();
    move || start.elapsed() >= limit
}

/// Minimises the failing plan `plan`, that is, searches for a smaller plan that fails in the same way. `run` is the run
/// in which `plan` failed. The search executes `jobs` runs in parallel, and stops early once `is_out_of_time` returns
/// `true`.
///
/// At the end the resulting plan is run once more, and `None` is returned if it does not fail. The same plan and seed
/// must always give the same run. `None` therefore means that the simulator is nondeterministic, so that no minimised
/// plan can be trusted.
pub fn shrink(
    plan: &Plan,
    run: FinishedRun,
    options: &RunOptions,
    jobs: usize,
    is_out_of_time: &dyn Fn() -> bool,
) -> Option<MinimisedPlan> {
    let mut plan = plan.clone();
    plan.bug = run.bug.map(ToOwned::to_owned);
    plan.shows = Vec::new();
    plan.seeds = vec![run.seed];
    // Drop the minimum counts, which apply only to passing runs.
    plan.expect = RunExpectations {
        max_gap_ms: plan.expect.max_gap_ms,
        failing_steps: !plan.clients.is_empty(),
        ..RunExpectations::default()
    };
    let finding = run.verdict.signature.clone();
    let mut minimiser = PlanMinimiser {
        original: run.verdict.clone(),
        plan,
        run,
        options: options.clone(),
        jobs,
        is_out_of_time,
        runs: 0,
        keeps_expectations: false,
        is_reliable: false,
    };
    minimiser.remove_expectations();
    let is_in_sequence = minimiser.run.failed_step().is_some();
    if !is_out_of_time() && !is_in_sequence {
        minimiser.use_brief_check_if_sufficient();
        let named = simplification::with_named_stalls(&minimiser.plan, &minimiser.run.notes.stalls);
        minimiser.adopt_first_failing(&[named], 0, 1);
        let plan = Arc::new(minimiser.plan.clone());
        minimiser.is_reliable =
            plan.variation.is_empty() && minimiser.fails_with_other_seeds(&plan);
    }
    let needs_seeds = !minimiser.is_reliable && !is_in_sequence;
    for &seeds in &SEEDS_PER_PHASE[..if needs_seeds { 2 } else { 1 }] {
        while minimiser.try_all_reductions(seeds) {}
    }
    if is_in_sequence && !is_out_of_time() {
        minimiser.shorten_sequence();
    }
    let PlanMinimiser {
        plan, run, runs, ..
    } = minimiser;
    // Run the final plan with the caller's options, because the brief candidate runs have no explanation.
    let mut run = run::run(&Arc::new(plan.clone()), run.seed, options);
    run.focus_on(&finding);
    can_shrink(&run).then_some(MinimisedPlan { plan, run, runs })
}

struct PlanMinimiser<'s> {
    /// Smallest failing plan found so far.
    plan: Plan,
    /// A run of `plan` in which the failure occurred.
    run: FinishedRun,
    /// The original failure. A smaller plan is accepted only if it [has the same one](is_same_failure).
    original: Verdict,
    options: RunOptions,
    jobs: usize,
    /// Returns `true` when the time limit is reached. Called after each run.
    is_out_of_time: &'s dyn Fn() -> bool,
    runs: u64,
    /// Whether only the plan's own expectations show the failure.
    keeps_expectations: bool,
    /// Whether the original plan fails with most seeds.
    is_reliable: bool,
}

impl PlanMinimiser<'_> {
    /// Removes the plan's own expectations if the failure does not need them.
    fn remove_expectations(&mut self) {
        let general = premises::without_expectations(&self.plan);
        if general != self.plan && self.adopt_first_failing(&[general], 0, 1).is_none() {
            self.adopt_first_failing(
                &[premises::without_later_calls(&self.plan, &self.run)],
                0,
                1,
            );
            self.keeps_expectations = true;
        }
    }

    /// Whether `run` shows a mistake in its plan, `candidate`, that the current plan lacks.
    fn has_new_mistake(&self, candidate: &Plan, run: &FinishedRun) -> bool {
        let failure = premises::recorded_failure(run);
        let blames = |run| premises::blames_required_call(&self.plan, run);
        let lacks_order = |run: &FinishedRun| {
            let order = run
                .notes
                .order
                .as_ref()
                .filter(|_| run.notes.variation.order.is_some());
            order.is_some_and(|it| it.obstacle.is_some())
        };
        let is_new = failure != premises::recorded_failure(&self.run);
        failure.is_some_and(|(kind, _)| {
            is_new && !premises::is_due_to_bug(kind, &self.plan, candidate)
        }) || blames(run) && !blames(&self.run)
            || lacks_order(run) && !lacks_order(&self.run)
    }

    /// Speeds up minimisation by switching to the checker's fast mode, which skips the linearizability search. The
    /// switch is made only if the fast mode still detects the failure.
    fn use_brief_check_if_sufficient(&mut self) {
        let brief = RunOptions {
            brief: true,
            ..self.options.clone()
        };
        let run = run::run(&Arc::new(self.plan.clone()), self.run.seed, &brief);
        if self.has_same_failure(&run) {
            self.options = brief;
        }
    }

    /// Makes one pass over all ways to make the current plan smaller or simpler. Each candidate plan is run with up to
    /// `seeds` seeds.
    ///
    /// Returns whether another pass is worthwhile. That is the case if this pass reduced the plan and the time limit
    /// has not been reached.
    fn try_all_reductions(&mut self, seeds: u64) -> bool {
        let mut progressed = false;
        for section in removal::SECTIONS {
            let mut size = section.len(&self.plan);
            while size > 0 {
                progressed |= self
                    .adopt_failing_candidates(seeds, |plan| section.without_each_chunk(plan, size));
                size /= 2;
            }
        }
        for simplifier in simplification::SIMPLIFIERS {
            progressed |= self.adopt_failing_candidates(seeds, simplifier);
        }
        progressed && !(self.is_out_of_time)()
    }

    /// Shrinks the current plan with one kind of reduction, and returns whether the plan changed.
    ///
    /// `candidates` returns smaller variants of a plan. Each variant is run with up to `seeds` seeds. A variant that
    /// reproduces the failure becomes the current plan, and the search continues with that plan's variants.
    fn adopt_failing_candidates(
        &mut self,
        seeds: u64,
        candidates: impl Fn(&Plan) -> Vec<Plan>,
    ) -> bool {
        let mut from = 0;
        let mut progressed = false;
        // Continue at the same index: after a removal, the next candidate has moved into that position.
        while !(self.is_out_of_time)()
            && let Some(at) = self.adopt_first_failing(&candidates(&self.plan), from, seeds)
        {
            from = at;
            progressed = true;
        }
        progressed
    }

    /// Runs the candidate plans in `plans[from..]`, each with up to `seeds` seeds, until one reproduces the failure.
    /// Makes that candidate the current plan and returns its index in `plans`.
    fn adopt_first_failing(&mut self, plans: &[Plan], from: usize, seeds: u64) -> Option<usize> {
        let valid = plans.iter().enumerate().skip(from);
        let valid = valid.filter(|(_, plan)| **plan != self.plan && plan.check().is_ok());
        let valid = valid
            .filter(|(_, plan)| !self.keeps_expectations || premises::are_kept(&self.plan, plan));
        let valid: Vec<(usize, Arc<Plan>)> = valid
            .map(|(number, plan)| (number, Arc::new(plan.clone())))
            .collect();
        let seeds_per_plan =
            usize::try_from(seeds).expect("the number of seeds per candidate plan fits in usize");
        let first_seed = self.run.seed;
        let work = |number: usize| RunSpec {
            plan: Arc::clone(&valid[number / seeds_per_plan].1),
            seed: first_seed.wrapping_add((number % seeds_per_plan) as u64),
            options: self.options.clone(),
        };
        let (mut run_count, mut found) = (0, None);
        run_each(valid.len() * seeds_per_plan, work, self.jobs, |mut run| {
            let candidate = &valid[run_count / seeds_per_plan].1;
            run_count += 1;
            run.focus_on(&self.original.signature);
            if self.has_same_failure(&run) && !self.has_new_mistake(candidate, &run) {
                found = Some(run);
            }
            if found.is_some() || (self.is_out_of_time)() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        });
        self.runs += run_count as u64;
        let run = found?;
        let (number, plan) = &valid[(run_count - 1) / seeds_per_plan];
        if self.is_reliable && !self.fails_with_other_seeds(plan) {
            let next = (!(self.is_out_of_time)()).then_some(number + 1)?;
            return self.adopt_first_failing(plans, next, seeds);
        }
        self.plan = Plan {
            seeds: vec![run.seed],
            ..Plan::clone(plan)
        };
        self.run = run;
        Some(*number)
    }

    /// Adopts the seed with which the plan's sequence fails in the same way after the fewest steps.
    fn shorten_sequence(&mut self) {
        let (plan, first_seed) = (Arc::new(self.plan.clone()), self.run.seed);
        let options = self.options.clone();
        let work = |number: usize| RunSpec {
            plan: Arc::clone(&plan),
            seed: first_seed.wrapping_add(number as u64 + 1),
            options: options.clone(),
        };
        let steps = |run: &FinishedRun| run.failed_step().map(|step| step.number);
        run_each(SEQUENCE_SEEDS, work, self.jobs, |run| {
            self.runs += 1;
            if self.has_same_failure(&run) && steps(&run) < steps(&self.run) {
                (self.plan.seeds, self.run) = (vec![run.seed], run);
            }
            match steps(&self.run) == Some(1) || (self.is_out_of_time)() {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        });
    }

    fn fails_with_other_seeds(&mut self, plan: &Arc<Plan>) -> bool {
        (1..=CONFIRMING_SEEDS).all(|offset| {
            if (self.is_out_of_time)() {
                return false;
            }
            let mut run = run::run(plan, self.run.seed.wrapping_add(offset), &self.options);
            run.focus_on(&self.original.signature);
            self.runs += 1;
            self.has_same_failure(&run)
        })
    }

    fn has_same_failure(&self, run: &FinishedRun) -> bool {
        is_same_failure(&run.verdict, &self.original)
    }
}
