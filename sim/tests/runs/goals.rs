//! Removes the effect of one part of a passing scenario at a time, and tests that the result is never `ok`.

use super::size::thorough;
use gatehouse_judge::record::Op;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_judge::verdict_of;
use gatehouse_plans::rng::{Rng, RngPurpose};
use gatehouse_sim::explore::explore_orders;
use gatehouse_sim::plan::{ExpectedOutcome, Plan, PlanStep, RandomRange, scenarios};
use gatehouse_sim::run::{PlanProof, RunOptions, RunSpec, Search, run, test};
use std::ops::ControlFlow;

pub(super) fn spec(plan: Plan) -> RunSpec {
    RunSpec {
        seed: plan.first_seed(),
        plan: plan.into(),
        options: RunOptions::default(),
    }
}

/// Returns the verdict of `run` on the plan's first seed, which its history must repeat.
pub(super) fn conclusion(plan: Plan, own_seeds: &[u64]) -> Verdict {
    let run = test(&spec(plan), own_seeds);
    assert_eq!(verdict_of(&run.history).kind, run.verdict.kind);
    run.verdict
}

fn steps(plan: &mut Plan) -> impl Iterator<Item = &mut PlanStep> {
    plan.clients.iter_mut().flat_map(|it| &mut it.steps)
}

/// Returns a copy of `plan` for each fault and each expected denial, in which that part has no effect.
fn without_each_part(plan: &Plan) -> Vec<(String, Plan)> {
    let mut plans = Vec::new();
    for at in 0..plan.faults.len() {
        let (mut plan, ms) = (plan.clone(), plan.limit_ms);
        plan.faults[at].when.at_ms = RandomRange { low: ms, high: ms };
        plans.push((format!("{}, fault {}", plan.name, at + 1), plan));
    }
    for at in 0..plan.clients.iter().map(|it| it.steps.len()).sum() {
        let mut plan = plan.clone();
        let when = &mut steps(&mut plan).nth(at).unwrap().when;
        if when.expect == Some(ExpectedOutcome::Denied) {
            when.timeout_ms = Some(1);
            plans.push((format!("{}, step {}", plan.name, at + 1), plan));
        }
    }
    plans
}

#[test]
fn scenario_without_one_fault_or_denial_is_not_ok() {
    let all = scenarios::all().unwrap();
    let small = all
        .iter()
        .filter(|it| it.plan.calls() < 100 && it.plan.checks.is_empty());
    let mut plans = Vec::from_iter(small.flat_map(|it| without_each_part(&it.plan)));
    let mut rng = Rng::new(1, RngPurpose::Faults);
    plans.sort_by_cached_key(|_| rng.draw());
    for (part, plan) in plans.into_iter().take(thorough(5, usize::MAX)) {
        assert!(!conclusion(plan, &[]).is_ok(), "{part}");
    }
}

#[test]
fn race_whose_change_does_not_decide_its_call_is_undecided() {
    type Edit = fn(&mut Op);
    let edits: [(&str, Edit); 4] = [
        ("", |_| {}),
        ("was refused: etcdserver: user name not found", |op| {
            if let Op::RevokeRole { user, .. } = op {
                *user = "alcie".into();
            }
        }),
        ("was allowed in no run", |op| {
            if let Op::Put { key, .. } = op {
                *key = "other".into();
            }
        }),
        ("was denied in no run", |op| {
            if let Op::RevokeRole { .. } = op {
                *op = Op::RoleAdd {
                    role: "other".into(),
                };
            }
        }),
    ];
    // In the first race, the call waits for the change, so no order can deny it before a grant.
    let races = [
        ("race-stale-follower", 0..3),
        ("race-revoked-write", thorough(3, 0)..4),
    ];
    for (name, used) in races {
        for &(problem, edit) in &edits[used] {
            let mut plan = Plan::clone(&scenarios::built_in(name).unwrap());
            for step in steps(&mut plan) {
                edit(&mut step.op);
                step.when.expect = None;
            }
            let (spec, mut proof) = (spec(plan), PlanProof::default());
            let found = explore_orders(&spec, 1, &mut proof, |_| ControlFlow::Continue(()));
            assert!(found.unwrap().failing.is_none(), "{name}: {problem}");
            let verdict = proof.verdict(Search::AllOrders);
            assert_eq!(verdict.is_ok(), problem.is_empty(), "{name}: {verdict}");
            assert!(verdict.sentence.contains(problem), "{name}: {verdict}");
        }
    }
}

/// Returns a plan in which `admin` and `alice` take these steps. Alice may write the key `a`.
pub(super) fn plan_with(admin: &str, alice: &str) -> Plan {
    let text = format!(
        "version = 1\nname = 'p'\nliveness = {{ user = 'root', password = 'p' }}
        setup = [
          {{ do = 'user-add', user = 'root', password = 'p' }},
          {{ do = 'grant-role', user = 'root', role = 'root' }},
          {{ do = 'role-add', role = 'app' }},
          {{ do = 'grant-permission', role = 'app', grant = {{ kind = 'write', key = 'a' }} }},
          {{ do = 'user-add', user = 'alice', password = 'p' }},
          {{ do = 'grant-role', user = 'alice', role = 'app' }},
          {{ do = 'auth-enable' }},
        ]
        client = [{{ name = 'admin', steps = [{admin}] }}, {{ name = 'alice', steps = [{alice}] }}]"
    );
    toml::from_str(&text).unwrap()
}

pub(super) const ADMIN: &str =
    "{ do = 'login', user = 'root', password = 'p' }, { do = 'role-add', role = 'other' },
    { do = 'revoke-role', user = 'alice', role = 'app', wait_for = 'first', label = 'revoke' }";
pub(super) const ALICE: &str =
    "{ do = 'login', user = 'alice', password = 'p' }, { do = 'put', key = 'a', label = 'first' },
    { do = 'put', key = 'a', wait_for = 'revoke' }";

#[test]
fn mistake_in_a_step_without_an_expectation_makes_the_plan_undecided() {
    let no_call = "no call of that client succeeded";
    for (right, wrong, problem) in [
        ("", "", ""),
        (
            "'alice', role",
            "'alcie', role",
            "(revoke-role alcie app) was refused",
        ),
        ("'alice', role", "'alcie', expect = 'refused', role", ""),
        (
            "do = 'login', user = 'root', password = 'p'",
            "do = 'user-list'",
            "(role-add other) was refused",
        ),
        (
            "'alice', password = 'p'",
            "'alice', password = 'q'",
            "step 1 of client \"alice\"",
        ),
        ("key = 'a'", "key = 'b'", no_call),
        ("key = 'a'", "key = 'a', timeout_ms = 1", no_call),
        ("'a', label", "'b', expect = 'denied', label", ""),
        (
            "key = 'a'",
            "key = 'b', expect = 'denied'",
            "no refusal depends on step 3",
        ),
    ] {
        let [admin, alice] = [ADMIN, ALICE].map(|steps| steps.replace(right, wrong));
        let verdict = conclusion(plan_with(&admin, &alice), &[]);
        assert_eq!(verdict.is_ok(), problem.is_empty(), "{wrong}: {verdict}");
        assert!(verdict.sentence.contains(problem), "{wrong}: {verdict}");
    }
}

#[test]
fn fault_needs_a_step_that_is_open_or_follows() {
    for (label, is_ok) in [("revoke", true), ("last", false)] {
        let mut plan = plan_with(
            ADMIN,
            &ALICE.replace("'revoke'", "'revoke', label = 'last'"),
        );
        let fault =
            format!("kind = 'kill'\nmember = 'follower'\nwait_for = '{label}'\nfor_ms = 500");
        plan.faults.push(toml::from_str(&fault).unwrap());
        plan.clients[1].member = serde_json::from_str("\"leader\"").unwrap();
        let verdict = conclusion(plan, &[]);
        assert_eq!(verdict.is_ok(), is_ok, "{verdict}");
        assert!(
            is_ok || verdict.sentence.contains("fault 1 (kill)"),
            "{verdict}"
        );
    }
}

#[test]
fn step_must_use_a_session_that_has_a_login() {
    for (login, last, is_ok) in [
        ("", "session = 'x'", false),
        (", session = 's'", "after_ms = 1", false),
        (", session = 's'", "session = 's'", true),
        ("", "anonymous = true", true),
    ] {
        let alice = (ALICE.replace("'p'", &format!("'p'{login}")))
            .replace("'first'", &format!("'first'{login}"))
            .replace("'revoke'", &format!("'revoke'{login}"));
        let alice = format!("{alice}, {{ do = 'put', key = 'a', {last}, expect = 'refused' }}");
        let verdict = conclusion(plan_with(ADMIN, &alice), &[]);
        assert_eq!(verdict.is_ok(), is_ok, "{alice}: {verdict}");
        assert!(is_ok || verdict.sentence.contains("`session`"), "{verdict}");
    }
}

#[test]
fn minimum_counts_do_not_excuse_a_misspelt_change() {
    let mut plan = plan_with(&ADMIN.replace("alice", "alcie"), ALICE);
    plan.expect.allowed = 1;
    assert_eq!(conclusion(plan, &[]).kind, VerdictKind::Undecided);
}

#[test]
fn change_of_access_needs_authentication() {
    let without_login = |steps: &'static str| steps.split_once("},").unwrap().1;
    let mut plan = plan_with(without_login(ADMIN), without_login(ALICE));
    plan.setup.pop();
    let verdict = conclusion(plan, &[]);
    assert!(verdict.sentence.contains("no refusal depends"), "{verdict}");
}

#[test]
fn run_of_a_race_needs_a_call_that_the_change_takes_away() {
    let mut plan = Plan::clone(&scenarios::built_in("race-stale-follower").unwrap());
    plan.setup
        .retain(|step| !matches!(step.op, Op::GrantPermission { .. }));
    steps(&mut plan).for_each(|step| step.when.expect = None);
    plan.expect.allowed = 0;
    let verdict = conclusion(plan, &[]);
    assert!(
        verdict.sentence.contains("was allowed in no run"),
        "{verdict}"
    );
}

#[test]
fn wrong_expectation_does_not_find_a_planted_bug() {
    let alice = ALICE.replace("'revoke'", "'revoke', expect = 'ok'");
    let mut spec = spec(plan_with(ADMIN, &alice));
    spec.options.bug = Some(gatehouse::planted::Bug::RootUnprotected);
    let run = run(&spec.plan, spec.seed, &spec.options);
    assert_eq!(run.verdict.kind, VerdictKind::Violation);
    assert!(!run.found_bug());
}

#[test]
fn later_pause_does_not_excuse_an_expectation_in_an_order() {
    let admin =
        ADMIN.replace("wait_for = 'first', ", "") + ", { do = 'user-list', after_ms = 900 }";
    let alice = "{ do = 'login', user = 'alice', password = 'p' }, { do = 'put', key = 'a', label = 'write', expect = 'ok' }";
    let mut plan = plan_with(&admin, alice);
    (plan.race.from, plan.race.until) = (Some("revoke".into()), Some("write".into()));
    let found = explore_orders(&spec(plan), 1, &mut PlanProof::default(), |_| {
        ControlFlow::Continue(())
    });
    assert!(found.unwrap().failing.is_some());
}

#[test]
fn window_counts_only_if_it_delays_a_client() {
    for (call, chance, is_ok) in [
        ("get", 1.0, true),
        ("get", 1e-9, false),
        ("put", 1.0, false),
    ] {
        let text = format!(
            "version = 1\nname = 'p'\nwindow = [{{ name = 'read-index-to-check', ms = 10, chance = {chance:?} }}]
            setup = [{{ do = 'get', key = 'k' }}]\nclient = [{{ name = 'c', steps = [{{ do = '{call}', key = 'k' }}] }}]"
        );
        let verdict = conclusion(toml::from_str(&text).unwrap(), &[]);
        assert_eq!(verdict.is_ok(), is_ok, "{call} {chance}: {verdict}");
    }
}

#[test]
fn v2_keys_and_values_may_have_any_characters() {
    let plan = |key: &str| {
        let text = format!(
            "version = 1\nname = 'p'\nclient = [{{ name = 'c', steps = [
              {{ do = 'v2', ask.put = {{ key = '{key}', value = 'a&b=c +%' }}, expect = 'ok' }},
              {{ do = 'v2', ask.get.key = '{key}', expect = 'ok' }},
            ] }}]"
        );
        toml::from_str::<Plan>(&text).unwrap()
    };
    assert!(conclusion(plan("/my key?#%é"), &[]).is_ok());
    for key in ["k", "/a/../b", "/a//b"] {
        assert!(
            plan(key)
                .check()
                .unwrap_err()
                .problem
                .starts_with("a v2 key")
        );
    }
}

#[test]
fn own_seed_of_a_plan_makes_up_for_a_seed_that_misses_a_fault() {
    let text = "version = 1\nname = 'p'\nfault = [{ kind = 'crash', member = 1, at_ms = [0, 4000], for_ms = 10 }]
        client = [{ name = 'c', member = 2, steps = [{ do = 'status', after_ms = 2000 }] }]";
    let plan = |seed| Plan {
        seeds: vec![seed],
        ..toml::from_str(text).unwrap()
    };
    let seed = |is_ok| {
        (1..30)
            .find(|it| conclusion(plan(*it), &[]).is_ok() == is_ok)
            .unwrap()
    };
    assert!(conclusion(plan(seed(false)), &[seed(true)]).is_ok());
}

#[test]
fn run_that_misses_its_order_is_undecided() {
    for (members, kind) in [(3, VerdictKind::Ok), (2, VerdictKind::Undecided)] {
        let mut plan = Plan::clone(&scenarios::built_in("race-revoked-write").unwrap());
        (plan.cluster.members, plan.variation.order) = (members, Some("skcCarAR".parse().unwrap()));
        assert_eq!(conclusion(plan, &[]).kind, kind);
    }
}

#[test]
fn window_that_the_set_up_has_used_up_is_not_reached() {
    for (steps, kind) in [(1, VerdictKind::Ok), (45, VerdictKind::Undecided)] {
        let text = format!(
            "version = 1\nname = 'p'\nwindow = [{{ name = 'token-resolved-to-proposed', ms = 1500 }}]\nsetup = [{}]
            client = [{{ name = 'c', steps = [{{ do = 'put', key = 'k' }}] }}]",
            "{ do = 'put', key = 'k' },".repeat(steps)
        );
        let verdict = conclusion(toml::from_str(&text).unwrap(), &[]);
        assert_eq!(verdict.kind, kind, "{verdict}");
        assert!(
            verdict.is_ok() || verdict.sentence.starts_with("untested: window 1"),
            "{verdict}"
        );
    }
}

#[test]
fn plan_can_expect_failing_steps() {
    let mut plan = plan_with(ADMIN, &ALICE.replace("key = 'a'", "key = 'b'"));
    assert!(!conclusion(plan.clone(), &[]).is_ok());
    plan.expect.failing_steps = true;
    assert!(conclusion(plan, &[]).is_ok());
}
