//! Tests that a user's plan gets no false alarm, whatever faults it has, and that a shrunk plan passes after the fix.

use crate::size::thorough;
use crate::tutorial::{assert_passes, shrunk, tutorial};
use gatehouse::planted::Bug;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::rng::{Rng, RngPurpose};
use gatehouse_sim::plan::{Plan, scenarios};
use gatehouse_sim::run::{RunOptions, run};
use std::collections::BTreeMap;
use std::sync::Arc;

fn tutorial_and_races() -> Vec<String> {
    let races = ["login", "stale-follower", "token-lag", "revoked-write"];
    let races = races.map(|name| scenarios::text_of(&format!("race-{name}")).unwrap());
    let blocks = include_str!("../../../scenarios/README.md").split("```");
    let tutorials = blocks
        .filter_map(|it| it.strip_prefix("toml"))
        .chain([tutorial()])
        .map(str::to_owned);
    tutorials.chain(races).collect()
}

fn random_fault(rng: &mut Rng) -> String {
    let kind = rng.one_of(&[
        "'kill', MEMBER",
        "'crash', MEMBER",
        "'pause', MEMBER",
        "'cut-off', MEMBER",
        "'cut-peers', MEMBER",
        "'isolate', MEMBER",
        "'power-cut', MEMBER, operations = [0, 9]",
        "'disk-error', MEMBER, operation = 'sync'",
        "'disk-stall', MEMBER",
        "'disk-full', MEMBER, room = 0",
        "'clock-jump', MEMBER, ms = 400000",
        "'partition', a = [1], b = [2, 3], direction = 'one-way'",
        "'slow-link', a = [1, 2], b = [3], ms = [50, 400]",
        "'latency', ms = [20, 300]",
        "'loss', rate = 0.3",
        "'messages', fates = { lost = 0.3, twice = 0.2, late = 0.3, ms = [0, 300] }",
    ]);
    let member = format!("member = '{}'", rng.one_of(&["leader", "follower"]));
    let kind = kind.replace("MEMBER", &member);
    let (latest, longest) = (rng.one_of(&[150, 500]), rng.one_of(&[500, 4000]));
    format!("{{ kind = {kind}, at_ms = [0, {latest}], for_ms = [50, {longest}] }}")
}

#[test]
fn tutorial_and_races_pass_with_any_seed() {
    for plan in tutorial_and_races() {
        assert_passes(toml::from_str(&plan).unwrap(), 2..=thorough(4, 100));
    }
}

#[test]
fn random_faults_cause_no_violation_on_the_correct_server() {
    let mut undecided = 0;
    let runs = thorough(30, 1_000);
    for (seed, base) in (1..=runs).zip(tutorial_and_races().iter().cycle()) {
        let mut rng = Rng::new(seed, RngPurpose::Faults);
        let faults = Vec::from_iter((0..rng.between(1, 3)).map(|_| random_fault(&mut rng)));
        let text = format!("fault = [{}]\n{base}", faults.join(", "));
        let plan: Plan = toml::from_str(&text).unwrap();
        plan.check().unwrap();
        let run = run(&plan.into(), seed, &RunOptions::default());
        match (run.verdict.kind, run.verdict.property.as_deref()) {
            (VerdictKind::Ok, _) => {}
            (VerdictKind::Undecided, Some("coverage")) => undecided += 1,
            _ => panic!("seed {seed}: {}\n{text}", run.verdict),
        }
    }
    eprintln!("{undecided} of {runs} runs are undecided");
    assert!(undecided > 0 && 2 * undecided < runs);
}

#[test]
fn shrunk_plan_fails_with_its_bug_and_passes_without_it() {
    // Only a plan with expectations can lose their reasons.
    let mut plans = BTreeMap::new();
    for plan in scenarios::all().unwrap().into_iter().map(|it| it.plan) {
        let mut steps = plan.clients.iter().flat_map(|it| &it.steps);
        if steps.any(|it| it.when.expect.is_some()) && plan.calls() < 200 {
            let bugs = plan
                .expected_bugs()
                .into_iter()
                .flat_map(|it| Bug::named(&it.bug));
            plans.extend(bugs.map(|bug| (bug.slug(), Arc::clone(&plan))));
        }
    }
    let (mut plans, mut rng) = (Vec::from_iter(plans), Rng::new(1, RngPurpose::Faults));
    // The manual's example comes first.
    plans.sort_by_cached_key(|(slug, _)| (*slug != "token-activation-lag", rng.draw()));
    for (slug, plan) in &plans[..thorough(1, 30)] {
        let mut plan = Plan::clone(plan);
        plan.bug = Some((*slug).to_owned());
        plan.seeds = vec![plan.first_seed()];
        let mut shrunk = shrunk(&plan, thorough(60, 250));
        eprintln!("{slug}: {} of {} calls", shrunk.calls(), plan.calls());
        let again = run(
            &shrunk.clone().into(),
            shrunk.seeds[0],
            &RunOptions::default(),
        );
        assert!(again.found_bug(), "{slug}");
        shrunk.bug = None;
        let seeds = shrunk.seeds[0]..shrunk.seeds[0] + thorough(4, 20);
        assert_passes(shrunk, seeds);
    }
}

#[test]
fn shrinking_does_not_make_a_reliable_failure_rare() {
    let fault = "fault = [{ kind = 'cut-off', member = 'last-follower', wait_for_start = 'revoke', for_ms = 300 }]";
    let race = scenarios::text_of("race-stale-follower")
        .unwrap()
        .replace("\"follower\"", "'last-follower'");
    let plan = toml::from_str(&format!("bug = 'stale-member-check/a'\n{fault}\n{race}")).unwrap();
    let shrunk = Arc::new(shrunk(&plan, 400));
    let failures = (11..=16).filter(|seed| run(&shrunk, *seed, &RunOptions::default()).found_bug());
    assert!(failures.count() >= 5, "{shrunk:?}");
}
