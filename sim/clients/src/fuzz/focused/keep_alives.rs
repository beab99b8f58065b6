//! Generates a client that renews many leases over one keep-alive stream, as etcd's clients do.

use super::stage::{FocusedPlanBuilder, after};
use crate::plan::{MemberSelector, Span};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

const FIRST_LEASE: i64 = 1_000;

const TTL_S: i64 = 5;

/// Interval between renewals, in milliseconds. etcd's clients renew a lease after a third of its TTL.
const RENEWAL_INTERVAL_MS: u64 = 1_600;

pub(super) fn add(builder: &mut FocusedPlanBuilder, rng: &mut Rng) {
    let cluster = &mut builder.plan.cluster;
    (cluster.members, cluster.heartbeat_ms, cluster.election_ms) = (3, 100, 1_000);
    let low = rng.one_of(&[5, 20, 30]);
    builder.plan.network.latency_ms = Span {
        low,
        high: low + 10,
    };
    let (lease, count) = (FIRST_LEASE, rng.between(20, 60));
    let mut steps = vec![after(0, 0, Op::LeaseGrant { lease, ttl: TTL_S })];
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
