//! Removes the effect of one part of a passing scenario at a time, and tests that the result is never `ok`.

use super::size::thorough;
use gatehouse_judge::record::Op;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_judge::verdict_of;
use gatehouse_plans::rng::{Rng, RngPurpose};
use gatehouse_sim::explore::explore_orders;
use gatehouse_sim::plan::{ExpectedOutcome, Plan, PlanStep, RandomRange, scenarios};
use gatehouse_sim::run::{Caveats, Evidence, RunOptions, RunSpec, run};
use std::ops::ControlFlow;

fn spec(plan: Plan) -> RunSpec {
    RunSpec {
        seed: plan.first_seed(),
        plan: plan.into(),
        options: RunOptions::default(),
    }
}

/// Returns the verdict of `run` on the plan's first seed, which its history must repeat.
pub(super) fn conclusion(plan: Plan, own_seeds: &[u64]) -> Verdict {
    let (spec, mut evidence) = (spec(plan), Evidence::default());
    let mut run = run(&spec.plan, spec.seed, &spec.options);
    evidence.check_run(&spec, &mut run);
    evidence.conclude(&spec, &mut run, || own_seeds.to_vec());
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
        ("the change of the race succeeded in no run", |op| {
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
    for name in &["race-stale-follower", "race-revoked-write"][..thorough(1, 2)] {
        for (problem, edit) in edits {
            let mut plan = Plan::clone(&scenarios::built_in(name).unwrap());
            for step in steps(&mut plan) {
                edit(&mut step.op);
                step.when.expect = None;
            }
            let (spec, mut caveats) = (spec(plan), Caveats::default());
            let found = explore_orders(&spec, 1, &mut caveats, |_| ControlFlow::Continue(()));
            assert!(found.unwrap().failing.is_none(), "{name}: {problem}");
            caveats.evidence.require_effective_changes(&spec, true);
            let verdict = caveats.evidence.verdict();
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
    let no_call = "a call of client \"alice\" succeeded in no run";
    for (right, wrong, problem) in [
        ("", "", ""),
        (
            "'alice', role",
            "'alcie', role",
            "step 3 of client \"admin\" succeeded in no run",
        ),
        ("'alice', role", "'alcie', expect = 'refused', role", ""),
        (
            "do = 'login', user = 'root', password = 'p'",
            "do = 'user-list'",
            "access was changed in no run",
        ),
        (
            "'alice', password = 'p'",
            "'alice', password = 'q'",
            no_call,
        ),
        ("key = 'a'", "key = 'b'", no_call),
        ("key = 'a'", "key = 'a', timeout_ms = 1", no_call),
        ("'a', label", "'b', expect = 'denied', label", ""),
        (
            "key = 'a'",
            "key = 'b', expect = 'denied'",
            "no expected denial",
        ),
    ] {
        let [admin, alice] = [ADMIN, ALICE].map(|steps| steps.replace(right, wrong));
        let verdict = conclusion(plan_with(&admin, &alice), &[]);
        assert_eq!(verdict.is_ok(), problem.is_empty(), "{wrong}: {verdict}");
        assert!(verdict.sentence.contains(problem), "{wrong}: {verdict}");
    }
}

#[test]
fn expected_denial_does_not_excuse_other_denials() {
    let alice = ALICE.replace("'revoke' }", "'revoke', expect = 'refused' }");
    for (right, wrong, problem) in [
        ("", "", ""),
        (
            "key = 'a'",
            "key = 'b'",
            "a call of client \"alice\" succeeded in no run",
        ),
        (
            "password = 'p'",
            "password = 'q'",
            "step 1 of client \"alice\" succeeded in no run",
        ),
    ] {
        let verdict = conclusion(plan_with(ADMIN, &alice.replace(right, wrong)), &[]);
        assert_eq!(verdict.is_ok(), problem.is_empty(), "{wrong}: {verdict}");
        assert!(verdict.sentence.contains(problem), "{wrong}: {verdict}");
    }
    let verdict = conclusion(plan_with(&ADMIN.replace("'root'", "'alice'"), ALICE), &[]);
    assert!(
        verdict.sentence.contains("access was changed in no run"),
        "{verdict}"
    );
}

#[test]
fn denial_needs_no_expectation_after_its_client_has_lost_access() {
    let login =
        |user| format!("{{ do = 'login', user = '{user}', password = 'q', wait_for = 'revoke' }}");
    for admin in [
        ADMIN,
        &ADMIN.replace("'revoke-role', user = 'alice'", "'role-delete'"),
    ] {
        let verdict = conclusion(
            plan_with(admin, &format!("{ALICE}, {}", login("alice"))),
            &[],
        );
        assert!(verdict.is_ok(), "{verdict}");
        let verdict = conclusion(
            plan_with(&format!("{admin}, {}", login("root")), ALICE),
            &[],
        );
        let problem = "step 4 of client \"admin\" succeeded in no run";
        assert!(verdict.sentence.contains(problem), "{verdict}");
    }
}

#[test]
fn expected_denial_must_depend_on_a_removal() {
    let first = "{ do = 'login', user = 'alice', password = 'p' }, { do = 'put', key = 'a', label = 'first' }";
    let new_password = ADMIN.replace(
        "'revoke-role', user = 'alice', role = 'app'",
        "'change-password', user = 'alice', password = 'q'",
    );
    let recreated_role = ADMIN.replace(
        "'revoke-role', user = 'alice', role = 'app', wait_for = 'first'",
        "'role-delete', role = 'app', wait_for = 'first' }, { do = 'role-add', role = 'app' },
         { do = 'grant-role', user = 'alice', role = 'app'",
    );
    let wider_range = ADMIN.replace(
        "'revoke-role', user = 'alice', role = 'app', wait_for = 'first'",
        "'revoke-permission', role = 'app', key = 'a', wait_for = 'first' },
         { do = 'grant-permission', role = 'app', grant = { kind = 'write', key = 'A', range_end = 'aa' }",
    );
    let (other_key, login) = (
        "do = 'put', key = 'aa', expect = 'denied'",
        "do = 'login', user = 'alice', password = 'q'",
    );
    for (admin, calls, is_ok) in [
        (
            ADMIN,
            &["do = 'put', key = 'a', expect = 'denied'"][..],
            true,
        ),
        (ADMIN, &[other_key], false),
        (
            ADMIN,
            &["do = 'put', key = 'aa', expect = 'refused'"],
            false,
        ),
        (ADMIN, &["do = 'get', key = 'a', expect = 'denied'"], false),
        (
            ADMIN,
            &["do = 'user-delete', user = 'root', expect = 'denied'"],
            false,
        ),
        (
            ADMIN,
            &[other_key, "do = 'delete', key = 'a', expect = 'denied'"],
            true,
        ),
        // Only the run without the removal shows that the new token would have had access.
        (
            ADMIN,
            &[
                "do = 'login', user = 'alice', password = 'p'",
                "do = 'put', key = 'a', expect = 'denied'",
            ],
            true,
        ),
        (
            &new_password,
            &["do = 'put', key = 'a', expect = 'invalid-token'"],
            true,
        ),
        (&new_password, &[login, other_key], true),
        (ADMIN, &[other_key, login], false),
        (&recreated_role, &[other_key], true),
        (&wider_range, &[other_key], false),
        (&wider_range, &["do = 'put', key = 'a'", other_key], true),
    ] {
        let step = |call| format!(", {{ {call}, wait_for = 'revoke' }}");
        let alice = first.to_owned() + &String::from_iter(calls.iter().map(step));
        let verdict = conclusion(plan_with(admin, &alice), &[]);
        assert_eq!(verdict.is_ok(), is_ok, "{calls:?}: {verdict}");
        let problem = "no expected denial depends on a removal";
        assert!(is_ok || verdict.sentence.contains(problem), "{verdict}");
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
            .replace("'revoke'", &format!("'revoke', {last}, expect = 'refused'"));
        let verdict = conclusion(plan_with(ADMIN, &alice), &[]);
        assert_eq!(verdict.is_ok(), is_ok, "{alice}: {verdict}");
        assert!(
            is_ok || verdict.sentence.contains("sent a token in no run"),
            "{verdict}"
        );
    }
}

#[test]
fn earlier_denial_excuses_an_unexpected_one_only_through_a_lease() {
    let lease = "{ do = 'lease-grant', lease = 7, ttl = 100 }, { do = 'put', key = 'a', lease = 7, wait_for = 'first' }";
    let admin = ADMIN.replace("{ do = 'role-add', role = 'other' }", lease);
    for (call, kind) in [
        ("'put', key = 'a'", VerdictKind::Violation),
        ("'delete', key = 'a'", VerdictKind::Violation),
        ("'lease-revoke', lease = 7", VerdictKind::Undecided),
    ] {
        let alice = format!("{ALICE}, {{ do = {call}, expect = 'ok' }}");
        let verdict = conclusion(plan_with(&admin, &alice), &[]);
        assert_eq!(verdict.kind, kind, "{verdict}");
    }
}

#[test]
fn kept_access_does_not_count_as_restored() {
    let admin = ADMIN.replace(
        "'revoke-role', user = 'alice', role = 'app', wait_for = 'first'",
        "'grant-permission', role = 'app', grant = { kind = 'write', key = 'b' }, label = 'both' },
         { do = 'revoke-permission', role = 'app', key = 'a', wait_for = 'first' },
         { do = 'grant-permission', role = 'other', grant = { kind = 'read', key = 'z' }",
    );
    let alice = "{ do = 'login', user = 'alice', password = 'p' }, { do = 'put', key = 'b', wait_for = 'both' },
        { do = 'put', key = 'a', label = 'first' }, { do = 'put', key = 'b', wait_for = 'revoke' },
        { do = 'put', key = 'aa', expect = 'denied' }";
    let verdict = conclusion(plan_with(&admin, alice), &[]);
    assert!(verdict.sentence.contains("no expected denial"), "{verdict}");
}

#[test]
fn only_a_repeated_grant_undoes_a_removal() {
    let grant = |user, role| format!("{{ do = 'grant-role', user = '{user}', role = '{role}'");
    let permit = |key| {
        format!(
            "{{ do = 'grant-permission', role = 'app', grant = {{ kind = 'write', key = '{key}' }}"
        )
    };
    let alice = ALICE.replace(
        "{ do = 'put', key = 'a', wait_for",
        "{ do = 'login', user = 'alice', password = 'p', wait_for = 'revoke' },
         { do = 'put', key = 'aa', expect = 'denied', wait_for",
    );
    let again = grant("alice", "app");
    for (removal, recreation, same, other) in [
        (
            "'revoke-role', user = 'alice', role = 'app'",
            "",
            &again,
            grant("root", "app"),
        ),
        (
            "'revoke-permission', role = 'app', key = 'a'",
            "",
            &permit("a"),
            permit("z"),
        ),
        (
            "'role-delete', role = 'app'",
            "{ do = 'role-add', role = 'app' },",
            &again,
            grant("root", "app"),
        ),
        (
            "'user-delete', user = 'alice'",
            "{ do = 'user-add', user = 'alice', password = 'p' },",
            &again,
            grant("alice", "other"),
        ),
    ] {
        for (later, is_ok) in [(same, true), (&other, false)] {
            let admin = ADMIN.replace(
                "'revoke-role', user = 'alice', role = 'app', wait_for = 'first'",
                &format!("{removal}, wait_for = 'first' }}, {recreation} {later}"),
            );
            let verdict = conclusion(plan_with(&admin, &alice), &[]);
            assert_eq!(verdict.is_ok(), is_ok, "{admin}: {verdict}");
            assert!(
                is_ok || verdict.sentence.contains("no expected denial"),
                "{verdict}"
            );
        }
    }
}

#[test]
fn login_of_another_user_proves_no_denial() {
    let admin =
        format!("{ADMIN}, {{ do = 'user-add', user = 'eve', password = 'e', after_ms = 300 }}");
    let alice = ALICE.replace(
        "key = 'a', wait_for",
        "key = 'aa', expect = 'denied', wait_for",
    );
    let mut plan = plan_with(&admin, &alice);
    let eve = "name = 'eve'
        steps = [{ do = 'login', user = 'eve', password = 'e', repeat = 10, after_ms = 100 }]";
    plan.clients.push(toml::from_str(eve).unwrap());
    let verdict = conclusion(plan, &[]);
    assert!(verdict.sentence.contains("no expected denial"), "{verdict}");
}

#[test]
fn run_without_the_removals_keeps_their_pauses() {
    let admin = ADMIN.replace(
        "label = 'revoke' }",
        "after_ms = 1000 }, { do = 'grant-permission', role = 'other', grant = { kind = 'read', key = 'b' } },
         { do = 'grant-role', user = 'alice', role = 'other', label = 'revoke' }",
    );
    // Without the pause, the read would follow the grant.
    let alice = ALICE.replace(
        "{ do = 'put', key = 'a', wait_for",
        "{ do = 'get', key = 'b', after_ms = 500, expect = 'denied' },
         { do = 'put', key = 'aa', expect = 'denied', wait_for",
    );
    let verdict = conclusion(plan_with(&admin, &alice), &[]);
    assert!(verdict.sentence.contains("no expected denial"), "{verdict}");
}

#[test]
fn refusal_of_a_call_without_credentials_needs_no_removal() {
    let mut plan = plan_with(ADMIN, ALICE);
    let anonymous = "name = 'anonymous'
        steps = [{ do = 'get', key = 'a', wait_for = 'revoke', expect = 'refused' }]";
    plan.clients.push(toml::from_str(anonymous).unwrap());
    let verdict = conclusion(plan, &[]);
    assert!(verdict.is_ok(), "{verdict}");
}

#[test]
fn run_without_an_answer_does_not_prove_an_expected_denial() {
    let mut evidence = Evidence::default();
    let specs = ["timeout_ms = 1, ", ""].map(|timeout| {
        let denial = format!("key = 'aa', {timeout}expect = 'denied', wait_for");
        spec(plan_with(
            ADMIN,
            &ALICE.replace("key = 'a', wait_for", &denial),
        ))
    });
    for spec in &specs {
        evidence.add(&run(&spec.plan, spec.seed, &spec.options));
    }
    evidence.require_effective_changes(&specs[1], false);
    let verdict = evidence.verdict();
    assert!(verdict.sentence.contains("no expected denial"), "{verdict}");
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
    assert!(verdict.sentence.contains("never on"), "{verdict}");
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
    let found = explore_orders(&spec(plan), 1, &mut Caveats::default(), |_| {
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
            verdict.is_ok() || verdict.sentence.starts_with("window 1"),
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
