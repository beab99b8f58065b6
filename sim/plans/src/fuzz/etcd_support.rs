//! The parts of a plan that can run on etcd in the simulator, and the removal of the others.

use crate::plan::{
    ClusterSpec, Fault, FaultKind, JwtConfig, Plan, PlanStep, RunExpectations, SimpleTokenConfig,
};
use crate::plural::counted;
use gatehouse_judge::record::{HealthProbe, Op};

/// The parts that [`adapt_to_etcd`] has removed from a plan.
#[derive(Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemovedPlanParts {
    /// Names of the features that etcd or its simulation lacks. Without them, the plan tests something else.
    pub features: Vec<&'static str>,
    /// Number of steps that need one of those features.
    pub steps: usize,
    /// Number of delay windows, which are places in Gatehouse's code.
    pub windows: usize,
}

/// Removes from `plan` all that some release of etcd cannot run, and the expectations that were written for Gatehouse.
pub fn adapt_to_etcd(plan: &mut Plan) -> RemovedPlanParts {
    let (features, windows) = (unsupported_on_etcd(plan), plan.windows.len());
    let steps = remove_unsupported(plan);
    remove_range_stream(plan);
    RemovedPlanParts {
        features,
        steps,
        windows,
    }
}

/// Like [`adapt_to_etcd`], but keeps RangeStream. Returns the number of removed steps.
pub(super) fn remove_unsupported(plan: &mut Plan) -> usize {
    adapt_scenario_to_etcd(plan);
    let steps = plan.replace_steps(|step| unsupported_step(step).is_some());
    let cluster = plan.cluster.clone();
    plan.cluster = ClusterSpec {
        members: cluster.members,
        spares: cluster.spares,
        heartbeat_ms: cluster.heartbeat_ms,
        election_ms: cluster.election_ms,
        drift_ppm: cluster.drift_ppm,
        snapshot_count: cluster.snapshot_count,
        signed_tokens: cluster.signed_tokens.map(|jwt| JwtConfig {
            method: jwt.method,
            ttl_s: jwt.ttl_s,
            ..JwtConfig::default()
        }),
        ..ClusterSpec::default()
    };
    plan.tokens = SimpleTokenConfig {
        ttl_ms: plan.tokens.ttl_ms,
        ..SimpleTokenConfig::default()
    };
    plan.faults
        .retain(|fault| unsupported_fault(fault).is_none());
    for client in &mut plan.clients {
        client.certificate = None;
    }
    plan.tuning.clear();
    plan.greedy = None;
    (plan.bug, plan.mirror, plan.network.bandwidth_kbit) = (None, None, None);
    steps
}

/// Names the parts of `plan` that concern the inside of Gatehouse, and have no meaning for etcd.
pub fn gatehouse_only_parts(plan: &Plan) -> Vec<String> {
    let cluster = &plan.cluster;
    let has_part_size = cluster.snapshot_part_bytes != ClusterSpec::default().snapshot_part_bytes;
    let has_formats = (cluster.signed_tokens.as_ref()).is_some_and(|jwt| jwt.varied_formats);
    let windows = plan.windows.iter();
    let windows = windows.map(|window| format!("the delay window {}", window.name));
    let others = [
        (!plan.race.holds.is_empty(), "the holds"),
        (plan.variation.order.is_some(), "the order of the race"),
        (!plan.checks.is_empty(), "the extra checks"),
        (!plan.expect.marks.is_empty(), "the expected marks"),
        (has_part_size, "the size of a snapshot's parts"),
        (has_formats, "the varied formats of keys"),
    ];
    let others = others.into_iter().filter(|(is_used, _)| *is_used);
    windows
        .chain(others.map(|(_, name)| name.to_owned()))
        .collect()
}

/// Names the parts of `plan` that run only on etcd.
pub fn etcd_only_parts(plan: &Plan) -> Vec<&'static str> {
    let is_initial = |machine: u64| machine <= plan.cluster.members;
    let returns =
        plan.located_steps()
            .any(|(_, step)| matches!(step.op, Op::MemberAdd { new, .. } if is_initial(new)))
            || plan.faults.iter().any(
                |fault| matches!(fault.kind, FaultKind::Join { member } if is_initial(member)),
            );
    let parts = [
        (!plan.stalls.is_empty()).then_some("[[stall]]"),
        (!plan.etcd.is_empty()).then_some("[etcd]"),
        returns.then_some("an initial member that joins again"),
    ];
    parts.into_iter().flatten().collect()
}

/// Removes from a scenario of Gatehouse its [`gatehouse_only_parts`] and its expectations, and names them.
pub fn adapt_scenario_to_etcd(plan: &mut Plan) -> Vec<String> {
    let mut removed = gatehouse_only_parts(plan);
    let expected = plan.steps_mut().filter_map(|step| step.when.expect.take());
    removed.extend(match expected.count() as u64 {
        0 => None,
        count => Some(format!(
            "the expected outcomes of {}",
            counted(count, "step")
        )),
    });
    plan.expect.marks.clear();
    let kept = RunExpectations {
        failing_steps: plan.expect.failing_steps,
        ..RunExpectations::default()
    };
    if std::mem::replace(&mut plan.expect, kept.clone()) != kept {
        removed.push("the section [expect]".to_owned());
    }
    plan.windows.clear();
    plan.race.holds.clear();
    plan.variation.order = None;
    plan.checks.clear();
    plan.shows.clear();
    plan.cluster.snapshot_part_bytes = ClusterSpec::default().snapshot_part_bytes;
    if let Some(jwt) = &mut plan.cluster.signed_tokens {
        jwt.varied_formats = false;
    }
    removed
}

/// Names the first step of `plan` that calls RangeStream, which etcd has since 3.7.
pub fn range_stream_step(plan: &Plan) -> Option<String> {
    let mut steps = plan.located_steps();
    let (location, _) =
        steps.find(|(_, step)| matches!(step.op, Op::Get { in_parts: true, .. }))?;
    Some(location.to_string())
}

/// Makes every read of `plan` a call of Range.
pub fn remove_range_stream(plan: &mut Plan) {
    for step in plan.steps_mut() {
        if let Op::Get { in_parts, .. } = &mut step.op {
            *in_parts = false;
        }
    }
}

pub(super) fn unsupported_step(step: &PlanStep) -> Option<&'static str> {
    match &step.op {
        Op::RoleAdd { role } if role.starts_with("gatehouse:") => Some("maintenance roles"),
        Op::V2 { .. } => Some("the v2 API"),
        // The checks of etcd do not model its downgrades.
        Op::Downgrade {} => Some("Downgrade"),
        // The simulated clients would send these over their gRPC connection, on which etcd serves nothing else.
        _ if step.when.json => Some("the JSON gateway"),
        Op::Health { probe } if *probe != HealthProbe::Grpc => Some("health checks over HTTP"),
        _ if step.when.issue.as_ref().is_some_and(|jwt| jwt.provider) => {
            Some("an identity provider")
        }
        _ => None,
    }
}

/// Names the first step of `plan` that needs `feature`, which is one of [`unsupported_on_etcd`].
pub fn step_that_needs(plan: &Plan, feature: &str) -> Option<String> {
    let mut steps = plan.located_steps();
    let (location, _) = steps.find(|(_, step)| unsupported_step(step) == Some(feature))?;
    Some(location.to_string())
}

/// Returns the features of `plan` that etcd or its simulation lacks. Without them, the plan would test something else.
pub fn unsupported_on_etcd(plan: &Plan) -> Vec<&'static str> {
    let (cluster, jwt) = (&plan.cluster, plan.cluster.signed_tokens.as_ref());
    let steps = plan.located_steps().map(|(_, step)| step);
    let has_token_limits = SimpleTokenConfig::default()
        != SimpleTokenConfig {
            ttl_ms: SimpleTokenConfig::default().ttl_ms,
            ..plan.tokens
        };
    let has_costs = cluster.sync_ms.is_some()
        || cluster.row_us.is_some()
        || plan.network.bandwidth_kbit.is_some();
    let features = [
        (plan.bug.is_some(), "a planted bug"),
        (plan.mirror.is_some(), "the mirror"),
        (plan.greedy.is_some(), "greedy clients"),
        (!plan.tuning.is_empty(), "tuning values"),
        (cluster.tls, "TLS"),
        (
            cluster.staleness_bound_ms().is_some(),
            "a limit on staleness",
        ),
        (
            cluster.quota_bytes.is_some(),
            "`cluster.quota_bytes` (etcd has `etcd.quota_kib`)",
        ),
        (cluster.audit.is_some(), "the audit log"),
        (!cluster.versions.is_empty(), "versions of Gatehouse"),
        (cluster.retention.is_some(), "automatic compaction"),
        (
            cluster.compare_ms > 0 || cluster.compare_at_start,
            "corruption checks",
        ),
        (has_costs, "a slow disk or processor, or a bandwidth limit"),
        (has_token_limits, "limits on the number of tokens"),
        (
            jwt.is_some_and(|jwt| jwt.key_files.is_some()),
            "JWT key files",
        ),
        (
            jwt.is_some_and(|jwt| !jwt.verify_only.is_empty()),
            "members that only verify JWTs",
        ),
    ];
    let features = features
        .into_iter()
        .filter_map(|(is_used, name)| is_used.then_some(name));
    let faults = plan.faults.iter().filter_map(unsupported_fault);
    let mut names: Vec<_> = features
        .chain(faults)
        .chain(steps.filter_map(unsupported_step))
        .collect();
    names.sort_unstable();
    names.dedup();
    names
}

pub(super) fn unsupported_fault(fault: &Fault) -> Option<&'static str> {
    let has_end = fault.when.for_ms.is_some();
    match &fault.kind {
        FaultKind::PowerCut { .. }
        | FaultKind::DiskRot { .. }
        | FaultKind::DiskError { .. }
        | FaultKind::DiskFull { .. }
        | FaultKind::DiskStall { .. }
        | FaultKind::DiskSlow { .. } => Some("disk faults"),
        FaultKind::DiskLoss { .. } if has_end => {
            Some("a restart without data (`for_ms` of `disk-loss`)")
        }
        FaultKind::Messages { .. } => Some("faults of single raft messages"),
        FaultKind::ForceNewCluster { .. } if has_end => {
            Some("former members that return (`for_ms` of `force-new-cluster`)")
        }
        FaultKind::Restart {
            version: Some(_), ..
        } => Some("versions of Gatehouse"),
        _ => None,
    }
}
