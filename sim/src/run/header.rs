//! Describes a run in the header of its history.

use super::recorder::RunDiagnostics;
use super::{RunOptions, etcd_verdict};
use crate::etcd::Etcd;
use gatehouse::planted::Bug;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::{Header, RuleSet};
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::plan::{ClusterSpec, NetworkSpec, Plan, RunVariation, SimpleTokenConfig};
use serde_json::json;

/// Git commit from which this program was built. It is recorded in each history as [`Header::commit`].
///
/// To reproduce a run, you need the same commit as well as the same plan and seed. The commit is not an input to the
/// trace hash (the hash of a run's events).
pub const COMMIT: Option<&str> = option_env!("GATEHOUSE_COMMIT");

pub(super) fn header(
    plan: &Plan,
    seed: u64,
    notes: &RunDiagnostics,
    bug: Option<Bug>,
    options: &RunOptions,
) -> Header {
    let etcd = options.etcd.as_deref();
    let mut header = Header::new(&plan.name, plan.cluster.machines());
    (header.seed, header.general) = (seed, options.general);
    // Only Gatehouse promises to serve every call of a slow cluster in time.
    if etcd.is_none() && plan.is_healthy() {
        header.healthy_clients = plan.clients.iter().flat_map(|it| it.names()).collect();
    }
    header.limits = etcd.is_none().then(|| plan.time_limits());
    header.compares_at_start = plan.cluster.compare_at_start;
    header.plan_hash = Some(plan_hash(plan));
    header.variation = notes.variation.to_string();
    header.bug = bug.map(|bug| bug.slug().to_owned());
    header.commit = COMMIT.map(ToOwned::to_owned);
    header.tokens = plan.token_rules();
    header.signed = plan.signed_rules();
    header.leader_restarts_leases = true;
    // `docs/running.md`: a new leader gives a lease "at least a minute or its full TTL".
    header.lease_restart_max_s = etcd.is_none().then_some(60);
    header.restarts_leases_once = etcd.is_none();
    header.resumes_after_login = etcd.is_none();
    header.checks_backups_per_entry = etcd.is_none();
    header.ends_every_stream = etcd.is_none();
    header.logs_v2_callers =
        etcd.is_none() && !plan.cluster.v2_checked_by_receiver && plan.cluster.versions.is_empty();
    header.versions.clone_from(&plan.cluster.versions);
    header.retention = plan.cluster.retention;
    header.etcd = etcd.map(Etcd::description);
    header.rules = etcd.map(|etcd| etcd.settings.rules.unwrap_or(RuleSet::Etcd));
    header.timing = etcd.map(|etcd| etcd_verdict::timing(plan, etcd));
    if etcd.is_some() {
        header.omitted = etcd_verdict::omitted_parts(plan);
        header.omitted.extend(notes.omitted.iter().cloned());
    }
    header
}

/// Lists the settings of `plan` that differ from the defaults, if `finding` can depend on them.
pub fn settings(plan: &Plan, finding: &Verdict) -> Vec<String> {
    let mut settings = Vec::new();
    // A sequence chooses its own.
    if finding.is_ok() || finding.property() == Some(Property::P34) {
        return settings;
    }
    for (section, defaults) in [
        (json!(plan.cluster), json!(ClusterSpec::default())),
        (json!(plan.network), json!(NetworkSpec::default())),
        (json!(plan.tokens), json!(SimpleTokenConfig::default())),
    ] {
        let fields = section.as_object().into_iter().flatten();
        let changed = fields.filter(|(name, value)| defaults[name] != **value);
        settings.extend(changed.map(|(name, value)| format!("{name}={value}")));
    }
    settings
}

/// Returns the hash by which a history identifies its plan. It leaves out what only describes the plan, and what the
/// header has in other fields.
pub fn plan_hash(plan: &Plan) -> String {
    let hashed = Plan {
        name: String::new(),
        why: String::new(),
        seeds: Vec::new(),
        shows: Vec::new(),
        bug: None,
        variation: RunVariation::default(),
        ..plan.clone()
    };
    let json = serde_json::to_vec(&hashed).expect("a plan can be serialised as JSON");
    format!("{:016x}", xxhash_rust::xxh3::xxh3_64(&json))
}
