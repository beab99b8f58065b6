//! Runs plans one after another until all have run, the time limit is reached or the program is interrupted.

use crate::admin::InitialAuthState;
use crate::args::Args;
use crate::error::LiveError;
use crate::faults::{FaultCommands, unsupported_faults};
use crate::interrupt::InterruptFlag;
use crate::namespace::{PlanNamespace, ROOT, RUN_PREFIX};
use crate::results::SessionResults;
use crate::runner::PlanRunner;
use gatehouse::platform::random_u64;
use gatehouse_clients::fuzz::{ClusterUse, adapt_to_cluster, generate_live_plan};
use gatehouse_clients::plan::{Plan, PlanStep, scenarios};
use gatehouse_judge::record::Op;
use gatehouse_judge::verdict::VerdictKind;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

/// Source of the plans to run.
enum PlanSource {
    Scenarios(Vec<Arc<Plan>>),
    Generated,
}

/// Runs the plans that the command line selects, and returns their results.
pub(crate) async fn run(args: &Args) -> Result<SessionResults, LiveError> {
    let (files, commands) = args.scenarios_and_commands();
    let source = load_plans(files, &commands)?;
    let members = Arc::new(args.members()?);
    let interrupt = InterruptFlag::listen();
    let mut results = SessionResults::new(args.format, &args.report)?;
    let initial = tokio::select! {
        biased;
        () = interrupt.wait() => {
            results.finish()?;
            return Ok(results);
        }
        initial = members.read_auth_state() => initial?,
    };
    if args.clean {
        members.clean(&initial, &PlanNamespace::all_runs()).await?;
        return Ok(results);
    }
    ensure_cluster_is_usable(&initial, args.beside_others)?;
    let leader_tracker = tokio::spawn({
        let members = Arc::clone(&members);
        async move { members.track_leader().await }
    });
    let runner = PlanRunner {
        rules: members.detect_rules().await?,
        cluster_use: ClusterUse::Shared,
        members,
        initial,
        commands,
        interrupt,
    };
    let run = format!("{RUN_PREFIX}{:08x}", random_u64() >> 32);
    let start = Instant::now();
    let is_time_over = || {
        args.minutes
            .is_some_and(|minutes| start.elapsed() >= minutes)
    };
    for (number, seed) in (0_usize..).zip(args.seed..) {
        let mut plan = match &source {
            PlanSource::Scenarios(plans) if args.minutes.is_none() && number >= plans.len() => {
                break;
            }
            PlanSource::Scenarios(plans) => Arc::clone(&plans[number % plans.len()]),
            PlanSource::Generated => Arc::new(generate_plan(seed, &runner)),
        };
        if !runner.initial.other_users.is_empty() {
            if disables_auth(&plan) {
                return Err(LiveError::Usage(format!(
                    "{}: cannot run this plan, because it disables authentication and the cluster has other users \
                     who rely on authentication",
                    plan.name
                )));
            }
            add_auth_setup(Arc::make_mut(&mut plan));
        }
        if runner.interrupt.is_set() || is_time_over() {
            break;
        }
        results.begin(&plan.name, seed);
        let names = PlanNamespace::new(&format!("{run}/{seed}"));
        let result = match runner.run_plan(Arc::clone(&plan), seed, names).await {
            // A member that never served is a wrong endpoint. A member that stops after the first plan is a finding.
            Err(failure @ LiveError::Cluster(_)) if number > 0 => {
                runner.check_outage(&plan, seed).await.ok_or(failure)?
            }
            result => result?,
        };
        results.add(&result)?;
        if result.is_cluster_down
            || args.until_violation && result.verdict.kind == VerdictKind::Violation
        {
            break;
        }
    }
    leader_tracker.abort();
    results.finish()?;
    Ok(results)
}

/// Loads the scenarios in `files` and adapts them to a real cluster. If `files` is empty, the result tells the caller
/// to generate random plans instead.
fn load_plans(files: &[PathBuf], commands: &FaultCommands) -> Result<PlanSource, LiveError> {
    if files.is_empty() {
        return Ok(PlanSource::Generated);
    }
    let mut plans = Vec::new();
    for scenario in scenarios::from_files(files)? {
        let mut plan = Plan::clone(&scenario.plan);
        let missing = unsupported_faults(&plan.faults, commands);
        if !missing.is_empty() {
            let (name, missing) = (&plan.name, missing.join(", "));
            eprintln!("{name}: skipping faults that have no --on command: {missing}");
        }
        let steps = adapt(&mut plan)?;
        if steps > 0 {
            let name = &plan.name;
            eprintln!(
                "{name}: skipping {steps} steps that cannot be checked from client responses alone"
            );
        }
        plans.push(Arc::new(plan));
    }
    Ok(PlanSource::Scenarios(plans))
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

/// Generates the test plan for `seed`. The plan contains only the kinds of faults for which the user has given a shell
/// command with `--on`.
fn generate_plan(seed: u64, runner: &PlanRunner) -> Plan {
    let mut plan = generate_live_plan(seed, runner.cluster_use);
    plan.faults = runner.commands.generate_faults(seed);
    if !runner.initial.other_users.is_empty() {
        // The cluster's other users need authentication to stay enabled.
        for client in &mut plan.clients {
            client.steps.retain(|step| !is_auth_disable(&step.op));
        }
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
    let mut steps = plan.clients.iter().flat_map(|client| &client.steps);
    steps.any(|step| is_auth_disable(&step.op))
}

fn is_auth_disable(op: &Op) -> bool {
    matches!(op, Op::AuthDisable {})
}

/// Adapts a scenario to a real cluster, where only client responses can be observed. Returns the number of steps
/// removed.
fn adapt(plan: &mut Plan) -> Result<usize, LiveError> {
    let steps = plan.clients.iter().flat_map(|client| &client.steps);
    let unsupported = |reason: &str| Err(LiveError::Usage(format!("{}: {reason}", plan.name)));
    if plan.cluster.tls || plan.cluster.signed_tokens.is_some() {
        return unsupported(
            "the scenario needs certificates or signing keys that only simulated members have",
        );
    }
    for step in steps {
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
    Ok(adapt_to_cluster(plan, ClusterUse::Shared))
}
