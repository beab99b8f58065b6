//! Generates plans in which one member is restarted with `--force-new-cluster` in the middle of a workload.
//!
//! That member, the survivor, is a leader, a follower or a learner. It is often cut off from its peers beforehand, so
//! that it lacks committed entries or holds uncommitted ones. It may crash during or after the recovery. The former
//! members may return, and a new member may join.

use super::calls::mix::WorkloadCallKind::{
    Admin, AuthQuery, Compact, Delete, Get, Lease, Login, PermissionChange, Put, ShortWatch, Txn,
};
use super::calls::mix::{WorkloadGenerator, grant_leases};
use super::focused_builder::SingleFeaturePlanBuilder;
use super::initial_state::InitialKeysAndPermissions;
use super::ops::{login_as, plain_get};
use super::profile::FuzzProfile;
use super::steps::{after, exactly};
use super::topics::{jwt, membership};
use crate::plan::{ClusterSpec, FaultKind, LinkDirection, MemberSelector, Plan, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Label of the client step that triggers the `force-new-cluster` fault. The fault starts when this step is sent.
const DISASTER: &str = "disaster";

/// Member number of the spare machine, which is not in the cluster at the start but may join it.
const SPARE: u64 = 4;

/// Fills an empty plan.
pub(super) fn plan(profile: FuzzProfile, mut plan: Plan, rng: &mut Rng) -> Plan {
    plan.cluster = ClusterSpec {
        members: 3,
        spares: 1,
        heartbeat_ms: 60,
        election_ms: 360,
        ..ClusterSpec::default()
    };
    if rng.chance(0.3) {
        plan.cluster.snapshot_count = rng.between(3, 8);
    }
    plan.network.latency_ms = RandomRange { low: 1, high: 5 };
    let mut initial_state = InitialKeysAndPermissions::generate(rng);
    initial_state.auth_on = true;
    plan.setup = initial_state.setup();
    let mut builder = SingleFeaturePlanBuilder::new(plan);
    builder.duration_ms = 2_500;
    let survivor = rng.between(1, SPARE);
    add_recovery(&mut builder, survivor, rng);
    add_workload(&mut builder, survivor, rng);
    let mut plan = builder.plan;
    if profile == FuzzProfile::Jwt || rng.chance(0.3) {
        jwt::add_focused(&mut plan, rng);
    }
    plan
}

/// Adds a fault that restarts the member `survivor` with `--force-new-cluster`, and random faults before and after it.
/// Also adds a `root` client whose first step triggers the restart. That client may then add a member to the new
/// cluster.
fn add_recovery(builder: &mut SingleFeaturePlanBuilder, survivor: u64, rng: &mut Rng) {
    let member = || MemberSelector::One(survivor);
    let at_ms = rng.between(900, 1_500);
    if survivor == SPARE {
        membership::add_focused(builder, rng);
    }
    if rng.chance(0.6) {
        let direction = rng.one_of(&[LinkDirection::Both, LinkDirection::OneWay]);
        let (member, lag_ms) = (member(), rng.between(10, 800));
        let cut_off = FaultKind::CutOff { member, direction };
        builder.add_fault(cut_off, at_ms - lag_ms, lag_ms + rng.between(100, 600));
    }
    let force = FaultKind::ForceNewCluster { member: member() };
    let forced = builder.add_fault(force, 0, rng.between(0, 1_000));
    forced.wait_for_start = Some(DISASTER.to_owned());
    forced.for_ms = forced.for_ms.filter(|_| rng.chance(0.7));
    if rng.chance(0.5) {
        // Opening the store takes about 50 disk operations, and the recovery follows.
        let operations = exactly(rng.between(40, 110));
        let member = member();
        let power_cut = FaultKind::PowerCut { member, operations };
        builder.add_fault(power_cut, 1, 20).wait_for_start = Some(DISASTER.to_owned());
    }
    let operator = builder.add_client("root", member(), Vec::new());
    let mut disaster = after(at_ms, at_ms, Op::AuthStatus {});
    disaster.when.label = Some(DISASTER.to_owned());
    operator.steps = vec![disaster, after(100, 300, login_as("root"))];
    if survivor != SPARE && rng.chance(0.6) {
        let (new, learner) = (SPARE, rng.chance(0.5));
        let mut add = after(0, 200, Op::MemberAdd { new, learner });
        add.when.label = Some("added".to_owned());
        let list = after(
            300,
            600,
            Op::MemberList {
                serializable: false,
            },
        );
        operator.steps.extend([add, list]);
        let joins = builder.add_fault(FaultKind::Join { member: new }, 0, 0);
        (joins.wait_for, joins.for_ms) = (Some("added".to_owned()), None);
        let kill = FaultKind::Kill { member: member() };
        builder.add_fault(kill, rng.between(0, 600), 20).wait_for = Some("added".to_owned());
    }
}

fn add_workload(builder: &mut SingleFeaturePlanBuilder, survivor: u64, rng: &mut Rng) {
    grant_leases(builder, rng.between_i64(1, 4));
    let mut workload = WorkloadGenerator::new(0.2, rng);
    let first = builder.plan.clients.len();
    let changes = [(6, Put), (3, Admin), (3, PermissionChange), (1, Compact)];
    workload.add(builder, "root", 20, &changes, rng);
    let mix = [
        (6, Put),
        (4, Get),
        (1, Delete),
        (2, Txn),
        (2, Lease),
        (1, ShortWatch),
        (1, AuthQuery),
        (1, Login),
    ];
    workload.add(builder, "boss", 16, &mix, rng);
    workload.add_users(builder, 12, &mix, rng);
    for client in &mut builder.plan.clients[first..] {
        // A client that called only one member could time out for the rest of the run, once that member is gone.
        client.member = MemberSelector::Rotate(vec![survivor, rng.between(1, 3), survivor]);
        for step in &mut client.steps {
            step.when.timeout_ms = Some(300);
        }
    }
    // This client logs in shortly before the recovery, at a member other than the survivor. It keeps using that token
    // afterwards.
    let elsewhere = MemberSelector::One(survivor % 3 + 1);
    let holder = builder.add_client("boss", MemberSelector::One(survivor), Vec::new());
    let (mut login, mut read) = (
        after(500, 900, login_as("boss")),
        after(100, 300, plain_get("a")),
    );
    login.when.member = Some(elsewhere);
    (read.when.wait_for, read.when.repeat) = (Some(DISASTER.to_owned()), Some(3));
    (holder.steps, holder.retry) = (vec![login, read], false);
}
