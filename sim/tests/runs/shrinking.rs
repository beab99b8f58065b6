//! Tests that minimisation makes a failing plan smaller and preserves its failure.

use gatehouse::planted::Bug;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::plan::Plan;
use gatehouse_sim::run::RunOptions;
use gatehouse_sim::shrink::{LONGEST, MinimisedPlan, after, can_shrink, shrink};
use std::cell::Cell;
use std::sync::Arc;

/// A plan for the minimiser to work on. Only one of its steps matters: a request for the keys of a lease, which the server must deny
/// for lack of permission. The many other steps are unrelated.
const PLAN: &str = r#"
version = 1
name = "small"
setup = [
  { do = "user-add", user = "root", password = "root-1" },
  { do = "grant-role", user = "root", role = "root" },
  { do = "user-add", user = "alice", password = "alice-1" },
  { do = "lease-grant", lease = 1, ttl = 600 },
  { do = "put", key = "b", value = "0", lease = 1 },
  { do = "auth-enable" },
]
[liveness]
user = "root"
password = "root-1"
[[client]]
name = "admin"
steps = [
  { do = "login", user = "root", password = "root-1", label = "in" },
  { do = "put", key = "a", value = "1", after_ms = [0, 50], repeat = 5 },
]
[[client]]
name = "alice"
retry = true
steps = [
  { do = "login", user = "alice", password = "alice-1", wait_for = "in" },
  { do = "get", key = "b", after_ms = [0, 90], repeat = 3 },
  { do = "lease-time-to-live", lease = 1, keys = true },
  { do = "get", key = "c", use_token_of = "in" },
]
[[fault]]
kind = "pause"
member = 2
at_ms = 100
for_ms = 200
"#;

#[test]
fn minimisation_removes_steps_and_faults_unrelated_to_the_failure() {
    let plan: Plan = toml::from_str(PLAN).unwrap();
    plan.check().unwrap();
    let options = RunOptions {
        bug: Some(Bug::LeaseKeysLeak),
        ..RunOptions::default()
    };
    let first = gatehouse_sim::run::run(&Arc::new(plan.clone()), 1, &options);
    assert!(can_shrink(&first), "{}", first.verdict.sentence);
    let property = first.verdict.property.clone();
    let shrunk = shrink(&plan, first, &options, 2, &after(LONGEST));
    let MinimisedPlan { plan, run, .. } = shrunk.expect("the failure is reproducible");
    assert_eq!(run.verdict.property, property);
    assert_eq!(plan.bug.as_deref(), Some("lease-keys-leak"));
    let [alice] = &plan.clients[..] else {
        panic!(
            "expected exactly one client: {}",
            gatehouse_plans::plan::text(&plan)
        );
    };
    let steps: Vec<String> = alice
        .steps
        .iter()
        .map(|step| format!("{:?}", step.op))
        .collect();
    assert_eq!(
        steps.len(),
        2,
        "expected only a login and the request: {steps:#?}"
    );
    assert!(plan.faults.is_empty());
    // The plan is self-contained: after a round trip through TOML, it reproduces the same run.
    let again: Plan = toml::from_str(&gatehouse_plans::plan::text(&plan)).unwrap();
    assert_eq!(again, plan);
    let again = gatehouse_sim::run::run(&Arc::new(again), run.seed, &RunOptions::default());
    assert_eq!(again.trace_hash, run.trace_hash);
}

#[cfg(feature = "all-bugs")]
#[test]
fn minimisation_removes_permissions_that_only_change_the_response_to_a_wrong_log_entry() {
    let text = r#"
version = 1
name = "wrong-caller"
cluster.members = 1
liveness = { user = "root", password = "root-1" }
setup = [
  { do = "user-add", user = "root", password = "root-1" },
  { do = "grant-role", user = "root", role = "root" },
  { do = "user-add", user = "alice", password = "alice-1" },
  { do = "grant-role", user = "alice", role = "root" },
  { do = "auth-enable" },
]
[[client]]
name = "alice"
steps = [{ do = "login", user = "alice", password = "alice-1", label = "in" }, { do = "put", key = "a", value = "1", repeat = 9 }]
[[client]]
name = "anonymous"
steps = [{ do = "put", key = "a", value = "2", wait_for = "in", repeat = 9 }]
"#;
    let plan: Plan = toml::from_str(text).unwrap();
    let options = RunOptions {
        bug: Some(Bug::named("shared-identity-slot/b")[0]),
        ..RunOptions::default()
    };
    let first = gatehouse_sim::run::run(&Arc::new(plan.clone()), 1, &options);
    assert_eq!(first.verdict.property.as_deref(), Some("P8"));
    let shrunk = shrink(&plan, first, &options, 1, &after(LONGEST)).unwrap();
    assert!(!shrunk.plan.setup.contains(&plan.setup[3]));
}

#[test]
fn minimiser_returns_its_best_plan_when_time_runs_out() {
    let plan: Plan = toml::from_str(PLAN).unwrap();
    let options = RunOptions {
        bug: Some(Bug::LeaseKeysLeak),
        ..RunOptions::default()
    };
    let first = gatehouse_sim::run::run(&Arc::new(plan.clone()), 1, &options);
    for (max_polls, is_smaller) in [(0, false), (16, true)] {
        let polls = Cell::new(0);
        let is_out_of_time = || {
            polls.set(polls.get() + 1);
            polls.get() > max_polls
        };
        let shrunk = shrink(&plan, first.clone(), &options, 1, &is_out_of_time).unwrap();
        assert!(shrunk.runs <= max_polls, "{} runs", shrunk.runs);
        assert!(can_shrink(&shrunk.run));
        assert_eq!(shrunk.plan.calls() < plan.calls(), is_smaller);
    }
}

#[test]
fn minimisation_returns_none_if_the_failure_is_not_reproducible() {
    let plan: Plan = toml::from_str(PLAN).unwrap();
    let options = RunOptions::default();
    let mut run = gatehouse_sim::run::run(&Arc::new(plan.clone()), 1, &options);
    assert_eq!(run.verdict.kind, VerdictKind::Ok, "{:?}", run.verdict);
    run.verdict.kind = VerdictKind::Violation;
    assert!(shrink(&plan, run, &options, 1, &|| true).is_none());
}

/// The planted bug lets a user keep a permission after its role is deleted. The plan triggers the bug twice, with a put
/// and with a delete, and both violate the same property. The minimised plan must fail on the same operation as the
/// original plan.
#[cfg(feature = "all-bugs")]
#[test]
fn minimiser_does_not_switch_to_a_different_violation() {
    let text = r#"
version = 1
name = "two-ways"
setup = [
  { do = "user-add", user = "root", password = "root-1" },
  { do = "grant-role", user = "root", role = "root" },
  { do = "role-add", role = "app" },
  { do = "grant-permission", role = "app", grant = { kind = "readwrite", key = "a" } },
  { do = "user-add", user = "alice", password = "alice-1" },
  { do = "grant-role", user = "alice", role = "app" },
  { do = "auth-enable" },
]
[cluster]
members = 1
[liveness]
user = "root"
password = "root-1"
[[client]]
name = "root"
steps = [
  { do = "login", user = "root", password = "root-1" },
  { do = "role-delete", role = "app", wait_for = "in", label = "gone" },
]
[[client]]
name = "alice"
steps = [
  { do = "login", user = "alice", password = "alice-1", label = "in" },
  { do = "put", key = "a", value = "1", wait_for = "gone" },
  { do = "delete", key = "a", wait_for = "gone" },
  { do = "delete", key = "a" },
]
"#;
    let plan: Plan = toml::from_str(text).unwrap();
    let options = RunOptions {
        bug: Some(Bug::named("role-delete-keeps-cache")[0]),
        ..RunOptions::default()
    };
    let first = gatehouse_sim::run::run(&Arc::new(plan.clone()), 1, &options);
    let failure_of = |run: &gatehouse_sim::run::FinishedRun| {
        let calls = gatehouse_judge::calls::read(&run.history);
        let call = &calls[&run.verdict.calls[0]];
        let refusal = match call.outcome {
            Some(gatehouse_judge::record::Outcome::Refused { message, .. }) => {
                Some(message.to_string())
            }
            _ => None,
        };
        let subject = (std::mem::discriminant(call.op), refusal);
        (run.verdict.kind, run.verdict.property.clone(), subject)
    };
    let signature = failure_of(&first);
    let shrunk = shrink(&plan, first, &options, 2, &after(LONGEST)).unwrap();
    assert_eq!(failure_of(&shrunk.run), signature, "{}", shrunk.run.verdict);
    assert!(shrunk.plan.calls() < plan.calls());
}

#[test]
fn minimiser_removes_single_settings_and_options_and_a_fault_that_only_hides_a_consequence() {
    let start = "version = 1\nname = 'p'\nliveness = { user = 'root', password = 'root-1' }
        setup = [{ do = 'user-add', user = 'root', password = 'root-1' },
                 { do = 'grant-role', user = 'root', role = 'root' }, { do = 'auth-enable' }]";
    for (fields, steps, needless) in [
        (
            "bug = 'claim-expiry-ignored'
             cluster = { members = 1, tls = true, signed_tokens = { method = 'EdDSA', ttl_s = 1 } }",
            "{ do = 'delete', key = 'k', prev_kv = true, in_flight = 3, after_ms = 2500 }",
            &["tls", "prev_kv", "in_flight"][..],
        ),
        (
            "bug = 'stale-member-check/b'\nfault = [{ kind = 'force-new-cluster', member = 1, wait_for = 'a' }]",
            "{ do = 'put', key = 'k', value = '1', member = 'follower', label = 'a' }, { do = 'status', after_ms = 100 }",
            &["force-new-cluster"],
        ),
    ] {
        let login = "{ do = 'login', user = 'root', password = 'root-1' }";
        let text = format!("{start}\n{fields}\n[[client]]\nname = 'c'\nsteps = [{login}, {steps}]");
        let (plan, options) = (toml::from_str::<Plan>(&text).unwrap(), RunOptions::default());
        if plan.bug.as_deref().and_then(crate::bugs::built).is_none() { continue; }
        let first = gatehouse_sim::run::run(&Arc::new(plan.clone()), 1, &options);
        let shrunk = shrink(&plan, first, &options, 1, &|| false).unwrap().plan;
        let text = gatehouse_plans::plan::text(&shrunk);
        assert!(!needless.iter().any(|it| text.contains(it)), "{text}");
    }
}
