//! Generates the plans that test etcd's storage, watches and recovery. Each combines a workload with a fault scenario, and
//! then draws kills, stalls, small limits and the use of auth, with weights that depend on both.

use super::choices::WeightedChoices;
use super::config;
use super::faults::at_steps;
use super::faults::nemesis::Nemesis;
use super::focused::{FeatureUnderTest, combine};
use super::focused_builder::{ANONYMOUS, SingleFeaturePlanBuilder};
use super::ops::{login_as, plain_get, plain_put};
use super::steps::{after, exactly, repeated};
use crate::plan::{EtcdLimit, FaultKind, MemberSelector, Plan, PlanStep};
use crate::rng::Rng;
use FeatureUnderTest::{
    Auth, Keys, Leases, ReadsAfterWrites, Revisions, SlowWatcher, Watches, WritesAfterRevocations,
};
use gatehouse_judge::record::Op;

const NEMESES: [(u64, Nemesis); 5] = [
    (10, Nemesis::None),
    (3, Nemesis::Healthy),
    (6, Nemesis::SnapshotAfterRestarts),
    (4, Nemesis::PausedLeader),
    (1, Nemesis::Lag),
];

const TOPICS: [(u64, FeatureUnderTest); 8] = [
    (20, Revisions),
    (5, WritesAfterRevocations),
    (4, SlowWatcher),
    (1, ReadsAfterWrites),
    (1, Keys),
    (1, Watches),
    (1, Leases),
    (1, Auth),
];

/// Fills an empty plan.
pub(super) fn plan(plan: Plan, rng: &mut Rng) -> Plan {
    let nemesis = WeightedChoices::all_of(&NEMESES).choose(rng);
    let topic = match nemesis {
        Nemesis::PausedLeader if rng.chance(0.85) => ReadsAfterWrites,
        _ => WeightedChoices::all_of(&TOPICS).choose(rng),
    };
    let mut builder = combine(topic, nemesis, plan, rng);
    let is_catching_up = matches!(nemesis, Nemesis::SnapshotAfterRestarts | Nemesis::Lag);
    if rng.chance(if is_catching_up { 0.6 } else { 0.05 }) {
        add_operator(&mut builder, rng);
    }
    let is_about_auth = matches!(topic, Auth | WritesAfterRevocations);
    match rng.between(1, 10) {
        _ if is_about_auth => {}
        1..=6 => remove_auth(&mut builder.plan),
        7 | 8 => enable_auth_late(&mut builder, rng),
        _ => {}
    }
    // A further fault would usually destroy the situation that a fault scenario sets up.
    let (kills, stalls) = match nemesis {
        Nemesis::None | Nemesis::Healthy if rng.chance(if is_about_auth { 0.9 } else { 0.1 }) => {
            at_steps::add_overtaken_stalls(&mut builder.plan, rng);
            (0, 0)
        }
        _ if is_about_auth => (0, 3),
        Nemesis::None | Nemesis::Healthy => {
            rng.one_of(&[(0, 0), (2, 0), (3, 0), (4, 0), (0, 2), (0, 3), (2, 2)])
        }
        _ if is_catching_up => rng.one_of(&[(0, 0), (0, 0), (0, 2), (0, 3), (1, 1)]),
        _ => (0, u64::from(rng.chance(0.15))),
    };
    for _ in 0..kills {
        at_steps::add_kill(&mut builder.plan, rng);
    }
    // The less often a member commits its database, the more a kill leaves to its recovery.
    if kills > stalls && rng.chance(0.7) {
        builder.plan.etcd.insert(EtcdLimit::BackendBatchMs, 2_000);
    }
    for _ in 0..stalls {
        let member = builder.lagging_member.filter(|_| rng.chance(0.8));
        at_steps::add_stall(&mut builder.plan, member, rng);
    }
    // Only a restart shows what a member has stored.
    if rng.chance(0.3) {
        let member = builder.lagging_member.unwrap_or(1);
        let kill = FaultKind::Kill {
            member: MemberSelector::One(member),
        };
        builder.add_fault(kill, builder.duration_ms + 1_000, 10);
    }
    if nemesis != Nemesis::SnapshotAfterRestarts && rng.chance(0.25) {
        builder.plan.cluster.snapshot_count = rng.between(1, 3);
    }
    config::add_etcd_limits(&mut builder.plan, rng);
    builder.plan
}

/// Adds a client that repeats a maintenance call. These need no quorum, so they overlap whatever their member is doing.
fn add_operator(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let op = match rng.between(1, 5) {
        1 => Op::HashKv {},
        2 => Op::Snapshot {},
        _ => Op::Defragment {},
    };
    let member = MemberSelector::One(builder.lagging_member.unwrap_or(1));
    let duration_ms = builder.duration_ms;
    let operator = builder.add_client("root", member, Vec::new());
    operator.steps.extend([
        after(duration_ms / 3, duration_ms / 2, Op::Status {}),
        repeated(op, 16, duration_ms / 16),
    ]);
}

fn is_about_auth(step: &PlanStep) -> bool {
    let op = &step.op;
    let is_about_keys = op.is_data() || op.is_watch() || op.is_about_leases();
    let is_administrative = matches!(
        op,
        Op::Compact { .. }
            | Op::MemberAdd { .. }
            | Op::MemberPromote { .. }
            | Op::MemberRemove { .. }
    );
    !is_about_keys && !is_administrative && !op.is_maintenance()
}

fn remove_auth(plan: &mut Plan) {
    plan.replace_steps(is_about_auth);
    plan.liveness = None;
}

/// Moves the creation of the users and roles from the set-up to a client, so that members can miss it. At the end, a
/// user calls every member.
fn enable_auth_late(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let mut steps: Vec<PlanStep> = builder
        .plan
        .setup
        .extract_if(.., |step| is_about_auth(step))
        .collect();
    let (end_ms, members) = (builder.duration_ms, builder.plan.cluster.members);
    steps[0].when.after_ms = Some(exactly(rng.between(0, end_ms / 6)));
    builder
        .add_client(ANONYMOUS, builder.up_to_date_members(), Vec::new())
        .steps = steps;
    let everywhere = MemberSelector::Rotate((1..=members).collect());
    builder.add_client(ANONYMOUS, everywhere, Vec::new()).steps = vec![
        after(end_ms, end_ms, login_as("alice")),
        repeated(plain_get("a"), members, 50),
        repeated(plain_put("d", "alice"), 3, 0),
    ];
}
