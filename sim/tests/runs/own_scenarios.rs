//! Tests that a user's plan gets no false alarm, whatever faults it has, and that a shrunk plan passes after the fix.

use super::size::thorough;
use super::{run_plan, verdict};
use gatehouse::planted::Bug;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::reduce::removal::ShrinkablePlanSection;
use gatehouse_plans::rng::{Rng, RngPurpose};
use gatehouse_sim::plan::{MemberSelector, Plan, scenarios, text};
use gatehouse_sim::run::{Caveats, RunOptions, run};
use gatehouse_sim::shrink::shrink;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

fn manual_examples() -> impl Iterator<Item = &'static str> {
    let manual = include_str!("../../../scenarios/README.md");
    manual.split("```").filter_map(|it| it.strip_prefix("toml"))
}

fn tutorial() -> &'static str {
    manual_examples().next().unwrap()
}

fn tutorial_and_races() -> Vec<String> {
    let races = ["login", "stale-follower", "token-lag", "revoked-write"];
    let races = races.map(|name| scenarios::text_of(&format!("race-{name}")).unwrap());
    [&[tutorial().to_owned()], &races[..]].concat()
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

fn assert_passes(plan: Plan, seeds: impl Iterator<Item = u64>) {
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

#[test]
fn tutorial_and_races_pass_with_any_seed() {
    let with_fault = String::from_iter(manual_examples().take(2));
    for plan in tutorial_and_races().into_iter().chain([with_fault]) {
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
        match verdict(&run) {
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

/// Shrinks `plan`. The limit is a count, so that the result does not depend on the machine.
fn shrunk(plan: &Plan, polls_max: u32) -> Plan {
    let (options, polls) = (RunOptions::default(), Cell::new(0));
    let failed = run(&plan.clone().into(), plan.seeds[0], &options);
    let is_over = || polls.replace(polls.get() + 1) > polls_max;
    shrink(plan, failed, &options, 1, &is_over).unwrap().plan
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

#[test]
fn shrinking_keeps_the_reasons_of_an_expectation_that_is_the_failure() {
    let wrong = tutorial().replace("\"denied\" },", "'ok' },\n{ do = 'get', key = 'later' },");
    let fault = "fault = [{ kind = 'latency', ms = 5, for_ms = 50 }]";
    let plan: Plan = toml::from_str(&format!("{fault}\n{wrong}")).unwrap();
    let shrunk = shrunk(&plan, 100);
    assert_eq!(
        (&shrunk.setup, shrunk.calls()),
        (&plan.setup, plan.calls() - 1)
    );
    assert_eq!(shrunk.faults, []);
}

#[test]
fn expectation_is_not_enforced_after_a_failed_step() {
    let misspelt = tutorial().replace("\"writer\", wait_for", "'writr', wait_for");
    for text in [
        misspelt.replace("wait_for = \"revoke\"", "after_ms = 900"),
        misspelt,
    ] {
        let run = run_plan(&text, false);
        assert_eq!(verdict(&run), (VerdictKind::Undecided, Some("coverage")));
        let step = "step 2 of client \"admin\" (revoke-role alice writr), which was refused";
        assert!(run.verdict.sentence.contains(step), "{}", run.verdict);
    }
}

#[test]
fn lost_answer_is_undecided_if_the_disks_are_too_slow_for_the_election_timeout() {
    for (sync_ms, kind) in [(244, VerdictKind::Violation), (245, VerdictKind::Undecided)] {
        let plan = format!(
            "version = 1\nname = 'p'\nbug = 'unanswered-read/a'\ncluster.sync_ms = [1, {sync_ms}]\n[[client]]\nname = 'c'\n\
             steps = [{{ do = 'get', key = 'missing', timeout_ms = 60000 }}]"
        );
        assert_eq!(verdict(&run_plan(&plan, false)), (kind, Some("P22")));
    }
}

#[test]
fn deadlines_allow_for_truncations_values_that_are_stored_again_and_lost_pings() {
    let (defragment, value) = (
        "{ do = 'defragment', after_ms = [800, 900], timeout_ms = 60000 }",
        "x".repeat(500_000),
    );
    for settings in [
        format!(
            "tuning = {{ blob_truncation_bytes = 1024, blob_growth_bytes = 1048576 }}\nnetwork.latency_ms = [1, 1]
            client = [{{ name = 'a', member = 1, steps = [{{ do = 'put', key = 'k', value = 'value', repeat = 3, after_ms = 700 }}] }},
              {{ name = 'b', member = 1, copies = 2, steps = [{defragment}] }}]"
        ),
        format!(
            "tuning.blob_truncation_bytes = 1024\nsetup = [{{ do = 'put', key = 'k', value = '{value}' }}]
            [[client]]\nname = 'c'\nmember = 1
            steps = [{{ do = 'put-with', key = 'k', options.ignore_value = true, repeat = 12 }}, {{ do = 'delete', key = 'k' }},
              {{ do = 'compact', revision = 15 }}, {defragment}]"
        ),
        "network = { latency_ms = [100, 100], loss = 0.3 }\ncluster.election_ms = 3000
        client = [{ name = 'c', member = 1, steps = [{ do = 'put', key = 'k', value = 'v', repeat = 60, timeout_ms = 20000 }] }]"
            .to_owned(),
    ] {
        let plan = format!("version = 1\nname = 'p'\nlimit_ms = 900000\n{settings}");
        let verdict = run_plan(&plan, false).verdict;
        assert_eq!(verdict.kind, VerdictKind::Ok, "{verdict}");
    }
}

#[test]
fn budget_of_syncs_allows_for_defragmentations() {
    let plan = "version = 1\nname = 'p'
        client = [{ name = 'c', member = 1, steps = [{ do = 'defragment', after_ms = 300, repeat = 10, timeout_ms = 60000 }] }]";
    assert!(toml::from_str::<Plan>(plan).unwrap().is_healthy());
    let verdict = run_plan(plan, false).verdict;
    assert_eq!(verdict.kind, VerdictKind::Ok, "{verdict}");
}

#[test]
fn plan_that_destroys_its_quorum_is_undecided() {
    let plan = "version = 1\nname = 'p'\nfault = [{ kind = 'disk-loss', member = 2, wait_for = 'removal' }]
        client = [{ name = 'c', steps = [{ do = 'member-remove', old = 3, after_ms = 6000, label = 'removal' }, { do = 'get', key = 'k', after_ms = 9 }] }]";
    let verdict = run_plan(plan, false).verdict;
    assert_eq!(verdict.kind, VerdictKind::Undecided, "{verdict}");
    assert!(verdict.sentence.contains("1 of 2 voters"), "{verdict}");
}

#[test]
fn mistake_in_the_plan_is_undecided_and_names_its_field() {
    let root = "user = \"root\"\npassword = \"root-1\"";
    for (old, new, field) in [
        (
            root,
            "user = 'root'\npassword = 'root-0'",
            "liveness.password",
        ),
        (root, "user = 'alice'\npassword = 'alice-1'", "role root"),
        (
            "repeat = 3",
            "after_ms = 50000, repeat = 3",
            "raise limit_ms",
        ),
    ] {
        let verdict = run_plan(&tutorial().replace(old, new), false).verdict;
        assert_eq!(verdict.kind, VerdictKind::Undecided, "{verdict}");
        assert!(verdict.sentence.contains(field), "{verdict}");
    }
}

#[test]
fn fault_that_breaks_a_repeated_step_or_delays_a_cancellation_leaves_the_expectation_undecided() {
    for steps in [
        "{ do = 'lease-grant', lease = 1, ttl = 2 }, { do = 'lease-keep-alive', lease = 1, repeat = 4, after_ms = 300 },
         { do = 'put', key = 'k', value = 'v', lease = 1, expect = 'ok', member = 'leader' }",
        "{ do = 'watch', key = 'k', for_ms = 700, expect = 'cancelled' }",
    ] {
        let plan = format!(
            "version = 1\nname = 'p'\nfault = [{{ kind = 'kill', member = 'follower', at_ms = 500 }}]
             [[client]]\nname = 'a'\nmember = {{ fault = 1 }}\nsteps = [{steps}]"
        );
        let run = run_plan(&plan, false);
        assert_eq!(verdict(&run), (VerdictKind::Undecided, Some("coverage")));
    }
}

#[test]
fn watch_can_be_expected_to_be_cancelled_or_to_stay_open() {
    for (user, expect, kind) in [
        ("alice", "cancelled", VerdictKind::Ok),
        ("root", "cancelled", VerdictKind::Violation),
        ("alice", "open", VerdictKind::Violation),
        ("root", "open", VerdictKind::Ok),
        ("alice", "ok", VerdictKind::Ok),
    ] {
        let login = format!("{{ do = 'login', user = '{user}', password = '{user}-1' }}");
        let watch = format!("{{ do = 'watch', key = 'a/x', for_ms = 1500, expect = '{expect}' }}");
        let run = run_plan(
            &format!(
                "{}[[client]]\nname = 'w'\nsteps = [{login}, {watch}]",
                tutorial()
            ),
            false,
        );
        assert_eq!(run.verdict.kind, kind, "{}", run.verdict);
        let mut caveats = Caveats::default();
        caveats.add(&run);
        let notes = Vec::from_iter(caveats.lines().map(|it| it.contains("was cancelled")));
        assert_eq!(notes, Vec::from_iter((expect == "ok").then_some(true)));
    }
}

#[test]
fn calls_reach_the_member_that_a_fault_hits() {
    let text = "version = 1\nname = 'hit'\n\
        fault = [{ kind = 'loss', rate = 0.0 }, { kind = 'crash', member = 'any', wait_for = 'up' }]\n\
        [[client]]\nname = 'c'\nmember = { fault = 2 }\nsteps = [{ do = 'status', label = 'up', expect = 'ok' },\
        { do = 'status', after_ms = 50, repeat = 9, expect = 'unavailable' }]";
    let plan: Plan = toml::from_str(text).unwrap();
    assert_passes(plan.clone(), 1..=3);
    let smaller = ShrinkablePlanSection::Faults.without_each_chunk(&plan, 1);
    assert_eq!(
        smaller[0].clients[0].member,
        MemberSelector::HitBy { fault: 1 }
    );
    assert_eq!(smaller[1].clients[0].member, MemberSelector::default());
    for wrong in ["fault = 0", "fault = 1", "fault = 3"] {
        let plan: Plan = toml::from_str(&text.replace("fault = 2", wrong)).unwrap();
        assert_eq!(plan.check().unwrap_err().field, "client \"c\", member");
    }
}

#[test]
fn log_of_an_unfinished_run_names_its_members() {
    let lines = run_plan(super::UNANSWERED, false).verdict.explanation;
    assert!(lines[0].starts_with("n1 last logged"), "{lines:?}");
}
