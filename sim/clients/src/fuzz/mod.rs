//! Generates test plans from a seed, for fuzzing. The profile selects what the plans test, and the seed decides
//! everything else. Each seed omits some kinds of calls and faults (swarm testing). A run that repeats a few kinds of
//! actions reaches states that a run with all kinds does not.
//!
//! A generated plan is an ordinary plan: it can be written to a file, read, minimised and run without its seed. Each
//! part of a plan has its own RNG, so that a change in one part does not affect the others.
//!
//! The `topics` module holds the workloads, such as leases or watches. `broad` combines many workloads in one plan, and
//! `focused` combines one workload with one fault scenario. `recovery` generates plans that force a new cluster, and
//! `mirror` those that run a mirror between two clusters, and `greedy` those with greedy clients.

mod base;
mod broad;
mod calls;
mod calm_period;
mod choices;
mod clients;
mod config;
mod costs;
mod etcd;
mod etcd_quota;
mod etcd_storage;
mod etcd_support;
mod extra_checks;
mod faults;
mod focused;
mod focused_builder;
mod greedy;
mod initial_state;
mod live;
mod mirror;
mod ops;
mod profile;
mod recovery;
mod steps;
mod topics;
mod transports;
mod tuning;
mod whole_api;

#[cfg(test)]
mod tests;

pub use etcd::{ETCD_PROFILES, etcd_plan, etcd_plan_with_range_stream};
pub use etcd_support::{
    RemovedPlanParts, adapt_scenario_to_etcd, adapt_to_etcd, etcd_only_parts, gatehouse_only_parts,
    range_stream_step, remove_range_stream, step_that_needs, unsupported_on_etcd,
};
pub use live::{
    LIVE_LEASE_IDS, SharedOrDisposableCluster, adapt_to_cluster, for_real_members,
    generate_live_plan, live_plan, omitted_on_cluster,
};
pub use profile::FuzzProfile;

use crate::plan::{ClusterSpec, NetworkSpec, Plan};
use base::{GeneratedPlanPart, empty_plan, liveness, part_rng};
use broad::{broad_plan, v2_plan};
use topics::pollers;

pub use crate::deprecated::fuzz::*;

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
    faults::nemesis::respect_old_compactions(&mut plan);
    tuning::add(&mut plan, &mut rng(GeneratedPlanPart::Tuning));
    calm_period::add(&mut plan, &mut rng(GeneratedPlanPart::CalmPeriod));
    plan
}

fn plan_without_extra_checks(profile: FuzzProfile, seed: u64) -> Plan {
    let rng = &mut part_rng(profile, seed, GeneratedPlanPart::Costs);
    if costs::is_slow_cluster_plan(profile, rng) {
        let base_plan = empty_plan(
            profile,
            seed,
            ClusterSpec::default(),
            NetworkSpec::default(),
        );
        return costs::plan(base_plan, liveness(), rng);
    }
    let mut plan =
        recovery::plan(profile, seed).unwrap_or_else(|| plan_without_costs(profile, seed));
    costs::add_moderate(&mut plan, rng);
    let rng = &mut part_rng(profile, seed, GeneratedPlanPart::Staleness);
    if rng.chance(MAX_STALENESS_SHARE) {
        plan.cluster.max_staleness_ms = Some((1 << rng.between(0, 12)) - 1);
    }
    topics::audit::add(
        profile,
        &mut plan,
        &mut part_rng(profile, seed, GeneratedPlanPart::Audit),
    );
    plan
}

fn plan_without_costs(profile: FuzzProfile, seed: u64) -> Plan {
    if profile == FuzzProfile::V2 {
        return v2_plan(seed);
    }
    let mut plan = v3_plan(profile, seed);
    if profile == FuzzProfile::Jwt {
        let rng = &mut part_rng(profile, seed, GeneratedPlanPart::KeyRotation);
        topics::key_rotation::add(&mut plan, rng);
        topics::provider_expiry::add(&mut plan, rng);
    }
    transports::vary(
        &mut plan.clients,
        &mut part_rng(profile, seed, GeneratedPlanPart::Transports),
    );
    plan
}

fn v3_plan(profile: FuzzProfile, seed: u64) -> Plan {
    let rng = &mut part_rng(profile, seed, GeneratedPlanPart::Focus);
    if !rng.chance(FOCUSED_SHARE) {
        let mut plan = broad_plan(profile, seed);
        pollers::add_broad(
            &mut plan.clients,
            &plan.cluster,
            &mut part_rng(profile, seed, GeneratedPlanPart::Pollers),
        );
        return plan;
    }
    let base_plan = focused::empty(profile, seed);
    let roles_rng = &mut part_rng(profile, seed, GeneratedPlanPart::MaintenanceRoles);
    if roles_rng.chance(MAINTENANCE_ROLES_SHARE) {
        return focused::maintenance_roles_plan(profile, base_plan, roles_rng);
    }
    let special_rng = &mut part_rng(profile, seed, GeneratedPlanPart::SpecialFocus);
    if special_rng.chance(ADMINISTRATION_SHARE) {
        return focused::administration_plan(profile, base_plan, special_rng);
    }
    if profile != FuzzProfile::Jwt && special_rng.chance(TOKEN_LIFETIME_SHARE) {
        return focused::token_lifetime_plan(profile, base_plan, special_rng);
    }
    if special_rng.chance(REVOCATIONS_SHARE) {
        return focused::plan_about(
            Some(focused::FeatureUnderTest::Revocations),
            profile,
            base_plan,
            special_rng,
        );
    }
    focused::plan(profile, base_plan, rng)
}

/// Fraction of the seeds that produce a focused plan: a short plan with one workload and one fault scenario.
const FOCUSED_SHARE: f64 = 0.55;

/// Fraction of the short single-workload plans that test maintenance roles. These are roles such as
/// `gatehouse:compact`, with which Gatehouse lets a non-admin make certain maintenance calls.
///
/// The choice has its own random number generator, so it does not affect the plans that are not chosen.
const MAINTENANCE_ROLES_SHARE: f64 = 0.1;

/// Fraction of the remaining focused plans that test unusual users, roles and administrative requests.
const ADMINISTRATION_SHARE: f64 = 0.12;

/// Fraction of the remaining focused plans that test the refresh and expiry of simple tokens.
const TOKEN_LIFETIME_SHARE: f64 = 0.12;

/// Fraction of the remaining focused plans in which a member misses a revocation.
const REVOCATIONS_SHARE: f64 = 0.15;

/// Fraction of the plans that set `--max-staleness`, whatever their workload.
const MAX_STALENESS_SHARE: f64 = 0.15;
