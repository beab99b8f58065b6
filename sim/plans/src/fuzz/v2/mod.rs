//! Workloads for etcd's v2 API. Only the `v2` fuzzing profile uses them.

pub(in crate::fuzz) mod races;
pub(in crate::fuzz) mod whole_api;
pub(in crate::fuzz) mod workload;

use crate::fuzz::base::{GeneratedPlanPart as Part, empty_plan, part_rng};
use crate::fuzz::config;
use crate::fuzz::faults::schedule;
use crate::fuzz::profile::FuzzProfile;
use crate::plan::{NetworkSpec, Plan};
use races::V2PermissionRaceBuilder;
use workload::workload;

/// Generates a plan whose clients use only the v2 API.
pub(in crate::fuzz) fn plan(seed: u64) -> Plan {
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
    let mut windows = config::windows(&cluster, (4, 400), &mut rng(Part::Windows));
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
