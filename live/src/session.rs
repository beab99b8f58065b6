//! Runs plans one after another until all have run, the time limit is reached or the program is interrupted.

use crate::admin::InitialAuthState;
use crate::args::Args;
use crate::cluster::TestCluster;
use crate::error::LiveError;
use crate::faults::FaultInjector;
use crate::interrupt::InterruptFlag;
use crate::namespace::{PlanNamespace, ROOT, RUN_PREFIX};
use crate::reproduction::{self, FailedPlan};
use crate::results::AccumulatedPlanResults;
use crate::runner::{PlanRunner, operations};
use gatehouse_judge::black_box::RuleSet;
use gatehouse_judge::record::{Op, PasswordForm};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::fuzz::{
    SharedOrDisposableCluster, adapt_to_cluster, generate_live_plan, omitted_on_cluster,
};
use gatehouse_plans::plan::scenarios::{self, Scenario};
use gatehouse_plans::plan::{Plan, PlanStep};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

/// Runs the plans that the command line selects, and returns their results.
pub(crate) async fn run(args: &Args) -> Result<AccumulatedPlanResults, LiveError> {
    let choice = args.cluster()?;
    let scenarios = load_scenarios(&args.scenarios, choice.cluster_use())?;
    let interrupt = InterruptFlag::listen();
    let mut results = AccumulatedPlanResults::new(args)?;
    let mut cluster = tokio::select! {
        biased;
        () = interrupt.wait() => {
            results.finish()?;
            return Ok(results);
        }
        cluster = TestCluster::open(choice, args.rules, interrupt.clone()) => cluster?,
    };
    let PlanRunner {
        members, initial, ..
    } = &cluster.runner;
    if args.clean {
        members
            .clean(initial, &PlanNamespace::all_runs(), &BTreeSet::new())
            .await?;
        return Ok(results);
    }
    ensure_cluster_is_usable(initial, args.beside_others)?;
    warn_about_skipped_faults(&scenarios, &cluster.runner.faults);
    results.set_etcd_version(etcd_version(&cluster.runner, args).await);
    let outcome = run_plans(args, &scenarios, &mut cluster, &mut results).await;
    cluster.close().await;
    // An error must not hide the findings of the plans before it.
    if outcome.is_ok() || results.has_findings() {
        results.finish()?;
    }
    outcome.map(|()| results)
}

/// Returns the version by which findings are triaged, or `None` unless etcd is checked by etcd's rules.
async fn etcd_version(runner: &PlanRunner, args: &Args) -> Option<String> {
    // Gatehouse reports a version of etcd, and `--rules etcd` does not prove that the server is etcd.
    let is_etcd = runner.rules == RuleSet::Etcd
        && (args.rules.is_none()
            || !matches!(runner.members.detect_rules().await, Ok(RuleSet::Gatehouse)));
    if !is_etcd {
        return None;
    }
    Some(runner.members.versions().await)
}

/// Runs `scenarios` in turn, or generated plans if there are none, until a limit is reached.
async fn run_plans(
    args: &Args,
    scenarios: &[Scenario],
    cluster: &mut TestCluster,
    results: &mut AccumulatedPlanResults,
) -> Result<(), LiveError> {
    let runs_once = args.minutes.is_none() && !scenarios.is_empty();
    let plans_max = args.plans.or(runs_once.then_some(scenarios.len() as u64));
    let mut scenarios = scenarios.iter().cycle();
    let start = results.elapsed();
    for number in 0..plans_max.unwrap_or(u64::MAX) {
        let is_time_over = |minutes| results.elapsed().saturating_sub(start) >= minutes;
        if cluster.runner.interrupt.is_set() || args.minutes.is_some_and(is_time_over) {
            break;
        }
        let (seed, scenario) = (args.seed.wrapping_add(number), scenarios.next());
        let plan = next_plan(scenario, seed, &cluster.runner)?;
        results.show_progress(&format!("{} {seed}", plan.name));
        let run = cluster.run_plan(&plan, seed).await?;
        let has_finding = !matches!(run.verdict.kind, VerdictKind::Ok | VerdictKind::Undecided);
        if cluster.runner.interrupt.is_set() && !has_finding {
            // The plan was cut short, perhaps before its first call.
            break;
        }
        let failures = &run.findings;
        for failure in results.add(&run, failures)? {
            let failed = FailedPlan {
                failure,
                plan: &plan,
                scenario: scenario.map(|scenario| scenario.file.as_path()),
                history: &run.history,
            };
            let start = Instant::now();
            let reproduction = reproduction::prepare(&failed, cluster, args, results).await?;
            results.add_reproduction(failure, reproduction, start.elapsed())?;
        }
        let is_violation = run.verdict.kind == VerdictKind::Violation;
        if !cluster.can_continue() || args.until_violation && is_violation {
            break;
        }
    }
    Ok(())
}

/// Returns the plan of `scenario`, or the generated plan for `seed` if `scenario` is `None`.
fn next_plan(
    scenario: Option<&Scenario>,
    seed: u64,
    runner: &PlanRunner,
) -> Result<Arc<Plan>, LiveError> {
    let mut plan = match scenario {
        Some(scenario) => Arc::clone(&scenario.plan),
        None => Arc::new(generate_plan(seed, runner)),
    };
    let changes_root_role =
        |op: &Op| matches!(op, Op::GrantPermission { role, .. } if role == ROOT);
    if runner.initial.has_root_role && operations(&plan).any(changes_root_role) {
        return Err(LiveError::Usage(format!(
            "{}: cannot run this plan, because it changes the cluster's role root",
            plan.name
        )));
    }
    if !runner.initial.other_users.is_empty() {
        if disables_auth(&plan) {
            return Err(LiveError::Usage(format!(
                "{}: cannot run this plan, because it disables authentication and the cluster has other users who \
                 rely on authentication",
                plan.name
            )));
        }
        add_auth_setup(Arc::make_mut(&mut plan));
    }
    Ok(plan)
}

/// Loads the scenarios in `files` and adapts them to a real cluster.
fn load_scenarios(
    files: &[PathBuf],
    cluster_use: SharedOrDisposableCluster,
) -> Result<Vec<Scenario>, LiveError> {
    let mut loaded = Vec::new();
    for mut scenario in scenarios::from_files(files)? {
        if scenario.plan.refers_to_fault_target() {
            let file = scenario.file.display();
            return Err(LiveError::Usage(format!(
                "{file}: `member = {{ fault = N }}` works only in the simulator"
            )));
        }
        let is_checkable = has_checkable_client_step(&scenario.plan, cluster_use);
        let omitted = omitted_on_cluster(&scenario.plan, cluster_use);
        let steps = adapt(Arc::make_mut(&mut scenario.plan), cluster_use)?;
        let name = &scenario.plan.name;
        if !omitted.is_empty() {
            eprintln!("{name}: running without {}", omitted.join("; "));
        }
        if steps > 0 {
            eprintln!(
                "{name}: skipping {steps} steps that cannot be checked from client responses alone"
            );
        }
        if steps == 0 || is_checkable {
            loaded.push(scenario);
        }
    }
    if loaded.is_empty() && !files.is_empty() {
        let reason = "no scenario has a client step that can be checked on this cluster";
        return Err(LiveError::Usage(reason.to_owned()));
    }
    Ok(loaded)
}

fn has_checkable_client_step(plan: &Plan, cluster_use: SharedOrDisposableCluster) -> bool {
    let mut plan = plan.clone();
    // A step with a label would be replaced, not removed.
    for step in plan.clients.iter_mut().flat_map(|client| &mut client.steps) {
        step.when.label = None;
    }
    adapt_to_cluster(&mut plan, cluster_use);
    !plan.clients.is_empty()
}

fn warn_about_skipped_faults(scenarios: &[Scenario], faults: &FaultInjector) {
    let reason = match faults {
        FaultInjector::Commands(_) => "that have no --on command",
        FaultInjector::Local(..) => "that only the simulator can inject",
    };
    for Scenario { plan, .. } in scenarios {
        let skipped = faults.unsupported_faults(&plan.faults).join(", ");
        if !skipped.is_empty() {
            eprintln!("{}: skipping faults {reason}: {skipped}", plan.name);
        }
    }
}

/// Rejects a cluster in which plans would disturb other users or lock them out.
fn ensure_cluster_is_usable(
    initial: &InitialAuthState,
    beside_others: bool,
) -> Result<(), LiveError> {
    let reject = |reason: &str| Err(LiveError::Usage(reason.to_owned()));
    let run_users = initial
        .other_users
        .iter()
        .filter(|user| user.starts_with(RUN_PREFIX));
    let leftover = run_users.count();
    if leftover > 0 && !beside_others {
        return reject(&format!(
            "the cluster has {leftover} users that another gatehouse-live run created; that run was killed or is \
             still active: use --clean to remove those users"
        ));
    }
    match initial.other_users.len() {
        0 if initial.has_root && !initial.is_auth_enabled => reject(
            "cannot verify root's password, because the root user exists but authentication is off: either enable \
             authentication or delete the root user",
        ),
        0 => Ok(()),
        _ if !initial.is_auth_enabled => reject(
            "cannot test this cluster, because it has users other than root while authentication is off: test \
             plans enable authentication, which would force those users to log in",
        ),
        others if !beside_others => reject(&format!(
            "the cluster has {others} users besides root: use --beside-others to run anyway"
        )),
        _ => Ok(()),
    }
}

/// Generates the test plan for `seed`, with those kinds of faults that `--faults` or `--on` selects.
fn generate_plan(seed: u64, runner: &PlanRunner) -> Plan {
    let mut plan = generate_live_plan(seed, runner.cluster_use);
    plan.faults = runner.faults.generate_faults(seed);
    if !runner.initial.other_users.is_empty() {
        // The cluster's other users need authentication to stay enabled.
        plan.replace_steps(|step| is_auth_disable(&step.op));
    }
    plan
}

/// Adds set-up steps that create the root user and enable authentication, unless the plan already has such steps. This
/// is for a cluster in which authentication was enabled before the plan started. The added steps appear in the recorded
/// history, so the checker learns that authentication is enabled.
fn add_auth_setup(plan: &mut Plan) {
    let has = |wanted: fn(&Op) -> bool| plan.setup.iter().any(|step| wanted(&step.op));
    let (user, role) = (|| ROOT.into(), || ROOT.into());
    let mut missing = Vec::new();
    if !has(|op| matches!(op, Op::UserAdd { user, .. } if user == ROOT)) {
        let password = "root-1".into();
        missing.push(Op::UserAdd {
            user: user(),
            password,
        });
        missing.push(Op::GrantRole {
            user: user(),
            role: role(),
        });
    }
    if !has(|op| *op == Op::AuthEnable {}) {
        missing.push(Op::AuthEnable {});
    }
    plan.setup.extend(missing.into_iter().map(PlanStep::plain));
}

fn disables_auth(plan: &Plan) -> bool {
    operations(plan).any(is_auth_disable)
}

fn is_auth_disable(op: &Op) -> bool {
    matches!(op, Op::AuthDisable {})
}

/// Adapts a scenario to a real cluster, where only client responses can be observed. Returns the number of steps
/// removed.
fn adapt(plan: &mut Plan, cluster_use: SharedOrDisposableCluster) -> Result<usize, LiveError> {
    let unsupported = |reason: &str| Err(LiveError::Usage(format!("{}: {reason}", plan.name)));
    if plan.cluster.tls || plan.cluster.signed_tokens.is_some() {
        return unsupported(
            "the scenario needs certificates or signing keys that only simulated members have",
        );
    }
    if plan.greedy.is_some() {
        return unsupported(
            "the scenario has greedy clients, which need the lowered limits of simulated members",
        );
    }
    if !plan.clients_in_faults().is_empty() {
        return unsupported(
            "the scenario has a fault in a client's network, which only the simulator can inject",
        );
    }
    if plan.mirror.is_some() {
        return unsupported("the scenario runs a mirror between two simulated clusters");
    }
    // The set-up may create root and its role. It is sent with the real root's token, so other changes of root
    // could lock out the cluster's owner.
    let is_shared = cluster_use == SharedOrDisposableCluster::Shared;
    let setup = plan.setup.iter();
    let setup = setup.filter(|step| {
        is_shared
            && match &step.op {
                // Only a plain password stands for that of `--user`.
                Op::UserAdd { password, .. } => {
                    !matches!(PasswordForm::of(password), PasswordForm::Plain(_))
                }
                op => !matches!(op, Op::GrantPermission { .. }),
            }
    });
    for step in setup.chain(plan.clients.iter().flat_map(|client| &client.steps)) {
        let is_about_root = match &step.op {
            Op::UserAdd { user, .. }
            | Op::UserDelete { user }
            | Op::ChangePassword { user, .. }
            | Op::RevokeRole { user, .. } => user == ROOT,
            Op::RoleDelete { role } | Op::GrantPermission { role, .. } => role == ROOT,
            _ => false,
        };
        if is_about_root {
            return unsupported(
                "the scenario changes the root user or the root role, which must stay unchanged on a real cluster",
            );
        }
    }
    Ok(adapt_to_cluster(plan, cluster_use))
}
