//! Lease workloads: calls race with the expiry of their leases, or a client renews many leases over one keep-alive stream.

use crate::fuzz::calls::mix::WorkloadCallKind::{Delete, Get, Lease, PermissionChange, Put, Txn};
use crate::fuzz::calls::mix::{OVERDUE_MS, WorkloadGenerator, grant_leases};
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::steps::after;
use crate::plan::{MemberSelector, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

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
