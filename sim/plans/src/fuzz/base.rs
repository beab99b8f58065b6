//! The starting point of every generated plan: the empty plan, and the RNG of each of its parts.

use super::profile::FuzzProfile;
use crate::plan::{
    ClusterSpec, LivenessCheck, NetworkSpec, Plan, RunExpectations, SimpleTokenConfig, VERSION,
};
use crate::rng::{Rng, RngPurpose};
use std::collections::BTreeMap;

/// A part of a generated test plan, such as its clients or its faults. Each part has its own random number generator,
/// which is seeded with the part's discriminant. The discriminants must not change, because the same seed would then
/// produce a different plan.
#[derive(Clone, Copy)]
pub(super) enum GeneratedPlanPart {
    Config = 1,
    Clients = 3,
    Faults = 4,
    Windows = 5,
    Length = 9,
    Races = 12,
    V2 = 22,
    Focus = 24,
    Transports = 26,
    V2WholeApi = 29,
    Costs = 40,
    KeyRotation = 57,
    Audit = 67,
    ExtraChecks = 73,
    Tuning = 74,
    CertificateNames = 75,
    Stalls = 76,
    Crashes = 77,
    CalmPeriod = 78,
    Staleness = 79,
    Table = 80,
    KeptStreams = 81,
}

pub(super) fn part_rng(profile: FuzzProfile, seed: u64, part: GeneratedPlanPart) -> Rng {
    Rng::new(seed, RngPurpose::Plan(profile as u64 * 100 + part as u64))
}

/// Returns a plan for `seed` without steps or faults.
pub(crate) fn empty_plan(
    profile: FuzzProfile,
    seed: u64,
    cluster: ClusterSpec,
    network: NetworkSpec,
) -> Plan {
    let profile = profile.name();
    Plan {
        version: VERSION,
        name: format!("fuzz-{profile}"),
        why: format!("Generated from seed {seed} of the profile \"{profile}\"."),
        seeds: vec![seed],
        variation: crate::plan::RunVariation::default(),
        race: crate::plan::DelayExplorationSettings::default(),
        bug: None,
        shows: Vec::new(),
        checks: Vec::new(),
        limit_ms: LIMIT_MS,
        users: None,
        roles: BTreeMap::new(),
        setup: Vec::new(),
        tokens: SimpleTokenConfig::default(),
        tuning: BTreeMap::new(),
        liveness: None,
        expect: RunExpectations::default(),
        mirror: None,
        greedy: None,
        clients: Vec::new(),
        faults: Vec::new(),
        windows: Vec::new(),
        stalls: Vec::new(),
        etcd: BTreeMap::new(),
        cluster,
        network,
    }
}

/// Virtual time after which a run counts as stuck, in milliseconds. It is many times the duration of the slowest plan.
const LIMIT_MS: u64 = 300_000;

pub(crate) fn liveness() -> LivenessCheck {
    LivenessCheck {
        user: "root".to_owned(),
        password: "root-1".to_owned(),
        key: "liveness".to_owned(),
    }
}
