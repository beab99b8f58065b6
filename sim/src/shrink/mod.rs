//! Minimises a failing plan while preserving its failure.
//!
//! The minimiser removes large chunks first, then ever smaller ones, and then simplifies what is left. The result
//! contains little more than the failure needs.
//!
//! Removing a part of the plan shifts the random values that a seed produces, so the same seed may miss a race that
//! still exists. Each candidate plan is therefore tried with one seed at first, and with several once runs are short.
//! The plan keeps the seed that fails.

mod cuts;
mod plainer;
mod way;

#[cfg(test)]
mod tests;

use crate::run::{self, Options, Run, Work, run_each};
use gatehouse_clients::plan::{Expect, Plan};
use gatehouse_judge::verdict::VerdictKind;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};
use way::Way;

/// Number of seeds tried per candidate plan in each phase. The second phase starts when the first makes no more
/// progress.
const SEEDS: [u64; 2] = [1, 5];

/// Default time limit for minimising a plan. Most plans need less.
pub const LONGEST: Duration = Duration::from_secs(60);

/// Result of minimising a failing plan.
pub struct Shrunk {
    /// Minimised plan, including the failing seed and the planted bug, if one was enabled.
    pub plan: Plan,
    /// Failing run of the minimised plan.
    pub run: Run,
    /// Number of candidate runs made during minimisation.
    pub runs: u64,
}

/// Whether `run` has a failure that minimisation can preserve: a violation, a stuck cluster or a failure of the checker
/// itself. Insufficient coverage does not qualify, since a smaller plan only covers less.
pub fn can_shrink(run: &Run) -> bool {
    match run.verdict.kind {
        VerdictKind::Violation | VerdictKind::Stuck => true,
        VerdictKind::Undecided => run.verdict.property.as_deref() == Some("judge"),
        VerdictKind::Ok | VerdictKind::Nondeterminism => false,
    }
}

/// Returns a closure that reports whether `limit` has elapsed since this call.
pub fn after(longest: Duration) -> impl Fn() -> bool {
    let start = Instant::now();
    move || start.elapsed() >= longest
}

/// Minimises `plan`, given its failing `run`. Executes `jobs` runs in parallel and stops early once `is_out_of_time`
/// returns `true`.
///
/// Returns `None` if the final plan does not fail again. Plan and seed determine a run, so this indicates
/// nondeterminism, and no minimised plan could be trusted.
pub fn shrink(
    plan: &Plan,
    run: Run,
    options: &Options,
    jobs: usize,
    is_over: &dyn Fn() -> bool,
) -> Option<Shrunk> {
    let mut plan = plan.clone();
    plan.bug = run.bug.map(ToOwned::to_owned);
    plan.shows = Vec::new();
    plan.seeds = vec![run.seed];
    // Drop the minimum counts, which apply only to passing runs.
    plan.expect = Expect {
        max_gap_ms: plan.expect.max_gap_ms,
        ..Expect::default()
    };
    let mut shrinking = Shrinking {
        way: Way::of(&run),
        plan,
        run,
        options: options.clone(),
        jobs,
        is_over,
        runs: 0,
    };
    if !is_over() {
        shrinking.judge_briefly();
    }
    for seeds in SEEDS {
        while shrinking.round(seeds) {}
    }
    let Shrinking {
        plan, run, runs, ..
    } = shrinking;
    // Run the final plan with the caller's options, because the brief candidate runs have no explanation.
    let run = run::run(&Arc::new(plan.clone()), run.seed, options);
    can_shrink(&run).then_some(Shrunk { plan, run, runs })
}

struct Shrinking<'s> {
    /// Smallest failing plan found so far.
    plan: Plan,
    /// Failing run of `plan`.
    run: Run,
    /// Signature of the original failure, which every smaller plan must reproduce.
    way: Way,
    options: Options,
    jobs: usize,
    /// Returns `true` when the time limit is reached. Called after each run.
    is_over: &'s dyn Fn() -> bool,
    runs: u64,
}

impl Shrinking<'_> {
    /// Switches to the faster check that skips the linearizability search, if that check still detects the failure.
    fn judge_briefly(&mut self) {
        let brief = Options {
            brief: true,
            ..self.options.clone()
        };
        let run = run::run(&Arc::new(self.plan.clone()), self.run.seed, &brief);
        if self.is_same(&run) {
            self.options = brief;
        }
    }

    /// Tries every removal and simplification. Returns `true` if the plan got smaller and there is time left.
    fn round(&mut self, seeds: u64) -> bool {
        let mut smaller = false;
        for part in cuts::PARTS {
            let mut size = part.len(&self.plan);
            while size > 0 {
                smaller |= self.pass(seeds, |plan| part.without_each(plan, size));
                size /= 2;
            }
        }
        for kind in plainer::KINDS {
            smaller |= self.pass(seeds, kind);
        }
        smaller && !(self.is_over)()
    }

    /// Repeatedly replaces the plan with the next failing plan that `candidates` derives from it. Returns whether the
    /// plan was replaced.
    fn pass(&mut self, seeds: u64, smaller: impl Fn(&Plan) -> Vec<Plan>) -> bool {
        let mut from = 0;
        let mut any = false;
        // Continue at the same index: after a removal, the next candidate has moved into that position.
        while !(self.is_over)()
            && let Some(at) = self.first_failing(&smaller(&self.plan), from, seeds)
        {
            from = at;
            any = true;
        }
        any
    }

    /// Adopts the first of `plans`, starting at index `from`, that reproduces the failure, and returns its index.
    fn first_failing(&mut self, plans: &[Plan], from: usize, seeds: u64) -> Option<usize> {
        let sound = plans.iter().enumerate().skip(from);
        let sound = sound.filter(|(_, plan)| **plan != self.plan && plan.check().is_ok());
        let sound: Vec<(usize, Arc<Plan>)> = sound
            .map(|(number, plan)| (number, Arc::new(plan.clone())))
            .collect();
        let each = usize::try_from(seeds).expect("a few");
        let first = self.run.seed;
        let work = |number: usize| Work {
            plan: Arc::clone(&sound[number / each].1),
            seed: first.wrapping_add((number % each) as u64),
            options: self.options.clone(),
        };
        let (mut made, mut found) = (0, None);
        run_each(sound.len() * each, work, self.jobs, |run| {
            made += 1;
            if self.is_same(&run) {
                found = Some(run);
            }
            if found.is_some() || (self.is_over)() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        });
        self.runs += made as u64;
        let run = found?;
        let (number, plan) = &sound[(made - 1) / each];
        self.plan = Plan {
            seeds: vec![run.seed],
            ..Plan::clone(plan)
        };
        self.run = run;
        Some(*number)
    }

    /// Whether `run` has the same failure signature as the original run.
    fn is_same(&self, run: &Run) -> bool {
        Way::of(run) == self.way
    }
}
