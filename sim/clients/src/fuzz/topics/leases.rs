//! Lease workloads. In broad plans, the main clients attach keys to leases, and grant, renew, revoke and query the
//! leases. In focused plans, calls race with the expiry of their leases, or a client renews many leases over one
//! keep-alive stream.

use crate::fuzz::calls::mix::WorkloadCallKind::{Delete, Get, Lease, PermissionChange, Put, Txn};
use crate::fuzz::calls::mix::{OVERDUE_MS, WorkloadGenerator, grant_leases};
use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::initial_state::LEASES;
use crate::fuzz::steps::after;
use crate::plan::{ClientSpec, MemberSelector, PlanStep, RandomRange, StepOptions};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Probability that the clients of a broad plan (a generated test plan with many workloads) use leases.
const SEED_SHARE: f64 = 0.3;

/// Probability that a lease call is inserted before a client's step. The value is also used as the probability that a
/// put attaches its key to a lease.
const STEP_SHARE: f64 = 0.4;

#[derive(Clone, Copy, Debug)]
enum LeaseCallKind {
    Grant,
    Revoke,
    KeepAlive,
    TimeToLive,
    List,
}

const KIND_WEIGHTS: [(u64, LeaseCallKind); 5] = [
    (5, LeaseCallKind::Grant),
    (1, LeaseCallKind::Revoke),
    (4, LeaseCallKind::KeepAlive),
    (4, LeaseCallKind::TimeToLive),
    (1, LeaseCallKind::List),
];

/// Minimum and maximum TTL of the leases that a plan's set-up steps grant, in seconds. The leases are still alive when
/// the set-up ends, but in most runs they expire while the clients are running.
const INITIAL_TTL_S: (u32, u32) = (6, 12);

/// In a random share of the plans, adds set-up steps that grant leases, and inserts lease calls among the steps of the
/// existing clients.
pub(in crate::fuzz) fn add_broad(
    setup: &mut Vec<PlanStep>,
    clients: &mut [ClientSpec],
    rng: &mut Rng,
) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    add_initial_leases(setup, rng);
    let kinds = WeightedChoices::all_of(&KIND_WEIGHTS);
    for client in clients {
        let mut steps = Vec::new();
        for mut step in std::mem::take(&mut client.steps) {
            if !matches!(step.op, Op::Login { .. }) && rng.chance(STEP_SHARE) {
                steps.push(step_like(&step, generate_call(&kinds, rng)));
            }
            // The puts of `root` must succeed in every run, so they get no lease, which might have expired.
            if client.name != "admin" {
                attach_leases(&mut step.op, rng);
            }
            steps.push(step);
        }
        client.steps = steps;
    }
}

/// Adds set-up steps that grant leases, and attaches some of the keys that the set-up writes to those leases. The new
/// steps run before auth is enabled.
fn add_initial_leases(setup: &mut Vec<PlanStep>, rng: &mut Rng) {
    // Insert before the first put. If there is no put, insert before AuthEnable, after which the set-up has no
    // permissions.
    let is_next = |step: &PlanStep| matches!(step.op, Op::Put { .. } | Op::AuthEnable {});
    let first = setup.iter().position(is_next).unwrap_or(setup.len());
    for step in &mut setup[first..] {
        attach_leases(&mut step.op, rng);
    }
    let grants = LEASES.map(|lease| {
        let ttl = rng.between_i64(INITIAL_TTL_S.0, INITIAL_TTL_S.1);
        PlanStep::plain(Op::LeaseGrant { lease, ttl })
    });
    setup.splice(first..first, grants);
}

/// Returns a step for `op` with the same token and the same pause as `step`.
fn step_like(step: &PlanStep, op: Op) -> PlanStep {
    let StepOptions {
        after_ms,
        anonymous,
        use_token_of,
        ..
    } = step.when.clone();
    let when = StepOptions {
        after_ms,
        anonymous,
        use_token_of,
        ..StepOptions::default()
    };
    PlanStep { op, when }
}

fn generate_call(kinds: &WeightedChoices<LeaseCallKind>, rng: &mut Rng) -> Op {
    let lease = rng.one_of(&LEASES);
    match kinds.choose(rng) {
        LeaseCallKind::Grant => Op::LeaseGrant {
            lease,
            ttl: rng.between_i64(1, 5),
        },
        LeaseCallKind::Revoke => Op::LeaseRevoke { lease },
        LeaseCallKind::KeepAlive => Op::LeaseKeepAlive { lease },
        LeaseCallKind::TimeToLive => Op::LeaseTimeToLive {
            lease,
            keys: rng.chance(0.7),
        },
        LeaseCallKind::List => Op::Leases {},
    }
}

/// Attaches random leases to some of the puts in `op`.
fn attach_leases(op: &mut Op, rng: &mut Rng) {
    match op {
        Op::Put {
            lease: put_lease, ..
        } if rng.chance(STEP_SHARE) => *put_lease = rng.one_of(&LEASES),
        Op::Txn {
            success, failure, ..
        } => {
            for op in success.iter_mut().chain(failure) {
                attach_leases(op, rng);
            }
        }
        _ => {}
    }
}

/// Adds clients that use leases. Users with different permissions share the same leases, and the leases expire during
/// the run.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    grant_leases(builder, rng.between_i64(1, 2));
    let mut workload = WorkloadGenerator::new(0.7, rng);
    let mix = [
        (7, Put),
        (2, Get),
        (1, Delete),
        (2, Txn),
        (10, Lease),
        (1, PermissionChange),
    ];
    workload.add(builder, "root", 22, &mix, rng);
    workload.add_users(builder, 13, &mix, rng);
    // No other client uses this lease, and its renewals race with its expiry.
    let lease = 9;
    let renewer = builder.add_client("root", builder.up_to_date_members(), Vec::new());
    renewer
        .steps
        .push(after(0, 1_000, Op::LeaseGrant { lease, ttl: 1 }));
    for _ in 0..rng.between(0, 2) {
        renewer
            .steps
            .push(after(950, 1_060, Op::LeaseKeepAlive { lease }));
    }
    if rng.chance(0.6) {
        // These leases are never renewed, and the run continues until they must have expired.
        let grants = (10..15).map(|lease| Op::LeaseGrant { lease, ttl: 2 });
        let granter = builder.add_client("root", builder.up_to_date_members(), grants.collect());
        let end = 3_000 + OVERDUE_MS;
        granter.steps.push(after(end, end, Op::Leases {}));
    }
}

const KEEP_ALIVE_FIRST_LEASE: i64 = 1_000;

const KEEP_ALIVE_TTL_S: i64 = 5;

/// Interval between renewals, in milliseconds. etcd's clients renew a lease after a third of its TTL.
const RENEWAL_INTERVAL_MS: u64 = 1_600;

/// Adds a client that renews many leases over one keep-alive stream, as etcd's clients do.
pub(in crate::fuzz) fn add_focused_keep_alives(
    builder: &mut SingleFeaturePlanBuilder,
    rng: &mut Rng,
) {
    let cluster = &mut builder.plan.cluster;
    (cluster.members, cluster.heartbeat_ms, cluster.election_ms) = (3, 100, 1_000);
    let low = rng.one_of(&[5, 20, 30]);
    builder.plan.network.latency_ms = RandomRange {
        low,
        high: low + 10,
    };
    let (lease, count) = (KEEP_ALIVE_FIRST_LEASE, rng.between(20, 60));
    let mut steps = vec![after(
        0,
        0,
        Op::LeaseGrant {
            lease,
            ttl: KEEP_ALIVE_TTL_S,
        },
    )];
    for _ in 0..rng.between(1, 2) {
        steps.push(after(
            RENEWAL_INTERVAL_MS,
            RENEWAL_INTERVAL_MS,
            Op::LeaseKeepAlive { lease },
        ));
    }
    for step in &mut steps {
        (step.when.in_flight, step.when.timeout_ms) = (Some(count), Some(5_000));
    }
    let user = rng.one_of(&["root", "alice"]);
    let client = builder.add_client(user, MemberSelector::One(rng.between(1, 3)), Vec::new());
    client.steps.extend(steps);
    client.steps.push(after(0, 0, Op::Leases {}));
}
