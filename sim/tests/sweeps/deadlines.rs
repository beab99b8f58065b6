//! Tests that the rules about deadlines are in force in generated plans.

use crate::bugs::built;
use crate::size::thorough;
use gatehouse::planted::Bug;
use gatehouse_judge::coverage::{Rule, RuleCoverage};
use gatehouse_judge::record::Op;
use gatehouse_plans::fuzz::{self, FuzzProfile};
use gatehouse_sim::plan::{MaxStaleness, Plan};
use gatehouse_sim::run::{FinishedRun, RunOptions, run};
use std::sync::Arc;

type PlanFilter = fn(&Plan) -> bool;

fn calls(plan: &Plan, is_wanted: fn(&Op) -> bool) -> bool {
    let mut steps = plan.clients.iter().flat_map(|client| &client.steps);
    steps.any(|step| is_wanted(&step.op))
}

const LOCKS: PlanFilter = |plan| calls(plan, |op| op.place().is_some());
const WATCHES: PlanFilter = |plan| calls(plan, Op::is_watch);
const LEASES: PlanFilter = |plan| calls(plan, |op| matches!(op, Op::LeaseTimeToLive { .. }));
const RENEWALS: PlanFilter =
    |plan| calls(plan, |op| matches!(op, Op::LeaseKeepAlive { .. })) && !LEASES(plan);
const IDLE_TOKENS: PlanFilter = |plan| plan.tokens.ttl_ms < 60_000;
const STALENESS: PlanFilter = |plan| plan.cluster.staleness_bound_ms().is_some();
const STREAMS: PlanFilter = |plan| WATCHES(plan) || LOCKS(plan);

/// The bugs about a deadline. The filters save the time of plans that lack the bug's feature. The nightly job
/// `matrix-bugs` looks for those that need a change of access at a lagging member.
const BUGS: [(&str, PlanFilter); 23] = [
    ("lease-timing/c", LEASES),
    ("unanswered-read/a", |_| true),
    ("lock-misses-its-turn", LOCKS),
    ("lock-key-stays", LOCKS),
    ("lock-cleanup-gives-up", LOCKS),
    ("watch-event-starved", |plan| {
        WATCHES(plan) && plan.tuning.contains_key("watch_queue_changes")
    }),
    ("watch-survives-revocation", WATCHES),
    ("key-rotation/e", WATCHES),
    ("provider-token/d", STREAMS),
    ("provider-token/e", LOCKS),
    ("lease-timing/b", LEASES),
    ("new-leader-keeps-lease-deadlines", LEASES),
    ("keep-alives-one-at-a-time", |plan| {
        let mut steps = plan.clients.iter().flat_map(|client| &client.steps);
        RENEWALS(plan) && steps.any(|step| step.when.in_flight > Some(8))
    }),
    ("deletion-expires-leases", |plan| {
        RENEWALS(plan) && plan.cluster.row_us.is_some()
    }),
    ("token-lifetime/a", IDLE_TOKENS),
    ("token-lifetime/b", IDLE_TOKENS),
    ("token-lifetime/d", IDLE_TOKENS),
    ("token-lifetime/e", |plan| {
        IDLE_TOKENS(plan) && plan.cluster.max_staleness_ms == Some(MaxStaleness::Off)
    }),
    ("token-lifetime/f", |plan| {
        IDLE_TOKENS(plan) && plan.faults.len() > 3
    }),
    ("removed-member-proposes", |plan| {
        plan.cluster.members > 2 && calls(plan, |op| matches!(op, Op::MemberRemove { .. }))
    }),
    ("watch-resumes-too-early", |plan| {
        WATCHES(plan) && calls(plan, |op| *op == Op::AuthEnable {})
    }),
    ("max-staleness/a", |plan| {
        STALENESS(plan)
            && plan.setup.iter().all(|step| step.op != Op::AuthEnable {})
            && calls(plan, |op| *op == Op::AuthEnable {})
    }),
    ("auto-compaction/b", |plan| plan.cluster.retention.is_some()),
];

/// Runs generated plans without their sequences and further checks.
fn runs(bug: Option<Bug>, is_wanted: PlanFilter) -> impl Iterator<Item = FinishedRun> {
    let profile = bug.map_or(FuzzProfile::Default, FuzzProfile::showing);
    let plans = (1..20_000).map(move |seed| (fuzz::plan(profile, seed), seed));
    plans
        .filter(move |(plan, _)| is_wanted(plan))
        .map(move |(mut plan, seed)| {
            plan.checks.clear();
            run(
                &Arc::new(plan),
                seed,
                &RunOptions {
                    bug,
                    brief: true,
                    ..RunOptions::default()
                },
            )
        })
}

#[test]
fn generated_plans_without_sequences_find_the_bugs_about_deadlines() {
    let bugs = BUGS
        .iter()
        .filter_map(|(name, is_wanted)| Some((built(name)?, *is_wanted)));
    let is_missed = |&(bug, is_wanted): &(Bug, PlanFilter)| {
        let shows = |run: FinishedRun| {
            run.found_bug()
                && bug
                    .properties()
                    .contains(&&*run.verdict.property.unwrap_or_default())
        };
        let position = runs(Some(bug), is_wanted).take(100).position(shows);
        eprintln!("{}: {position:?}", bug.slug());
        position.is_none()
    };
    let missed = Vec::from_iter(
        bugs.take(thorough(2, BUGS.len()))
            .filter(is_missed)
            .map(|(bug, _)| bug),
    );
    assert!(missed.is_empty(), "{missed:?}");
}

#[test]
fn rules_about_deadlines_judge_most_of_their_cases() {
    let rules = [
        Rule::Answer,
        Rule::LeaseExpiry,
        Rule::WatchDelivery,
        Rule::WatchRevocation,
        Rule::LockTurn,
    ];
    // The later rules have too few cases in a few plans.
    let (plans, rules) = thorough((8, &rules[..2]), (300, &rules[..]));
    let mut sum = RuleCoverage::default();
    runs(None, |_| true)
        .take(plans)
        .for_each(|run| sum.merge(&run.notes.rules));
    for (rule, cases) in rules.iter().map(|rule| (rule, sum.of(*rule))) {
        // The shares are about 76 % or more. The bound leaves room for the sampling error.
        assert!(
            cases.judged > thorough(1, 3) * cases.excused,
            "{rule:?}: {cases:?}"
        );
    }
}
