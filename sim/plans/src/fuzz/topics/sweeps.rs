//! Workloads that make one change at a time, and look at its effect before the next. Random calls rarely do so, and a
//! later change often repairs what an earlier one has left wrong.

use crate::fuzz::calls::requests::RequestGenerator;
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::initial_state::KEYS;
use crate::fuzz::ops::{
    leased_put, plain_delete, plain_get, plain_put, range_get, watch_with_progress,
};
use crate::fuzz::steps::{ANY_MEMBER, LEADER, after, login_step, new_client, repeated};
use crate::plan::{FaultKind, MemberSelector, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::{Op, PutOptions, WatchRequest};

/// Duration of a watch, in milliseconds. The last writes come after its duplicate is cancelled halfway, and are overdue
/// before it ends.
const WATCH_MS: u64 = 4_600;
const WATCH_ROUND_MS: u64 = 200;
const WATCH_ROUNDS: u64 = 4;

/// Adds rounds of writes and a compaction. After each, watches start around the compacted and the current revision.
pub(in crate::fuzz) fn add_watches(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let requests = RequestGenerator::new(0.0, rng);
    let puts = builder.plan.setup.iter();
    let puts = puts.filter(|step| matches!(step.op, Op::Put { .. }));
    let (mut revision, mut compacted) = (puts.fold(1, |revision, _| revision + 1), 1);
    let mut steps = vec![login_step("root")];
    for round in 0..WATCH_ROUNDS {
        let (label, mut ops) = (format!("round-{round}"), Vec::new());
        for _ in 0..rng.between(2, 4) {
            let key = rng.one_of(&KEYS);
            ops.push(plain_put(key, &label));
            ops.extend(rng.chance(0.4).then(|| plain_delete(key)));
        }
        revision = ops.iter().fold(revision, |revision, _| revision + 1);
        if rng.chance(0.6) {
            compacted = revision - rng.between_i64(0, 1);
            let revision = compacted;
            ops.push(Op::Compact { revision });
        }
        steps.extend(ops.into_iter().map(PlanStep::plain));
        let mut pause = after(0, 0, plain_get("a"));
        pause.when.label = Some(label.clone());
        steps.extend([pause, after(0, WATCH_ROUND_MS, plain_get("a"))]);
        for _ in 0..4 {
            let mut watch = after(0, 20, requests.watch(WATCH_MS, rng));
            if let Op::Watch(WatchRequest { start_revision, .. }) = &mut watch.op {
                let near = rng.one_of(&[compacted, revision]) + rng.one_of(&[-1, 0, 0, 1, 3]);
                *start_revision = if rng.chance(0.2) { 0 } else { near };
            }
            watch.when.wait_for = Some(label.clone());
            let watcher = builder.add_client("root", builder.random_member(rng), Vec::new());
            watcher.steps.push(watch);
        }
    }
    steps.push(after(WATCH_MS / 2, WATCH_MS / 2, plain_get("a")));
    steps.extend(KEYS.map(|key| after(5, 10, plain_put(key, "last"))));
    steps.push(PlanStep::plain(plain_delete(rng.one_of(&KEYS))));
    let writer = new_client("writer", builder.up_to_date_members(), steps);
    builder.plan.clients.push(writer);
}

const LEASES: [i64; 5] = [1, 2, 3, 4, 5];

/// Time for which leases are observed, in milliseconds. By then, one that was left alone after the fault is overdue.
const LEASE_MS: u64 = 10_000;
const LEASE_POLLS: u64 = 30;

/// Adds leases that are renewed, abandoned or revoked, one early fault, and a client that keeps asking every member about
/// them. The plan must have no faults yet.
pub(in crate::fuzz) fn add_leases(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let cluster = &mut builder.plan.cluster;
    let members = rng.one_of(&[1, 3, 3]);
    (cluster.members, cluster.heartbeat_ms, cluster.election_ms) = (members, 100, 500);
    let (at_ms, for_ms) = (rng.between(700, 1_400), rng.between(20, 200));
    if members > 1 && rng.chance(0.5) {
        // The new leader has not seen the renewals, and the old one lives on.
        let mover = builder.add_client("root", LEADER, Vec::new());
        let moves = [1, 2].map(|to| after(at_ms, 2 * at_ms, Op::MoveLeader { to }));
        mover.steps.extend(moves);
    } else if rng.chance(0.8) {
        let member = rng.between(1, members);
        let member = match rng.chance(0.5) {
            true => LEADER,
            false => MemberSelector::One(member),
        };
        builder.add_fault(FaultKind::Kill { member }, at_ms, for_ms);
    }
    for lease in LEASES {
        let owner = builder.add_client("root", ANY_MEMBER, Vec::new());
        owner.steps.extend(lease_life(lease, rng));
    }
    let polls = (0..LEASE_POLLS).map(|_| {
        let (lease, keys) = (rng.one_of(&LEASES), rng.chance(0.7));
        let op = match rng.between(1, 5) {
            1 => range_get("k", "l", 0),
            2 => Op::Leases {},
            _ => Op::LeaseTimeToLive { lease, keys },
        };
        after(LEASE_MS / LEASE_POLLS, LEASE_MS / LEASE_POLLS, op)
    });
    let observer = builder.add_client("root", builder.up_to_date_members(), Vec::new());
    observer.steps.extend(polls);
    let watcher = builder.add_client("root", ANY_MEMBER, Vec::new());
    watcher
        .steps
        .push(PlanStep::plain(watch_with_progress(LEASE_MS)));
}

fn lease_life(lease: i64, rng: &mut Rng) -> Vec<PlanStep> {
    let ttl = rng.one_of(&[2, 2, 3, 3, 60]);
    let mut steps = vec![after(0, 100, Op::LeaseGrant { lease, ttl })];
    for _ in 0..rng.between(1, 5) {
        // The keys are shared, so a write also moves a key from another lease, or detaches it.
        let key = format!("k{}", rng.between(1, 6));
        let write = match rng.between(1, 10) {
            1 => plain_delete(&key),
            2 => leased_put(&key, 0),
            3 => Op::Put {
                key: key.into(),
                value: "same lease".into(),
                prev_kv: false,
                lease: 0,
                options: PutOptions {
                    ignore_value: false,
                    ignore_lease: true,
                },
            },
            _ => leased_put(&key, lease),
        };
        steps.push(after(0, 100, write));
    }
    let renewals = match rng.between(1, 4) {
        1 => LEASE_MS / 500,
        2 => rng.between(1, 4),
        3 => 0,
        _ => {
            steps.push(after(0, 300, Op::LeaseRevoke { lease }));
            // The deadline of the old lease must not end a new one with its ID.
            steps.extend(
                rng.chance(0.4)
                    .then(|| after(0, 300, Op::LeaseGrant { lease, ttl: 5 })),
            );
            0
        }
    };
    steps.extend((renewals > 0).then(|| repeated(Op::LeaseKeepAlive { lease }, renewals, 1_000)));
    steps
}
