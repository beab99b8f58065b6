//! Generates plans for etcd in the simulator, and adapts other plans to it.

use super::base::{GeneratedPlanPart, part_rng};
use super::broad::broad_plan;
use super::faults::schedule;
use super::live::{SharedOrDisposableCluster, adapt_to_cluster_keeping};
use super::profile::FuzzProfile;
use super::whole_api;
use crate::plan::{ClusterSpec, FaultKind, JwtConfig, Plan, RandomRange, SimpleTokenConfig};
use gatehouse_judge::record::Op;

/// The profiles that have plans for etcd.
pub const ETCD_PROFILES: [FuzzProfile; 3] =
    [FuzzProfile::Default, FuzzProfile::Auth, FuzzProfile::Jwt];

/// Divisor of the start times of faults in a short plan. The fault schedule is made for plans of several seconds.
const SHORT_PLAN_DIVISOR: u64 = 16;

/// The parts that [`adapt_to_etcd`] has removed from a plan.
#[derive(Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemovedPlanParts {
    /// Names of the features that etcd or its simulation lacks. Without them, the plan tests something else.
    pub features: Vec<&'static str>,
    /// Number of steps whose responses cannot be checked from outside a member.
    pub steps: usize,
    /// Number of delay windows, which are places in Gatehouse's code.
    pub windows: usize,
}

/// Generates the plan for etcd from `seed`. `profile` is one of [`ETCD_PROFILES`]. The result passes [`Plan::check`].
///
/// In the default profile, three of four plans are short and call the whole v3 API. The others are broad plans, half of
/// them with JWTs.
pub fn etcd_plan(profile: FuzzProfile, seed: u64) -> Plan {
    let mut plan = match (profile, seed % 8) {
        (FuzzProfile::Default, 4) => broad_plan(FuzzProfile::Jwt, seed),
        (FuzzProfile::Default, 1..) => short_plan(seed),
        _ => broad_plan(profile, seed),
    };
    plan.name = format!("fuzz-{}", profile.name());
    plan.why = format!(
        "Generated for etcd from seed {seed} of the profile \"{}\".",
        profile.name()
    );
    adapt_to_etcd(&mut plan);
    if let Some(jwt) = &mut plan.cluster.signed_tokens {
        // etcd 3.5 lacks this method.
        jwt.method = jwt.method.replace("EdDSA", "ES256");
    }
    plan
}

fn short_plan(seed: u64) -> Plan {
    let mut plan = whole_api::plan(seed);
    let rng = &mut part_rng(FuzzProfile::Auth, seed, GeneratedPlanPart::Faults);
    plan.faults = schedule::generate(FuzzProfile::Auth, &plan.cluster, rng);
    for fault in &mut plan.faults {
        let RandomRange { low, high } = &mut fault.when.at_ms;
        (*low, *high) = (*low / SHORT_PLAN_DIVISOR, *high / SHORT_PLAN_DIVISOR);
    }
    plan
}

/// Removes from `plan` all that cannot be run on etcd or checked by etcd's rules, and the expectations that were
/// written for Gatehouse.
pub fn adapt_to_etcd(plan: &mut Plan) -> RemovedPlanParts {
    let (features, windows) = (unsupported_features(plan), plan.windows.len());
    let (cluster, ttl_ms) = (plan.cluster.clone(), plan.tokens.ttl_ms);
    let is_membership_change = |op: &Op| {
        matches!(
            op,
            Op::MemberAdd { .. } | Op::MemberPromote { .. } | Op::MemberRemove { .. }
        )
    };
    let steps = adapt_to_cluster_keeping(
        plan,
        SharedOrDisposableCluster::Disposable,
        is_membership_change,
    );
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
    plan.tokens.ttl_ms = ttl_ms;
    plan.faults
        .retain(|fault| unsupported_fault(&fault.kind).is_none());
    for client in &mut plan.clients {
        client.certificate = None;
    }
    plan.shows.clear();
    plan.greedy = None;
    (plan.bug, plan.mirror, plan.network.bandwidth_kbit) = (None, None, None);
    RemovedPlanParts {
        features,
        steps,
        windows,
    }
}

fn unsupported_features(plan: &Plan) -> Vec<&'static str> {
    let (cluster, jwt) = (&plan.cluster, plan.cluster.signed_tokens.as_ref());
    let clients = plan.clients.iter().flat_map(|client| &client.steps);
    let steps = plan.setup.iter().chain(clients);
    let has_token_limits = SimpleTokenConfig::default()
        != SimpleTokenConfig {
            ttl_ms: SimpleTokenConfig::default().ttl_ms,
            ..plan.tokens
        };
    let has_costs = cluster.sync_ms.is_some()
        || cluster.row_us.is_some()
        || plan.network.bandwidth_kbit.is_some();
    let is_maintenance_role =
        |op: &Op| matches!(op, Op::RoleAdd { role } if role.starts_with("gatehouse:"));
    let features = [
        (
            steps.clone().any(|step| is_maintenance_role(&step.op)),
            "maintenance roles",
        ),
        (plan.bug.is_some(), "a planted bug"),
        (plan.mirror.is_some(), "the mirror"),
        (plan.greedy.is_some(), "greedy clients"),
        (!plan.tuning.is_empty(), "tuning values"),
        (cluster.tls, "TLS"),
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
        (
            steps.clone().any(|step| step.when.issue.is_some()),
            "JWTs that a client signs",
        ),
        (
            steps
                .clone()
                .any(|step| matches!(step.op, Op::V2 { .. } | Op::V2Extended(_))),
            "the v2 API",
        ),
    ];
    let features = features
        .into_iter()
        .filter_map(|(is_used, name)| is_used.then_some(name));
    let faults = plan
        .faults
        .iter()
        .filter_map(|fault| unsupported_fault(&fault.kind));
    let mut names: Vec<_> = features.chain(faults).collect();
    names.sort_unstable();
    names.dedup();
    names
}

fn unsupported_fault(kind: &FaultKind) -> Option<&'static str> {
    match kind {
        FaultKind::PowerCut { .. }
        | FaultKind::DiskRot { .. }
        | FaultKind::DiskLoss { .. }
        | FaultKind::DiskError { .. }
        | FaultKind::DiskFull { .. }
        | FaultKind::DiskStall { .. }
        | FaultKind::DiskSlow { .. } => Some("disk faults"),
        FaultKind::Messages { .. } => Some("faults of single raft messages"),
        FaultKind::ForceNewCluster { .. } => Some("a forced new cluster"),
        FaultKind::Restart {
            version: Some(_), ..
        } => Some("versions of Gatehouse"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_plans_are_valid_and_need_nothing_that_etcd_lacks() {
        for (profile, seed) in ETCD_PROFILES
            .into_iter()
            .flat_map(|profile| (1..=300).map(move |seed| (profile, seed)))
        {
            let mut plan = etcd_plan(profile, seed);
            assert_eq!(
                plan.check().map_err(|error| error.to_string()),
                Ok(()),
                "seed {seed}"
            );
            assert_eq!(
                adapt_to_etcd(&mut plan),
                RemovedPlanParts::default(),
                "seed {seed}"
            );
            assert_eq!(plan, etcd_plan(profile, seed), "seed {seed}");
        }
    }
}
