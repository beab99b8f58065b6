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

use crate::chance::{Purpose, Rng};
use crate::plan::{Cluster, Expect, Liveness, Network, Plan, Tokens, VERSION};
use cast::Cast;
use encounters::{
    corners, crowd, edges, in_flight, last_moment, locks, options, outdated, races, upkeep,
};

/// The parts of a plan that each have their own RNG. The numbers must not change, because they determine which plan a
/// seed produces.
#[derive(Clone, Copy)]
enum Part {
    Shape = 1,
    Cast = 2,
    Clients = 3,
    Faults = 4,
    Windows = 5,
    Leases = 6,
    Watches = 7,
    Crowd = 8,
    Length = 9,
    Signed = 10,
    Messages = 11,
    Races = 12,
    Members = 13,
    Comparisons = 14,
    Upkeep = 15,
    Edges = 16,
    LastMoment = 17,
    InFlight = 18,
    Retention = 19,
    Locks = 20,
    Options = 21,
    V2 = 22,
    Corners = 23,
    Focus = 24,
    Pollers = 25,
    Transports = 26,
    Costs = 40,
}

fn generator(profile: Profile, seed: u64, part: Part) -> Rng {
    Rng::new(seed, Purpose::Plan(profile as u64 * 100 + part as u64))
}

/// Generates the plan for `profile` and `seed`. The result passes [`Plan::check`].
pub fn plan(profile: Profile, seed: u64) -> Plan {
    let rng = &mut generator(profile, seed, Part::Costs);
    if costs::is_topic(profile, rng) {
        let frame = empty(profile, seed, Cluster::default(), Network::default());
        return costs::plan(frame, liveness(), rng);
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
        &mut generator(profile, seed, Part::Transports),
    );
    plan
}

fn v3_plan(profile: Profile, seed: u64) -> Plan {
    let rng = &mut generator(profile, seed, Part::Focus);
    if !rng.chance(FOCUSED) {
        let mut plan = broad_plan(profile, seed);
        pollers::add(
            &mut plan.clients,
            &plan.cluster,
            &mut generator(profile, seed, Part::Pollers),
        );
        return plan;
    }
    let frame = Plan {
        liveness: Some(liveness()),
        ..empty(profile, seed, Cluster::default(), Network::default())
    };
    focused::plan(profile, frame, rng)
}

/// Fraction of the seeds that produce a focused plan.
const FOCUSED: f64 = 0.55;

/// Generates a broad plan: many kinds of clients run for about ten seconds, with faults at random times.
fn broad_plan(profile: Profile, seed: u64) -> Plan {
    let rng = |part| generator(profile, seed, part);
    let mut shape = rng(Part::Shape);
    let mut cluster = shape::cluster(profile, &mut shape);
    let mut tokens = shape::tokens(profile, &mut shape);
    let network = shape::network(&mut shape);
    let cast = Cast::draw(&mut rng(Part::Cast));
    let mut clients = clients::clients(&cast, &cluster, &mut rng(Part::Clients));
    let mut setup = cast.setup();
    leases::add(&mut setup, &mut clients, &mut rng(Part::Leases));
    shape::prolong(&mut clients, &mut rng(Part::Length));
    watches::add(&mut clients, &mut rng(Part::Watches));
    let mut faults = faults::faults(profile, &cluster, &mut rng(Part::Faults));
    faults::messages::add(&mut faults, &cluster, &mut rng(Part::Messages));
    let mut windows = shape::windows(&cluster, &mut rng(Part::Windows));
    crowd::add(&mut clients, &mut windows, &cluster, &mut rng(Part::Crowd));
    races::add(&mut clients, &mut windows, &mut rng(Part::Races));
    edges::add(&mut setup, &mut clients, &mut rng(Part::Edges));
    if profile == Profile::Auth {
        last_moment::add(&mut clients, &mut tokens, &mut rng(Part::LastMoment));
    }
    faults::members::add(
        profile,
        &mut cluster,
        (&mut clients, &mut faults),
        &mut rng(Part::Members),
    );
    shape::compare(profile, &mut cluster, &mut rng(Part::Comparisons));
    shape::forget(&mut cluster, &mut rng(Part::Retention));
    upkeep::add(&mut clients, &cluster, &mut rng(Part::Upkeep));
    in_flight::add(
        &mut clients,
        &mut windows,
        &cluster,
        &mut rng(Part::InFlight),
    );
    options::add(&mut setup, &mut clients, &mut rng(Part::Options));
    locks::add(&mut clients, &mut rng(Part::Locks));
    corners::add(&setup, &mut clients, &mut rng(Part::Corners));
    let mut expect = clients::expect(&cast);
    if profile == Profile::Jwt {
        let mut rng = rng(Part::Signed);
        let signed = signed::tokens(&cluster, &mut rng);
        signed::clients(&mut clients, &signed, &cluster, &mut rng);
        signed::faults(&mut faults, &mut rng);
        if signed::loses_only_signer(&signed, &cluster, &faults) {
            expect = Expect::default();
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
        ..empty(profile, seed, cluster, network)
    }
}

fn liveness() -> Liveness {
    Liveness {
        user: "root".to_owned(),
        password: "root-1".to_owned(),
        key: "liveness".to_owned(),
    }
}

/// Generates a plan whose clients use only the v2 API.
fn v2_plan(seed: u64) -> Plan {
    let profile = Profile::V2;
    let rng = |part| generator(profile, seed, part);
    let cluster = shape::cluster(profile, &mut rng(Part::Shape));
    let mut values = 0;
    let (mut setup, mut clients, is_on) = v2::story(&mut values, &mut rng(Part::V2));
    let mut faults = faults::faults(profile, &cluster, &mut rng(Part::Faults));
    let mut windows = shape::windows(&cluster, &mut rng(Part::Windows));
    let story = outdated::Story {
        setup: &mut setup,
        clients: &mut clients,
        faults: &mut faults,
        windows: &mut windows,
        members: cluster.members,
        is_on,
    };
    story.meet(&mut values, &mut rng(Part::Races));
    let network = shape::network(&mut rng(Part::Length));
    Plan {
        setup,
        clients,
        faults,
        windows,
        ..empty(profile, seed, cluster, network)
    }
}

/// Returns a plan for `seed` without steps or faults.
fn empty(profile: Profile, seed: u64, cluster: Cluster, network: Network) -> Plan {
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
        tokens: Tokens::default(),
        liveness: None,
        expect: Expect::default(),
        clients: Vec::new(),
        faults: Vec::new(),
        windows: Vec::new(),
        cluster,
        network,
    }
}

/// Virtual time after which a run counts as stuck, in milliseconds. It is many times the duration of the slowest plan.
const LIMIT_MS: u64 = 300_000;
