//! Runs plans one after another until all have run, the time limit is reached or the program is interrupted.

use crate::args::Args;
use crate::attempt::Ground;
use crate::failure::Failure;
use crate::faults::{Commands, left_out};
use crate::interrupt::Interrupt;
use crate::names::{Names, ROOT, RUNS};
use crate::results::Results;
use crate::store::Found;
use gatehouse::platform::random_u64;
use gatehouse_clients::fuzz::{for_real_members, live_plan};
use gatehouse_clients::plan::{Plan, Step, scenarios};
use gatehouse_judge::record::Op;
use gatehouse_judge::verdict::VerdictKind;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

/// Source of the plans to run.
enum Source {
    Scenarios(Vec<Arc<Plan>>),
    Drawn,
}

/// Runs the plans that the command line selects, and returns their results.
pub(crate) async fn run(args: &Args) -> Result<Results, Failure> {
    let (files, commands) = args.what();
    let source = source(files, &commands)?;
    let members = Arc::new(args.members()?);
    let interrupt = Interrupt::watch();
    let mut results = Results::new(args.format, &args.report)?;
    let found = tokio::select! {
        biased;
        () = interrupt.wait() => {
            results.finish()?;
            return Ok(results);
        }
        found = members.find() => found?,
    };
    if args.clean {
        members.clean(&found, &Names::of_all()).await?;
        return Ok(results);
    }
    check(&found, args.beside_others)?;
    let looking = tokio::spawn({
        let members = Arc::clone(&members);
        async move { members.look().await }
    });
    let ground = Ground {
        members,
        found,
        commands,
        interrupt,
    };
    let run = format!("{RUNS}{:08x}", random_u64() >> 32);
    let start = Instant::now();
    let is_time_over = || {
        args.minutes
            .is_some_and(|minutes| start.elapsed() >= minutes)
    };
    for (number, seed) in (0_usize..).zip(args.seed..) {
        let mut plan = match &source {
            Source::Scenarios(plans) if args.minutes.is_none() && number >= plans.len() => break,
            Source::Scenarios(plans) => Arc::clone(&plans[number % plans.len()]),
            Source::Drawn => Arc::new(drawn(seed, &ground)),
        };
        if !ground.found.others.is_empty() {
            if switches(&plan) {
                return Err(Failure::Usage(format!(
                    "{}: it switches authentication off, which others need",
                    plan.name
                )));
            }
            begin_with_auth(Arc::make_mut(&mut plan));
        }
        if ground.interrupt.came() || is_time_over() {
            break;
        }
        results.begin(&plan.name, seed);
        let names = Names::of(&format!("{run}/{seed}"));
        let attempt = match ground.attempt(Arc::clone(&plan), seed, names).await {
            // A member that never served is a wrong endpoint. A member that stops after the first plan is a finding.
            Err(failure @ Failure::Cluster(_)) if number > 0 => {
                ground.outage(&plan, seed).await.ok_or(failure)?
            }
            attempt => attempt?,
        };
        results.add(&attempt)?;
        if attempt.is_last || args.until_violation && attempt.verdict.kind == VerdictKind::Violation
        {
            break;
        }
    }
    looking.abort();
    results.finish()?;
    Ok(results)
}

/// Loads the scenarios in `files` and adapts them to a real cluster. Without files, plans are generated.
fn source(files: &[PathBuf], commands: &Commands) -> Result<Source, Failure> {
    if files.is_empty() {
        return Ok(Source::Drawn);
    }
    let mut plans = Vec::new();
    for scenario in scenarios::from_files(files)? {
        let mut plan = Plan::clone(&scenario.plan);
        let missing = left_out(&plan.faults, commands);
        if !missing.is_empty() {
            let (name, missing) = (&plan.name, missing.join(", "));
            eprintln!("{name}: left out, because no --on has a command for it: {missing}");
        }
        let steps = adapt(&mut plan)?;
        if steps > 0 {
            let name = &plan.name;
            eprintln!("{name}: {steps} steps left out, whose answers clients alone cannot judge");
        }
        plans.push(Arc::new(plan));
    }
    Ok(Source::Scenarios(plans))
}

/// Rejects a cluster in which plans would disturb other users or lock them out.
fn check(found: &Found, beside_others: bool) -> Result<(), Failure> {
    let refused = |why: &str| Err(Failure::Usage(why.to_owned()));
    let of_runs = found.others.iter().filter(|user| user.starts_with(RUNS));
    let left = of_runs.count();
    if left > 0 && !beside_others {
        return refused(&format!(
            "the cluster has {left} users of a run that was killed, or goes on: --clean removes what such runs have left"
        ));
    }
    match found.others.len() {
        0 if found.has_root && !found.is_on => refused(
            "authentication is off, and there is a user root, whose password nobody can check: switch it on, or delete the user",
        ),
        0 => Ok(()),
        _ if !found.is_on => refused(
            "authentication is off, and others have users: they would have to log in while plans run",
        ),
        others if !beside_others => refused(&format!(
            "the cluster has {others} users beside root: --beside-others runs plans all the same"
        )),
        _ => Ok(()),
    }
}

/// Generates the plan for a seed, using only faults that have commands.
fn drawn(seed: u64, ground: &Ground) -> Plan {
    let mut plan = live_plan(seed);
    plan.faults = ground.commands.draw(seed);
    if !ground.found.others.is_empty() {
        // The cluster's other users need authentication to stay enabled.
        for client in &mut plan.clients {
            client.steps.retain(|step| !is_switch(&step.op));
        }
    }
    plan
}

/// Adds the setup steps that create root and enable authentication, if missing, so that the history matches a cluster
/// where auth is already on.
fn begin_with_auth(plan: &mut Plan) {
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
    plan.setup.extend(missing.into_iter().map(Step::plain));
}

fn switches(plan: &Plan) -> bool {
    let mut steps = plan.clients.iter().flat_map(|client| &client.steps);
    steps.any(|step| is_switch(&step.op))
}

fn is_switch(op: &Op) -> bool {
    matches!(op, Op::AuthDisable {})
}

/// Adapts a scenario to a real cluster, where only client responses can be observed. Returns the number of steps
/// removed.
fn adapt(plan: &mut Plan) -> Result<usize, Failure> {
    let steps = plan.clients.iter().flat_map(|client| &client.steps);
    let unfit = |why: &str| Err(Failure::Usage(format!("{}: {why}", plan.name)));
    if plan.cluster.tls || plan.cluster.signed_tokens.is_some() {
        return unfit("it is about certificates or keys that only simulated members have");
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
            return unfit("it changes the user or the role root, which the cluster needs");
        }
    }
    Ok(for_real_members(plan))
}
