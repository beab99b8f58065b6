//! The table of workloads from which a seed draws its plan, for every target.

use super::base::{GeneratedPlanPart, part_rng};
use super::choices::WeightedChoices;
use super::focused::FeatureUnderTest as Topic;
use super::profile::FuzzProfile;
use super::target::Feature::{self, Extensions, Simulation, Stalls};
use super::target::Target;
use super::{costs, etcd_storage, focused, recovery, swarm, transports};
use crate::plan::Plan;
use Workload::{Focused, Recovery, SlowCluster, Storage, Swarm};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Workload {
    /// Episodes drawn from the whole language of plans.
    Swarm,
    /// One topic and one fault scenario.
    Focused(Topic),
    /// The history of the keys, with restarts and snapshots.
    Storage,
    SlowCluster,
    /// A forced new cluster.
    Recovery,
}

/// The profiles that are the columns of [`TABLE`].
const PROFILES: [FuzzProfile; 4] = [
    FuzzProfile::Default,
    FuzzProfile::Auth,
    FuzzProfile::Disk,
    FuzzProfile::Jwt,
];

/// Each workload with its weight in each of the [`PROFILES`], and what it needs of its target.
#[rustfmt::skip]
const TABLE: [(Workload, [u64; 4], Option<Feature>); 20] = [
    (Swarm,                              [130, 150, 100, 130], None),
    (Storage,                            [  5,   0,   8,   0], Some(Simulation)),
    // With stalls, these plans reach far more.
    (Storage,                            [ 35,   0,   0,   0], Some(Stalls)),
    (SlowCluster,                        [ 10,   2,  12,   0], Some(Extensions)),
    (Recovery,                           [  5,   0,   6,   6], Some(Extensions)),
    (Focused(Topic::Keys),               [  3,   2,   7,   4], Some(Simulation)),
    (Focused(Topic::Auth),               [  3,   5,   9,   6], Some(Simulation)),
    (Focused(Topic::Leases),             [  3,   3,   9,   4], Some(Simulation)),
    (Focused(Topic::Watches),            [  3,   3,   9,   6], Some(Simulation)),
    (Focused(Topic::StaleReads),         [  2,   3,   7,   4], Some(Simulation)),
    (Focused(Topic::LocksAndElections),  [  4,   4,   7,   6], Some(Simulation)),
    (Focused(Topic::Tokens),             [  2,   5,   6,   2], Some(Simulation)),
    (Focused(Topic::Maintenance),        [  1,   1,   2,   1], Some(Simulation)),
    (Focused(Topic::KeepAlives),         [  1,   1,   2,   1], Some(Simulation)),
    (Focused(Topic::Administration),     [  3,   8,   6,   8], Some(Simulation)),
    (Focused(Topic::TokenLifetime),      [  2,   6,   5,   0], Some(Simulation)),
    (Focused(Topic::AccessSweep),        [  2,   4,   2,   4], Some(Simulation)),
    (Focused(Topic::WatchSweep),         [  1,   0,   1,   0], Some(Simulation)),
    (Focused(Topic::LeaseSweep),         [  2,   1,   1,   0], Some(Simulation)),
    (Focused(Topic::LookAlikes),         [  8,  17,  12,  12], Some(Extensions)),
];

/// Returns the workload of `seed`. `profile` is one of [`PROFILES`].
pub(super) fn workload(target: Target, profile: FuzzProfile, seed: u64) -> Workload {
    let column = PROFILES.iter().position(|it| *it == profile).unwrap_or(0);
    let rows = TABLE.into_iter();
    let rows = rows.filter(|(.., needs)| needs.is_none_or(|it| target.has(it)));
    let choices = Vec::from_iter(rows.map(|(workload, weights, _)| (weights[column], workload)));
    WeightedChoices::all_of(&choices).choose(&mut part_rng(profile, seed, GeneratedPlanPart::Table))
}

/// Generates the plan of `seed`, with only what `target` can run.
pub(super) fn plan(target: Target, profile: FuzzProfile, seed: u64) -> Plan {
    let rng = &mut part_rng(profile, seed, GeneratedPlanPart::Focus);
    let base = focused::empty(profile, seed);
    let mut plan = match workload(target, profile, seed) {
        Swarm => swarm::plan(target, profile, base, rng),
        Focused(topic) => focused::plan(topic, profile, base, rng),
        Storage => etcd_storage::plan(base, rng),
        SlowCluster => costs::plan(base, rng),
        Recovery => recovery::plan(profile, base, rng),
    };
    let rng = &mut part_rng(profile, seed, GeneratedPlanPart::KeptStreams);
    transports::keep_streams(&mut plan.clients, rng);
    target.adapt(&mut plan);
    plan
}
