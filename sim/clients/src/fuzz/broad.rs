//! Generates broad plans, which combine many workloads with random faults. The order in which the workloads are added
//! must not change, because later workloads depend on the clients and injected delays of earlier ones.

use super::base::{PlanPart, empty_plan, liveness, part_rng};
use super::faults::{messages, schedule};
use super::initial_state::InitialState;
use super::profile::FuzzProfile;
use super::topics::auth::{bursts, in_flight, request_options, revocations, single_checks};
use super::topics::v2::races::V2RaceBuilder;
use super::topics::v2::workload::workload;
use super::topics::{jwt, keys, leases, locks, maintenance, membership, tokens, watches};
use super::{clients, config};
use crate::plan::Plan;

/// Generates a broad plan: many kinds of clients run for about ten seconds, with faults at random times.
pub(super) fn broad_plan(profile: FuzzProfile, seed: u64) -> Plan {
    let rng = |part| part_rng(profile, seed, part);
    let mut config_rng = rng(PlanPart::Config);
    let mut cluster = config::cluster(profile, &mut config_rng);
    let mut tokens = config::tokens(profile, &mut config_rng);
    let network = config::network(&mut config_rng);
    let initial_state = InitialState::generate(&mut rng(PlanPart::InitialState));
    let mut clients = clients::clients(&initial_state, &cluster, &mut rng(PlanPart::Clients));
    let mut setup = initial_state.setup();
    leases::add_broad(&mut setup, &mut clients, &mut rng(PlanPart::Leases));
    config::repeat_steps(&mut clients, &mut rng(PlanPart::Length));
    watches::add_broad(&mut clients, &mut rng(PlanPart::Watches));
    let mut faults = schedule::generate(profile, &cluster, &mut rng(PlanPart::Faults));
    messages::add_broad(&mut faults, &cluster, &mut rng(PlanPart::Messages));
    let mut windows = config::windows(&cluster, &mut rng(PlanPart::Windows));
    bursts::add_broad(
        &mut clients,
        &mut windows,
        &cluster,
        &mut rng(PlanPart::Burst),
    );
    revocations::add_broad(&mut clients, &mut windows, &mut rng(PlanPart::Races));
    single_checks::add_broad(
        &mut setup,
        &mut clients,
        &mut rng(PlanPart::PermissionEdges),
    );
    if profile == FuzzProfile::Auth {
        tokens::add_broad(&mut clients, &mut tokens, &mut rng(PlanPart::TokenExpiry));
    }
    membership::add_broad(
        profile,
        &mut cluster,
        (&mut clients, &mut faults),
        &mut rng(PlanPart::Members),
    );
    config::add_corruption_checks(profile, &mut cluster, &mut rng(PlanPart::Comparisons));
    config::add_auto_compaction(&mut cluster, &mut rng(PlanPart::Retention));
    maintenance::add_broad(&mut clients, &cluster, &mut rng(PlanPart::Maintenance));
    in_flight::add_broad(
        &mut clients,
        &mut windows,
        &cluster,
        &mut rng(PlanPart::InFlight),
    );
    request_options::add_broad(&mut setup, &mut clients, &mut rng(PlanPart::Options));
    locks::add_broad(&mut clients, &mut rng(PlanPart::Locks));
    keys::add_broad(&setup, &mut clients, &mut rng(PlanPart::BoundaryValues));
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
        jwt::add_broad(&mut plan, &mut rng(PlanPart::Jwt));
    }
    plan
}

/// Generates a plan whose clients use only the v2 API.
pub(super) fn v2_plan(seed: u64) -> Plan {
    let profile = FuzzProfile::V2;
    let rng = |part| part_rng(profile, seed, part);
    let cluster = config::cluster(profile, &mut rng(PlanPart::Config));
    let mut values = 0;
    let (mut setup, mut clients, auth_enabled) = workload(&mut values, &mut rng(PlanPart::V2));
    let mut faults = schedule::generate(profile, &cluster, &mut rng(PlanPart::Faults));
    let mut windows = config::windows(&cluster, &mut rng(PlanPart::Windows));
    let builder = V2RaceBuilder {
        setup: &mut setup,
        clients: &mut clients,
        faults: &mut faults,
        windows: &mut windows,
        members: cluster.members,
        auth_enabled,
    };
    builder.add_race(&mut values, &mut rng(PlanPart::Races));
    let network = config::network(&mut rng(PlanPart::Length));
    Plan {
        setup,
        clients,
        faults,
        windows,
        ..empty_plan(profile, seed, cluster, network)
    }
}
