//! Generates plans for slow clusters, in which network transfers, disk syncs and the processing of database rows take
//! time. These times are called costs.
//!
//! Some ordinary plans get moderate costs. A few small plans are dedicated to high latency, low bandwidth, or
//! maintenance on slow CPUs. If such a plan has no faults, the cluster must keep its leader and answer every call
//! (properties P22 and P23), or keep the leases that are renewed in time (P21).

mod deletions;
mod links;
mod maintenance;
mod steps;

use super::ops::{add_user, grant_role};
use super::steps::login_step;
use crate::plan::{Plan, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::Op;
use steps::up_to;

/// Probability that a generated plan gets a moderately slow network, disks and CPUs.
///
/// Plans that are dedicated to testing a slow cluster choose their own speeds, and ignore this value.
const MODERATE_SHARE: f64 = 0.1;

/// In a random share of the plans, limits the network bandwidth and slows down the disk syncs and the CPUs. The
/// slowdown is so small that even the shortest election timeout of a generated plan remains safe.
pub(super) fn add_moderate(plan: &mut Plan, rng: &mut Rng) {
    if rng.chance(MODERATE_SHARE) {
        plan.network.bandwidth_kbit = Some(rng.between(2_000, 20_000));
        plan.cluster.sync_ms = Some(up_to(rng.between(5, 20), 4));
        plan.cluster.row_us = Some(up_to(rng.between(100, 2_000), 10));
    }
}

/// Fills the empty `plan` with a test of a cluster that has a slow network, slow disks or slow CPUs.
pub(super) fn plan(mut plan: Plan, rng: &mut Rng) -> Plan {
    let liveness = plan.liveness.take();
    match rng.between(1, 10) {
        1..=3 => links::high_latency(&mut plan, rng),
        4 | 5 => links::low_bandwidth(&mut plan, rng),
        6 | 7 if rng.chance(0.5) => deletions::large_deletion(&mut plan, rng),
        6 | 7 if rng.chance(0.3) => deletions::renewals_during_deletion(&mut plan, rng),
        6 | 7 => maintenance::compaction_under_load(&mut plan, rng),
        8 => maintenance::crash_in_compaction(&mut plan, rng),
        9 if rng.chance(0.3) => deletions::deletion_during_defragmentation(&mut plan, rng),
        9 => maintenance::crash_in_defragmentation(&mut plan, rng),
        _ => maintenance::replaced_snapshot(&mut plan, rng),
    }
    if rng.chance(0.5) {
        enable_auth(&mut plan);
        plan.liveness = liveness;
    }
    let cluster = &mut plan.cluster;
    cluster.heartbeat_ms = cluster.heartbeat_ms.max(cluster.election_ms / 10);
    let timeout_ms = Some(plan.request_timeout_ms());
    for step in plan.steps_mut() {
        step.when.timeout_ms = timeout_ms;
    }
    plan
}

fn enable_auth(plan: &mut Plan) {
    let setup = [
        add_user("root"),
        grant_role("root", "root"),
        Op::AuthEnable {},
    ];
    plan.setup.extend(setup.map(PlanStep::plain));
    for client in &mut plan.clients {
        client.steps.insert(0, login_step("root"));
    }
}
