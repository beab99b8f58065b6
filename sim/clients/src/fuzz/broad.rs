//! Generates broad plans, which combine many workloads with random faults. The order in which the workloads are added
//! must not change, because later workloads depend on the clients and injected delays of earlier ones.

use super::base::{GeneratedPlanPart, empty_plan, liveness, part_rng};
use super::faults::{messages, schedule};
use super::initial_state::InitialKeysAndPermissions;
use super::profile::FuzzProfile;
use super::topics::auth::{bursts, in_flight, request_options, revocations, single_checks};
use super::topics::v2::races::V2PermissionRaceBuilder;
use super::topics::v2::workload::workload;
use super::topics::{jwt, keys, leases, locks, maintenance, membership, tokens, watches};
use super::{clients, config};
use crate::plan::Plan;

/// Generates a broad plan: many kinds of clients run for about ten seconds, with faults at random times.
pub(super) fn broad_plan(profile: FuzzProfile, seed: u64) -> Plan {
    let rng = |part| part_rng(profile, seed, part);
    let mut config_rng = rng(GeneratedPlanPart::Config);
    let mut cluster = config::cluster(profile, &mut config_rng);
    let mut tokens = config::tokens(profile, &mut config_rng);
    let network = config::network(&mut config_rng);
    let initial_state =
        InitialKeysAndPermissions::generate(&mut rng(GeneratedPlanPart::InitialState));
    let mut clients = clients::clients(
        &initial_state,
        &cluster,
        &mut rng(GeneratedPlanPart::Clients),
    );
    let mut setup = initial_state.setup();
    leases::add_broad(
        &mut setup,
        &mut clients,
        &mut rng(GeneratedPlanPart::Leases),
    );
    config::repeat_steps(&mut clients, &mut rng(GeneratedPlanPart::Length));
    watches::add_broad(&mut clients, &mut rng(GeneratedPlanPart::Watches));
    let mut faults = schedule::generate(profile, &cluster, &mut rng(GeneratedPlanPart::Faults));
    messages::add_broad(&mut faults, &cluster, &mut rng(GeneratedPlanPart::Messages));
    let mut windows = config::windows(&cluster, &mut rng(GeneratedPlanPart::Windows));
    bursts::add_broad(
        &mut clients,
        &mut windows,
        &cluster,
        &mut rng(GeneratedPlanPart::Burst),
    );
    revocations::add_broad(
        &mut clients,
        &mut windows,
        &mut rng(GeneratedPlanPart::Races),
    );
    single_checks::add_broad(
        &mut setup,
        &mut clients,
        &mut rng(GeneratedPlanPart::PermissionEdges),
    );
    if profile == FuzzProfile::Auth {
        tokens::add_broad(
            &mut clients,
            &mut tokens,
            &mut rng(GeneratedPlanPart::TokenExpiry),
        );
    }
    membership::add_broad(
        profile,
        &mut cluster,
        (&mut clients, &mut faults),
        &mut rng(GeneratedPlanPart::Members),
    );
    config::add_corruption_checks(
        profile,
        &mut cluster,
        &mut rng(GeneratedPlanPart::Comparisons),
    );
    config::add_auto_compaction(&mut cluster, &mut rng(GeneratedPlanPart::Retention));
    maintenance::add_broad(
        &mut clients,
        &cluster,
        &mut rng(GeneratedPlanPart::Maintenance),
    );
    in_flight::add_broad(
        &mut clients,
        &mut windows,
        &cluster,
        &mut rng(GeneratedPlanPart::InFlight),
    );
    request_options::add_broad(
        &mut setup,
        &mut clients,
        &mut rng(GeneratedPlanPart::Options),
    );
    locks::add_broad(&mut clients, &mut rng(GeneratedPlanPart::Locks));
    keys::add_broad(
        &setup,
        &mut clients,
        &mut rng(GeneratedPlanPart::BoundaryValues),
    );
    let mut plan = Plan {
        setup,
        tokens,
        liveness: Some(liveness()),
        expect: clients::expect(&initial_state),
        clients,
        faults,
        windows,
        ..empty_plan(profile, seed, cluster, network)
    };
    if profile == FuzzProfile::Jwt {
        jwt::add_broad(&mut plan, &mut rng(GeneratedPlanPart::Jwt));
    }
    plan
}

/// Generates a plan whose clients use only the v2 API.
pub(super) fn v2_plan(seed: u64) -> Plan {
    let profile = FuzzProfile::V2;
    let rng = |part| part_rng(profile, seed, part);
    let cluster = config::cluster(profile, &mut rng(GeneratedPlanPart::Config));
    let mut values = 0;
    let (mut setup, mut clients, auth_enabled) =
        workload(&mut values, &mut rng(GeneratedPlanPart::V2));
    let mut faults = schedule::generate(profile, &cluster, &mut rng(GeneratedPlanPart::Faults));
    let mut windows = config::windows(&cluster, &mut rng(GeneratedPlanPart::Windows));
    let builder = V2PermissionRaceBuilder {
        setup: &mut setup,
        clients: &mut clients,
        faults: &mut faults,
        windows: &mut windows,
        members: cluster.members,
        auth_enabled,
    };
    builder.add_race(&mut values, &mut rng(GeneratedPlanPart::Races));
    let network = config::network(&mut rng(GeneratedPlanPart::Length));
    Plan {
        setup,
        clients,
        faults,
        windows,
        ..empty_plan(profile, seed, cluster, network)
    }
}
