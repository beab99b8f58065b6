//! A plan as a user writes it, and functions that run and shrink a plan as a user would.

use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::plan::{Plan, text};
use gatehouse_sim::run::{RunOptions, run};
use gatehouse_sim::shrink::shrink;
use std::cell::Cell;
use std::sync::Arc;

/// The plan of the tutorial of release 0.9.0, which has `setup`, `[liveness]` and `login` steps.
pub(crate) fn tutorial() -> &'static str {
    include_str!("revoked-role.toml")
}

pub(crate) fn assert_passes(plan: Plan, seeds: impl Iterator<Item = u64>) {
    let plan = Arc::new(plan);
    for seed in seeds {
        let verdict = run(&plan, seed, &RunOptions::default()).verdict;
        assert_eq!(
            verdict.kind,
            VerdictKind::Ok,
            "seed {seed}: {verdict}\n{}",
            text(&plan)
        );
    }
}

/// Shrinks `plan`. The limit is a count, so that the result does not depend on the machine.
pub(crate) fn shrunk(plan: &Plan, polls_max: u32) -> Plan {
    let (options, polls) = (RunOptions::default(), Cell::new(0));
    let failed = run(&plan.clone().into(), plan.seeds[0], &options);
    let is_over = || polls.replace(polls.get() + 1) > polls_max;
    shrink(plan, failed, &options, 1, &is_over).unwrap().plan
}
