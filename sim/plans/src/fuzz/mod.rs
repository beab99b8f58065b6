//! Generates test plans from a seed, for fuzzing. The profile selects what the plans test, and the seed decides
//! everything else.
//!
//! A generated plan is an ordinary plan: it can be written to a file, read, minimised and run without its seed. Each
//! part of a plan has its own RNG, so that a change in one part does not affect the others.
//!
//! Gatehouse, etcd and real clusters draw their workloads from one `table`, and `target` says what each of them can run.
//! Most plans come from `swarm`, which draws from the whole language of plans. The others set up states that it would
//! rarely reach: `focused` combines one of the `topics` with one fault scenario. The profiles `v2`, `mirror` and `greedy`
//! have generators of their own.

pub(crate) mod base;
mod calls;
mod calm_period;
mod choices;
mod config;
mod costs;
mod etcd;
mod etcd_storage;
mod etcd_support;
mod extra_checks;
mod faults;
mod focused;
mod focused_builder;
mod greedy;
mod initial_state;
mod live;
mod live_plans;
mod mirror;
pub(crate) mod ops;
mod profile;
mod recovery;
pub(crate) mod steps;
mod swarm;
mod table;
mod target;
mod topics;
mod transports;
mod tuning;
pub(crate) mod twins;
mod v2;

#[cfg(test)]
mod language_tests;
#[cfg(test)]
mod tests;

pub use etcd::{ETCD_PROFILES, etcd_plan, etcd_plan_with_range_stream};
pub use etcd_support::{
    RemovedPlanParts, adapt_scenario_to_etcd, adapt_to_etcd, etcd_only_parts, gatehouse_only_parts,
    range_stream_step, remove_range_stream, step_that_needs, unsupported_on_etcd,
};
pub use live::{
    LIVE_LEASE_IDS, SharedOrDisposableCluster, adapt_to_cluster, for_real_members,
    omitted_on_cluster,
};
pub use live_plans::{generate_live_plan, live_plan};
pub use profile::FuzzProfile;

use crate::plan::{MaxStaleness, Plan};
use base::{GeneratedPlanPart, part_rng};
use table::Workload;
use target::Target;

/// Generates the plan for `profile` and `seed`. The result passes [`Plan::check`].
pub fn plan(profile: FuzzProfile, seed: u64) -> Plan {
    let rng = |part| part_rng(profile, seed, part);
    let mut plan = match profile {
        // The limits on time and memory in these plans (P32) are calculated for the default tuning values.
        FuzzProfile::Greedy => return greedy::plan(seed),
        FuzzProfile::Mirror => mirror::plan(seed),
        _ => {
            let mut plan = plan_without_extra_checks(profile, seed);
            extra_checks::add(profile, &mut plan, &mut rng(GeneratedPlanPart::ExtraChecks));
            plan
        }
    };
    if plan
        .clients
        .iter()
        .any(|client| client.certificate.is_some())
    {
        plan.cluster.ignores_certificate_names =
            rng(GeneratedPlanPart::CertificateNames).chance(0.3);
    }
    faults::schedule::mix_in_crashes(&mut plan.faults, &mut rng(GeneratedPlanPart::Crashes));
    tuning::add(&mut plan, &mut rng(GeneratedPlanPart::Tuning));
    calm_period::add(&mut plan, &mut rng(GeneratedPlanPart::CalmPeriod));
    plan
}

fn plan_without_extra_checks(profile: FuzzProfile, seed: u64) -> Plan {
    let rng = |part| part_rng(profile, seed, part);
    let workload =
        (profile != FuzzProfile::V2).then(|| table::workload(Target::Gatehouse, profile, seed));
    let mut plan = match workload {
        Some(_) => table::plan(Target::Gatehouse, profile, seed),
        None => v2::plan(seed),
    };
    match workload {
        // The checks of these plans hold only for their own load and settings.
        Some(Workload::SlowCluster) => return plan,
        None | Some(Workload::Recovery) => {}
        Some(_) => {
            if profile == FuzzProfile::Jwt {
                let rng = &mut rng(GeneratedPlanPart::KeyRotation);
                topics::key_rotation::add(&mut plan, rng);
                topics::provider_expiry::add(&mut plan, rng);
            }
            transports::vary(&mut plan.clients, &mut rng(GeneratedPlanPart::Transports));
        }
    }
    costs::add_moderate(&mut plan, &mut rng(GeneratedPlanPart::Costs));
    let staleness = &mut rng(GeneratedPlanPart::Staleness);
    if staleness.chance(MAX_STALENESS_SHARE) {
        plan.cluster.max_staleness_ms = Some(MaxStaleness::Ms((1 << staleness.between(0, 12)) - 1));
    } else if staleness.chance(UNBOUNDED_SHARE) {
        plan.cluster
            .max_staleness_ms
            .get_or_insert(MaxStaleness::Off);
    }
    topics::audit::add(profile, &mut plan, &mut rng(GeneratedPlanPart::Audit));
    plan
}

/// Fraction of the plans that set `--max-staleness`, whatever their workload.
const MAX_STALENESS_SHARE: f64 = 0.15;

/// Fraction of the other plans that switch the bound off, so that members also serve from very stale states.
const UNBOUNDED_SHARE: f64 = 0.3;
