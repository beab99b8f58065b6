//! Generates broad plans, which combine many workloads with random faults. The order in which the workloads are added
//! must not change, because later workloads depend on the clients and injected delays of earlier ones.

use super::base::{GeneratedPlanPart as Part, empty_plan, liveness, part_rng};
use super::faults::{messages, schedule};
use super::initial_state::InitialKeysAndPermissions;
use super::profile::FuzzProfile;
use super::topics::auth::{bursts, in_flight, request_options, revocations, single_checks};
use super::topics::v2::races::V2PermissionRaceBuilder;
use super::topics::v2::whole_api;
use super::topics::v2::workload::workload;
use super::topics::{jwt, keys, leases, locks, maintenance, membership, tokens, watches};
use super::{clients, config};
use crate::plan::{NetworkSpec, Plan};

/// Generates a broad plan: many kinds of clients run for about ten seconds, with faults at random times.
pub(super) fn broad_plan(profile: FuzzProfile, seed: u64) -> Plan {
    let rng = |part| part_rng(profile, seed, part);
    let mut config_rng = rng(Part::Config);
    let mut cluster = config::cluster(profile, &mut config_rng);
    let mut tokens = config::tokens(profile, &mut config_rng);
    let network = config::network(&mut config_rng);
    let initial_state = InitialKeysAndPermissions::generate(&mut rng(Part::InitialState));
    let mut clients = clients::clients(&initial_state, &cluster, &mut rng(Part::Clients));
    let mut setup = initial_state.setup();
    leases::add_broad(&mut setup, &mut clients, &mut rng(Part::Leases));
    config::repeat_steps(&mut clients, &mut rng(Part::Length));
    watches::add_broad(&mut clients, &mut rng(Part::Watches));
    let mut faults = schedule::generate(profile, &cluster, &mut rng(Part::Faults));
    messages::add_broad(&mut faults, &cluster, &mut rng(Part::Messages));
    let mut windows = config::windows(&cluster, &mut rng(Part::Windows));
    bursts::add_broad(&mut clients, &mut windows, &cluster, &mut rng(Part::Burst));
    revocations::add_broad(&mut clients, &mut windows, &mut rng(Part::Races));
    single_checks::add_broad(&mut setup, &mut clients, &mut rng(Part::PermissionEdges));
    if profile == FuzzProfile::Auth {
        tokens::add_broad(&mut clients, &mut tokens, &mut rng(Part::TokenExpiry));
    }
    membership::add_broad(
        profile,
        &mut cluster,
        (&mut clients, &mut faults),
        &mut rng(Part::Members),
    );
    config::add_corruption_checks(profile, &mut cluster, &mut rng(Part::Comparisons));
    config::add_auto_compaction(&mut cluster, &mut rng(Part::Retention));
    maintenance::add_broad(&mut clients, &cluster, &mut rng(Part::Maintenance));
    in_flight::add_broad(
        &mut clients,
        &mut windows,
        &cluster,
        &mut rng(Part::InFlight),
    );
    request_options::add_broad(&mut setup, &mut clients, &mut rng(Part::Options));
    locks::add_broad(&mut clients, &mut rng(Part::Locks));
    keys::add_broad(&setup, &mut clients, &mut rng(Part::BoundaryValues));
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
        jwt::add_broad(&mut plan, &mut rng(Part::Jwt));
    }
    plan
}

/// Generates a plan whose clients use only the v2 API.
pub(super) fn v2_plan(seed: u64) -> Plan {
    let profile = FuzzProfile::V2;
    let rng = |part| part_rng(profile, seed, part);
    let cluster = config::cluster(profile, &mut rng(Part::Config));
    let api_rng = &mut rng(Part::V2WholeApi);
    if api_rng.chance(whole_api::PLAN_SHARE) {
        let plan = empty_plan(profile, seed, cluster, NetworkSpec::default());
        return whole_api::plan(plan, api_rng);
    }
    let mut values = 0;
    let (mut setup, mut clients, auth_enabled) = workload(&mut values, &mut rng(Part::V2));
    let mut faults = schedule::generate(profile, &cluster, &mut rng(Part::Faults));
    let mut windows = config::windows(&cluster, &mut rng(Part::Windows));
    let builder = V2PermissionRaceBuilder {
        setup: &mut setup,
        clients: &mut clients,
        faults: &mut faults,
        windows: &mut windows,
        members: cluster.members,
        auth_enabled,
    };
    builder.add_race(&mut values, &mut rng(Part::Races));
    let network = config::network(&mut rng(Part::Length));
    Plan {
        setup,
        clients,
        faults,
        windows,
        ..empty_plan(profile, seed, cluster, network)
    }
}
