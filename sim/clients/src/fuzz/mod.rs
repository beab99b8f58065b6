//! Generates plans from a seed, for fuzzing. The profile selects what the plans test, and the seed decides everything
//! else. Each seed omits some kinds of calls and faults (swarm testing): a run that does a few things often reaches
//! states that a run that does everything never reaches.
//!
//! A generated plan is an ordinary plan: it can be written to a file, read, minimised and run without its seed. Each
//! part of a plan has its own RNG, so that a change in one part does not affect the others.

mod admin_calls;
mod cast;
mod clients;
mod costs;
mod data_calls;
mod encounters;
mod faults;
mod focused;
mod leases;
mod live;
mod menu;
mod pollers;
mod profile;
mod shape;
mod signed;
mod transports;
mod v2;
mod watches;

#[cfg(test)]
mod tests;

pub use live::{for_real_members, live_plan};
pub use profile::Profile;

use crate::plan::{
    Cluster, LivenessCheck, Network, Plan, RunExpectations, SimpleTokenConfig, VERSION,
};
use crate::rng::{Rng, RngPurpose};
use cast::InitialState;
use encounters::{
    corners, crowd, edges, in_flight, last_moment, locks, options, outdated, races, upkeep,
};

/// The parts of a plan that each have their own RNG. The numbers must not change, because they determine which plan a
/// seed produces.
#[derive(Clone, Copy)]
enum PlanPart {
    Shape = 1,
    InitialState = 2,
    Clients = 3,
    Faults = 4,
    Windows = 5,
    Leases = 6,
    Watches = 7,
    Burst = 8,
    Length = 9,
    Jwt = 10,
    Messages = 11,
    Races = 12,
    Members = 13,
    Comparisons = 14,
    Maintenance = 15,
    PermissionEdges = 16,
    TokenExpiry = 17,
    InFlight = 18,
    Retention = 19,
    Locks = 20,
    Options = 21,
    V2 = 22,
    BoundaryValues = 23,
    Focus = 24,
    Pollers = 25,
    Transports = 26,
    Costs = 40,
}

fn part_rng(profile: Profile, seed: u64, part: PlanPart) -> Rng {
    Rng::new(seed, RngPurpose::Plan(profile as u64 * 100 + part as u64))
}

/// Generates the plan for `profile` and `seed`. The result passes [`Plan::check`].
pub fn plan(profile: Profile, seed: u64) -> Plan {
    let rng = &mut part_rng(profile, seed, PlanPart::Costs);
    if costs::is_cost_plan(profile, rng) {
        let base_plan = empty_plan(profile, seed, Cluster::default(), Network::default());
        return costs::plan(base_plan, liveness(), rng);
    }
    let mut plan = plan_without_costs(profile, seed);
    costs::add_moderate(&mut plan, rng);
    plan
}

fn plan_without_costs(profile: Profile, seed: u64) -> Plan {
    if profile == Profile::V2 {
        return v2_plan(seed);
    }
    let mut plan = v3_plan(profile, seed);
    transports::vary(
        &mut plan.clients,
        &mut part_rng(profile, seed, PlanPart::Transports),
    );
    plan
}

fn v3_plan(profile: Profile, seed: u64) -> Plan {
    let rng = &mut part_rng(profile, seed, PlanPart::Focus);
    if !rng.chance(FOCUSED_SHARE) {
        let mut plan = broad_plan(profile, seed);
        pollers::add(
            &mut plan.clients,
            &plan.cluster,
            &mut part_rng(profile, seed, PlanPart::Pollers),
        );
        return plan;
    }
    let base_plan = Plan {
        liveness: Some(liveness()),
        ..empty_plan(profile, seed, Cluster::default(), Network::default())
    };
    focused::plan(profile, base_plan, rng)
}

/// Fraction of the seeds that produce a focused plan.
const FOCUSED_SHARE: f64 = 0.55;

/// Generates a broad plan: many kinds of clients run for about ten seconds, with faults at random times.
fn broad_plan(profile: Profile, seed: u64) -> Plan {
    let rng = |part| part_rng(profile, seed, part);
    let mut shape = rng(PlanPart::Shape);
    let mut cluster = shape::cluster(profile, &mut shape);
    let mut tokens = shape::tokens(profile, &mut shape);
    let network = shape::network(&mut shape);
    let initial_state = InitialState::generate(&mut rng(PlanPart::InitialState));
    let mut clients = clients::clients(&initial_state, &cluster, &mut rng(PlanPart::Clients));
    let mut setup = initial_state.setup();
    leases::add(&mut setup, &mut clients, &mut rng(PlanPart::Leases));
    shape::repeat_steps(&mut clients, &mut rng(PlanPart::Length));
    watches::add(&mut clients, &mut rng(PlanPart::Watches));
    let mut faults = faults::faults(profile, &cluster, &mut rng(PlanPart::Faults));
    faults::messages::add(&mut faults, &cluster, &mut rng(PlanPart::Messages));
    let mut windows = shape::windows(&cluster, &mut rng(PlanPart::Windows));
    crowd::add(
        &mut clients,
        &mut windows,
        &cluster,
        &mut rng(PlanPart::Burst),
    );
    races::add(&mut clients, &mut windows, &mut rng(PlanPart::Races));
    edges::add(
        &mut setup,
        &mut clients,
        &mut rng(PlanPart::PermissionEdges),
    );
    if profile == Profile::Auth {
        last_moment::add(&mut clients, &mut tokens, &mut rng(PlanPart::TokenExpiry));
    }
    faults::members::add(
        profile,
        &mut cluster,
        (&mut clients, &mut faults),
        &mut rng(PlanPart::Members),
    );
    shape::add_corruption_checks(profile, &mut cluster, &mut rng(PlanPart::Comparisons));
    shape::add_auto_compaction(&mut cluster, &mut rng(PlanPart::Retention));
    upkeep::add(&mut clients, &cluster, &mut rng(PlanPart::Maintenance));
    in_flight::add(
        &mut clients,
        &mut windows,
        &cluster,
        &mut rng(PlanPart::InFlight),
    );
    options::add(&mut setup, &mut clients, &mut rng(PlanPart::Options));
    locks::add(&mut clients, &mut rng(PlanPart::Locks));
    corners::add(&setup, &mut clients, &mut rng(PlanPart::BoundaryValues));
    let mut expect = clients::expect(&initial_state);
    if profile == Profile::Jwt {
        let mut rng = rng(PlanPart::Jwt);
        let signed = signed::tokens(&cluster, &mut rng);
        signed::adapt_logins(&mut clients, &signed, &cluster, &mut rng);
        signed::limit_clock_jumps(&mut faults, &mut rng);
        if signed::loses_only_signer(&signed, &cluster, &faults) {
            expect = RunExpectations::default();
        }
        cluster.signed_tokens = Some(signed);
    }
    Plan {
        setup,
        tokens,
        liveness: Some(liveness()),
        expect,
        clients,
        faults,
        windows,
        ..empty_plan(profile, seed, cluster, network)
    }
}

fn liveness() -> LivenessCheck {
    LivenessCheck {
        user: "root".to_owned(),
        password: "root-1".to_owned(),
        key: "liveness".to_owned(),
    }
}

/// Generates a plan whose clients use only the v2 API.
fn v2_plan(seed: u64) -> Plan {
    let profile = Profile::V2;
    let rng = |part| part_rng(profile, seed, part);
    let cluster = shape::cluster(profile, &mut rng(PlanPart::Shape));
    let mut values = 0;
    let (mut setup, mut clients, auth_enabled) = v2::workload(&mut values, &mut rng(PlanPart::V2));
    let mut faults = faults::faults(profile, &cluster, &mut rng(PlanPart::Faults));
    let mut windows = shape::windows(&cluster, &mut rng(PlanPart::Windows));
    let builder = outdated::V2RaceBuilder {
        setup: &mut setup,
        clients: &mut clients,
        faults: &mut faults,
        windows: &mut windows,
        members: cluster.members,
        auth_enabled,
    };
    builder.add_race(&mut values, &mut rng(PlanPart::Races));
    let network = shape::network(&mut rng(PlanPart::Length));
    Plan {
        setup,
        clients,
        faults,
        windows,
        ..empty_plan(profile, seed, cluster, network)
    }
}

/// Returns a plan for `seed` without steps or faults.
fn empty_plan(profile: Profile, seed: u64, cluster: Cluster, network: Network) -> Plan {
    let profile = profile.name();
    Plan {
        version: VERSION,
        name: format!("fuzz-{profile}"),
        why: format!("Drawn from seed {seed} of the profile \"{profile}\"."),
        seeds: vec![seed],
        bug: None,
        shows: Vec::new(),
        limit_ms: LIMIT_MS,
        setup: Vec::new(),
        tokens: SimpleTokenConfig::default(),
        liveness: None,
        expect: RunExpectations::default(),
        clients: Vec::new(),
        faults: Vec::new(),
        windows: Vec::new(),
        cluster,
        network,
    }
}

/// Virtual time after which a run counts as stuck, in milliseconds. It is many times the duration of the slowest plan.
const LIMIT_MS: u64 = 300_000;
