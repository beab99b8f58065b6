//! Generates focused plans. A focused plan is short and has one workload topic, such as leases, and one nemesis (fault
//! scenario). While the faults happen, clients make many calls of that topic, using all request options. A focused plan
//! reaches states that need several steps in the right order.

use super::base::{empty_plan, liveness};
use super::faults::nemesis::Nemesis;
use super::focused_builder::SingleFeaturePlanBuilder;
use super::initial_state::InitialKeysAndPermissions;
use super::profile::FuzzProfile;
use super::topics::{
    access_sweep, auth, jwt, keys, leases, locks, look_alikes, maintenance, pollers, revisions,
    stale_reads, sweeps, token_lifetime, tokens, watches,
};
use crate::plan::{ClusterSpec, NetworkSpec, Plan, RandomRange};
use crate::rng::Rng;

/// The feature that the clients of a focused plan exercise, such as leases or watches. A focused plan is a short
/// generated test plan with one workload.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FeatureUnderTest {
    Keys,
    Auth,
    Leases,
    Watches,
    StaleReads,
    LocksAndElections,
    Tokens,
    Maintenance,
    KeepAlives,
    Administration,
    TokenLifetime,
    AccessSweep,
    WatchSweep,
    LeaseSweep,
    Revisions,
    SlowWatcher,
    ReadsAfterWrites,
    WritesAfterRevocations,
    LookAlikes,
}

/// Probability that a focused plan (a short generated test plan with one workload) uses JWTs instead of simple tokens.
/// This value applies only to the `default` fuzzing profile.
const JWT_SHARE: f64 = 0.3;

/// Returns the empty plan that the other functions of this module fill.
pub(super) fn empty(profile: FuzzProfile, seed: u64) -> Plan {
    Plan {
        liveness: Some(liveness()),
        ..empty_plan(
            profile,
            seed,
            ClusterSpec::default(),
            NetworkSpec::default(),
        )
    }
}

/// Fills an empty plan with the workload of `topic` and one random fault scenario.
pub(super) fn plan(
    topic: FeatureUnderTest,
    profile: FuzzProfile,
    plan: Plan,
    rng: &mut Rng,
) -> Plan {
    let uses_jwt =
        profile == FuzzProfile::Jwt || profile == FuzzProfile::Default && rng.chance(JWT_SHARE);
    let nemesis = nemesis_for(topic, profile, rng);
    let mut builder = combine(topic, nemesis, plan, rng);
    pollers::add_focused(&mut builder, rng);
    if builder.plan.cluster.members > 1
        && matches!(
            topic,
            FeatureUnderTest::Auth | FeatureUnderTest::StaleReads | FeatureUnderTest::Tokens
        )
    {
        stale_reads::add_dependent_calls(&mut builder, rng);
    }
    let mut plan = builder.plan;
    if uses_jwt && topic != FeatureUnderTest::TokenLifetime {
        jwt::add_focused(&mut plan, rng);
    }
    plan
}

/// Adds a set-up that enables auth, the faults of `nemesis` and the workload of `topic` to an empty plan.
pub(super) fn combine(
    topic: FeatureUnderTest,
    nemesis: Nemesis,
    mut plan: Plan,
    rng: &mut Rng,
) -> SingleFeaturePlanBuilder {
    let mut initial_state = InitialKeysAndPermissions::generate(rng);
    initial_state.auth_on = true;
    plan.setup = initial_state.setup();
    plan.network.latency_ms = RandomRange { low: 1, high: 5 };
    let mut builder = SingleFeaturePlanBuilder::new(plan);
    nemesis.apply(&mut builder, rng);
    match topic {
        FeatureUnderTest::Keys => keys::add_focused(&mut builder, rng),
        FeatureUnderTest::Auth => auth::add_focused(&mut builder, rng),
        FeatureUnderTest::Leases => leases::add_focused(&mut builder, rng),
        FeatureUnderTest::Watches => watches::add_focused(&mut builder, rng),
        FeatureUnderTest::StaleReads => stale_reads::add_focused(&mut builder, rng),
        FeatureUnderTest::LocksAndElections => locks::add_focused(&mut builder, rng),
        FeatureUnderTest::Tokens => tokens::add_focused(&mut builder, rng),
        FeatureUnderTest::Maintenance => maintenance::add_focused(&mut builder, rng),
        FeatureUnderTest::KeepAlives => leases::add_focused_keep_alives(&mut builder, rng),
        FeatureUnderTest::Administration => auth::administration::add_focused(&mut builder, rng),
        FeatureUnderTest::TokenLifetime => token_lifetime::add_focused(&mut builder, rng),
        FeatureUnderTest::AccessSweep => access_sweep::add_focused(&mut builder, rng),
        FeatureUnderTest::WatchSweep => sweeps::add_watches(&mut builder, rng),
        FeatureUnderTest::LeaseSweep => sweeps::add_leases(&mut builder, rng),
        FeatureUnderTest::Revisions => revisions::add_focused(&mut builder, rng),
        FeatureUnderTest::LookAlikes => look_alikes::add_focused(&mut builder, rng),
        FeatureUnderTest::SlowWatcher => revisions::add_slow_watcher(&mut builder, rng),
        FeatureUnderTest::ReadsAfterWrites => {
            stale_reads::add_reads_after_writes(&mut builder, rng)
        }
        FeatureUnderTest::WritesAfterRevocations => {
            stale_reads::add_writes_after_revocations(&mut builder, rng)
        }
    }
    builder
}

fn nemesis_for(topic: FeatureUnderTest, profile: FuzzProfile, rng: &mut Rng) -> Nemesis {
    match topic {
        // This workload needs a single member.
        FeatureUnderTest::Maintenance => rng.one_of(&[Nemesis::None, Nemesis::Restarts]),
        // This workload schedules its own faults, relative to the lifetime of its tokens.
        FeatureUnderTest::TokenLifetime => Nemesis::None,
        // This workload adds one early fault, so that the deadlines apply afterwards.
        FeatureUnderTest::LeaseSweep => Nemesis::None,
        FeatureUnderTest::AccessSweep | FeatureUnderTest::WatchSweep if rng.chance(0.6) => {
            Nemesis::None
        }
        FeatureUnderTest::KeepAlives => {
            rng.one_of(&[Nemesis::None, Nemesis::None, Nemesis::Elections])
        }
        FeatureUnderTest::StaleReads => {
            rng.one_of(&[Nemesis::Elections, Nemesis::LateMessages, Nemesis::Lag])
        }
        // Installing a snapshot moves open watches past changes that their member never applied.
        FeatureUnderTest::Watches if rng.chance(0.25) => Nemesis::Snapshot,
        // Only a lagging member can check a call's permissions without having applied a revocation that has already
        // returned.
        FeatureUnderTest::LookAlikes if rng.chance(0.3) => Nemesis::Lag,
        FeatureUnderTest::Keys
        | FeatureUnderTest::Auth
        | FeatureUnderTest::Leases
        | FeatureUnderTest::LocksAndElections
            if profile == FuzzProfile::Disk && rng.chance(0.2) =>
        {
            Nemesis::Upgrade
        }
        _ => Nemesis::choose(profile, rng),
    }
}
