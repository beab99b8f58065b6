//! Generates plans with high latency or low bandwidth between members.

use super::steps::{add_client, add_fault, add_small_calls, labelled, up_to};
use crate::fuzz::ops::{plain_get, plain_put, watch_with_progress};
use crate::fuzz::steps::repeated;
use crate::plan::{
    FaultKind, LinkDirection, MemberRole, MemberSelector, Plan, PlanStep, RandomRange,
};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Fills `plan` with calls over a network whose round trips take up to 600 ms. Some plans also get slow disks, TLS or
/// corruption checks.
pub(super) fn high_latency(plan: &mut Plan, rng: &mut Rng) {
    let high = rng.one_of(&[50, 100, 180, 250, 300, 300]);
    let low = high * rng.between(5, 10) / 10;
    plan.network.latency_ms = RandomRange { low, high };
    plan.cluster.tls = rng.chance(0.5);
    if rng.chance(0.5) {
        plan.cluster.sync_ms = Some(up_to(rng.between(20, 200), 2));
    }
    let election_ms = plan.suitable_election_ms() * rng.between(12, 18) / 10;
    plan.cluster.election_ms = election_ms;
    if rng.chance(0.3) {
        plan.cluster.compare_ms = election_ms;
    }
    add_small_calls(plan, 5, election_ms / 2);
    if rng.chance(0.2) {
        plan.cluster.spares = 1;
        let learner = rng.chance(0.5);
        let mut add = labelled(Op::MemberAdd { new: 4, learner }, "added");
        add.when.after_ms = Some(up_to(election_ms, 2));
        add_client(plan, "admin", MemberSelector::One(1), vec![add]);
        add_fault(plan, FaultKind::Join { member: 4 }, Some("added"), 0, 0);
    } else if rng.chance(0.3) {
        plan.cluster.compare_at_start = rng.chance(0.5);
        add_outage(plan, rng);
    }
    // With these calls, the plan no longer describes a healthy cluster.
    if rng.chance(0.3) {
        let ops = [
            Op::LeaseGrant { lease: 1, ttl: 1 },
            Op::LeaseKeepAlive { lease: 1 },
            watch_with_progress(election_ms),
        ];
        add_client(
            plan,
            "holder",
            MemberSelector::One(1),
            ops.map(PlanStep::plain).into(),
        );
    }
}

/// Fills `plan` with large writes on a network with low bandwidth. The writes saturate the network for several seconds
/// at a time.
pub(super) fn low_bandwidth(plan: &mut Plan, rng: &mut Rng) {
    let kbit = rng.between(128, 256);
    plan.network.bandwidth_kbit = Some(kbit);
    plan.cluster.election_ms = rng.one_of(&[1_000, 1_000, 1_000, 5_000]);
    let writers = rng.one_of(&[1, 1, 1, 3]);
    let busy_ms = rng.between(2_200, 2_000 + plan.cluster.election_ms);
    let bytes = usize::try_from(kbit * busy_ms / 8 / writers).expect("less than a megabyte");
    for writer in 1..=writers {
        let name = format!("large-{writer}");
        let step = repeated(plain_put(&name, &"v".repeat(bytes)), rng.between(1, 2), 300);
        let steps = vec![PlanStep::plain(plain_get(&name)), step];
        add_client(plan, &name, MemberSelector::One(rng.between(1, 3)), steps);
    }
    add_small_calls(plan, 3, 1_000);
    if rng.chance(0.4) {
        add_outage(plan, rng);
    }
}

/// Adds a fault that kills one member or cuts it off from its peers for a while. In some plans, the member needs a
/// snapshot to catch up afterwards.
fn add_outage(plan: &mut Plan, rng: &mut Rng) {
    let member = MemberSelector::Named(rng.one_of(&[MemberRole::Leader, MemberRole::Follower]));
    let kind = if rng.chance(0.5) {
        FaultKind::Kill { member }
    } else {
        let direction = rng.one_of(&[LinkDirection::Both, LinkDirection::OneWay]);
        FaultKind::CutOff { member, direction }
    };
    if rng.chance(0.6) {
        plan.cluster.snapshot_count = 3;
    }
    let election_ms = plan.cluster.election_ms;
    let (at_ms, for_ms) = (rng.between(0, election_ms), rng.between(1, 3 * election_ms));
    add_fault(plan, kind, None, at_ms, for_ms);
}
